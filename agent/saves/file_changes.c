#include "agent/saves/file_changes.h"
#include "agent/saves/file_index_internal.h"
#include "agent/saves/file_walk.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/autoclose.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define CHUNK_BLOCKS (ENTRY_CHUNK_BYTES / ENTRY_BLOCK_BYTES)
#define AIO_SETTLING_MS 30000 /* the kernel's default time limit for a request to a disk */

/* One walk beside the entries of an index. */
struct comparison {
    struct file_index *index;
    int directory;
    const struct capture_options *options;
    struct file_walk walk;
    GHashTable *mapped, *guarded; /* sets of pointers into those of options->held */
    uint64_t read_bytes;
    uint8_t *chunk; /* ENTRY_CHUNK_BYTES, allocated by the first read */
    /* NULL in a check, which ends at the first difference, without an error. */
    struct file_changes *changes;
    bool is_measured; /* a capture has made sure that the directory is within its limits */
    bool needs_all;   /* it has ended, without an error, because the marks are not enough */
};

/* Compares all but the path and the content. */
static bool is_same_entry(const struct entry *first, const struct entry *second)
{
    return first->type == second->type && first->mode == second->mode &&
           first->mtime_ns == second->mtime_ns && first->size == second->size &&
           g_strcmp0(first->target, second->target) == 0;
}

/* Which name of a file has its content, and which are hard links, depends on all of its names. */
static bool may_examine(struct comparison *comparison, bool is_linked)
{
    GTree *marks = comparison->walk.marks;
    comparison->needs_all =
        is_linked && marks != NULL && (GPOINTER_TO_UINT(g_tree_lookup(marks, "")) & MARK_TREE) == 0;
    return !comparison->needs_all;
}

/* ---------------------------------------------------------------- which files to read */

/* Whether the file is known to have the content that `old` describes. */
static bool is_trusted(const struct comparison *comparison, const struct indexed_file *old,
                       const struct found *found)
{
    return !comparison->options->is_thorough && (found->marks & MARK_WRITTEN) == 0 &&
           old->status.trust == TRUST_STATUS && old->status.inode == found->inode &&
           old->status.ctime_ns == found->ctime_ns &&
           !g_hash_table_contains(comparison->mapped, &found->inode);
}

/* For a `file` that describes the content as of now. A running process may hide a mapping from a
 * check by moving it. */
static struct file_status status_of(const struct comparison *comparison,
                                    const struct indexed_file *file, const struct found *found)
{
    struct file_status status = {.trust = found->has_reliable_times ? TRUST_STATUS : TRUST_NONE,
                                 .inode = found->inode,
                                 .ctime_ns = found->ctime_ns,
                                 .is_linked = found->is_linked};
    const struct held_files *held = comparison->options->held;
    if (g_hash_table_contains(comparison->mapped, &found->inode) ||
        (held != NULL && held->is_unknown && comparison->options->watch != NULL) ||
        (comparison->changes == NULL && file->status.trust == TRUST_MAPPED))
        status.trust = TRUST_MAPPED;
    /* A file system that compresses allocates less than a version needs. */
    uint64_t stored_bytes =
        file->blocks != NULL ? (uint64_t)file->blocks->len * ENTRY_BLOCK_BYTES : 0;
    status.size_bytes = MAX(found->size_bytes, MIN(stored_bytes, file->entry.size));
    return status;
}

/* ---------------------------------------------------------------- growing a capture */

/* Before a large copy is made, a quick walk finds out whether the marked files alone would
 * exceed a limit. */
static bool grow(struct comparison *comparison, uint64_t bytes, GError **error)
{
    const struct capture_options *options = comparison->options;
    struct file_changes *changes = comparison->changes;
    changes->bytes += bytes;
    if (options->may_grow != NULL &&
        !options->may_grow(options->data, changes->bytes, comparison->read_bytes))
        return error_set(error, ERROR_AGAIN, "too many large saves are in progress");
    const struct entry_totals spooled = {.size_bytes = changes->spool.size};
    if (!entry_totals_check(&spooled, LIMIT_FILES_BYTES, error)) return false;
    if (comparison->is_measured || changes->bytes <= SPOOL_MEMORY_BYTES) return true;
    struct file_walk walk = comparison->walk;
    walk.watch = NULL;
    walk.visit = NULL;
    comparison->is_measured = true;
    return file_walk_run(comparison->directory, &walk, error);
}

