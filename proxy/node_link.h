/* node_link.h — the proxy's link to one agent, and the routes that it offers
 * (docs/design/proxy.md#links). The link is opened when a child on its node is watched. Loop thread
 * only. */
#ifndef BROOD_PROXY_NODE_LINK_H
#define BROOD_PROXY_NODE_LINK_H

#include "lib/model/schema/api.pb-c.h"
#include "proxy/route.h"

/* How often node_link_tick is called. */
#define NODE_LINK_TICK_MS 100

/* Shared by all links, which borrow it. */
struct node_links {
    uv_loop_t *loop;
    void *data;
    /* `destination` is as in node_link_watch. A route that begins to stop is offered only once. */
    void (*offered)(struct route *route, const char *destination, void *data);
    void (*withdrawn)(struct route *route, const char *destination, void *data);
    /* Must end the request's wait, and call it back later. */
    void (*finish)(struct route_request *request, enum route_outcome outcome, void *data);
    /* What the servers have said may be out of date, or a link lacks its ticket. */
    void (*needs_servers)(void *data);
};

struct node_link;
/* Copies `node`. */
struct node_link *node_link_new(const struct node_links *links, const Brood__RouteNode *node);
/* Withdraws its routes, and ends the requests that use them with CAUSE_REVOKED. */
void node_link_free(struct node_link *link);
/* Connects again if the node's address or key has changed. */
void node_link_update(struct node_link *link, const Brood__RouteNode *node);
void node_link_tick(struct node_link *link);

/* Accepts offers of this epoch of the child, in place of any other. Copies the strings. */
void node_link_watch(struct node_link *link, const char *name, uint64_t epoch,
                     const char *destination);
/* Withdraws the child's route. The requests that use it continue. */
void node_link_unwatch(struct node_link *link, const char *name);
/* Call it repeatedly while visitors wait for a watched child that is not offered. */
void node_link_await(struct node_link *link, const char *name);
/* The agent's answer to that. */
struct start_delay node_link_start_delay(const struct node_link *link, const char *name);

/* Whether it should get a new ticket. One that is on `standby` keeps a ticket although it is not in
 * use, so that it can be opened while the servers are down. */
bool node_link_wants_ticket(const struct node_link *link, bool standby);
/* Copies the ticket, and takes a reference to its scope, which is a GRefString. */
void node_link_set_ticket(struct node_link *link, const char *ticket, char *scope);
/* Makes it want a new ticket, whose scope may be different. */
void node_link_renew_ticket(struct node_link *link);

/* Whether the agent cannot be reached at present. */
bool node_link_is_failing(const struct node_link *link);
/* Describes what has been failing for some time, for g_free; NULL if nothing has. */
char *node_link_describe_failure(const struct node_link *link);

/* Whether an offered route has not failed recently, and can take a request without an agent that
 * does not respond. */
bool route_is_usable(const struct route *route);
/* Whether the last connection to an offered route has failed. */
bool route_is_failing(const struct route *route);
/* Gives an offered route to the request. Until route_return, its process stays awake, and a planned
 * stop waits. */
void route_acquire(struct route *route, struct route_request *request);
/* Makes the request wait at the end of `queue`. */
void route_enqueue_wait(struct route_request *request, GQueue *queue);

#endif
