/* route_table.h — the processes to which the proxy may send requests
 * (docs/design/workers.md#routes).
 *
 * The servers name the exposed workloads and the nodes. Each node's agent offers its ready
 * processes, and withdraws one before it stops it, so running processes stay reachable without the
 * servers. Loop thread only. Callbacks come from the loop, never from one of these functions. */
#ifndef BROOD_PROXY_ROUTE_TABLE_H
#define BROOD_PROXY_ROUTE_TABLE_H

#include "lib/client/client.h"
#include "lib/client/endpoints.h"
#include "lib/model/limits.h"
#include <sys/socket.h>

/* The exposed port of one process. It stays valid while it is acquired or not withdrawn. */
struct route {
    char name[LIMIT_CHILD_NAME_SIZE + 1]; /* of the child */
    struct sockaddr_storage address;
    bool is_withdrawn;       /* it gets no further requests, so its connections must not be kept */
    bool is_durable;         /* its responses need route_await_save */
    GQueue idle_connections; /* for the user of this module */
};

/* All of it is borrowed until routes_close. */
struct routes_options {
    uv_loop_t *loop;
    struct client *client;
    struct endpoints *endpoints;
    void *data;
    void (*loaded)(void *data);                         /* once, after the API has responded */
    void (*withdrawn)(struct route *route, void *data); /* must empty idle_connections */
};

struct routes;
struct routes *routes_open(const struct routes_options *options);
/* Withdraws all routes. None may be acquired, and nothing may wait. Freed by the loop. */
void routes_close(struct routes *routes);

enum exposure {
    EXPOSURE_UNKNOWN, /* no server has responded yet */
    EXPOSURE_NONE,    /* there is no such workload, or it exposes no port */
    EXPOSURE_REPLICAS,
    EXPOSURE_WORKERS,
};
enum exposure routes_exposure(const struct routes *routes, const char *workload);

/* Acquires a route for one request: to the worker of `key`, or, if that is NULL, to the ready
 * replicas in turn. Returns NULL if there is none now. Until the route is released, its process
 * stays awake, and a planned stop waits. */
struct route *routes_acquire(struct routes *routes, const char *workload, const char *key);
/* The request has become a WebSocket or an event stream. It still keeps the process awake, but a
 * planned stop no longer waits for it. */
void route_begin_stream(struct route *route);
void route_return(struct route *route, bool is_stream);
/* A connection to the acquired route has failed, so it is not chosen for a moment. */
void route_record_failure(struct route *route);

enum route_outcome {
    ROUTE_MAY_CONNECT,
    ROUTE_CONFIRMED,
    ROUTE_TRY_AGAIN, /* with routes_acquire */
    ROUTE_NOT_FOUND, /* the key is invalid or may not be created, or the workload is gone */
    ROUTE_THROTTLED, /* a limit of the service or the proxy is reached */
    ROUTE_STOPPED,   /* the workload is stopped */
    ROUTE_FAILED,    /* the worker has failed to start */
    ROUTE_UNPLACED,  /* no node can run the worker */
    ROUTE_DENIED,    /* the proxy's token may not wake the worker */
    ROUTE_SAVED,
    ROUTE_NOT_SAVED,
};

/* The owner sets the first two fields, zeroes the others, and has its own timeout. */
struct route_wait {
    void (*done)(enum route_outcome outcome, void *data);
    void *data;
    GQueue *queue; /* NULL: it is not waiting */
    GList link;
    uint64_t ping;
    bool has_turn; /* see route_await_turn */
    enum route_outcome outcome;
};
/* After EXPOSURE_UNKNOWN: waits until a server has responded, and ends with ROUTE_TRY_AGAIN. */
void routes_await_list(struct routes *routes, struct route_wait *wait);
/* After routes_acquire has returned NULL: waits for a route, and wakes the worker of `key`. */
void routes_await(struct routes *routes, const char *workload, const char *key,
                  struct route_wait *wait);
/* Before connecting to an acquired route: waits until few of its connections are new, so that a
 * burst does not overflow the listen backlog. Ends with ROUTE_MAY_CONNECT or ROUTE_TRY_AGAIN. */
void route_await_turn(struct route *route, struct route_wait *wait);
/* Lets the next request connect, if `wait` has a turn. Must be called before route_return. */
void route_end_turn(struct route *route, struct route_wait *wait);
/* After a new connection to an acquired route is established, and before anything is sent on it:
 * asks the agent whether the port still belongs to that process. Ends with ROUTE_CONFIRMED, or with
 * ROUTE_TRY_AGAIN if the connection must be closed. A confirmed connection can be reused. */
void route_confirm(struct route *route, struct route_wait *wait);
/* Has the agent of an acquired route commit all that the process has written so far. Ends with
 * ROUTE_SAVED or ROUTE_NOT_SAVED. It outlasts a restart of that agent. */
void route_await_save(struct route *route, struct route_wait *wait);
/* Does nothing unless it is waiting. */
void route_wait_cancel(struct route_wait *wait);

#endif
