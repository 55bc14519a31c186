/* blob_store.h — the blob files of one server, stored by checksum in DATA_DIR/blobs. A file gets
 * its name only when it is complete and synced. Thread-safe. Functions that block are marked, and
 * must be called through blob_store_run. */
#ifndef BROOD_BLOBS_BLOB_STORE_H
#define BROOD_BLOBS_BLOB_STORE_H

#include "controlplane/controlplane.h"
#include "lib/tls/watch.h"

struct blob_store_options {
    const char *data_dir;
    uint64_t server_id;
    uint64_t bytes_max; /* no new blob is accepted beyond it */
    struct tls_watch *tls;
};

struct blob_store;
/* Removes what interrupted transfers have left. Blocks. */
struct blob_store *blob_store_open(const struct blob_store_options *options,
                                   struct controlplane *plane);
/* Cancels copies and waits for all tasks. Later tasks run in the thread that submits them. */
void blob_store_close(struct blob_store *store);
void blob_store_free(struct blob_store *store);

/* Calls `task(data)` in a thread that may block. */
void blob_store_run(struct blob_store *store, void (*task)(void *data), void *data);

/* Each kind has a limit of its own, because a copy here needs a send elsewhere. The transfers of
 * objects (controlplane/objects/) use the same threads. */
enum blob_transfer {
    BLOB_RECEIVE,
    BLOB_SEND,
    BLOB_COPY,
    OBJECT_RECEIVE,
    OBJECT_SEND,
    OBJECT_COPY,
    ARCHIVE_FILTER, /* it runs brood-unpack */
    BLOB_TRANSFERS
};
/* Returns false with FAULT_THROTTLED. On success, call blob_store_end_transfer later; `caller` is
 * borrowed until then. One caller may use at most a quarter of the receives and of the sends,
 * because it controls their speed. */
bool blob_store_begin_transfer(struct blob_store *store, enum blob_transfer kind,
                               const char *caller, struct fault *fault);
void blob_store_end_transfer(struct blob_store *store, enum blob_transfer kind, const char *caller);
/* Whether any of this kind is under way. */
bool blob_store_has_transfers(struct blob_store *store, enum blob_transfer kind);

/* Blobs yield to the Raft log, with which they share disk and network. While that is busy, a
 * transfer pauses before each piece, which keeps it below 16 MiB/s. */
#define BLOB_PIECE_BYTES ((size_t)128 * 1024)
#define BLOB_PAUSE_US 8000
/* Decides from the number of commands applied between calls. Takes the state's read lock. */
bool blob_store_should_throttle(struct blob_store *store);

/* Reserves space for a blob that is about to arrive, until blob_store_unreserve. False with
 * FAULT_LIMIT if a new blob would exceed the limit, or any would use the log's reserve. */
bool blob_store_reserve(struct blob_store *store, const char *sum, uint64_t size,
                        struct fault *fault);
void blob_store_unreserve(struct blob_store *store, uint64_t size);

/* Return the path of a blob's file, and a new temporary path (this one blocks). Free with
 * g_free. */
char *blob_store_path(const struct blob_store *store, const char *sum);
char *blob_store_temp_path(const struct blob_store *store);
/* Renames the synced file at `temp_path`, which has this sum and size, to the blob's path.
 * Blocks. */
bool blob_store_commit(struct blob_store *store, const char *temp_path, const char *sum,
                       uint64_t size, GError **error);

struct blob_copy {
    const char *sum;
    uint64_t size;
    uint64_t from;        /* the server to try first; 0: any */
    uint64_t asked_index; /* the index at which it was found to be needed: see PutBlob */
};
/* Copies the blob from another server, unless it is here. FAULT_NOT_FOUND: none of them has it.
 * Blocks. */
bool blob_store_fetch(struct blob_store *store, const struct blob_copy *copy, struct fault *fault);

/* Deletes the files of blobs that are not in the state, and verifies the checksum of one file if
 * that is due. Call it only while the state is current. Blocks. */
void blob_store_sweep(struct blob_store *store);
/* Whether the blob has a good file, or a file that failed its check, as of the last sweep. */
bool blob_store_has(struct blob_store *store, const char *sum);
bool blob_store_is_damaged(struct blob_store *store, const char *sum);

#endif
