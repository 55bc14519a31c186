/* waiting.h — ?wait: holds a response until the outcome of the request is known
 * (docs/reference/outcomes.md). A route supports it by naming its `goal`. HTTP thread only. */
#ifndef BROOD_HTTP_API_WAITING_H
#define BROOD_HTTP_API_WAITING_H

#include "http/core/request.h"

/* For a write_done callback. Returns false if the request does not wait, or is a dry run; the
 * caller then responds. Otherwise it replaces request->data, and responds later: with `status`, a
 * copy of `body` and the outcome, or with a problem. A NULL `body` stands for the object that was
 * waited for, as it is by then. A server is identified by request->server_id. */
bool wait_begin(struct request *request, const struct apply_result *result, unsigned status,
                const ProtobufCMessage *body);

/* A write_done callback for a DELETE that takes time: responds with 202, or waits. */
void wait_for_removal(struct request *request, struct apply_result *result);

/* For a request that has waited by other means: responds with a problem that has this outcome. */
void wait_respond_failure(struct request *request, Brood__Verdict__Outcome outcome,
                          const struct fault *fault);

/* How a wait keeps its worker awake. */
struct wait_renewal {
    /* Called without the read lock, at least every WORKER_RENEWAL_MS. It must not respond. */
    void (*renew)(struct request *request, void *data);
    /* Called with the read lock held, before a response with this outcome. Returns NULL to allow
     * the response, or else static text that says what is still awaited. */
    const char *(*find_delay)(const struct state *state, Brood__Verdict__Outcome outcome,
                              void *data);
    void *data;
    void (*free_data)(void *data);
    const char *action;  /* static; if not NULL, a success is a 202 with this action */
    bool has_parameters; /* the request gave new ones, so it is judged like a start */
};
/* Responds with the Name once the child runs, or with a problem. `renewal` is all zero, except for
 * a worker that has been requested. Takes ownership of `renewal->data`. */
void wait_for_name(struct request *request, const struct wait_renewal *renewal);
/* Evaluates the outcome again now, if the request is still waiting. Not from a wait_renewal. */
void wait_evaluate_again(struct request *request);

#endif
