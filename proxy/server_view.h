/* server_view.h — what the servers have told this proxy (docs/design/proxy.md#routes): the exposed
 * workloads, the nodes and their tickets. It asks again every two seconds, and keeps the last
 * answer while they are down. Loop thread only. */
#ifndef BROOD_PROXY_SERVER_VIEW_H
#define BROOD_PROXY_SERVER_VIEW_H

#include "lib/client/call.h"
#include "lib/client/endpoints.h"
#include "proxy/node_link.h"

/* All of it is borrowed until server_view_close. The hooks are called from the loop. */
struct server_view_options {
    const struct node_links *links;
    struct client *client;
    struct endpoints *endpoints;
    void *data;
    /* A query is about to be sent: may append to its `workers`, which then own their strings. A
     * query that `is_periodic` should include those whose place is known. */
    void (*asking)(Brood__RouteQuery *query, bool is_periodic, void *data);
    /* The list has been replaced. */
    void (*listed)(void *data);
    /* That query has ended. `routes` is NULL if it has failed. */
    void (*answered)(const Brood__Routes *routes, void *data);
};

enum view_state {
    VIEW_UNKNOWN, /* no server has responded yet */
    VIEW_CURRENT,
    VIEW_OUTDATED, /* the last query has failed, or was not answered by a leader */
    VIEW_DENIED,   /* the servers refuse the token, so the list is empty */
};

struct server_view;
struct server_view *server_view_open(const struct server_view_options *options);
/* Frees all links. Freed by the loop. */
void server_view_close(struct server_view *view);

enum view_state server_view_state(const struct server_view *view);
/* Has a query sent within `delay_ms`, unless that would be too frequent. */
void server_view_refresh(struct server_view *view, uint64_t delay_ms);
/* Selects another server after this request has failed, and logs that. Returns a pause in ms. */
uint64_t server_view_record_failure(struct server_view *view, const char *action,
                                    const struct call_response *response);

/* The results are borrowed until the next list, and NULL if there is none. */
const char *server_view_domain(const struct server_view *view);
const Brood__RouteWorkload *server_view_workload(const struct server_view *view, const char *name);
const Brood__RouteWorkload *server_view_host(const struct server_view *view, const char *host);
struct node_link *server_view_link(struct server_view *view, const char *node);

#endif
