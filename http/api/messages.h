/* messages.h — delivers the body of a request to a child, by its name. HTTP thread only. */
#ifndef BROOD_HTTP_API_MESSAGES_H
#define BROOD_HTTP_API_MESSAGES_H

#include "http/core/request.h"

struct message_target {
    const char *name; /* must be valid until the request ends */
    /* Called, without the read lock, at each attempt that finds the child absent (NULL) or not
     * ready. Returns true to keep waiting, or false with `fault` to give up. It must not respond.
     * If `wake` is NULL, a message to an absent or stopped child fails. */
    bool (*wake)(struct request *request, const struct child_record *child, void *data,
                 struct fault *fault);
    uint64_t
        since; /* with `wake`: the index at which the request arrived; see worker_start_outcome */
    void *data;
    void (*free_data)(void *data); /* may be NULL */
};

/* Delivers the body at most once, waiting for the child within ?timeout_ms, and responds: with
 * the child's reply, if the route awaits one. Uses request->data, and owns `target->data`. */
void messages_deliver(struct request *request, const struct message_target *target);
/* If the delivery is waiting for its child, makes the next attempt now. Not from `wake`. */
void messages_retry(struct request *request);

#endif
