/* call_link.h — one end of a link: a connection from a server or a proxy to an agent's HTTP port
 * that has been upgraded to carry frames. Frames that are sent in one turn of the loop share a
 * write. Loop thread only. */
#ifndef BROOD_HTTP_SERVE_LINK_H
#define BROOD_HTTP_SERVE_LINK_H

#include "lib/httpd/link_frame.h"
#include <gnutls/gnutls.h>
#include <uv.h>

#define LINK_PATH "/v1/messages"
#define LINK_PROTOCOL "brood-messages/1"

/* Called from the loop, never from a function of this file. */
struct link_hooks {
    void *data;
    void (*upgraded)(void *data); /* only at the connecting end: frames may be sent from now on */
    void (*received)(const struct link_frame *frame, void *data);
    void (*broken)(const char *reason, void *data); /* must call call_link_close */
};

struct link_target {
    const char *address; /* the agent's host:port */
    const char *path;
};

struct link;
/* Takes ownership of the non-blocking socket `fd`, and borrows its session `tls` (NULL: no TLS).
 * The connecting end passes a `target`, and a socket that may still be connecting: the link
 * performs the handshake and requests the upgrade. An agent passes NULL after it has authorized
 * that request, and the link responds. Returns NULL if `fd` is -1 or cannot be watched. */
struct link *call_link_open(uv_loop_t *loop, int fd, gnutls_session_t tls,
                            const struct link_target *target, const struct link_hooks *hooks);
/* Queues a copy of the frame. */
void call_link_send(struct link *link, const struct link_frame *frame);
/* Whether so much output is queued that no further message should be started. */
bool call_link_is_congested(const struct link *link);
/* Writes what the socket accepts, and closes it. No hook is called afterwards. Accepts NULL. */
void call_link_close(struct link *link);

#endif
