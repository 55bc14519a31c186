/* route_table.h — finds the process for a request, and wakes workers
 * (docs/design/proxy.md#routes).
 *
 * The servers name the node and the epoch of each process. That node's agent offers it while it is
 * ready, and withdraws it before it stops it, so running processes stay reachable without the
 * servers. Loop thread only. Callbacks come from the loop, never from one of these functions. */
#ifndef BROOD_PROXY_ROUTE_TABLE_H
#define BROOD_PROXY_ROUTE_TABLE_H

#include "lib/base/address.h"
#include "lib/client/client.h"
#include "lib/client/endpoints.h"
#include "proxy/decide/comebacks.h"
#include "proxy/route.h"

/* All of it is borrowed until routes_close. */
struct routes_options {
    uv_loop_t *loop;
    struct client *client;
    struct endpoints *endpoints;
    void *data;
    void (*loaded)(const char *domain, void *data); /* once, after the API has responded */
    char *(*largest_holder)(void *data); /* for each query; returns NULL, or a name for g_free */
};

struct routes;
struct routes *routes_open(const struct routes_options *options);
/* Withdraws all routes. No request may have one, or wait. Freed by the loop. */
void routes_close(struct routes *routes);

/* What a request is for. */
struct target {
    char name[LIMIT_CHILD_NAME_SIZE + 1]; /* WORKLOAD or WORKLOAD/KEY; "": it is not known */
    uint64_t timeout_ms;                  /* of the workload; 0: it has none */
    bool is_stopped;
};

/* Where the key of a request is. */
struct key_source {
    bool is_header;    /* and not the host name */
    const char *value; /* of that header; NULL: it was not sent */
};

/* Sets `target` for a host name in lower case, and returns CAUSE_NONE or why there is none. */
enum cause routes_resolve(const struct routes *routes, const char *host, struct key_source key,
                          struct target *target);
/* Whether the servers must be asked before a request is refused for `cause`, because the list may
 * be outdated. `has_asked`: the request has already been through routes_await_list. */
bool routes_must_ask(const struct routes *routes, enum cause cause, bool has_asked);
/* Waits until the next query has succeeded or failed, and ends with ROUTE_TRY_AGAIN. */
void routes_await_list(struct routes *routes, struct route_request *request);

/* Gives the request a route: to the worker, or to the ready replicas in turn. Returns false if
 * there is none now. */
bool routes_acquire(struct routes *routes, const struct target *target,
                    struct route_request *request);
/* Somebody has sent a request or data to the target. `route` may be NULL. */
void routes_record_attention(struct routes *routes, const struct target *target,
                             struct route *route);
/* If routes_acquire has failed: waits for a route, and wakes the worker. Ends with ROUTE_TRY_AGAIN
 * or ROUTE_FAILED. */
void routes_await(struct routes *routes, const struct target *target, enum initiator initiator,
                  struct route_request *request);
/* Why a request has not reached its target yet. */
enum cause routes_explain_delay(struct routes *routes, const struct target *target);
/* Whether and when other starts on its node have delayed the start of the target. */
struct start_delay routes_start_delay(const struct routes *routes, const struct target *target);
/* A visitor that waits for the target is about to leave, and to come back in a moment. Its wake-up
 * continues meanwhile, and a failure is kept for it. */
void routes_expect_return(struct routes *routes, const struct target *target);
/* Counts a request that has ended, for the next report to the servers. */
void routes_count_request(struct routes *routes, const struct target *target, bool has_failed);

#endif
