/* route_message.h — the messages on a link (call_link.h) from a proxy to an agent. See
 * docs/design/proxy.md#links. Loop thread only. */
#ifndef BROOD_HTTPD_ROUTE_MESSAGE_H
#define BROOD_HTTPD_ROUTE_MESSAGE_H

#include "lib/httpd/call_link.h"
#include "lib/model/schema/agent.pb-c.h"

/* A proxy upgrades to one of these protocols at ROUTE_PATH, and presents its ticket. */
#define ROUTE_PATH "/v1/routes"
#define ROUTE_LINK_PROTOCOL "brood-routes/1"
#define ROUTE_TUNNEL_PROTOCOL "brood-tunnel/1"
#define ROUTE_TICKET_HEADER "X-Brood-Ticket"

#define ROUTE_PING_MS 5000     /* the longest time between a proxy's pings */
#define ROUTE_SILENCE_MS 15000 /* after which either end closes the link */
/* The children that one link may watch: those of a full node, and as many that have just left. */
#define ROUTE_WATCHES_MAX (4 * LIMIT_NODE_CHILDREN)
#define ROUTE_MESSAGE(kind) BROOD__ROUTE_MESSAGE__KIND__##kind

void route_message_send(struct link *link, const Brood__RouteMessage *message);
/* Sends a message that has only the name of a child. */
void route_message_send_name(struct link *link, Brood__RouteMessage__Kind kind, const char *name);
/* Returns the frame's message, for message_free, or NULL if it is invalid. */
Brood__RouteMessage *route_message_decode(const struct link_frame *frame);

#endif