/* Takes ownership of `file`. `old` may be NULL. */
static bool add_change(struct comparison *comparison, const struct indexed_file *old,
                       struct indexed_file *file, GError **error)
{
    struct file_changes *changes = comparison->changes;
    if (changes == NULL) {
        indexed_file_free(file);
        return false;
    }
    if (old != NULL) entry_totals_count(&changes->totals, &old->entry, old->status.size_bytes, -1);
    if (file->entry.type != ENTRY_REMOVED)
        entry_totals_count(&changes->totals, &file->entry, file->status.size_bytes, 1);
    g_ptr_array_add(changes->files, file);
    return grow(comparison, ENTRY_OVERHEAD_BYTES + strlen(file->entry.path), error);
}

/* ---------------------------------------------------------------- reading a file */

struct reading {
    struct comparison *comparison;
    const struct found *found;
    const struct indexed_file *old; /* may be NULL */
    struct indexed_file *file;      /* gets its runs and blocks */
    int descriptor;
};

static uint64_t offset_of(const struct reading *reading, uint64_t block)
{
    return MIN(block * ENTRY_BLOCK_BYTES, reading->found->entry.size);
}

static void keep_blocks(const struct reading *reading, uint64_t first, uint64_t end)
{
    runs_extend(reading->file->runs, RUN_OLD, offset_of(reading, end));
    indexed_file_inherit(reading->file, reading->old, first, end);
}

static void take_hole(const struct reading *reading, uint64_t first, uint64_t end)
{
    const struct indexed_file *old = reading->old;
    bool was_hole = old != NULL && offset_of(reading, end) <= old->entry.size &&
                    indexed_file_find(old, first) == indexed_file_find(old, end);
    runs_extend(reading->file->runs, was_hole ? RUN_OLD : RUN_HOLE, offset_of(reading, end));
}

/* Returns the first block from `block` on that may have data. */
static uint64_t skip_hole(const struct reading *reading, uint64_t block, uint64_t end)
{
    if (reading->found->size_bytes == reading->found->entry.size) return block;
    off_t data = lseek(reading->descriptor, (off_t)offset_of(reading, block), SEEK_DATA);
    if (data < 0) return errno == ENXIO ? end : block;
    return CLAMP((uint64_t)data / ENTRY_BLOCK_BYTES, block, end);
}

/* `*position` is that of the first block of the old file that may have this number. */
static bool is_old_block(const struct indexed_file *old, guint *position, struct block block)
{
    for (; old != NULL && old->blocks != NULL && *position < old->blocks->len; *position += 1) {
        const struct block *known = &g_array_index(old->blocks, struct block, *position);
        if (known->number >= block.number)
            return known->number == block.number && known->hash == block.hash;
    }
    return false;
}

static bool spool(struct comparison *comparison, const uint8_t *bytes, size_t size, GError **error)
{
    if (size == 0) return true;
    return comparison->changes != NULL && grow(comparison, size, error) &&
           file_spool_append(&comparison->changes->spool, comparison->options->scratch, bytes, size,
                             error);
}

