/* blob_transfer.h — the part of a request that waits for the disk, done by the store's threads in
 * steps. A request may end during a step, so both hold a reference. HTTP thread only. */
#ifndef BROOD_HTTP_HANDLING_BLOB_TRANSFER_H
#define BROOD_HTTP_HANDLING_BLOB_TRANSFER_H

#include "controlplane/blobs/blob_store.h"
#include "http/core/request_wait.h"
#include "lib/model/spec/artifact.h"

/* The first member of a handler's own struct. */
struct transfer {
    struct blob_store *store;
    char sum[SHA256_DIGITS + 1];
    struct fault fault;            /* of its steps */
    void (*clear)(void *transfer); /* may block, and may be NULL */
    /* Called in the HTTP thread when the request lets go, to shorten a step. May be NULL. */
    void (*cancel)(void *transfer);

    /* Private. */
    int references;
    enum blob_transfer kind;
    char *caller;
    void (*step)(void *transfer);
    struct operation *operation;
    request_step *then;
};

/* A zeroed struct of `size` bytes, which becomes request->data. `sum` is NULL unless it is about a
 * blob. NULL with a fault if the sum is invalid, or too many transfers are in progress. */
void *transfer_begin(struct request *request, enum blob_transfer kind, const char *sum, size_t size,
                     struct fault *fault);
/* Calls `step(request->data)` in another thread, and then `finished` in this one, unless the
 * request has ended. One at a time: request->wait.operation is set meanwhile. */
void transfer_step(struct request *request, void (*step)(void *transfer),
                   operation_finished finished);
/* The same, but calls `then` only if the transfer has no fault; otherwise responds with it. */
void transfer_try(struct request *request, void (*step)(void *transfer), request_step *then);

#endif
