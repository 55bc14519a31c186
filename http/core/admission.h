/* admission.h — applies the rules of fair_share.h to the requests of one HTTP thread.
 *
 * Requests of agents and servers run at once, and are never refused. Clients get a few milliseconds
 * in each turn of the loop, and what does not fit is queued. HTTP thread only. */
#ifndef BROOD_HTTP_CORE_ADMISSION_H
#define BROOD_HTTP_CORE_ADMISSION_H

#include "controlplane/decide/fair_share.h"
#include <microhttpd.h>
#include <uv.h>

struct request;
struct http_thread;

/* The part of a request that belongs to this module. All zero at first. */
struct admission_ticket {
    struct share_step step; /* without a client for the cluster's own requests */
    void (*run)(struct request *request);
    uint64_t queued_ms;
    uint64_t held[SHARE_RESOURCES];
    MHD_ContentReaderCallback reader; /* set by response_stream */
    bool may_read;                    /* it is the stream's turn */
};

/* The part of a thread. */
struct admission {
    struct fair_share *share;
    uv_prepare_t turn_end;
    uv_idle_t serving;
    uv_timer_t pause;
    uint64_t spent_us;       /* on clients, in this turn */
    uint64_t pause_until_us; /* no costly step leaves the queue before then */
};

/* The handles are closed with all others of the thread's loop; admission_clear follows. */
void admission_open(struct http_thread *thread);
void admission_clear(struct http_thread *thread);
/* Every few seconds: refuses what has been queued for too long, and reserves connections for the
 * current number of nodes. */
void admission_tick(struct http_thread *thread);

/* Counts a request towards its client, before the body is read. Call it when auth_enter has
 * admitted the request, and when auth_enter makes it wait. Responds with 429 if the client has no
 * room. */
void admission_enter(struct request *request);
/* Releases all that the request holds. */
void admission_leave(struct request *request);
/* Whether the request's client may hold more of a resource. */
bool admission_has_capacity(const struct request *request, enum share_resource resource);
/* Sets how much of a resource the request holds. */
void admission_hold(struct request *request, enum share_resource resource, uint64_t amount);
/* Holds the memory of a response until the request ends. */
void admission_hold_response(struct request *request, uint64_t bytes);
/* Responds with 429, and reports that the client has too many `what`, which is static. Only for a
 * request that has had no effect. */
void admission_refuse(struct request *request, const char *what);

/* Calls `run` now or in a later turn. A request that has had no effect may be refused instead, if
 * its client leaves or it waits too long. If it already has a queued step, `run` is called now. */
void admission_run(struct request *request, void (*run)(struct request *request));
/* Removes the queued step, if there is one. */
void admission_cancel(struct request *request);
/* The client has left. Returns whether the request had a queued step, which is dropped if it may
 * be. */
bool admission_drop(struct request *request);
/* A content reader that calls the ticket's `reader` in the client's turns. `data` is the request.
 */
ssize_t admission_read_stream(void *data, uint64_t position, char *out, size_t size_max);

#endif
