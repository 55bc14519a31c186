#include "controlplane/objects/object_cipher.h"
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include <errno.h>
#include <gnutls/crypto.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC "BROODOB1"
#define MAGIC_BYTES 8
#define SALT_BYTES 32
#define LENGTH_BYTES 4
#define PREAMBLE_BYTES (MAGIC_BYTES + SALT_BYTES + LENGTH_BYTES)
#define KEY_BYTES 32
#define TAG_BYTES 16
#define NONCE_BYTES 12
#define SEALED_RECORD_BYTES (OBJECT_RECORD_BYTES + TAG_BYTES)
#define HEADER_BYTES_MAX (OBJECT_HEAD_BYTES_MAX - PREAMBLE_BYTES - TAG_BYTES)
#define HEADER_NUMBER 0 /* records count from 1 */

static gnutls_datum_t datum_of(const void *bytes, size_t size)
{
    return (gnutls_datum_t){(unsigned char *)bytes, (unsigned)size};
}

/* The whole preamble is the salt, so a change of any part of it yields another key. */
static gnutls_aead_cipher_hd_t open_cipher(const char *key, const struct object_name *name,
                                           const uint8_t preamble[PREAMBLE_BYTES], GError **error)
{
    uint8_t extracted[KEY_BYTES], derived[KEY_BYTES];
    const struct object_text label = object_text_of(name);
    const gnutls_datum_t secret = datum_of(key, strlen(key));
    const gnutls_datum_t salt = datum_of(preamble, PREAMBLE_BYTES);
    const gnutls_datum_t info = datum_of(label.text, strlen(label.text));
    const gnutls_datum_t first = datum_of(extracted, KEY_BYTES);
    const gnutls_datum_t second = datum_of(derived, KEY_BYTES);
    gnutls_aead_cipher_hd_t cipher = NULL;
    int code = gnutls_hkdf_extract(GNUTLS_MAC_SHA256, &secret, &salt, extracted);
    if (code == 0) code = gnutls_hkdf_expand(GNUTLS_MAC_SHA256, &first, &info, derived, KEY_BYTES);
    if (code == 0) code = gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_GCM, &second);
    if (code == 0) return cipher;
    error_set(error, ERROR_FAILED, "cannot set up AES-256-GCM: %s", gnutls_strerror(code));
    return NULL;
}

static void fill_nonce(uint8_t nonce[NONCE_BYTES], uint64_t number, bool is_last)
{
    little_endian_put(nonce, number, sizeof number);
    little_endian_put(nonce + sizeof number, is_last, NONCE_BYTES - sizeof number);
}

/* ------------------------------------------------------------------ encrypting */

struct object_sealer {
    gnutls_aead_cipher_hd_t cipher;
    uint64_t number; /* of the next record */
    size_t size;     /* of `pending` */
    uint8_t pending[OBJECT_RECORD_BYTES];
};

static void seal(struct object_sealer *sealer, const void *bytes, size_t size, bool is_last,
                 GByteArray *out)
{
    uint8_t nonce[NONCE_BYTES];
    size_t sealed_size = size + TAG_BYTES;
    guint at = out->len;
    fill_nonce(nonce, sealer->number++, is_last);
    g_byte_array_set_size(out, at + (guint)sealed_size);
    int code = gnutls_aead_cipher_encrypt(sealer->cipher, nonce, sizeof nonce, NULL, 0, TAG_BYTES,
                                          bytes, size, out->data + at, &sealed_size);
    g_assert(code == 0);
}

struct object_sealer *object_sealer_new(const char *key, const struct object_name *name,
                                        const Brood__ObjectHeader *header, GByteArray *out,
                                        GError **error)
{
    size_t size;
    g_autofree uint8_t *packed = message_pack(&header->base, &size);
    uint8_t preamble[PREAMBLE_BYTES] = MAGIC;
    if (size > HEADER_BYTES_MAX) {
        error_set(error, ERROR_TOO_LARGE, "the object's header is too large");
        return NULL;
    }
    int code = gnutls_rnd(GNUTLS_RND_RANDOM, preamble + MAGIC_BYTES, SALT_BYTES);
    if (code != 0) {
        error_set(error, ERROR_FAILED, "cannot get random bytes: %s", gnutls_strerror(code));
        return NULL;
    }
    little_endian_put(preamble + MAGIC_BYTES + SALT_BYTES, size, LENGTH_BYTES);
    gnutls_aead_cipher_hd_t cipher = open_cipher(key, name, preamble, error);
    if (cipher == NULL) return NULL;
    struct object_sealer *sealer = g_new(struct object_sealer, 1);
    sealer->cipher = cipher;
    sealer->number = HEADER_NUMBER;
    sealer->size = 0;
    g_byte_array_append(out, preamble, sizeof preamble);
    seal(sealer, packed, size, false, out);
    return sealer;
}

void object_sealer_add(struct object_sealer *sealer, const void *bytes, size_t size,
                       GByteArray *out)
{
    for (size_t at = 0; at < size;) {
        size_t part = MIN(size - at, OBJECT_RECORD_BYTES - sealer->size);
        memcpy(sealer->pending + sealer->size, (const uint8_t *)bytes + at, part);
        sealer->size += part;
        at += part;
        if (sealer->size < OBJECT_RECORD_BYTES) break;
        seal(sealer, sealer->pending, sealer->size, false, out);
        sealer->size = 0;
    }
}

void object_sealer_finish(struct object_sealer *sealer, GByteArray *out)
{
    seal(sealer, sealer->pending, sealer->size, true, out);
}

void object_sealer_free(struct object_sealer *sealer)
{
    if (sealer == NULL) return;
    gnutls_aead_cipher_deinit(sealer->cipher);
    g_free(sealer);
}

/* ------------------------------------------------------------------ decrypting */

