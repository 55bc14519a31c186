/* object_store.h — stores the objects of saved files and blobs (docs/design/files.md#objects) on a
 * majority of the servers' disks or in a bucket, and reads them from wherever they are.
 * Thread-safe. Functions block unless they say otherwise, and must not be called with the state's
 * lock.
 *
 * Errors are for users. With ERROR_AGAIN, and with most others, a later attempt may succeed.
 * ERROR_NOT_FOUND and ERROR_DAMAGED mean that every place has been asked, and none has a good copy.
 * ERROR_STALE means that none has, because no version refers to the object any more. */
#ifndef BROOD_OBJECTS_OBJECT_STORE_H
#define BROOD_OBJECTS_OBJECT_STORE_H

#include "controlplane/controlplane.h"
#include "controlplane/objects/object_cipher.h"
#include "controlplane/objects/object_disk.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/tls/watch.h"

struct object_store_options {
    const char *data_dir;
    uint64_t server_id;
    uint64_t pass_ms;                      /* between two passes over all objects */
    uint64_t blob_grace_ms;                /* see blob_expiry.h */
    const char *unpacker;                  /* borrowed; the path of brood-unpack */
    struct tls_watch *tls;                 /* borrowed; NULL: plain HTTP */
    const struct secret_keys *secret_keys; /* borrowed; may be NULL */
};

struct object_store;
/* Starts the threads that merge, repair, migrate and collect objects. */
struct object_store *object_store_open(const struct object_store_options *options,
                                       struct controlplane *plane);
/* Stops those threads. Calls in other threads, and later ones, fail within a second. */
void object_store_close(struct object_store *store);
/* Once no call is in progress. */
void object_store_free(struct object_store *store);

/* ---- Writing, on the leader. One thread at a time for each upload. */

struct object_upload;
/* Names a new object of the files in `copy`, which becomes its header. copy->version is the version
 * that the object completes, and copy->links has only the object's link. The new id is filled in.
 * NULL with an error.
 *
 * A link that has a content id is a merge. Otherwise it is a replacement: it waits until the
 * child's other uploads have ended, and is then given its number and copy epoch. */
struct object_upload *object_upload_open(struct object_store *store, const Brood__FilesCopy *copy,
                                         GError **error);
/* The same for the content of the blob with this checksum. It needs no turn, and does not block. */
struct object_upload *object_upload_open_blob(struct object_store *store, const char *sum,
                                              GError **error);
/* Like object_upload_open, for the saves of different children, whose objects are then stored
 * together. It does not block. A save is refused while the child's files are being replaced, and
 * the call fails only if all are refused. `expected_bytes` is the size of the objects. */
struct object_upload *object_upload_open_saves(struct object_store *store,
                                               Brood__FilesCopy *const *copies, size_t count,
                                               uint64_t expected_bytes, GError **error);
/* Ends one of these objects, and begins the next. */
bool object_upload_next(struct object_upload *upload, GError **error);
/* Why the save at this position must not be committed now, or NULL. Borrowed. It is final once the
 * upload is finished. */
const char *object_upload_refusal(const struct object_upload *upload, size_t position);
uint64_t object_upload_id(const struct object_upload *upload);
/* Adds plaintext. After an error here or below, the upload can only be closed. */
bool object_upload_write(struct object_upload *upload, const void *bytes, size_t size,
                         GError **error);
/* Returns true once the objects are durable. The caller
 * then proposes the command that refers to it, which must call state_check_new_object. */
bool object_upload_finish(struct object_upload *upload, GError **error);
/* Admits the child's next upload. Call it after that command has been applied, or the command may
 * be refused, and before the response, which the next upload may follow at once. Afterwards, the
 * upload can only be closed. Does not block, and accepts NULL. */
void object_upload_end_turn(struct object_upload *upload);
/* Ends the upload's turn if necessary, and frees it, which may wait for the disk. An object that no
 * command refers to is collected. Accepts NULL. */
void object_upload_close(struct object_upload *upload);

/* ---- Reading, on any server. A released object is deleted after a few seconds, but stays readable
 * through an open file. */

/* A verified object in a local file. One thread at a time. */
struct object {
    struct object_file *file;     /* its encrypted form; read it with pread */
    struct object_reader *reader; /* its header and plaintext */
};
/* Finds a good copy on this server's disk, on another server or in a bucket. Repairs this server's
 * copy if necessary. If there is none, that becomes a problem. NULL with an error. */
struct object *object_store_read(struct object_store *store, const struct object_name *name,
                                 GError **error);
/* The same, but of this server's own copy only the header and the size are verified, so that a
 * large one can be sent at once. If reading it fails later, call object_store_read. While another
 * call is fetching a copy, the error is ERROR_BUSY. */
struct object *object_store_stream(struct object_store *store, const struct object_name *name,
                                   GError **error);
/* Accepts NULL. */
void object_close(struct object *object);

/* This server's own files, for copies that other servers send or request. Does not block. */
struct object_disk *object_store_disk(struct object_store *store);
/* object_disk_create with the reserve for this purpose. */
struct object_file *object_store_create_file(struct object_store *store,
                                             enum object_purpose purpose, GError **error);

/* ---- Upkeep */

/* The objects that this server keeps for backups (object_pins.h). Does not block. */
struct object_pins *object_store_pins(struct object_store *store);
/* Tests a bucket before it is selected. */
bool object_store_test_bucket(struct object_store *store, const Brood__Bucket *bucket,
                              GError **error);

/* ---- Condition. These do not block, and the state's lock may be held. */

/* Whether this server's disk has every object that it should have had at `index`, apart from those
 * that are lost. Never while objects are being moved from the disks to a bucket. */
bool object_store_is_complete(struct object_store *store, uint64_t index);

/* The index up to which the objects of purged files are gone from this server's disk, or from the
 * bucket. Only the leader knows the latter, and it is 0 elsewhere. */
uint64_t object_store_erased_index(struct object_store *store, bool of_bucket);

struct problem_list;
/* Adds a failing bucket, and the objects that this server lacks or has found to be lost. */
void object_store_find_problems(struct object_store *store, const struct state *state,
                                struct problem_list *list);

#endif
