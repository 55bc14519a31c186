#include "raft_fsm/snapshot/snapshot_file.h"

#include "lib/base/error.h"
#include "lib/base/hex.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/blobs.h"
#include <gnutls/crypto.h>
#include <string.h>

#define FORMAT 1
#define FILE_PREFIX "brood snapshot "
#define FIRST_LINE FILE_PREFIX G_STRINGIFY(FORMAT) "\n"
#define LINE_MAX_BYTES 32
#define LENGTH_BYTES 4 /* before each record */
#define DIGEST_BYTES 32
#define END_BYTES (LENGTH_BYTES + DIGEST_BYTES)

/* ------------------------------------------------------------------ objects */

static void visit_newest(const char *name, ProtobufCBinaryData versions,
                         snapshot_object_visitor *visit, void *data)
{
    g_autoptr(saved_files_scope) files = saved_files_from_bytes(versions);
    if (name == NULL || !saved_files_has_versions(files)) return;
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        visit(name, saved_files_id(files), link->object_id, data);
}

static void visit_record(const Brood__SnapshotRecord *record, snapshot_object_visitor *visit,
                         void *data)
{
    if (record->kind_case == BROOD__SNAPSHOT_RECORD__KIND_CHILD)
        visit_newest(record->child->name, record->child->versions, visit, data);
    if (record->kind_case == BROOD__SNAPSHOT_RECORD__KIND_KEY)
        visit_newest(record->key->name, record->key->versions, visit, data);
    if (record->kind_case != BROOD__SNAPSHOT_RECORD__KIND_BLOB) return;
    const char *sum = record->blob->sha256; /* will be part of a file name */
    if (sum != NULL && sha256_is_valid(sum))
        visit(sum, BLOB_FILES_ID, record->blob->object_id, data);
}

/* `records` must consist of whole ones. */
static void each_object(const uint8_t *records, size_t size, snapshot_object_visitor *visit,
                        void *data)
{
    size_t length = 0;
    for (size_t at = 0; at < size; at += LENGTH_BYTES + length) {
        length = (size_t)little_endian_get(records + at, LENGTH_BYTES);
        message_autofree Brood__SnapshotRecord *record = message_unpack(
            &brood__snapshot_record__descriptor, NULL, length, records + at + LENGTH_BYTES);
        if (record != NULL) visit_record(record, visit, data);
    }
}

static void add_id(const char *name G_GNUC_UNUSED, uint64_t files_id G_GNUC_UNUSED, uint64_t id,
                   void *ids)
{
    g_array_append_val(ids, id);
}

/* ------------------------------------------------------------------ writing */

struct snapshot_file {
    struct snapshot *snapshot;
    struct snapshot_place place;
    gnutls_hash_hd_t checksum;
    GArray *object_ids; /* of the records that have been written */
    bool begun, over;
};

struct snapshot_file *snapshot_file_new(struct snapshot *snapshot,
                                        const struct snapshot_origin *origin)
{
    struct snapshot_file *file = g_new0(struct snapshot_file, 1);
    snapshot_describe(snapshot, origin);
    file->snapshot = snapshot;
    file->object_ids = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    /* GnuTLS uses the processor's instructions for SHA-256; GLib does not. */
    if (gnutls_hash_init(&file->checksum, GNUTLS_DIG_SHA256) != 0) abort(); /* out of memory */
    return file;
}

bool snapshot_file_write(struct snapshot_file *file, GByteArray *bytes, size_t enough)
{
    static const uint8_t no_record[LENGTH_BYTES] = {0};
    uint8_t digest[DIGEST_BYTES];
    guint before = bytes->len;

    if (file->over) return false;
    if (!file->begun) g_byte_array_append(bytes, (const guint8 *)FIRST_LINE, strlen(FIRST_LINE));
    file->begun = true;
    guint first = bytes->len;
    file->over = !snapshot_write(file->snapshot, &file->place, bytes, before + enough);
    each_object(bytes->data + first, bytes->len - first, add_id, file->object_ids);
    if (file->over) g_byte_array_append(bytes, no_record, sizeof no_record);
    gnutls_hash(file->checksum, bytes->data + before, bytes->len - before);
    if (!file->over) return true;
    gnutls_hash_output(file->checksum, digest);
    g_byte_array_append(bytes, digest, sizeof digest);
    return false;
}

GArray *snapshot_file_take_object_ids(struct snapshot_file *file)
{
    g_assert(file->over);
    return g_steal_pointer(&file->object_ids);
}

