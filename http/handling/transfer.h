/* transfer.h — the part of a request that waits for a disk or for the object store, done in steps
 * by a pool of threads. A request may end during a step, so both hold a reference. HTTP thread
 * only, unless noted. */
#ifndef BROOD_HTTP_HANDLING_TRANSFER_H
#define BROOD_HTTP_HANDLING_TRANSFER_H

#include "http/core/request_wait.h"

#define TRANSFER_PIECE_BYTES ((size_t)128 * 1024)

/* ---- The threads and the limits of one server. For the thread that opens the server. */

struct shared_state;
struct transfer_pool *transfer_pool_open(struct shared_state *state);
/* Waits for all steps. Later ones run in the thread that submits them. */
void transfer_pool_close(struct transfer_pool *pool);
void transfer_pool_free(struct transfer_pool *pool);

/* ---- One transfer */

/* Each kind has a limit of its own, because a receive here needs a copy elsewhere, and because
 * releases must not crowd out saves. One caller may use at most a quarter of each, other than the
 * copies, because it controls their speed. */
enum transfer_kind {
    BLOB_RECEIVE,
    BLOB_SEND,
    OBJECT_RECEIVE,
    OBJECT_SEND,
    OBJECT_COPY,
    ARCHIVE_FILTER, /* it runs brood-unpack */
    TRANSFER_KINDS
};

/* The first member of a handler's own struct. */
struct transfer {
    struct fault fault;            /* of its steps */
    bool is_background;            /* no visitor waits for it: see transfer_should_yield */
    void (*clear)(void *transfer); /* may block, and may be NULL */
    /* Called in the HTTP thread when the request lets go, to shorten a step. May be NULL. */
    void (*cancel)(void *transfer);

    /* Private. */
    struct transfer_pool *pool;
    int references;
    enum transfer_kind kind;
    char *caller;
    void (*step)(void *transfer);
    struct operation *operation;
    request_step *then;
};

/* A zeroed struct of `size` bytes, which becomes request->data. NULL with FAULT_THROTTLED if too
 * many transfers are in progress. */
void *transfer_begin(struct request *request, enum transfer_kind kind, size_t size,
                     struct fault *fault);
/* Calls `step(request->data)` in another thread, and then `finished` in this one, unless the
 * request has ended. One at a time: request->wait.operation is set meanwhile. */
void transfer_step(struct request *request, void (*step)(void *transfer),
                   operation_finished finished);
/* The same, but calls `then` only if the transfer has no fault; otherwise responds with it. */
void transfer_try(struct request *request, void (*step)(void *transfer), request_step *then);

/* Whether it is a background transfer while the Raft log is busy, with which it shares disk and
 * network. Takes the state's read lock; any thread. */
bool transfer_should_yield(struct transfer *transfer);
/* For a step that moves `bytes`: if so, pauses for long enough to stay below 16 MiB/s. */
void transfer_yield(struct transfer *transfer, size_t bytes);

#endif
