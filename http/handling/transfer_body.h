/* transfer_body.h — the body of a request or response that is too large for memory, and passes
 * through the steps of a transfer. HTTP thread only, except for the callbacks that say otherwise.
 */
#ifndef BROOD_HTTP_HANDLING_TRANSFER_BODY_H
#define BROOD_HTTP_HANDLING_TRANSFER_BODY_H

#include "http/handling/transfer.h"

/* The first member of a handler's own struct. One buffer fills while the other is written. */
struct inbound {
    struct transfer transfer;
    /* A step; it may set transfer.fault. The rest is then dropped, and the fault is the response.
     */
    void (*write)(void *inbound, const GByteArray *bytes, bool is_last);
    /* Called after the last write, unless there is a fault. */
    request_step *received;

    /* Private. */
    GByteArray *filling, *writing;
    bool ended, is_last;
};
/* Reads Content-Length, which is 0 if there is no body. False with a fault. */
bool inbound_read_size(const struct request *request, uint64_t size_max, uint64_t *size,
                       struct fault *fault);
/* For a route's `receive`: directs the body to request->data, whose callbacks are set. */
void inbound_begin(struct request *request);
/* For the transfer's `clear`. */
void inbound_clear(struct inbound *inbound);

/* Likewise the first member. */
struct outbound {
    struct transfer transfer;
    uint64_t size;
    /* Like pread; a step. After an error, the connection is closed. */
    ssize_t (*read)(void *outbound, char *out, size_t size_max, uint64_t offset);
    /* Optional: the same in the HTTP thread. It returns 0 if it would block. */
    ssize_t (*try_read)(void *outbound, char *out, size_t size_max, uint64_t offset);

    /* Private. */
    uint64_t start;
    char *piece;
    uint64_t piece_at;
    ssize_t piece_size; /* 0: there is none; -1: it could not be read */
};
/* For transfer_try, after the step that has filled in request->data: responds with its bytes. A
 * Range header of the form "bytes=N-" is honoured. */
void outbound_respond(struct request *request);
/* For the transfer's `clear`. */
void outbound_clear(struct outbound *outbound);

#endif
