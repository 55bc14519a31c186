#include "agent/helpers/unpack/image_layer.h"
#include "agent/helpers/unpack/tar_entries.h"
#include "lib/base/error.h"
#include "lib/base/hex.h"
#include <archive_entry.h>
#include <nettle/sha2.h>
#include <string.h>

#define TAR_BLOCK_BYTES 512

/* The stored bytes pass through one reader that only decompresses them, so that they can be hashed
 * and padded, and then through another one for the tar format. */
struct layer_reader {
    struct extent stored; /* the rest */
    struct archive *decompressor, *tar;
    struct sha256_ctx hash; /* of the decompressed bytes */
    uint64_t size;          /* likewise */
    uint64_t *budget;
    bool has_ended;
    GError *error; /* of a callback; it explains the failure better than libarchive can */
};

static uint8_t buffer[ENTRY_CHUNK_BYTES];

static bool check_hash(struct sha256_ctx *hash, const char *digest, GError **error)
{
    uint8_t bytes[SHA256_DIGEST_SIZE];
    char digits[2 * sizeof bytes + 1];
    sha256_digest(hash, sizeof bytes, bytes);
    if (strcmp(hex_encode(digits, bytes, sizeof bytes), strchr(digest, ':') + 1) == 0) return true;
    return error_set(error, ERROR_INVALID, "it is damaged: it does not match the digest %s",
                     digest);
}

static bool check_stored(struct extent stored, const char *digest, GError **error)
{
    struct sha256_ctx hash;
    sha256_init(&hash);
    while (stored.size > 0) {
        size_t size = (size_t)MIN(stored.size, sizeof buffer);
        if (!extent_read(&stored, buffer, size, error)) return false;
        sha256_update(&hash, size, buffer);
    }
    return check_hash(&hash, digest, error);
}

/* ---------------------------------------------------------------- the streams */

static la_ssize_t read_stored(G_GNUC_UNUSED struct archive *archive, void *data, const void **block)
{
    struct layer_reader *reader = data;
    size_t size = (size_t)MIN(reader->stored.size, sizeof buffer);
    if (reader->error != NULL) return -1;
    if (!extent_read(&reader->stored, buffer, size, &reader->error)) return -1;
    *block = buffer;
    return (la_ssize_t)size;
}

/* Some tools do not pad the last file, whose data libarchive would then withhold. */
static la_ssize_t read_decompressed(G_GNUC_UNUSED struct archive *archive, void *data,
                                    const void **block)
{
    static const uint8_t padding[TAR_BLOCK_BYTES];
    struct layer_reader *reader = data;
    if (reader->error != NULL) return -1;
    if (reader->has_ended) return 0;
    size_t size;
    int result = archive_read_data_block(reader->decompressor, block, &size, &(la_int64_t){0});
    if (result == ARCHIVE_EOF) {
        reader->has_ended = true;
        *block = padding;
        return (la_ssize_t)(-reader->size % TAR_BLOCK_BYTES);
    }
    if (result != ARCHIVE_OK && reader->error == NULL)
        fail_archive(reader->decompressor, &reader->error);
    if (reader->error != NULL) return -1;
    if (!budget_take(reader->budget, size, &reader->error)) return -1;
    sha256_update(&reader->hash, size, *block);
    reader->size += size;
    return (la_ssize_t)size;
}

static bool open_streams(struct layer_reader *reader, GError **error)
{
    archive_read_support_format_raw(reader->decompressor);
    if (archive_read_open(reader->decompressor, reader, NULL, read_stored, NULL) != ARCHIVE_OK)
        return fail_archive(reader->decompressor, error);
    struct archive_entry *header;
    int result = archive_read_next_header(reader->decompressor, &header);
    if (result != ARCHIVE_OK && result != ARCHIVE_EOF)
        return fail_archive(reader->decompressor, error);
    reader->has_ended = result == ARCHIVE_EOF;
    archive_read_support_format_empty(reader->tar);
    archive_read_support_format_tar(reader->tar);
    /* Otherwise libarchive may take files such as ._name for the attributes of the next one. */
    archive_read_set_format_option(reader->tar, "tar", "mac-ext", NULL);
    if (archive_read_open(reader->tar, reader, NULL, read_decompressed, NULL) != ARCHIVE_OK)
        return fail_archive(reader->tar, error);
    return true;
}

/* ---------------------------------------------------------------- the entries */

static bool spool_content(struct layer_reader *reader, struct archive_entry *header,
                          struct image_files *files, struct extent *content, GError **error)
{
    uint64_t start = (uint64_t)archive_filter_bytes(reader->tar, 0);
    uint64_t size = (uint64_t)archive_entry_size(header);
    /* Holes take no room in the layer, but they do on a node. */
    uint64_t budget = *reader->budget + (reader->size - MIN(start, reader->size));
    if (!budget_take(&budget, size, error)) return false;
    if (!image_files_spool(files, reader->tar, size, content, error)) return false;
    uint64_t stored_bytes = (uint64_t)archive_filter_bytes(reader->tar, 0) - start;
    if (stored_bytes < size) return budget_take(reader->budget, size - stored_bytes, error);
    if (archive_entry_sparse_count(header) == 0 && start + size > reader->size)
        return error_set(error, ERROR_INVALID, "its last file is truncated");
    return true;
}

static bool add_entry(struct layer_reader *reader, struct archive_entry *header,
                      struct image_files *files, struct image_tree *tree, GError **error)
{
    struct entry entry = tar_entry_attributes(header);
    if (entry.type == ENTRY_END) entry.type = ENTRY_FIFO;
    entry.path = (char *)archive_entry_pathname(header);
    entry.target = (char *)(archive_entry_hardlink(header) ?: archive_entry_symlink(header));
    struct extent content = {0};
    if (entry.type == ENTRY_FILE && !spool_content(reader, header, files, &content, error))
        return false;
    return image_tree_add(tree, &entry, content.offset, error);
}

static bool read_entries(struct layer_reader *reader, struct image_files *files,
                         struct image_tree *tree, GError **error)
{
    if (!open_streams(reader, error)) return false;
    struct archive_entry *header;
    for (int result; (result = archive_read_next_header(reader->tar, &header)) != ARCHIVE_EOF;) {
        /* There is a warning for each name that is not ASCII, which is then left as it is. */
        if (result != ARCHIVE_OK && result != ARCHIVE_WARN) return fail_archive(reader->tar, error);
        if (!add_entry(reader, header, files, tree, error)) return false;
    }
    /* The digest also covers what follows the archive's end. */
    while (!reader->has_ended)
        if (read_decompressed(NULL, reader, &(const void *){NULL}) < 0) return false;
    return true;
}

bool image_layer_apply(struct image_files *files, const cJSON *layer, struct image_tree *tree,
                       uint64_t *budget, GError **error)
{
    struct layer_reader reader = {.budget = budget};
    if (!image_files_find(files, json_string(layer, "path"), &reader.stored, error)) return false;
    const char *digest = json_string(layer, "digest"), *diff_id = json_string(layer, "diff_id");
    if (digest != NULL && strcmp(digest, diff_id) != 0 &&
        !check_stored(reader.stored, digest, error))
        return false;
    sha256_init(&reader.hash);
    reader.decompressor = decompressing_reader_new();
    reader.tar = archive_read_new();
    GError *cause = NULL;
    if (!read_entries(&reader, files, tree, &cause)) {
        g_propagate_error(error, reader.error ?: cause);
        return false;
    }
    archive_read_free(reader.tar);
    archive_read_free(reader.decompressor);
    if (!check_hash(&reader.hash, diff_id, error)) return false;
    return image_tree_end_layer(tree, error);
}
