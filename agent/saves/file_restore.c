#include "agent/saves/file_restore.h"
#include "agent/saves/file_index_internal.h"
#include "agent/saves/file_spool.h"
#include "agent/saves/file_walk.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/little_endian.h"
#include "lib/model/saved_files.h"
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
    GPtrArray *files; /* struct indexed_file, as they were created */
    GArray *links;    /* struct run: where each is in options->chain */
    uint8_t *chunk;   /* ENTRY_CHUNK_BYTES */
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
        const struct block block = {(part->offset + at) / ENTRY_BLOCK_BYTES,
                                    file_index_hash(restoration->index, chunk + at, end - at)};
        if (block.hash != BLOCK_HOLE) {
            g_array_append_val(file->blocks, block);
            continue;
        }
        if (!write_at(opened, chunk + start, at - start, part->offset + start)) return false;
        start = end;
    }
    return write_at(opened, chunk + start, size - start, part->offset + start);
}

static bool write_content(struct restoration *restoration, struct indexed_file *file, int opened,
                          GError **error)
{
    EACH_ELEMENT (const struct run, run, file->runs) {
        if (run->kind == RUN_OLD)
            return error_set(error, ERROR_INVALID, "'%s' lacks content",
                             printable(file->entry.path).text);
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
    uint64_t count = entry_blocks(&file->entry);
    if (count > 0 && indexed_file_find(file, count - 1) == file->blocks->len) {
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
    if (!runs_read(&restoration->source, entry, file->runs, error)) return false;
    file->status.size_bytes = runs_content_bytes(file->runs);
    if (!entry_tree_add(&restoration->tree, entry, file->status.size_bytes, error)) return false;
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
    struct entry entry = {0};
    bool ok = true;
    while (ok && (ok = entry_read(&restoration->source, &entry, error)) &&
           entry.type != ENTRY_END) {
        struct indexed_file *file = indexed_file_new(&entry);
        g_ptr_array_add(restoration->files, file);
        ok = create(restoration, file, error);
    }
    entry_clear(&entry);
    return ok && byte_source_expect_end(&restoration->source, error);
}

/* This comes last, and goes backwards. Creating an entry changes the time of its directory, and the
 * mode of a directory may deny access to its entries. */
static bool set_all_attributes(const struct restoration *restoration, GError **error)
{
    const struct ownership *owner = restoration->options->owner;
    const GPtrArray *files = restoration->files;
    for (guint i = files->len; i > 0; i--) {
        const struct entry *entry = &((const struct indexed_file *)files->pdata[i - 1])->entry;
        if (entry->type == ENTRY_HARD_LINK) continue;
        if (!set_attributes(restoration, entry, error)) return false;
    }
    if (owner != NULL) {
        if (!ownership_give_empty(restoration->directory, owner))
            return fail_errno(error, "change the owner of", ".");
    }
    return true;
}

/* ---------------------------------------------------------------- the index */

/* Spares the first check from reading the file. Nothing can have written to it yet. */
static void note_status(int directory, struct indexed_file *file, uint64_t reliable_ns)
{
    struct stat status;
    if (file->entry.type != ENTRY_FILE || fstatat(directory, file->entry.path, &status, 0) != 0)
        return;
    file->status.inode = status.st_ino;
    file->status.ctime_ns = entry_time(status.st_ctim.tv_sec, status.st_ctim.tv_nsec);
    if (status.st_ctim.tv_nsec != 0 && file->status.ctime_ns < reliable_ns)
        file->status.trust = TRUST_STATUS;
}

/* An uploaded base may be in any order. No difference can be merged into it then. */
static void complete_index(struct restoration *restoration)
{
    uint64_t reliable_ns = file_times_reliable_ns(restoration->directory);
    const char *previous = "";
    bool is_sorted = true;
    EACH_POINTER (struct indexed_file, file, restoration->files) {
        note_status(restoration->directory, file, reliable_ns);
        is_sorted &= entry_path_compare(previous, file->entry.path) < 0;
        previous = file->entry.path;
    }
    file_index_commit(restoration->index, restoration->files, true,
                      restoration->options->content_id);
    if (!is_sorted) file_index_require_base(restoration->index);
}

/* ---------------------------------------------------------------- the chain */

static bool find_links(struct restoration *restoration, GError **error)
{
    int chain = restoration->options->chain;
    uint64_t total = (uint64_t)MAX(lseek(chain, 0, SEEK_END), 0);
    for (uint64_t at = 0; at < total || at == 0;) {
        uint8_t size[8];
        struct run link = {.offset = at + sizeof size};
        if (pread(chain, size, sizeof size, (off_t)at) == sizeof size)
            link.size = little_endian_get(size, sizeof size);
        if (link.offset > total || link.size > total - link.offset ||
            restoration->links->len > SAVED_DIFFERENCES_MAX)
            return error_set(error, ERROR_INVALID, "the download is truncated or malformed");
        g_array_append_val(restoration->links, link);
        at = link.offset + link.size;
    }
    return true;
}

static ssize_t read_link(void *data, size_t position, void *bytes, size_t size, uint64_t offset,
                         GError **error)
{
    const struct restoration *restoration = data;
    const struct run *link = &g_array_index(restoration->links, struct run, position);
    ssize_t count = pread(restoration->options->chain, bytes,
                          (size_t)MIN(size, link->size - offset), (off_t)(link->offset + offset));
    if (count < 0) fail_errno(error, "read", "the download");
    return count;
}

static bool unpack(struct restoration *restoration, GError **error)
{
    const struct restore_options *options = restoration->options;
    if (!find_links(restoration, error)) return false;
    const struct unpacker_options reading = {.program = options->unpacker,
                                             .mode = UNPACKER_READ,
                                             .output = UNPACKER_CALLER,
                                             .link_count = restoration->links->len,
                                             .read_link = read_link,
                                             .data = restoration,
                                             .max_bytes = LIMIT_FILES_BYTES,
                                             .cancelled = options->cancelled};
    struct unpacker *unpacker = restoration->source.data = unpacker_start(&reading, error);
    if (unpacker == NULL) return false;
    entry_tree_init(&restoration->tree, LIMIT_FILES_BYTES);
    bool done = create_all(restoration, error);
    entry_tree_clear(&restoration->tree);
    unpacker_free(unpacker);
    return done;
}

struct file_index *file_restore(int directory, const struct restore_options *options,
                                GError **error)
{
    g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(indexed_file_free);
    g_autoptr(GArray) links = g_array_new(false, false, sizeof(struct run));
    g_autofree uint8_t *chunk = g_malloc(ENTRY_CHUNK_BYTES);
    struct restoration restoration = {.directory = directory,
                                      .options = options,
                                      .source = {.read = unpacker_read},
                                      .index = file_index_new(),
                                      .files = files,
                                      .links = links,
                                      .chunk = chunk};
    if (unpack(&restoration, error) && set_all_attributes(&restoration, error))
        complete_index(&restoration);
    else g_clear_pointer(&restoration.index, file_index_free);
    return restoration.index;
}
