#include "agent/saves/file_index_internal.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/little_endian.h"
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#define FORMAT 3
#define FRAME_BYTES 16 /* before each record: its size and its checksum */
#define LOG_SLACK_BYTES (256 * 1024)
#define ENTRY_MEMORY_BYTES                                                                         \
    256 /* an indexed_file, its array and its node, with malloc's overhead                         \
         */
#define MEMORY_PER_STORED_BYTE 4 /* for small files with short names; others take less */

/* ---------------------------------------------------------------- files */

struct indexed_file *indexed_file_new(const struct entry *entry)
{
    struct indexed_file *file = g_new0(struct indexed_file, 1);
    file->entry = entry_copy(entry);
    if (entry->type == ENTRY_FILE) file->blocks = g_array_new(false, false, sizeof(struct block));
    file->runs = g_array_new(false, false, sizeof(struct run));
    return file;
}

void indexed_file_free(void *data)
{
    struct indexed_file *file = data;
    entry_clear(&file->entry);
    g_clear_pointer(&file->blocks, g_array_unref);
    g_clear_pointer(&file->runs, g_array_unref);
    file_clone_free(file->clone);
    g_free(file);
}

guint indexed_file_find(const struct indexed_file *file, uint64_t number)
{
    guint low = 0, high = file != NULL && file->blocks != NULL ? file->blocks->len : 0;
    while (low < high) {
        guint middle = low + (high - low) / 2;
        if (g_array_index(file->blocks, struct block, middle).number < number) low = middle + 1;
        else high = middle;
    }
    return low;
}

void indexed_file_inherit(struct indexed_file *file, const struct indexed_file *old, uint64_t first,
                          uint64_t end)
{
    guint from = indexed_file_find(old, first), to = indexed_file_find(old, end);
    if (from < to)
        g_array_append_vals(file->blocks, &g_array_index(old->blocks, struct block, from),
                            to - from);
}

/* ---------------------------------------------------------------- the index */

struct file_index *file_index_new(void)
{
    struct file_index *index = g_new0(struct file_index, 1);
    index->seed = (uint64_t)g_random_int() << 32 | g_random_int();
    index->needs_base = true;
    index->files = g_tree_new_full(entry_path_order, NULL, NULL, indexed_file_free);
    return index;
}

void file_index_free(struct file_index *index)
{
    if (index == NULL) return;
    g_tree_unref(index->files);
    g_clear_pointer(&index->unstored, g_byte_array_unref);
    g_free(index);
}

uint64_t file_index_content(const struct file_index *index)
{
    return index->content_id;
}

uint64_t file_index_count(const struct file_index *index)
{
    return index->totals.count;
}

uint64_t file_index_bytes(const struct file_index *index)
{
    return index->totals.count * ENTRY_MEMORY_BYTES + index->totals.names_bytes +
           index->block_count * sizeof(struct block);
}

uint64_t file_index_estimate_bytes(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? (uint64_t)status.st_size * MEMORY_PER_STORED_BYTE : 0;
}

bool file_index_has_learnt(const struct file_index *index)
{
    return index->has_learnt;
}

void file_index_require_base(struct file_index *index)
{
    index->needs_base = true;
    g_clear_pointer(&index->unstored, g_byte_array_unref);
}

void file_index_drop_clones(struct file_index *index)
{
    EACH_TREE_VALUE (struct indexed_file, file, index->files)
        g_clear_pointer(&file->clone, file_clone_free);
}

uint64_t file_index_hash(const struct file_index *index, const uint8_t *bytes, size_t size)
{
    static const uint8_t zeros[ENTRY_BLOCK_BYTES];
    if (memcmp(bytes, zeros, size) == 0) return BLOCK_HOLE;
    uint64_t hash = XXH3_64bits_withSeed(bytes, size, index->seed);
    return hash != BLOCK_HOLE ? hash : UINT64_MAX;
}

void file_index_put(struct file_index *index, struct indexed_file *file)
{
    const struct indexed_file *old = g_tree_lookup(index->files, file->entry.path);
    if (old != NULL) entry_totals_count(&index->totals, &old->entry, old->status.size_bytes, -1);
    if (old != NULL && old->blocks != NULL) index->block_count -= old->blocks->len;
    if (file->blocks != NULL) index->block_count += file->blocks->len;
    if (file->entry.type == ENTRY_REMOVED) {
        g_tree_remove(index->files, file->entry.path);
        indexed_file_free(file);
        return;
    }
    g_clear_pointer(&file->runs, g_array_unref);
    entry_totals_count(&index->totals, &file->entry, file->status.size_bytes, 1);
    g_tree_replace(index->files, file->entry.path, file);
}

