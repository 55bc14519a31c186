#include "agent/saves/file_changes.h"
#include "agent/saves/file_index_internal.h"
#include "agent/saves/file_walk.h"
#include "lib/base/error.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <unistd.h>

#define CHUNK_BLOCKS (ENTRY_CHUNK_BYTES / ENTRY_BLOCK_BYTES)

/* One walk beside the entries of an index. */
struct comparison {
    const struct file_index *index;
    guint position; /* of its first entry that the walk has not reached */
    const struct capture_options *options;
    GHashTable *mapped; /* set of pointers into options->mapped_inodes */
    uint8_t *chunk;     /* ENTRY_CHUNK_BYTES, allocated by the first read */
    /* Only for a capture. */
    struct file_changes *changes;
    int directory;
    bool is_measured;
};

static struct indexed_file *current(const struct comparison *comparison)
{
    GArray *files = comparison->index->files;
    if (comparison->position == files->len) return NULL;
    return &g_array_index(files, struct indexed_file, comparison->position);
}

/* Compares all but the path and the content. */
static bool is_same_entry(const struct entry *first, const struct entry *second)
{
    return first->type == second->type && first->mode == second->mode &&
           first->mtime_ns == second->mtime_ns && first->size == second->size &&
           g_strcmp0(first->target, second->target) == 0;
}

/* ---------------------------------------------------------------- which files to read */

/* A program can have as many mappings as files. */
static GHashTable *mapped_set_new(const struct capture_options *options)
{
    GHashTable *mapped = g_hash_table_new(g_int64_hash, g_int64_equal);
    for (size_t i = 0; i < options->mapped_count; i++)
        g_hash_table_add(mapped, (void *)&options->mapped_inodes[i]);
    return mapped;
}

static bool is_mapped(const struct comparison *comparison, uint64_t inode)
{
    return g_hash_table_contains(comparison->mapped, &inode);
}

/* Whether the file is known to have the content that `old` describes. */
static bool is_trusted(const struct comparison *comparison, const struct indexed_file *old,
                       const struct found *found)
{
    return !comparison->options->is_thorough && old->trust == TRUST_STATUS &&
           old->inode == found->inode && old->ctime_ns == found->ctime_ns &&
           is_same_entry(&old->entry, &found->entry) && !is_mapped(comparison, found->inode);
}

/* Records that `file` describes the content as of now. */
static void note_status(const struct comparison *comparison, struct indexed_file *file,
                        const struct found *found)
{
    file->inode = found->inode;
    file->ctime_ns = found->ctime_ns;
    if (is_mapped(comparison, found->inode)) file->trust = TRUST_MAPPED;
    else if (file->trust != TRUST_MAPPED)
        file->trust = found->has_reliable_times ? TRUST_STATUS : TRUST_NONE;
}

/* ---------------------------------------------------------------- reading */

/* Some consecutive blocks of a file. Their bytes are in the comparison's chunk, except for holes.
 */
struct piece {
    size_t first, count;
    uint64_t hashes[CHUNK_BLOCKS];
};

static uint64_t offset_of(const struct found *found, size_t block)
{
    return MIN((uint64_t)block * ENTRY_BLOCK_BYTES, found->entry.size);
}

/* Returns the first block from `block` on that may have data. */
static size_t skip_hole(const struct found *found, int file, size_t block)
{
    if (!found->may_have_holes) return block;
    off_t data = lseek(file, (off_t)offset_of(found, block), SEEK_DATA);
    if (data < 0) return errno == ENXIO ? entry_blocks(&found->entry) : block;
    return (size_t)MIN((uint64_t)data / ENTRY_BLOCK_BYTES, entry_blocks(&found->entry));
}

/* Reads up to a chunk from block `first`, but not beyond `end`. */
static bool read_piece(struct comparison *comparison, const struct found *found, int file,
                       size_t first, size_t end, struct piece *piece, GError **error)
{
    *piece = (struct piece){.first = first, .count = MIN(end - first, CHUNK_BLOCKS)};
    end = first + piece->count;
    if (skip_hole(found, file, first) >= end) return true;
    uint64_t start = offset_of(found, first);
    if (comparison->chunk == NULL) comparison->chunk = g_malloc(ENTRY_CHUNK_BYTES);
    if (!found_read(found, file, start, comparison->chunk, (size_t)(offset_of(found, end) - start),
                    error))
        return false;
    for (size_t i = 0; i < piece->count; i++) {
        size_t size = (size_t)(offset_of(found, first + i + 1) - offset_of(found, first + i));
        piece->hashes[i] =
            file_index_hash(comparison->index, comparison->chunk + i * ENTRY_BLOCK_BYTES, size);
    }
    return true;
}

