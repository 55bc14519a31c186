/* node_link_internal.h — what node_link.c, which has the connection, shares with route.c, which has
 * the processes. The first calls the second. */
#ifndef BROOD_PROXY_NODE_LINK_INTERNAL_H
#define BROOD_PROXY_NODE_LINK_INTERNAL_H

#include "lib/httpd/route_message.h"
#include "proxy/connector.h"
#include "proxy/node_link.h"
#include "proxy/tunnel.h"

#define FAILURE_REPORT_MS 3000 /* after which a failure is no longer taken for a restart */

enum link_state {
    LINK_UNUSED,
    LINK_WAITING, /* for a ticket, or after a failure */
    LINK_CONNECTING,
    LINK_OPEN,
};

struct node_link {
    const struct node_links *links;
    Brood__RouteNode *node;
    enum link_state state;
    struct link *link; /* from LINK_CONNECTING on */
    /* While it is open, it has one of these. */
    struct connector *connector; /* the agent is on this machine */
    struct tunnel *tunnel;
    uint64_t due_ms;      /* when to connect, to give that up, or to close an unused link */
    char *ticket, *scope; /* NULL: none. `scope` is a GRefString */
    uint64_t renew_ms;    /* when the ticket is due */

    unsigned failures; /* since it last worked */
    uint64_t failing_since_ms;
    char *error; /* of the last of them */

    uint64_t ping, pong; /* the numbers of the last ones; at most one is unanswered */
    uint64_t ping_ms;    /* when the last one was sent */
    uint64_t last_save;  /* the number of the last SAVE */
    uint64_t restart_ms; /* when processes stop awaiting their offers; 0: none does */

    GHashTable *watches;   /* name → struct watch */
    GHashTable *processes; /* name → struct process */
    /* Sets of struct process. */
    GHashTable *replaced; /* not in `processes` any more, but still in use */
    GHashTable *busy;     /* the agent knows them to be BUSY or SILENT */
    GHashTable *failing;  /* their last connection has failed */
};

struct watch {
    uint64_t epoch;
    char *destination;
    uint64_t awaited_ms; /* when the last AWAIT, or else the WATCH, was sent */
    struct start_delay delay;
};

static inline uint64_t node_link_now_ms(const struct node_link *link)
{
    return uv_now(link->links->loop);
}

bool node_link_is_responsive(const struct node_link *link);
/* Handles an OFFER, WITHDRAW, SAVED, MAKE_ROOM or HURRY. */
void processes_take_message(struct node_link *link, const Brood__RouteMessage *message);
/* While the link is open. */
void processes_tick(struct node_link *link);
/* Withdraws the process of this name, if any, whose watch has been changed or removed. Returns
 * whether it is still in use; it then sends the UNWATCH later. */
bool processes_drop(struct node_link *link, const char *name);
/* The link has ended: withdraws all. With `may_return`, saves wait for the next link. */
void processes_disconnect(struct node_link *link, bool may_return);
/* Ends that wait. */
void processes_stop_awaiting_offers(struct node_link *link);
/* After both of these: see node_link_free. */
void processes_revoke(struct node_link *link);
/* As node_link_describe_failure, for the processes. */
char *processes_describe_failure(const struct node_link *link);

#endif