void file_index_set_status(struct file_index *index, struct indexed_file *file,
                           struct file_status status)
{
    index->totals.size_bytes += status.size_bytes - file->status.size_bytes;
    index->has_learnt |=
        file->entry.type == ENTRY_FILE && status.trust == TRUST_STATUS &&
        (file->status.trust != TRUST_STATUS || file->status.ctime_ns != status.ctime_ns);
    file->status = status;
}

/* ---------------------------------------------------------------- records */

/* In this machine's byte order, because the file stays on it. */
static void write_blocks(struct byte_sink *sink, const struct indexed_file *file,
                         const struct run *run)
{
    guint from = indexed_file_find(file, run->offset / ENTRY_BLOCK_BYTES);
    guint to = indexed_file_find(file, (run->offset + run->size - 1) / ENTRY_BLOCK_BYTES + 1);
    byte_sink_number(sink, 4, to - from);
    if (from < to)
        byte_sink_write(sink, &g_array_index(file->blocks, struct block, from),
                        (to - from) * sizeof(struct block));
}

/* A file that is not a change is written as one run. */
static void write_file(struct byte_sink *sink, const struct indexed_file *file)
{
    entry_write(sink, &file->entry);
    if (file->entry.type != ENTRY_FILE) return;
    const uint64_t numbers[] = {file->status.trust, file->status.inode, file->status.ctime_ns,
                                file->status.size_bytes};
    EACH_IN (const uint64_t, number, numbers, G_N_ELEMENTS(numbers))
        byte_sink_number(sink, 8, *number);
    g_autoptr(GArray) whole = g_array_new(false, false, sizeof(struct run));
    runs_extend(whole, RUN_NEW, file->entry.size);
    const GArray *runs = file->runs != NULL ? file->runs : whole;
    runs_write(sink, runs);
    EACH_ELEMENT (const struct run, run, runs)
        if (run->kind == RUN_NEW) write_blocks(sink, file, run);
}

/* Appends a record with `changes`, or with all entries if that is NULL. */
static void write_record(const struct file_index *index, const GPtrArray *changes, GByteArray *out)
{
    guint start = out->len;
    g_byte_array_set_size(out, start + FRAME_BYTES);
    struct byte_sink sink = {.write = byte_array_write, .data = out};
    const uint64_t numbers[] = {FORMAT, index->content_id, index->needs_base, index->seed};
    EACH_IN (const uint64_t, number, numbers, G_N_ELEMENTS(numbers))
        byte_sink_number(&sink, 8, *number);
    if (changes != NULL)
        EACH_POINTER (const struct indexed_file, file, changes)
            write_file(&sink, file);
    else
        EACH_TREE_VALUE (const struct indexed_file, file, index->files)
            write_file(&sink, file);
    entry_write(&sink, &(struct entry){.type = ENTRY_END});
    byte_sink_flush(&sink, NULL);
    uint8_t *frame = out->data + start;
    size_t size = out->len - start - FRAME_BYTES;
    little_endian_put(frame, size, 8);
    little_endian_put(frame + 8, XXH3_64bits(frame + FRAME_BYTES, size), 8);
}

void file_index_commit(struct file_index *index, GPtrArray *changes, bool is_base,
                       uint64_t content_id)
{
    index->content_id = content_id;
    index->needs_base = false;
    if (is_base) {
        g_tree_remove_all(index->files);
        index->totals = (struct entry_totals){0};
        index->block_count = 0;
    }
    if (is_base || index->stored_bytes > 2 * index->first_bytes + LOG_SLACK_BYTES)
        g_clear_pointer(&index->unstored, g_byte_array_unref);
    if (index->unstored != NULL) write_record(index, changes, index->unstored);
    gsize count;
    g_autofree void **files = g_ptr_array_steal(changes, &count);
    for (gsize i = 0; i < count; i++)
        file_index_put(index, files[i]);
}

static bool read_blocks(struct byte_source *source, struct indexed_file *file, GError **error)
{
    uint64_t count;
    if (!byte_source_number(source, 4, &count, error)) return false;
    for (struct block block; count > 0; count--) {
        if (!byte_source_read(source, &block, sizeof block, error)) return false;
        g_array_append_val(file->blocks, block);
    }
    return true;
}