/* ---------------------------------------------------------------- the check */

/* Returns false without an error at the first difference. */
static bool has_same_blocks(struct comparison *comparison, const struct indexed_file *old,
                            const struct found *found, int file, GError **error)
{
    struct piece piece;
    for (size_t at = 0, end = entry_blocks(&found->entry); at < end; at += piece.count) {
        if (!read_piece(comparison, found, file, at, end, &piece, error)) return false;
        for (size_t i = 0; i < piece.count; i++)
            if (piece.hashes[i] != (old->blocks[at + i] & ~BLOCK_IS_NEW)) return false;
    }
    return true;
}

static void skip_removed(struct comparison *comparison)
{
    while (current(comparison) != NULL && current(comparison)->entry.type == ENTRY_REMOVED)
        comparison->position++;
}

static bool check_entry(const struct found *found, void *data, GError **error)
{
    struct comparison *comparison = data;
    skip_removed(comparison);
    struct indexed_file *old = current(comparison);
    if (old == NULL || !g_str_equal(old->entry.path, found->entry.path) ||
        !is_same_entry(&old->entry, &found->entry))
        return false;
    comparison->position++;
    if (old->entry.type != ENTRY_FILE || is_trusted(comparison, old, found)) return true;
    if (old->trust == TRUST_STATUS) old->trust = TRUST_NONE; /* in case it differs */
    if (found->entry.size > 0) {
        int file = found_open(found, error);
        if (file < 0) return false;
        bool is_same = has_same_blocks(comparison, old, found, file, error);
        close(file);
        if (!is_same) return false;
    }
    note_status(comparison, old, found);
    return true;
}

bool file_check(struct file_index *index, int directory, const struct capture_options *options,
                bool *differs, GError **error)
{
    g_autoptr(GHashTable) mapped = mapped_set_new(options);
    struct comparison comparison = {.index = index, .options = options, .mapped = mapped};
    /* The walk ends at the first difference, so the index bounds it. A version that exceeds a
     * lowered limit is still saved. */
    struct file_walk walk = {.max_bytes = UINT64_MAX,
                             .cancelled = options->cancelled,
                             .visit = check_entry,
                             .data = &comparison};
    g_autoptr(GError) cause = NULL;
    bool is_complete = file_walk_run(directory, &walk, &cause);
    g_free(comparison.chunk);
    skip_removed(&comparison);
    *differs = !is_complete || current(&comparison) != NULL;
    bool is_cancelled = options->cancelled != NULL && *options->cancelled;
    if (cause == NULL || (error_is(cause, ERROR_AGAIN) && !is_cancelled)) return true;
    g_propagate_error(error, g_steal_pointer(&cause));
    return false;
}

/* ---------------------------------------------------------------- the capture */

/* Before a large copy is made, a quick walk finds out whether it would exceed a limit. */
static bool spool(struct comparison *comparison, const uint8_t *bytes, size_t size, GError **error)
{
    const struct capture_options *options = comparison->options;
    struct file_spool *to = &comparison->changes->spool;
    if (!comparison->is_measured && to->size + size > SPOOL_MEMORY_BYTES) {
        struct file_walk walk = {
            .max_bytes = options->max_bytes, .is_frozen = true, .cancelled = options->cancelled};
        comparison->is_measured = true;
        if (!file_walk_run(comparison->directory, &walk, error)) return false;
    }
    return file_spool_append(to, options->scratch, bytes, size, error);
}

static bool is_new(const struct indexed_file *file, size_t block)
{
    return (file->blocks[block] & BLOCK_IS_NEW) != 0;
}

/* Updates the blocks of `file` from a piece, and spools those that are not in the base. */
static bool take_piece(struct comparison *comparison, const struct found *found,
                       const struct piece *piece, struct indexed_file *file, GError **error)
{
    for (size_t i = 0; i < piece->count; i++) {
        uint64_t *block = &file->blocks[piece->first + i];
        if (piece->hashes[i] == (*block & ~BLOCK_IS_NEW)) continue;
        *block = piece->hashes[i] == BLOCK_HOLE ? BLOCK_HOLE : piece->hashes[i] | BLOCK_IS_NEW;
        file->entry.is_changed = true;
        comparison->changes->differs = true;
    }
    size_t end = piece->first + piece->count;
    for (size_t start = piece->first, stop; start < end; start = stop + 1) {
        for (stop = start; stop < end && is_new(file, stop);)
            stop++;
        if (stop == start) continue;
        if (!spool(comparison, comparison->chunk + (start - piece->first) * ENTRY_BLOCK_BYTES,
                   (size_t)(offset_of(found, stop) - offset_of(found, start)), error))
            return false;
    }
    return true;
}

