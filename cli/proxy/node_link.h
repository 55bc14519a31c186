/* node_link.h — the proxy's link to one agent, and the routes that it offers. For route_table.c; it
 * also implements the route_* functions of route_table.h. Loop thread only. */
#ifndef BROOD_PROXY_NODE_LINK_H
#define BROOD_PROXY_NODE_LINK_H

#include "cli/proxy/route_table.h"
#include "lib/httpd/route_message.h"

/* How often node_link_tick is called. */
#define NODE_LINK_TICK_MS 100

/* Shared by all links, which borrow it. */
struct node_links {
    uv_loop_t *loop;
    gnutls_certificate_credentials_t credentials; /* empty: a proxy has no certificate */
    GHashTable *workloads;                        /* name → Brood__RouteWorkload */
    void *data;
    /* `destination` is the workload's name, followed for a worker by a slash and its key. */
    void (*offered)(struct route *route, const char *destination, void *data);
    void (*withdrawn)(struct route *route, const char *destination, void *data);
    /* Must remove the wait from its queue, and call it back later. */
    void (*finish)(struct route_wait *wait, enum route_outcome outcome, void *data);
};

struct node_link;
/* Copies `node`. Connects, and does so again whenever the link breaks. */
struct node_link *node_link_open(const struct node_links *links, const Brood__RouteNode *node);
/* Withdraws its routes. Those that are acquired stay valid. */
void node_link_close(struct node_link *link);
/* Connects again if the node's addresses or key have changed. */
void node_link_update(struct node_link *link, const Brood__RouteNode *node);
/* For a workload that has been added to links->workloads, or has a new secret. */
void node_link_subscribe(struct node_link *link, const Brood__RouteWorkload *workload);
void node_link_tick(struct node_link *link);

/* Whether an offered route has not failed recently, and either its agent responds or it has an
 * unused connection, which needs no further confirmation. */
bool route_is_usable(const struct route *route);
/* The fencing token of its process. */
uint64_t route_fence(const struct route *route);
/* See routes_acquire. */
void route_acquire(struct route *route);
/* Moves the wait to the end of `queue`. */
void route_wait_enqueue(struct route_wait *wait, GQueue *queue);

#endif
