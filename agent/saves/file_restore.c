#include "agent/saves/file_restore.h"
#include "agent/saves/file_index_internal.h"
#include "agent/saves/file_spool.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/unpacker.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define NS_PER_SECOND 1000000000
#define SPACE_STEP_BYTES (1 << 20) /* written between two looks at the free space */

/* Paths are used as they are. The tree has accepted each, nothing is replaced, and nobody else can
 * change the directory, so none of them leads through a symbolic link. */
struct restoration {
    int directory;
    const struct restore_options *options;
    struct byte_source source;
    struct entry_tree tree;
    struct file_index *index;
    GArray *runs;
    uint8_t *chunk; /* ENTRY_CHUNK_BYTES */
    uint64_t unchecked_bytes;
};

static bool fail_creating(const struct entry *entry, GError **error)
{
    int cause = errno;
    enum error_code code = cause == ENOSPC || cause == EDQUOT ? ERROR_NO_SPACE : ERROR_FAILED;
    return error_set(error, code, "cannot create '%s': %s", printable(entry->path).text,
                     g_strerror(cause));
}

static bool count_space(struct restoration *restoration, uint64_t size, GError **error)
{
    restoration->unchecked_bytes += size;
    if (restoration->unchecked_bytes < SPACE_STEP_BYTES) return true;
    restoration->unchecked_bytes = 0;
    return disk_check_reserve(restoration->directory, size, error);
}

/* ---------------------------------------------------------------- content */

static bool write_at(int file, const uint8_t *bytes, size_t size, uint64_t offset)
{
    for (size_t done = 0; done < size;) {
        ssize_t count = pwrite(file, bytes + done, size - done, (off_t)(offset + done));
        if (count < 0 && errno != EINTR) return false;
        if (count > 0) done += (size_t)count;
    }
    return true;
}

/* Hashes a chunk, and writes its blocks that are not all zeros. `part` is where it belongs. */
static bool write_chunk(struct restoration *restoration, struct indexed_file *file, int opened,
                        const struct run *part)
{
    const uint8_t *chunk = restoration->chunk;
    size_t size = (size_t)part->size, start = 0; /* of what has not been written */
    for (size_t at = 0; at < size; at += ENTRY_BLOCK_BYTES) {
        size_t end = MIN(at + ENTRY_BLOCK_BYTES, size);
        uint64_t hash = file_index_hash(restoration->index, chunk + at, end - at);
        if (hash == BLOCK_HOLE) {
            if (!write_at(opened, chunk + start, at - start, part->offset + start)) return false;
            start = end;
        } else if (part->kind == RUN_NEW) {
            hash |= BLOCK_IS_NEW;
            file->entry.is_changed = true;
        }
        file->blocks[(part->offset + at) / ENTRY_BLOCK_BYTES] = hash;
    }
    return write_at(opened, chunk + start, size - start, part->offset + start);
}

static bool write_content(struct restoration *restoration, struct indexed_file *file, int opened,
                          GError **error)
{
    size_t count = entry_blocks(&file->entry);
    file->blocks = g_new0(uint64_t, count);
    if (!runs_read(&restoration->source, &file->entry, restoration->runs, error)) return false;
    EACH_ELEMENT (const struct run, run, restoration->runs) {
        if (run->kind == RUN_HOLE) continue;
        for (uint64_t done = 0; done < run->size; done += ENTRY_CHUNK_BYTES) {
            struct run part = {.kind = run->kind,
                               .offset = run->offset + done,
                               .size = MIN(run->size - done, ENTRY_CHUNK_BYTES)};
            if (!byte_source_read(&restoration->source, restoration->chunk, (size_t)part.size,
                                  error))
                return false;
            if (!count_space(restoration, part.size, error)) return false;
            if (!write_chunk(restoration, file, opened, &part))
                return fail_creating(&file->entry, error);
        }
    }
    if (count > 0 && file->blocks[count - 1] == BLOCK_HOLE) {
        if (ftruncate(opened, (off_t)file->entry.size) != 0)
            return fail_creating(&file->entry, error);
    }
    return true;
}

/* ---------------------------------------------------------------- entries */

/* Sets the owner, the mode and the time. */
static bool set_attributes(const struct restoration *restoration, const struct entry *entry,
                           GError **error)
{
    const struct ownership *owner = restoration->options->owner;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                     {.tv_sec = (time_t)(entry->mtime_ns / NS_PER_SECOND),
                                      .tv_nsec = (long)(entry->mtime_ns % NS_PER_SECOND)}};
    int directory = restoration->directory;
    int result = utimensat(directory, entry->path, times, AT_SYMLINK_NOFOLLOW);
    if (result == 0 && entry->type != ENTRY_SYMBOLIC_LINK)
        result = fchmodat(directory, entry->path, entry->mode, 0);
    if (result == 0 && owner != NULL)
        result = fchownat(directory, entry->path, owner->uid, owner->gid, AT_SYMLINK_NOFOLLOW);
    if (result != 0) return fail_creating(entry, error);
    return true;
}