struct object_reader {
    int file;
    gnutls_aead_cipher_hd_t cipher;
    Brood__ObjectHeader *header;
    uint64_t start;        /* the offset of the first record */
    uint64_t full_records; /* that precede the last */
    size_t last_bytes;     /* of the last record, with its tag */
    uint64_t loaded;       /* the number of the record in `plain`; HEADER_NUMBER: none */
    uint8_t sealed[SEALED_RECORD_BYTES], plain[OBJECT_RECORD_BYTES];
};

static bool read_exactly(int file, void *out, size_t size, uint64_t offset, GError **error)
{
    for (size_t at = 0; at < size;) {
        ssize_t count = pread(file, (uint8_t *)out + at, size - at, (off_t)(offset + at));
        if (count == 0) return error_set(error, ERROR_DAMAGED, "it is truncated");
        if (count > 0) at += (size_t)count;
        else if (errno != EINTR)
            return error_set(error, ERROR_DAMAGED, "it cannot be read: %s", g_strerror(errno));
    }
    return true;
}

/* Decrypts `size` bytes at `offset`, which end with a tag, into reader->plain. */
static bool unseal(struct object_reader *reader, uint64_t number, bool is_last, uint64_t offset,
                   size_t size, GError **error)
{
    uint8_t nonce[NONCE_BYTES];
    size_t plain_size = sizeof reader->plain;
    g_assert(size <= sizeof reader->sealed);
    reader->loaded = HEADER_NUMBER;
    if (size < TAG_BYTES) return error_set(error, ERROR_DAMAGED, "it is truncated");
    if (!read_exactly(reader->file, reader->sealed, size, offset, error)) return false;
    fill_nonce(nonce, number, is_last);
    if (gnutls_aead_cipher_decrypt(reader->cipher, nonce, sizeof nonce, NULL, 0, TAG_BYTES,
                                   reader->sealed, size, reader->plain, &plain_size) != 0)
        return error_set(error, ERROR_DAMAGED, "its content fails authentication");
    reader->loaded = number;
    return true;
}

static bool read_header(struct object_reader *reader, const char *key,
                        const struct object_name *name, GError **error)
{
    uint8_t preamble[PREAMBLE_BYTES];
    if (!read_exactly(reader->file, preamble, sizeof preamble, 0, error)) return false;
    size_t size = (size_t)little_endian_get(preamble + MAGIC_BYTES + SALT_BYTES, LENGTH_BYTES);
    if (memcmp(preamble, MAGIC, MAGIC_BYTES) != 0 || size > HEADER_BYTES_MAX)
        return error_set(error, ERROR_DAMAGED, "it does not have the format of an object");
    reader->cipher = open_cipher(key, name, preamble, error);
    if (reader->cipher == NULL) return false;
    if (!unseal(reader, HEADER_NUMBER, false, PREAMBLE_BYTES, size + TAG_BYTES, error))
        return false;
    reader->start = PREAMBLE_BYTES + size + TAG_BYTES;
    reader->header = message_unpack(&brood__object_header__descriptor, NULL, size, reader->plain);
    const Brood__FilesCopy *copy = reader->header != NULL ? reader->header->copy : NULL;
    if (copy != NULL && copy->version != NULL) return true;
    if (reader->header != NULL && object_name_is_blob(name)) return true;
    return error_set(error, ERROR_DAMAGED, "its header is invalid");
}

static bool count_records(struct object_reader *reader, GError **error)
{
    struct stat status;
    if (fstat(reader->file, &status) != 0)
        return error_set(error, ERROR_DAMAGED, "it cannot be read: %s", g_strerror(errno));
    uint64_t size = MAX((uint64_t)status.st_size, reader->start) - reader->start;
    reader->full_records = size / SEALED_RECORD_BYTES;
    reader->last_bytes = (size_t)(size % SEALED_RECORD_BYTES);
    return true;
}

struct object_reader *object_reader_open(int file, const char *key, const struct object_name *name,
                                         GError **error)
{
    struct object_reader *reader = g_new(struct object_reader, 1);
    reader->file = file;
    reader->cipher = NULL;
    reader->header = NULL;
    bool is_open = read_header(reader, key, name, error);
    if (is_open) is_open = count_records(reader, error);
    if (is_open) return reader;
    object_reader_close(reader);
    return NULL;
}

void object_reader_close(struct object_reader *reader)
{
    if (reader == NULL) return;
    if (reader->cipher != NULL) gnutls_aead_cipher_deinit(reader->cipher);
    message_free(reader->header);
    g_free(reader);
}

const Brood__ObjectHeader *object_reader_header(const struct object_reader *reader)
{
    return reader->header;
}

uint64_t object_reader_size(const struct object_reader *reader)
{
    return reader->full_records * OBJECT_RECORD_BYTES + MAX(reader->last_bytes, TAG_BYTES) -
           TAG_BYTES;
}

ssize_t object_reader_read(struct object_reader *reader, void *out, size_t size_max,
                           uint64_t offset, GError **error)
{
    offset = MIN(offset, object_reader_size(reader));
    uint64_t preceding = offset / OBJECT_RECORD_BYTES;
    bool is_last = preceding == reader->full_records;
    size_t sealed_size = is_last ? reader->last_bytes : SEALED_RECORD_BYTES;
    if (reader->loaded != preceding + 1) {
        uint64_t at = reader->start + preceding * SEALED_RECORD_BYTES;
        if (!unseal(reader, preceding + 1, is_last, at, sealed_size, error)) return -1;
    }
    size_t skipped = (size_t)(offset % OBJECT_RECORD_BYTES);
    size_t size = MIN(size_max, sealed_size - TAG_BYTES - skipped);
    memcpy(out, reader->plain + skipped, size);
    return (ssize_t)size;
}