/* A difference is cumulative, so even a trusted file must supply its blocks that are new. */
static bool take_blocks(struct comparison *comparison, const struct found *found, bool is_known,
                        struct indexed_file *file, GError **error)
{
    autoclose int opened = -1;
    bool ok = true;
    for (size_t at = 0, count = entry_blocks(&found->entry); ok && at < count;) {
        size_t end = at;
        while (end < count && end - at < CHUNK_BLOCKS && (!is_known || is_new(file, end)))
            end++;
        if (end == at) {
            at++;
            continue;
        }
        if (opened < 0) opened = found_open(found, error);
        if (opened < 0) return false;
        struct piece piece;
        ok = read_piece(comparison, found, opened, at, end, &piece, error);
        if (ok) ok = take_piece(comparison, found, &piece, file, error);
        at = end;
    }
    return ok;
}

/* The blocks start as those of `old`, which may be NULL, followed by holes. */
static bool take_file(struct comparison *comparison, const struct found *found,
                      const struct indexed_file *old, struct indexed_file *file, GError **error)
{
    size_t count = entry_blocks(&found->entry);
    size_t old_count = old != NULL ? MIN(entry_blocks(&old->entry), count) : 0;
    file->blocks = g_new0(uint64_t, count);
    for (size_t i = 0; i < old_count; i++) {
        file->blocks[i] = old->blocks[i];
        if (comparison->changes->is_base && old->blocks[i] != BLOCK_HOLE)
            file->blocks[i] |= BLOCK_IS_NEW;
    }
    note_status(comparison, file, found);
    bool is_known = old != NULL && is_trusted(comparison, old, found);
    return take_blocks(comparison, found, is_known, file, error);
}

/* Passes the entries of the index before `path`, or all if it is NULL. They no longer exist. */
static void take_removed(struct comparison *comparison, const char *path)
{
    struct file_changes *changes = comparison->changes;
    for (const struct indexed_file *old; (old = current(comparison)) != NULL;
         comparison->position++) {
        if (path != NULL && entry_path_compare(old->entry.path, path) >= 0) return;
        if (old->entry.type != ENTRY_REMOVED) changes->differs = true;
        if (changes->is_base) continue;
        struct indexed_file removed = {.entry = {.type = ENTRY_REMOVED,
                                                 .is_changed = true,
                                                 .path = g_strdup(old->entry.path)}};
        g_array_append_val(changes->next->files, removed);
    }
}

static bool take_entry(const struct found *found, void *data, GError **error)
{
    struct comparison *comparison = data;
    struct file_changes *changes = comparison->changes;
    take_removed(comparison, found->entry.path);
    const struct indexed_file *old = current(comparison);
    if (old != NULL && g_str_equal(old->entry.path, found->entry.path)) comparison->position++;
    else old = NULL;

    bool is_same = old != NULL && is_same_entry(&old->entry, &found->entry);
    if (!is_same) changes->differs = true;
    struct indexed_file file = {.entry = entry_copy(&found->entry)};
    file.entry.is_changed = changes->is_base || !is_same || old->entry.is_changed;
    bool ok = true;
    if (file.entry.type == ENTRY_FILE) ok = take_file(comparison, found, old, &file, error);
    g_array_append_val(changes->next->files, file);
    return ok;
}

bool file_changes_collect(const struct file_index *index, int directory,
                          const struct capture_options *options, struct file_changes *changes,
                          GError **error)
{
    g_autoptr(GHashTable) mapped = mapped_set_new(options);
    struct comparison comparison = {.index = index,
                                    .options = options,
                                    .mapped = mapped,
                                    .changes = changes,
                                    .directory = directory};
    struct file_walk walk = {.max_bytes = options->max_bytes,
                             .is_frozen = true,
                             .cancelled = options->cancelled,
                             .visit = take_entry,
                             .data = &comparison};
    changes->next->seed = index->seed;
    bool done = file_walk_run(directory, &walk, error);
    g_free(comparison.chunk);
    if (done) take_removed(&comparison, NULL);
    return done;
}