/* Reads at most CHUNK_BLOCKS, and spools those that are new. */
static bool take_chunk(const struct reading *reading, uint64_t first, uint64_t end, GError **error)
{
    struct comparison *comparison = reading->comparison;
    uint64_t start = offset_of(reading, first);
    size_t size = (size_t)(offset_of(reading, end) - start), new_start = 0;
    if (comparison->chunk == NULL) comparison->chunk = g_malloc(ENTRY_CHUNK_BYTES);
    uint8_t *chunk = comparison->chunk;
    if (!found_read(reading->found, reading->descriptor, start, chunk, size, error)) return false;
    comparison->read_bytes += size;
    if (comparison->changes != NULL && !grow(comparison, 0, error)) return false;
    guint position = indexed_file_find(reading->old, first);
    for (uint64_t number = first; number < end; number++) {
        size_t from = (size_t)(offset_of(reading, number) - start);
        size_t to = (size_t)(offset_of(reading, number + 1) - start);
        struct block block = {number, file_index_hash(comparison->index, chunk + from, to - from)};
        if (block.hash == BLOCK_HOLE) {
            take_hole(reading, number, number + 1);
        } else {
            bool is_old = is_old_block(reading->old, &position, block);
            runs_extend(reading->file->runs, is_old ? RUN_OLD : RUN_NEW, start + to);
            g_array_append_val(reading->file->blocks, block);
            if (!is_old) continue;
        }
        if (!spool(comparison, chunk + new_start, from - new_start, error)) return false;
        new_start = to;
    }
    return spool(comparison, chunk + new_start, size - new_start, error);
}

static bool take_blocks(const struct reading *reading, uint64_t first, uint64_t end, GError **error)
{
    while (first < end) {
        uint64_t data = skip_hole(reading, first, end);
        if (data > first) take_hole(reading, first, data);
        first = MIN(data + CHUNK_BLOCKS, end);
        if (data < end && !take_chunk(reading, data, first, error)) return false;
    }
    return true;
}

/* A large file is read from a clone, so that the hashes describe that even if the file changes. */
static bool take_content(struct reading reading, GError **error)
{
    const struct capture_options *options = reading.comparison->options;
    const struct indexed_file *old = reading.old;
    struct indexed_file *file = reading.file;
    if (file->entry.size == 0) return true;
    autoclose int opened = reading.descriptor = found_open(reading.found, error);
    if (opened < 0) return false;
    /* The program may make the mapping writable now and then. A write then changes the times only
     * if its page is clean. */
    if (g_hash_table_contains(reading.comparison->guarded, &reading.found->inode))
        sync_file_range(opened, 0, 0,
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                            SYNC_FILE_RANGE_WAIT_AFTER);
    if (options->watch != NULL && !options->is_thorough &&
        reading.found->size_bytes >= CLONE_BYTES_MIN)
        file->clone = file_clone_new(opened, file->entry.size, options->scratch);
    g_autoptr(GArray) shared = g_array_new(false, false, sizeof(struct run));
    if (file->clone != NULL) reading.descriptor = file->clone->file;
    uint64_t done = 0, limit = 0;
    if (file->clone != NULL && old != NULL && old->clone != NULL) {
        file_clone_compare(old->clone, file->clone, shared);
        limit = MIN(old->entry.size, file->entry.size) / ENTRY_BLOCK_BYTES;
    }
    EACH_ELEMENT (const struct run, run, shared) {
        uint64_t end = MIN((run->offset + run->size) / ENTRY_BLOCK_BYTES, limit);
        if (run->kind == RUN_OLD) keep_blocks(&reading, done, end);
        else if (!take_blocks(&reading, done, end, error)) return false;
        done = end;
    }
    return take_blocks(&reading, done, entry_blocks(&file->entry), error);
}

/* ---------------------------------------------------------------- entries */

static bool has_only_old_runs(const struct indexed_file *file)
{
    EACH_ELEMENT (const struct run, run, file->runs)
        if (run->kind != RUN_OLD) return false;
    return true;
}

static void note_status(struct comparison *comparison, struct indexed_file *old,
                        const struct found *found)
{
    const struct file_status status = status_of(comparison, old, found);
    if (comparison->changes != NULL)
        comparison->changes->totals.size_bytes += status.size_bytes - old->status.size_bytes;
    file_index_set_status(comparison->index, old, status);
}

