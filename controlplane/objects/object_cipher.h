/* object_cipher.h — the encrypted form of an object. One thread for each sealer or reader.
 *
 *     magic (8) | salt (32) | size of the header (4) | header | record | … | last record
 *
 * This is the STREAM construction (Hoang, Reyhanitabar, Rogaway and Vizár, 2015) with AES-256-GCM.
 * The key is derived by HKDF from the cluster's object key, the salt and the object's name. The
 * header and each record end with a tag, and their nonce has their number and says whether they are
 * the last. Records have OBJECT_RECORD_BYTES of content, except that the last one has less. So a
 * reader notices any change, truncation or extension, and an object that is stored under another
 * name. */
#ifndef BROOD_OBJECTS_OBJECT_CIPHER_H
#define BROOD_OBJECTS_OBJECT_CIPHER_H

#include "controlplane/objects/object_name.h"
#include "lib/model/schema/storage.pb-c.h"
#include <glib.h>
#include <sys/types.h>

#define OBJECT_RECORD_BYTES ((size_t)64 * 1024)
#define OBJECT_HEAD_BYTES_MAX ((size_t)64 * 1024) /* of all that precedes the first record */
/* Of an object in either form. An archive can be larger than its files. */
#define OBJECT_BYTES_MAX (LIMIT_FILES_BYTES + LIMIT_FILES_BYTES / 8)

/* ---- Encrypting. These append to `out`, and do no I/O. */

struct object_sealer;
/* `key` is the cluster's object key. NULL with an error. */
struct object_sealer *object_sealer_new(const char *key, const struct object_name *name,
                                        const Brood__ObjectHeader *header, GByteArray *out,
                                        GError **error);
void object_sealer_add(struct object_sealer *sealer, const void *bytes, size_t size,
                       GByteArray *out);
/* Nothing can be added afterwards. */
void object_sealer_finish(struct object_sealer *sealer, GByteArray *out);
/* Accepts NULL. */
void object_sealer_free(struct object_sealer *sealer);

/* ---- Decrypting. These block. ERROR_DAMAGED: the file is unreadable, or is not that object. */

struct object_reader;
/* Reads only the header, so the first OBJECT_HEAD_BYTES_MAX bytes are enough. Borrows `file`. */
struct object_reader *object_reader_open(int file, const char *key, const struct object_name *name,
                                         GError **error);
/* Accepts NULL. */
void object_reader_close(struct object_reader *reader);
/* Borrowed. Unless the object is a blob, it has a copy with a version. */
const Brood__ObjectHeader *object_reader_header(const struct object_reader *reader);
/* Bytes of content. This is not authenticated until the end has been read. */
uint64_t object_reader_size(const struct object_reader *reader);
/* Like pread. Returns only authenticated bytes, 0 at the authenticated end, or -1. */
ssize_t object_reader_read(struct object_reader *reader, void *out, size_t size_max,
                           uint64_t offset, GError **error);

#endif
