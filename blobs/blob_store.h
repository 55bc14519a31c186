/* blob_store.h — the files of blobs on one server, each under its sum, in DATA_DIR/blobs. A file
 * gets that name only when it is whole and synced. Any thread; what blocks says so, and belongs in
 * blob_store_run. */
#ifndef BROOD_BLOBS_BLOB_STORE_H
#define BROOD_BLOBS_BLOB_STORE_H

#include "controlplane/controlplane.h"
#include "tls/watch.h"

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
/* Cancels copies, and waits for all tasks. Later ones run in the thread that gives them. */
void blob_store_close(struct blob_store *store);
void blob_store_free(struct blob_store *store);

/* Calls `task(data)` in a thread that may block. */
void blob_store_run(struct blob_store *store, void (*task)(void *data), void *data);

/* Each kind has LIMIT_BLOB_TRANSFERS of its own, because a copy here needs a send elsewhere. */
enum blob_transfer { BLOB_RECEIVE, BLOB_SEND, BLOB_COPY, BLOB_TRANSFERS };
/* False with FAULT_THROTTLED; otherwise blob_store_end_transfer must follow, until which `caller`
 * is borrowed. One caller gets a quarter of the receives and of the sends, whose pace it sets. */
bool blob_store_begin_transfer(struct blob_store *store, enum blob_transfer kind,
                               const char *caller, struct fault *fault);
void blob_store_end_transfer(struct blob_store *store, enum blob_transfer kind, const char *caller);
/* Whether any of this kind is under way. */
bool blob_store_has_transfers(struct blob_store *store, enum blob_transfer kind);

/* Blobs yield to the Raft log, with which they share disk and network. While that is busy, a
 * transfer pauses before each piece, which keeps it below 16 MiB/s. */
#define BLOB_PIECE_BYTES ((size_t)128 * 1024)
#define BLOB_PAUSE_US 8000
/* Judges by the commands that were applied between its calls. Takes the state's read lock. */
bool blob_store_should_throttle(struct blob_store *store);

/* Sets room aside for a blob that is about to arrive, until blob_store_release. False with
 * FAULT_LIMIT if a new blob would exceed the limit, or any would use the log's reserve. */
bool blob_store_reserve(struct blob_store *store, const char *sum, uint64_t size,
                        struct fault *fault);
void blob_store_release(struct blob_store *store, uint64_t size);

/* The path of a blob's file; a new name for a file that is to become one (blocks). For g_free. */
char *blob_store_path(const struct blob_store *store, const char *sum);
char *blob_store_temp_path(const struct blob_store *store);
/* Makes the synced file at `temp_path`, which has this sum and size, the blob's. Blocks. */
bool blob_store_commit(struct blob_store *store, const char *temp_path, const char *sum,
                       uint64_t size, GError **error);

struct blob_copy {
    const char *sum;
    uint64_t size;
    uint64_t from;        /* the server to try first; 0: any */
    uint64_t asked_index; /* the revision at which it was found to be needed: see PutBlob */
};
/* Copies the blob from another server, unless it is here. FAULT_NOT_FOUND: none of them has it.
 * Blocks. */
bool blob_store_fetch(struct blob_store *store, const struct blob_copy *copy, struct fault *fault);

/* Deletes the files of blobs that the state no longer has, or never came to have; and checks one
 * file against its sum if that is due. Only while the state is current. Blocks. */
void blob_store_sweep(struct blob_store *store);
/* As of the last sweep: whether it has a good file; whether it has one that failed its check. */
bool blob_store_has(struct blob_store *store, const char *sum);
bool blob_store_is_damaged(struct blob_store *store, const char *sum);

#endif
