/* exec_stream.h — one end of a connection that carries the input and output of an attached command
 * (exec_codec.h). There is one from the client to a server, and one from that server to the agent.
 * A stream notices a dead or unreachable peer even while it is paused. A peer that is merely slow
 * may take any time. Loop thread only. */
#ifndef BROOD_HTTPD_EXEC_STREAM_H
#define BROOD_HTTPD_EXEC_STREAM_H

#include "lib/httpd/exec_codec.h"
#include "lib/httpd/stream.h"
#include <microhttpd.h>

/* Called from the loop, never from a function of this file. Each may close the stream. */
struct exec_stream_hooks {
    void *data;
    /* Only at the connecting end: the response to the upgrade request. After status 101, messages
     * may be sent. After any other status the hook must call exec_stream_close. */
    void (*responded)(unsigned status, const char *body, void *data);
    exec_message_handler *received;
    /* The stream was congested, and has written all its output. */
    void (*drained)(void *data);
    /* Must call exec_stream_close. `error` is NULL after an orderly close by either end. */
    void (*ended)(const char *error, void *data);
};

struct exec_stream;

/* Returns NULL if the request is a valid WebSocket handshake for EXEC_PROTOCOL, and otherwise a
 * static message that names the wrong header. */
const char *exec_stream_check_request(struct MHD_Connection *connection);
/* Takes over the connection of an authorized request that has passed that check, and responds with
 * 101. Messages may be sent at once. The caller keeps the connection suspended until it has closed
 * the stream, and then has libmicrohttpd close it. Returns NULL if there is no descriptor. */
struct exec_stream *exec_stream_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                                       const struct exec_stream_hooks *hooks);

/* These request the upgrade of `path`, with stream_dial_agent and stream_request respectively.
 * `headers` are further lines, each ending in CRLF. The caller limits the wait for the response. */
struct exec_stream *exec_stream_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                           const char *path, const char *headers,
                                           const struct exec_stream_hooks *hooks);
struct exec_stream *exec_stream_request(uv_loop_t *loop, const struct stream_transport *transport,
                                        const char *host, const char *path, const char *headers,
                                        const struct exec_stream_hooks *hooks);

/* Queues a copy of at most EXEC_PAYLOAD_MAX bytes. Does nothing once either end began to close. */
void exec_stream_send(struct exec_stream *exec, enum exec_channel channel, const void *bytes,
                      size_t size);
/* Whether the caller should stop reading its source until the hook `drained` is called. */
bool exec_stream_is_congested(const struct exec_stream *exec);
/* Stops or resumes reading. Messages that were already read (16 KiB) are still delivered. */
void exec_stream_pause(struct exec_stream *exec, bool paused);
/* Begins an orderly close. Further input is discarded, and `ended` is called once the peer has
 * confirmed that it has read everything. */
void exec_stream_finish(struct exec_stream *exec);
/* Writes what the socket accepts, and closes it. No hook is called afterwards. Accepts NULL. */
void exec_stream_close(struct exec_stream *exec);

#endif
