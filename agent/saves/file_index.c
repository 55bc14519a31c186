#include "agent/saves/file_index_internal.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/small_file.h"
#include "lib/base/little_endian.h"
#include "lib/model/limits.h"
#include <string.h>
#include <xxhash.h>

#define FORMAT 2
#define CHECKSUM_BYTES 8
/* Costs, as the bytes of content that take as long. A base needs a process. */
#define ENTRY_COST_BYTES 512
#define DIFFERENCE_COST_BYTES 4096
#define BASE_COST_BYTES (UINT64_C(1) << 20)

static void indexed_file_clear(void *data)
{
    struct indexed_file *file = data;
    entry_clear(&file->entry);
    g_clear_pointer(&file->blocks, g_free);
}

struct file_index *file_index_new(void)
{
    struct file_index *index = g_new0(struct file_index, 1);
    index->seed = (uint64_t)g_random_int() << 32 | g_random_int();
    index->spent_bytes = SPENT_ALL;
    index->files = g_array_new(false, false, sizeof(struct indexed_file));
    g_array_set_clear_func(index->files, indexed_file_clear);
    return index;
}

void file_index_free(struct file_index *index)
{
    if (index == NULL) return;
    g_array_unref(index->files);
    g_free(index);
}

void file_index_set_version(struct file_index *index, const Brood__FilesVersion *version)
{
    g_assert(version->number != 0 && version->base_id != 0);
    index->number = version->number;
    index->base_id = version->base_id;
    index->difference_id = version->difference_id;
}

bool file_index_describes(const struct file_index *index, const Brood__FilesVersion *version)
{
    return index->number == version->number && index->base_id == version->base_id &&
           index->difference_id == version->difference_id;
}

uint64_t file_index_base_id(const struct file_index *index)
{
    return index->base_id;
}

size_t file_index_count(const struct file_index *index)
{
    return index->files->len;
}

uint64_t file_index_size_bytes(const struct file_index *index)
{
    uint64_t size_bytes = 0;
    EACH_ELEMENT (const struct indexed_file, file, index->files)
        size_bytes += file->entry.size;
    return size_bytes;
}

uint64_t file_index_hash(const struct file_index *index, const uint8_t *bytes, size_t size)
{
    static const uint8_t zeros[ENTRY_BLOCK_BYTES];
    if (memcmp(bytes, zeros, size) == 0) return BLOCK_HOLE;
    uint64_t hash = XXH3_64bits_withSeed(bytes, size, index->seed) & ~BLOCK_IS_NEW;
    return hash != BLOCK_HOLE ? hash : ~BLOCK_IS_NEW;
}

/* ---------------------------------------------------------------- base or difference */

/* Counts the blocks that have one of the bits of `mask`. */
static uint64_t cost_of(const struct indexed_file *file, uint64_t mask)
{
    uint64_t cost = ENTRY_COST_BYTES + strlen(file->entry.path);
    for (size_t i = 0, count = entry_blocks(&file->entry); i < count; i++)
        if ((file->blocks[i] & mask) != 0) cost += ENTRY_BLOCK_BYTES;
    return cost;
}

uint64_t file_index_difference_cost(const struct file_index *index)
{
    uint64_t cost = DIFFERENCE_COST_BYTES;
    EACH_ELEMENT (const struct indexed_file, file, index->files)
        if (file->entry.is_changed) cost += cost_of(file, BLOCK_IS_NEW);
    return cost;
}

bool file_index_needs_base(const struct file_index *index)
{
    uint64_t cost = 0, removed_count = 0;
    EACH_ELEMENT (const struct indexed_file, file, index->files) {
        if (file->entry.type == ENTRY_REMOVED) removed_count++;
        else cost += cost_of(file, UINT64_MAX);
    }
    /* The next difference may remove everything else, and entry_tree_add must accept it. */
    return index->spent_bytes >= MAX(cost, BASE_COST_BYTES) || removed_count > LIMIT_FILES_ENTRIES;
}

/* ---------------------------------------------------------------- its file */