static bool create_file(struct restoration *restoration, struct indexed_file *file, GError **error)
{
    int opened = openat(restoration->directory, file->entry.path,
                        O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (opened < 0) return fail_creating(&file->entry, error);
    bool done = write_content(restoration, file, opened, error);
    if (close(opened) != 0 && done) return fail_creating(&file->entry, error);
    return done;
}

static bool create(struct restoration *restoration, struct indexed_file *file, GError **error)
{
    const struct entry *entry = &file->entry;
    int directory = restoration->directory, result = 0;
    if (!entry_tree_add(&restoration->tree, entry, error)) return false;
    if (!count_space(restoration, ENTRY_BLOCK_BYTES, error)) return false;
    switch (entry->type) {
    case ENTRY_FILE: return create_file(restoration, file, error);
    case ENTRY_DIRECTORY: result = mkdirat(directory, entry->path, 0700); break;
    case ENTRY_SYMBOLIC_LINK: result = symlinkat(entry->target, directory, entry->path); break;
    case ENTRY_HARD_LINK:
        result = linkat(directory, entry->target, directory, entry->path, 0);
        break;
    case ENTRY_FIFO: result = mkfifoat(directory, entry->path, 0600); break;
    case ENTRY_REMOVED:
    case ENTRY_END: break;
    }
    if (result != 0) return fail_creating(entry, error);
    return true;
}

static bool create_all(struct restoration *restoration, GError **error)
{
    if (!entry_stream_read_start(&restoration->source, error)) return false;
    for (;;) {
        struct indexed_file file = {.trust = TRUST_NONE};
        bool ok = entry_read(&restoration->source, &file.entry, error);
        if (ok && file.entry.type == ENTRY_END)
            return byte_source_expect_end(&restoration->source, error);
        if (ok) ok = create(restoration, &file, error);
        g_array_append_val(restoration->index->files, file); /* which frees it after an error */
        if (!ok) return false;
    }
}

/* This comes last, and goes backwards. Creating an entry changes the time of its directory, and the
 * mode of a directory may deny access to its entries. */
static bool set_all_attributes(const struct restoration *restoration, GError **error)
{
    const struct ownership *owner = restoration->options->owner;
    GArray *files = restoration->index->files;
    for (guint i = files->len; i > 0; i--) {
        const struct entry *entry = &g_array_index(files, struct indexed_file, i - 1).entry;
        if (entry->type == ENTRY_REMOVED || entry->type == ENTRY_HARD_LINK) continue;
        if (!set_attributes(restoration, entry, error)) return false;
    }
    if (owner != NULL) {
        if (!ownership_give_empty(restoration->directory, owner))
            return fail_errno(error, "change the owner of", ".");
    }
    return true;
}

/* ---------------------------------------------------------------- the index */

static int compare_files(const void *first, const void *second)
{
    return entry_path_compare(((const struct indexed_file *)first)->entry.path,
                              ((const struct indexed_file *)second)->entry.path);
}

static bool is_sorted(const GArray *files)
{
    for (guint i = 1; i < files->len; i++)
        if (compare_files(&g_array_index(files, struct indexed_file, i - 1),
                          &g_array_index(files, struct indexed_file, i)) >= 0)
            return false;
    return true;
}

/* An uploaded base may be in any order. No difference can be merged into it then. */
static bool complete_index(struct file_index *index, GError **error)
{
    index->spent_bytes = file_index_difference_cost(index);
    if (is_sorted(index->files)) return true;
    index->spent_bytes = SPENT_ALL;
    g_array_sort(index->files, compare_files);
    if (is_sorted(index->files)) return true;
    return error_set(error, ERROR_INVALID, "a removed path occurs twice");
}

struct file_index *file_restore(int directory, const struct restore_options *options,
                                GError **error)
{
    struct unpacker_options reading = {.program = options->unpacker,
                                       .mode = UNPACKER_READ,
                                       .input = options->base,
                                       .difference = options->difference,
                                       .output = UNPACKER_CALLER,
                                       .max_bytes = options->max_bytes,
                                       .cancelled = options->cancelled};
    struct unpacker *unpacker = unpacker_start(&reading, error);
    if (unpacker == NULL) return NULL;
    g_autoptr(GArray) runs = g_array_new(false, false, sizeof(struct run));
    g_autofree uint8_t *chunk = g_malloc(ENTRY_CHUNK_BYTES);
    struct restoration restoration = {.directory = directory,
                                      .options = options,
                                      .source = {.read = unpacker_read, .data = unpacker},
                                      .index = file_index_new(),
                                      .runs = runs,
                                      .chunk = chunk};
    entry_tree_init(&restoration.tree, options->max_bytes);
    bool done = create_all(&restoration, error);
    entry_tree_clear(&restoration.tree);
    unpacker_free(unpacker);
    if (done) done = set_all_attributes(&restoration, error);
    if (done) done = complete_index(restoration.index, error);
    if (!done) {
        file_index_free(restoration.index);
        return NULL;
    }
    file_index_set_version(restoration.index, options->version);
    return restoration.index;
}