static bool compare_entry(const struct found *found, void *data, GError **error)
{
    struct comparison *comparison = data;
    bool is_base = comparison->changes != NULL && comparison->changes->is_base;
    struct indexed_file *old =
        is_base ? NULL : g_tree_lookup(comparison->index->files, found->entry.path);
    if (found->marks == MARK_OPENED && old != NULL && old->status.inode == found->inode &&
        old->status.ctime_ns == found->ctime_ns) {
        old->pass = comparison->index->pass;
        return true;
    }
    /* A name is created or given to another file only with an event. */
    bool is_unexpected =
        (found->marks & MARK_TREE) == 0 && (old == NULL || old->entry.type != found->entry.type);
    if (!may_examine(comparison,
                     is_unexpected || found->is_linked || (old != NULL && old->status.is_linked)))
        return false;
    if (old != NULL) old->pass = comparison->index->pass;
    bool is_same = old != NULL && is_same_entry(&old->entry, &found->entry);
    if (!is_same && comparison->changes == NULL) return false;
    if (is_same && (old->entry.type != ENTRY_FILE || is_trusted(comparison, old, found))) {
        note_status(comparison, old, found);
        return true;
    }
    if (old != NULL && old->status.trust == TRUST_STATUS) old->status.trust = TRUST_NONE;
    struct indexed_file *file = indexed_file_new(&found->entry);
    if (!take_content((struct reading){comparison, found, old, file, -1}, error)) {
        indexed_file_free(file);
        return false;
    }
    if (!is_same || !has_only_old_runs(file)) {
        file->status = status_of(comparison, file, found);
        return add_change(comparison, old, file, error);
    }
    note_status(comparison, old, found);
    file_clone_free(old->clone);
    old->clone = g_steal_pointer(&file->clone);
    indexed_file_free(file);
    return true;
}

static bool is_at_or_below(const char *path, const char *top)
{
    size_t length = strlen(top);
    return length == 0 ||
           (strncmp(path, top, length) == 0 && (path[length] == '\0' || path[length] == '/'));
}

/* Finds the entries of the index that the walk would have visited for this mark, if they existed.
 */
static bool take_removed(struct comparison *comparison, const char *path, unsigned marks,
                         GError **error)
{
    const struct file_index *index = comparison->index;
    const struct indexed_file *top = g_tree_lookup(index->files, path);
    if ((marks & MARK_TREE) == 0 && (top == NULL || top->pass == index->pass)) return true;
    for (GTreeNode *node = g_tree_lower_bound(index->files, path);
         node != NULL && is_at_or_below(g_tree_node_key(node), path);
         node = g_tree_node_next(node)) {
        struct indexed_file *old = g_tree_node_value(node);
        if (old->pass == index->pass) continue;
        if (!may_examine(comparison, old->status.is_linked)) return false;
        old->pass = index->pass;
        if (comparison->walk.watch != NULL)
            file_watch_remove(comparison->walk.watch, old->entry.path, old->status.inode);
        const struct entry removed = {.type = ENTRY_REMOVED, .path = old->entry.path};
        if (!add_change(comparison, old, indexed_file_new(&removed), error)) return false;
    }
    return true;
}

/* ---------------------------------------------------------------- the whole comparison */

static bool compare_marked(struct comparison *comparison, GError **error)
{
    struct file_changes *changes = comparison->changes;
    GTree *marks = comparison->walk.marks;
    comparison->index->pass++;
    if (changes != NULL) {
        file_changes_clear(changes);
        *changes =
            (struct file_changes){.is_base = changes->is_base,
                                  .files = g_ptr_array_new_with_free_func(indexed_file_free)};
        if (!changes->is_base) changes->totals = comparison->index->totals;
        file_spool_init(&changes->spool);
    }
    if (!file_walk_run(comparison->directory, &comparison->walk, error)) return false;
    if (changes != NULL && changes->is_base) return true;
    if (marks == NULL) return take_removed(comparison, "", MARK_TREE, error);
    for (GTreeNode *node = g_tree_node_first(marks); node != NULL; node = g_tree_node_next(node))
        if (!take_removed(comparison, g_tree_node_key(node),
                          GPOINTER_TO_UINT(g_tree_node_value(node)), error))
            return false;
    return true;
}

