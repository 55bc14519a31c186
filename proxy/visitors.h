/* visitors.h — serves the connections from the proxy's clients (docs/design/proxy.md#http).
 * Loop thread only. */
#ifndef BROOD_PROXY_VISITORS_H
#define BROOD_PROXY_VISITORS_H

#include "proxy/decide/connection_pool.h"
#include "proxy/decide/shutdown_plan.h"
#include "proxy/decide/traffic.h"
#include "proxy/route_table.h"
#include "proxy/visitor_filter.h"

/* The owner sets the first group of members, which are borrowed, and zeroes the others. */
struct visitors {
    uv_loop_t *loop;
    struct routes *routes;
    struct visitor_filter *filter;      /* NULL: everybody is admitted */
    const char *key_header;             /* NULL: the key is part of the host name */
    const char *const *trusted_proxies; /* as for proxy_find_client */
    uint64_t timeout_ms;                /* positive; for workloads that have none */
    uint64_t connections_max;
    struct upstream_budget kept; /* the owner sets only its limit */
    bool is_public; /* the filter admits all other machines, and not only `trusted_proxies` */
    bool has_access_log;

    struct traffic traffic;
    GQueue idle, busy; /* without and with a complete request head; the oldest is first */
    struct connection_pool *requests; /* the connections that have a request for a target */
    GQueue unclaimed;                 /* all others; the oldest is first */
    struct connection_pool *backlogs; /* the connections whose buffers are filled */
    bool is_stopping;
};

/* Call it first. */
void visitors_open(struct visitors *visitors);
/* Takes ownership of an accepted socket. If it `is_for_metrics`, it is served GET /metrics and
 * nothing else. */
void visitors_add(struct visitors *visitors, int fd, bool is_for_metrics);
/* As connection_pool_take_report, for both pools (docs/design/proxy.md#sharing-a-proxy). */
char *visitors_take_largest_holder(struct visitors *visitors);
/* From now on, closes each connection after its current request, or soon if it has none. */
void visitors_begin_stop(struct visitors *visitors);
/* The longest timeout of the requests in progress, and at least the proxy's own. */
uint64_t visitors_longest_timeout_ms(const struct visitors *visitors);
/* Sets all but `is_shared`. Upgraded connections and old event streams do not count. */
void visitors_describe(const struct visitors *visitors, struct shutdown_facts *facts);
/* Closes all connections, and releases their routes. */
void visitors_close(struct visitors *visitors);

#endif
