/* call_link.h — one end of a link: a stream (stream.h) of frames, from a server or a proxy to an
 * agent. Loop thread only. */
#ifndef BROOD_HTTP_SERVE_LINK_H
#define BROOD_HTTP_SERVE_LINK_H

#include "lib/httpd/link_frame.h"
#include "lib/httpd/stream.h"

#define LINK_PATH "/v1/messages"
#define LINK_PROTOCOL "brood-messages/1"

/* Called from the loop, never from a function of this file. */
struct link_hooks {
    void *data;
    void (*upgraded)(void *data); /* only at the connecting end; may be NULL */
    void (*received)(const struct link_frame *frame, void *data);
    void (*broken)(const char *reason, void *data); /* must call call_link_close */
};

struct link;
/* These open the stream with the function of the same name in stream.h. */
struct link *call_link_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                  const struct stream_upgrade *upgrade,
                                  const struct link_hooks *hooks);
struct link *call_link_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                              const struct link_hooks *hooks);
struct link *call_link_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                             const struct link_hooks *hooks);

/* Queues a copy of the frame. */
void call_link_send(struct link *link, const struct link_frame *frame);
/* Whether so much output is queued that no further message should be started. */
bool call_link_is_congested(const struct link *link);
/* See stream_is_stalled. */
bool call_link_is_stalled(const struct link *link);
/* See stream_is_local. */
bool call_link_is_local(const struct link *link);
/* Writes what the socket accepts, and closes it. No hook is called afterwards. Accepts NULL. */
void call_link_close(struct link *link);

#endif