/* Returns whether it has come to the end. */
static bool compare(struct file_index *index, int directory, const struct capture_options *options,
                    struct file_changes *changes, GError **error)
{
    const struct held_files *held = options->held;
    struct file_watch *watch = options->watch;
    g_autoptr(GHashTable) mapped = g_hash_table_new(g_int64_hash, g_int64_equal);
    g_autoptr(GHashTable) guarded = g_hash_table_new(g_int64_hash, g_int64_equal);
    if (held != NULL) {
        /* On overlayfs, sync_file_range does not reach the pages, so those files are read too. */
        bool can_clean = held->guarded->len == 0 || file_system_is_local(directory);
        EACH_ELEMENT (uint64_t, inode, held->guarded)
            g_hash_table_add(can_clean ? guarded : mapped, inode);
        EACH_ELEMENT (uint64_t, inode, held->mapped)
            g_hash_table_add(mapped, inode);
        if (watch != NULL) file_watch_mark_inodes(watch, held->open);
    }
    if (watch != NULL && (options->is_thorough || (changes != NULL && changes->is_base)))
        file_watch_mark_all(watch);
    struct comparison comparison = {
        .index = index, .directory = directory, .options = options, .mapped = mapped};
    comparison.guarded = guarded;
    comparison.changes = changes;
    comparison.walk =
        (struct file_walk){.marks = watch != NULL ? file_watch_take(watch, directory) : NULL,
                           .watch = watch,
                           .excluded = options->excluded,
                           .excluded_count = options->excluded_count,
                           .settling_ms = held != NULL && held->uses_aio ? AIO_SETTLING_MS : 0,
                           .is_frozen = changes != NULL,
                           .cancelled = options->cancelled,
                           .visit = compare_entry,
                           .data = &comparison};
    bool is_complete = compare_marked(&comparison, error);
    if (comparison.needs_all) {
        file_watch_mark_all(watch);
        is_complete = compare_marked(&comparison, error);
    }
    g_free(comparison.chunk);
    /* The program may have renamed a new file before the walk came to it. */
    if (is_complete && changes == NULL && watch != NULL)
        is_complete = !file_watch_has_new_names(watch);
    bool is_equal = is_complete && (changes == NULL || changes->files->len == 0);
    if (watch != NULL && is_equal && (changes == NULL || !changes->is_base))
        file_watch_settle(watch);
    return is_complete;
}

bool file_check(struct file_index *index, int directory, const struct capture_options *options,
                bool *differs, GError **error)
{
    g_autoptr(GError) cause = NULL;
    *differs = !compare(index, directory, options, NULL, &cause);
    bool is_cancelled = options->cancelled != NULL && *options->cancelled;
    if (cause == NULL || (error_is(cause, ERROR_AGAIN) && !is_cancelled)) return true;
    g_propagate_error(error, g_steal_pointer(&cause));
    return false;
}

static int compare_changes(const void *one, const void *other)
{
    return entry_path_compare((*(struct indexed_file *const *)one)->entry.path,
                              (*(struct indexed_file *const *)other)->entry.path);
}

bool file_changes_collect(struct file_index *index, int directory,
                          const struct capture_options *options, struct file_changes *changes,
                          GError **error)
{
    *changes = (struct file_changes){.is_base = index->needs_base, .spool = {.file = -1}};
    if (!compare(index, directory, options, changes, error)) return false;
    g_ptr_array_sort(changes->files, compare_changes); /* the removals were found last */
    return changes->files->len == 0 ||
           entry_totals_check(&changes->totals, LIMIT_FILES_BYTES, error);
}

void file_changes_clear(struct file_changes *changes)
{
    g_clear_pointer(&changes->files, g_ptr_array_unref);
    file_spool_clear(&changes->spool);
}
