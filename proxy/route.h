/* route.h — one process that an agent has offered to this proxy, and the requests that use it
 * (docs/design/proxy.md#links). Loop thread only. Callbacks come from the loop, never from one of
 * these functions. */
#ifndef BROOD_PROXY_ROUTE_H
#define BROOD_PROXY_ROUTE_H

#include "lib/model/limits.h"
#include "proxy/decide/cause.h"
#include "proxy/upstream_pool.h"

/* It stays valid while it is used or not withdrawn. */
struct route {
    char name[LIMIT_CHILD_NAME_SIZE + 1]; /* of the child */
    bool is_withdrawn;     /* it gets no further requests, so its connections must not be kept */
    bool is_stopping;      /* it should get requests only if no other process can take them */
    bool is_durable;       /* its responses need route_await_save */
    bool has_lost_streams; /* its withdrawal has closed some, because it gives way */
    bool is_unattended;    /* set by the table of routes, for the agent; see comebacks.h */
    struct upstream_pool pool;
};

/* What an agent has last said about a start that other starts delay. */
struct start_delay {
    uint64_t heard_ms; /* by uv_now; 0: it has said nothing */
    uint64_t position; /* among the waiting starts of its service; 0: it is not waiting */
};

enum route_outcome {
    ROUTE_MAY_CONNECT,
    ROUTE_TRY_AGAIN, /* with routes_acquire */
    ROUTE_SAVED,
    ROUTE_GIVE_WAY, /* its process is stopped for another key's sake, so it must end */
    ROUTE_FAILED,   /* for the request's `cause` */
};

/* What a request is doing with routes. The owner sets the first two fields, zeroes the others, and
 * has its own timeout. It waits for one thing at a time. While it has a route, `done` may be called
 * at any time with CAUSE_REVOKED or ROUTE_GIVE_WAY. */
struct route_request {
    void (*done)(enum route_outcome outcome, void *data);
    void *data;
    struct route *route; /* NULL: it has none */
    enum cause cause;
    bool has_turn; /* see route_await_turn */
    /* Set by the owner while the request is safe and has no response. If a planned stop would have
     * to wait long for it with a closed gate, it gets ROUTE_TRY_AGAIN. */
    bool may_repeat;
    /* Set by the owner while, in addition, it has been sent on an old connection. It gets
     * ROUTE_TRY_AGAIN if the node turns out to be unreachable. */
    bool has_old_connection;
    /* Read by the owner: it is a request in progress, and not a stream that may end at any time. */
    bool awaits_answer;

    /* Private. */
    GQueue *queue; /* in which it waits, or NULL */
    GList wait, use;
    enum route_outcome outcome;
    uint64_t acquired_ms;
    enum route_use { USE_REQUEST, USE_EVENTS, USE_STREAM } kind;
};

/* Does nothing unless it is waiting. */
void route_cancel_wait(struct route_request *request);

/* The following functions need a request that has a route. */

/* Before connecting: waits until few of the route's connections are new, so that a burst does not
 * overflow the listen backlog. Ends with ROUTE_MAY_CONNECT or ROUTE_TRY_AGAIN. */
void route_await_turn(struct route_request *request);
/* Lets the next request connect, if this one has a turn. */
void route_end_turn(struct route_request *request);
/* After ROUTE_MAY_CONNECT: like connector_connect, directly or through the node's relay. Returns
 * NULL if the route has been withdrawn meanwhile. Until one of the next two functions is called,
 * the request may get ROUTE_TRY_AGAIN. */
struct tcp_socket *route_connect(struct route_request *request, uint64_t timeout_ms);
/* That connection has failed with this errno, so the route is not chosen for a moment. Returns
 * false if that is routine, as for a withdrawn offer. */
bool route_record_failure(struct route_request *request, int error);
/* That connection is established. Returns false if it must be closed without a request. */
bool route_record_connection(struct route_request *request);
/* The process has not responded on that connection yet, perhaps because it serves one at a time.
 * Has all proxies give up the unused connections that were opened earlier. */
void route_make_room(struct route_request *request, const struct tcp_socket *upstream);
/* Has the agent commit all that the process has written so far. Ends with ROUTE_SAVED or
 * CAUSE_SAVE_FAILED. It outlasts a restart of that agent. */
void route_await_save(struct route_request *request);

/* The response is an event stream. A planned stop waits for it only while it is young, because it
 * may be either an answer or endless. Unless it `is_answer`, only its events are use. */
void route_begin_events(struct route_request *request, bool is_answer);
/* The connection has been upgraded. Only its data is use, and no stop waits for it. */
void route_begin_stream(struct route_request *request);
/* Whether it is one of these two, and a stop would not wait for it. */
bool route_is_endless(const struct route_request *request);
/* This much of a body or of a stream has passed, without heartbeats. */
void route_record_data(struct route_request *request, size_t size);
/* Gives up the route and the turn, and cancels a wait. */
void route_return(struct route_request *request);

#endif
