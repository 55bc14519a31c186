/* agent_links.h — the links (lib/httpd/call_link.h) from one HTTP thread to the agents. A link is
 * opened by its first message, and closed when it has been idle for a while. That thread only. */
#ifndef BROOD_HTTP_AGENTS_AGENT_LINKS_H
#define BROOD_HTTP_AGENTS_AGENT_LINKS_H

#include "lib/httpd/call_link.h"
#include "lib/tls/watch.h"

/* The caller owns it, and keeps it and its body in place while it is in progress. */
struct agent_message {
    struct link_frame frame; /* the id is set when it is sent */
    /* Called once, from the loop. If the link has failed, `error` says why, and the result is
     * FRAME_NOT_READY or FRAME_ENDED. The arguments are borrowed. */
    void (*done)(struct agent_message *message, const struct link_frame *result, const char *error);
    struct agent_link *link; /* NULL: not in progress */
};

struct agent_links;
/* Borrows `tls`, which may be NULL. */
struct agent_links *agent_links_open(uv_loop_t *loop, struct tls_watch *tls);
/* Messages in progress fail. The loop must run again to free the links. */
void agent_links_close(struct agent_links *links);

/* Sends the message to the agent at `address`. With TLS, the agent must prove that it has the key
 * with the digest `key`. Returns false, and does nothing, if the link is congested. */
bool agent_links_send(struct agent_links *links, const char *address, const char *key,
                      struct agent_message *message);
/* Abandons a message in progress without calling `done`. Returns whether it may have been sent. */
bool agent_links_cancel(struct agent_message *message);

#endif