GByteArray *file_index_encode(const struct file_index *index)
{
    GByteArray *bytes = g_byte_array_new();
    struct byte_sink sink = {.write = byte_array_write, .data = bytes};
    const uint64_t numbers[] = {FORMAT,         index->number,
                                index->base_id, index->difference_id,
                                index->seed,    index->spent_bytes};
    EACH_IN (const uint64_t, number, numbers, G_N_ELEMENTS(numbers))
        byte_sink_number(&sink, 8, *number);
    EACH_ELEMENT (const struct indexed_file, file, index->files) {
        entry_write(&sink, &file->entry);
        if (file->entry.type != ENTRY_FILE) continue;
        byte_sink_number(&sink, 1, file->trust);
        byte_sink_number(&sink, 8, file->inode);
        byte_sink_number(&sink, 8, file->ctime_ns);
        /* In this machine's byte order, because the file stays on it. */
        byte_sink_write(&sink, file->blocks, entry_blocks(&file->entry) * sizeof *file->blocks);
    }
    entry_write(&sink, &(struct entry){.type = ENTRY_END});
    byte_sink_flush(&sink, NULL);
    return bytes;
}

/* `size` is that of the whole input, and bounds the allocation. */
static bool decode_file(struct byte_source *source, size_t size, struct indexed_file *file,
                        GError **error)
{
    uint64_t trust;
    if (!entry_read(source, &file->entry, error)) return false;
    if (file->entry.type != ENTRY_FILE) return true;
    if (!byte_source_number(source, 1, &trust, error)) return false;
    if (!byte_source_number(source, 8, &file->inode, error)) return false;
    if (!byte_source_number(source, 8, &file->ctime_ns, error)) return false;
    size_t blocks_size = entry_blocks(&file->entry) * sizeof *file->blocks;
    if (trust > TRUST_MAPPED || blocks_size > size)
        return error_set(error, ERROR_INVALID, "an entry is invalid");
    file->trust = (enum file_trust)trust;
    file->blocks = g_malloc(blocks_size);
    return byte_source_read(source, file->blocks, blocks_size, error);
}

static bool decode(struct file_index *index, const uint8_t *bytes, size_t size, GError **error)
{
    struct byte_range range = {bytes, size};
    struct byte_source source = {.read = byte_range_read, .data = &range};
    uint64_t format = 0;
    uint64_t *const numbers[] = {&format,         &index->number,
                                 &index->base_id, &index->difference_id,
                                 &index->seed,    &index->spent_bytes};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
        if (!byte_source_number(&source, 8, numbers[i], error)) return false;
    if (format != FORMAT) return error_set(error, ERROR_INVALID, "the format is unknown");
    for (const char *previous = "";;) {
        struct indexed_file file = {0};
        bool ok = decode_file(&source, size, &file, error);
        if (ok && file.entry.type == ENTRY_END) return byte_source_expect_end(&source, error);
        g_array_append_val(index->files, file); /* which frees it, also after an error */
        if (!ok) return false;
        if (entry_path_compare(previous, file.entry.path) >= 0)
            return error_set(error, ERROR_INVALID, "the entries are out of order");
        previous = file.entry.path;
    }
}

struct file_index *file_index_decode(const uint8_t *bytes, size_t size, GError **error)
{
    struct file_index *index = file_index_new();
    g_autoptr(GError) cause = NULL;
    if (decode(index, bytes, size, &cause)) return index;
    error_set(error, ERROR_INVALID, "the index is damaged: %s", cause->message);
    file_index_free(index);
    return NULL;
}

bool file_index_write(const struct file_index *index, const char *path, GError **error)
{
    g_autoptr(GByteArray) bytes = file_index_encode(index);
    uint8_t checksum[CHECKSUM_BYTES];
    little_endian_put(checksum, XXH3_64bits(bytes->data, bytes->len), sizeof checksum);
    g_byte_array_append(bytes, checksum, sizeof checksum);
    return small_file_replace(path, bytes->data, bytes->len, error);
}

struct file_index *file_index_read(const char *path, GError **error)
{
    g_autofree uint8_t *bytes = NULL;
    gsize size;
    if (!g_file_get_contents(path, (char **)&bytes, &size, error)) return NULL;
    if (size >= CHECKSUM_BYTES) {
        size -= CHECKSUM_BYTES;
        if (little_endian_get(bytes + size, CHECKSUM_BYTES) == XXH3_64bits(bytes, size))
            return file_index_decode(bytes, size, error);
    }
    error_set(error, ERROR_INVALID, "the index is damaged: its checksum is wrong");
    return NULL;
}