void snapshot_file_free(struct snapshot_file *file)
{
    if (file == NULL) return;
    snapshot_free(file->snapshot);
    g_clear_pointer(&file->object_ids, g_array_unref);
    gnutls_hash_deinit(file->checksum, NULL);
    g_free(file);
}

/* ------------------------------------------------------------------ reading */

/* Sets `*size` to the first line's. */
static bool read_format(const uint8_t *bytes, size_t size_max, size_t *size, GError **error)
{
    if (size_max == 0) return error_set(error, ERROR_INVALID, "it is empty");
    const uint8_t *end = memchr(bytes, '\n', MIN(size_max, LINE_MAX_BYTES));
    g_autofree char *line = g_strndup((const char *)bytes, end == NULL ? 0 : (gsize)(end - bytes));
    guint64 format = 0;
    if (!g_str_has_prefix(line, FILE_PREFIX) ||
        !g_ascii_string_to_unsigned(line + strlen(FILE_PREFIX), 10, 1, G_MAXUINT32, &format,
                                    NULL)) {
        return error_set(error, ERROR_INVALID, "it is not a brood snapshot");
    }
    if (format > FORMAT) {
        return error_set(
            error, ERROR_INVALID,
            "it has format %" G_GUINT64_FORMAT
            ", but this version reads only formats up to %d: use the version that saved "
            "it, or a later one",
            format, FORMAT);
    }
    *size = strlen(line) + 1;
    return true;
}

/* Where the empty record begins; false: there is none. */
static bool find_end(const uint8_t *bytes, size_t size, size_t *at)
{
    while (size - *at >= END_BYTES) {
        size_t length = (size_t)little_endian_get(bytes + *at, LENGTH_BYTES);
        if (length == 0) return true;
        if (length > size - *at - LENGTH_BYTES) return false;
        *at += LENGTH_BYTES + length;
    }
    return false;
}

static bool check_digest(const uint8_t *bytes, size_t size, char **digest)
{
    uint8_t computed[DIGEST_BYTES];
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, bytes, size, computed) != 0) abort();
    *digest = hex_encode(g_malloc(2 * DIGEST_BYTES + 1), computed, DIGEST_BYTES);
    return memcmp(computed, bytes + size, DIGEST_BYTES) == 0;
}

/* Of the first record; NULL: it has none. */
static Brood__SnapshotDescription *read_description(const uint8_t *records, size_t size)
{
    if (size <= LENGTH_BYTES) return NULL;
    message_autofree Brood__SnapshotRecord *first =
        message_unpack(&brood__snapshot_record__descriptor, NULL,
                       (size_t)little_endian_get(records, LENGTH_BYTES), records + LENGTH_BYTES);
    if (first == NULL || first->kind_case != BROOD__SNAPSHOT_RECORD__KIND_HEADER) return NULL;
    return g_steal_pointer(&first->header->description);
}

bool snapshot_file_read(const uint8_t *bytes, size_t size, struct snapshot_file_contents *contents,
                        GError **error)
{
    size_t first = 0;
    g_autofree char *digest = NULL;
    if (!read_format(bytes, size, &first, error)) return false;
    size_t end = first;
    if (!find_end(bytes, size, &end)) {
        return error_set(
            error, ERROR_INVALID,
            "it ends too early: it was truncated after %zu bytes, or is damaged at byte %zu", size,
            end);
    }
    if (size - end != END_BYTES)
        return error_set(error, ERROR_INVALID, "it has %zu unexpected bytes after its end",
                         size - end - END_BYTES);
    if (!check_digest(bytes, end + LENGTH_BYTES, &digest))
        return error_set(error, ERROR_INVALID,
                         "it is damaged: its content does not match its checksum");
    Brood__SnapshotDescription *description = read_description(bytes + first, end - first);
    if (description == NULL)
        return error_set(error, ERROR_INVALID, "its description record is missing or invalid");
    MESSAGE_SET(description, format, FORMAT);
    MESSAGE_SET(description, size_bytes, size);
    free(description->sha256);
    description->sha256 = g_steal_pointer(&digest);
    *contents = (struct snapshot_file_contents){
        .description = description, .records = bytes + first, .size = end - first};
    return true;
}

void snapshot_file_each_object(const struct snapshot_file_contents *contents,
                               snapshot_object_visitor *visit, void *data)
{
    each_object(contents->records, contents->size, visit, data);
}
