/* version_archive.h — the files of one version as a single tar.zst or base that brood-unpack has
 * written, either from stored objects or from an archive that a user sends. No plaintext reaches
 * the disk.
 *
 * The functions block; one thread at a time for each archive. Errors are for users. */
#ifndef BROOD_OBJECTS_VERSION_ARCHIVE_H
#define BROOD_OBJECTS_VERSION_ARCHIVE_H

#include "controlplane/objects/object_store.h"
#include "lib/pack/unpacker.h"
#include <stdatomic.h>

struct version_archive;
/* Does not block. One of the next two functions must follow. Borrows `store` and `unpacker`, which
 * is the path of brood-unpack. */
struct version_archive *version_archive_new(struct object_store *store, const char *unpacker);
/* Makes calls fail soon, including one in progress. Does not block; any thread. */
void version_archive_cancel(struct version_archive *archive);
/* Accepts NULL. */
void version_archive_free(struct version_archive *archive);

/* Begins to merge the objects of a version, into the output of `mode`. A tar.zst begins with the
 * `document` of lib/model/state_document.h, unless that is NULL. Has the errors of
 * object_chain_open. */
bool version_archive_load(struct version_archive *archive, const char *child, uint64_t files_id,
                          uint64_t content_id, enum unpacker_mode mode, const char *document,
                          GError **error);
/* After that: the next version_archive_read begins at the first byte again. */
bool version_archive_rewind(struct version_archive *archive, GError **error);

/* Begins to make a base of any tar archive, whose files may occupy `max_bytes` in all. With this
 * and the next two functions, ERROR_INVALID and ERROR_TOO_LARGE mean that the archive is refused.
 */
bool version_archive_begin(struct version_archive *archive, uint64_t max_bytes, GError **error);
bool version_archive_write(struct version_archive *archive, const void *bytes, size_t size,
                           GError **error);
/* What an upload has turned out to have. */
struct archive_contents {
    bool has_files;
    uint64_t size_bytes; /* that they occupy */
    char *state;         /* NULL: none */
    uint64_t alarm_at_ms;
};
/* The archive can then be read. The result is borrowed from it; NULL with an error. */
const struct archive_contents *version_archive_finish(struct version_archive *archive,
                                                      GError **error);

/* Like read. Returns 0 only if all that it has returned is complete and correct. */
ssize_t version_archive_read(struct version_archive *archive, void *out, size_t size_max,
                             GError **error);
/* Reads the archive into a new, durable base. `copy` and the result are as for object_upload_open.
 */
struct object_upload *version_archive_store(struct version_archive *archive,
                                            const Brood__FilesCopy *copy, GError **error);

#endif