static bool read_content(const struct file_index *index, struct byte_source *source,
                         struct indexed_file *file, GError **error)
{
    uint64_t trust = 0;
    uint64_t *const numbers[] = {&trust, &file->status.inode, &file->status.ctime_ns,
                                 &file->status.size_bytes};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
        if (!byte_source_number(source, 8, numbers[i], error)) return false;
    if (trust > TRUST_MAPPED) return error_set(error, ERROR_INVALID, "an entry is invalid");
    file->status.trust = (enum file_trust)trust;
    if (!runs_read(source, &file->entry, file->runs, error)) return false;
    const struct indexed_file *old = g_tree_lookup(index->files, file->entry.path);
    EACH_ELEMENT (const struct run, run, file->runs) {
        if (run->kind == RUN_OLD)
            indexed_file_inherit(file, old, run->offset / ENTRY_BLOCK_BYTES,
                                 (run->offset + run->size - 1) / ENTRY_BLOCK_BYTES + 1);
        if (run->kind == RUN_NEW && !read_blocks(source, file, error)) return false;
    }
    return true;
}

bool file_index_decode(struct file_index *index, const uint8_t *bytes, size_t size, GError **error)
{
    struct byte_range range = {bytes, size};
    struct byte_source source = {.read = byte_range_read, .data = &range};
    uint64_t format = 0, needs_base = 0;
    uint64_t *const numbers[] = {&format, &index->content_id, &needs_base, &index->seed};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
        if (!byte_source_number(&source, 8, numbers[i], error)) return false;
    if (format != FORMAT) return error_set(error, ERROR_INVALID, "the format is unknown");
    index->needs_base = needs_base != 0;
    struct entry entry = {0};
    bool ok;
    while ((ok = entry_read(&source, &entry, error)) && entry.type != ENTRY_END) {
        struct indexed_file *file = indexed_file_new(&entry);
        if (entry.type == ENTRY_FILE) ok = read_content(index, &source, file, error);
        file_index_put(index, file);
        if (!ok) break;
    }
    entry_clear(&entry);
    return ok && byte_source_expect_end(&source, error);
}

/* ---------------------------------------------------------------- its file */

static bool append_unstored(const struct file_index *index, const char *path, GError **error)
{
    if (index->unstored->len == 0) return true;
    autoclose int file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file >= 0 && new_file_write_all(file, index->unstored->data, index->unstored->len))
        return true;
    return fail_errno(error, "write", path);
}

bool file_index_store(struct file_index *index, const char *path, bool is_final, GError **error)
{
    bool is_stored = index->unstored != NULL && append_unstored(index, path, NULL);
    if (is_stored) index->stored_bytes += index->unstored->len;
    g_clear_pointer(&index->unstored, g_byte_array_unref);
    if (!is_stored || is_final) {
        g_autoptr(GByteArray) whole = g_byte_array_new();
        write_record(index, NULL, whole);
        index->has_learnt = false;
        if (small_file_replace(path, whole->data, whole->len, is_stored ? NULL : error))
            index->stored_bytes = index->first_bytes = whole->len;
        else if (!is_stored) return false;
    }
    index->unstored = g_byte_array_new();
    return true;
}

/* Returns the size of the record at `bytes` with its frame, or 0 unless it is intact. */
static size_t measure_record(const uint8_t *bytes, size_t left)
{
    if (left < FRAME_BYTES) return 0;
    uint64_t size = little_endian_get(bytes, 8);
    if (size > left - FRAME_BYTES) return 0;
    uint64_t checksum = XXH3_64bits(bytes + FRAME_BYTES, (size_t)size);
    return little_endian_get(bytes + 8, 8) == checksum ? FRAME_BYTES + (size_t)size : 0;
}

struct file_index *file_index_read(const char *path, GError **error)
{
    g_autofree uint8_t *bytes = NULL;
    gsize total;
    if (!g_file_get_contents(path, (char **)&bytes, &total, error)) return NULL;
    struct file_index *index = file_index_new();
    index->first_bytes = measure_record(bytes, total);
    bool ok = index->first_bytes > 0;
    size_t at = 0;
    for (size_t size; ok && (size = measure_record(bytes + at, total - at)) > 0; at += size)
        ok = file_index_decode(index, bytes + at + FRAME_BYTES, size - FRAME_BYTES, NULL);
    index->stored_bytes = at;
    if (at == total) index->unstored = g_byte_array_new();
    if (ok) return index;
    file_index_free(index);
    error_set(error, ERROR_INVALID, "the index is damaged");
    return NULL;
}
