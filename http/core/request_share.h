/* request_share.h — what a request takes from its client's share (fair_share.h): time in the turns
 * of the loop, and resources. admission.h decides who gets a share. HTTP thread only. */
#ifndef BROOD_HTTP_CORE_REQUEST_SHARE_H
#define BROOD_HTTP_CORE_REQUEST_SHARE_H

#include "controlplane/decide/fair_share.h"
#include <microhttpd.h>
#include <uv.h>

struct request;

#define TURN_US 5000    /* for clients, in each turn of the loop; the last step may exceed it */
#define COSTLY_US 20000 /* a step that takes longer is followed by a pause */

/* A member of each request. All zero at first. */
struct admission_ticket {
    struct share_step step; /* without a client for the cluster's own requests */
    void (*run)(struct request *request);
    uint64_t queued_ms;
    uint64_t held[SHARE_RESOURCES];
    MHD_ContentReaderCallback reader; /* set by response_stream */
    bool may_read;                    /* it is the stream's turn */
};

/* A member of each thread. */
struct admission {
    struct fair_share *share;
    uv_prepare_t turn_end;
    uv_idle_t serving;
    uv_timer_t pause;
    uint64_t spent_us;       /* on clients, in this turn */
    uint64_t pause_until_us; /* no costly step leaves the queue before then */
};

/* Calls `run` now or in a later turn. A request that has had no effect may be refused instead, if
 * its client leaves or it waits too long. If it already has a queued step, `run` is called now. */
void request_run(struct request *request, void (*run)(struct request *request));
/* Removes the queued step, if there is one. */
void request_dequeue(struct request *request);
/* Removes the queued step, and runs it. */
void request_take_turn(struct request *request);
/* A content reader that calls the ticket's `reader` in the client's turns. `data`: the request. */
ssize_t request_read_stream(void *data, uint64_t position, char *out, size_t size_max);

/* Releases all that the request holds. */
void request_release_share(struct request *request);
/* Whether the request's client may hold more of a resource. */
bool request_may_hold(const struct request *request, enum share_resource resource);
/* Sets how much of a resource the request holds. */
void request_hold(struct request *request, enum share_resource resource, uint64_t amount);
/* Holds the memory of a response until the request ends. */
void request_hold_response(struct request *request, uint64_t bytes);

#endif
