/* server_link.h — the agent's end of a link (lib/httpd/call_link.h): passes a server's messages to
 * the children's channels, and returns the results. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_SERVER_LINK_H
#define BROOD_AGENT_MESSAGES_SERVER_LINK_H

#include "agent/messages/states.h"
#include "agent/sleep/idle.h"
#include <microhttpd.h>

/* Shared by all links of an agent. */
struct server_links {
    uv_loop_t *loop;
    const struct manager *manager;
    struct channels *channels;
    struct states *states;
    struct eviction *eviction;
    struct idle *idle;
    bool refusing; /* new messages must wait for the next agent */
    void *data;
    /* A connection has been resumed. */
    void (*wake)(void *data);
};

struct server_link;
/* Takes over the connection of an authorized upgrade request, and suspends it until the link ends.
 * The request handler must then close it. Borrows `links`. NULL if there is no descriptor. */
struct server_link *server_link_open(const struct server_links *links,
                                     struct MHD_Connection *connection);
/* Ends the link, unless it has ended. The outcome of the messages in progress is unknown. */
void server_link_end(struct server_link *link);
/* After it has ended. */
void server_link_free(struct server_link *link);

#endif
