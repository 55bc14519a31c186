/* visitors.h — serves the connections from the proxy's clients (docs/design/workers.md#the-proxy).
 * Loop thread only. */
#ifndef BROOD_PROXY_VISITORS_H
#define BROOD_PROXY_VISITORS_H

#include "cli/proxy/decide/traffic.h"
#include "cli/proxy/route_table.h"

/* The owner sets the first group of members, which are borrowed, and zeroes the others. */
struct visitors {
    uv_loop_t *loop;
    struct routes *routes;
    const char *domain;
    const char *key_header;             /* NULL: the key is part of the host name */
    const char *const *trusted_proxies; /* as for proxy_find_client */
    uint64_t timeout_ms;                /* positive */
    uint64_t connections_max;
    bool has_access_log;

    struct traffic traffic;
    GQueue idle, busy; /* without and with a complete request head; the oldest is first */
    bool is_draining;
};

/* Accepts one connection. If it `is_for_metrics`, it is served GET /metrics and nothing else. */
void visitors_accept(struct visitors *visitors, uv_stream_t *listener, bool is_for_metrics);
/* Whether a request that began at or before `time_ms` (of uv_now) is still in progress. WebSockets
 * and event streams do not count. */
bool visitors_have_request_from(const struct visitors *visitors, uint64_t time_ms);
/* Closes WebSockets and event streams now, and other connections after their current request. */
void visitors_drain(struct visitors *visitors);
/* Closes all connections, and releases their routes. */
void visitors_close(struct visitors *visitors);

#endif
