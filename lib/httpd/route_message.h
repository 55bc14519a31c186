/* route_message.h — the messages on a link (call_link.h) from a proxy to an agent. See
 * docs/design/workers.md#routes. Loop thread only. */
#ifndef BROOD_HTTPD_ROUTE_MESSAGE_H
#define BROOD_HTTPD_ROUTE_MESSAGE_H

#include "lib/httpd/call_link.h"
#include "lib/model/schema/agent.pb-c.h"

#define ROUTE_LINK_PATH "/v1/routes"
#define ROUTE_PING_MS 1000     /* the longest time between a proxy's pings */
#define ROUTE_SILENCE_MS 15000 /* after which either end closes the link */
#define ROUTE_MESSAGE(kind) BROOD__ROUTE_MESSAGE__KIND__##kind

void route_message_send(struct link *link, const Brood__RouteMessage *message);
/* Sends a message that has only the name of a child. */
void route_message_send_name(struct link *link, Brood__RouteMessage__Kind kind, const char *name);
/* Returns the frame's message, for message_free, or NULL if it is invalid. */
Brood__RouteMessage *route_message_decode(const struct link_frame *frame);

#define ROUTE_PROOF_SIZE 64
/* Shows that the sender of a SUBSCRIBE or an OFFER knows a workload's secret. A proof is valid only
 * for that kind of message and for this node, so its receiver cannot reuse it. For g_free. */
char *route_proof_new(const char *secret, Brood__RouteMessage__Kind kind, const char *node);

#endif
