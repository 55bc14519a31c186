/* peer_stream.h — libraft's connections: our own struct raft_uv_transport.
 *
 * libraft's parser trusts its input. It therefore gets a connection only after the handshake of
 * peer_hello.h, and in a secured cluster after each server has verified the other's certificate
 * (peer_tls.h). Without TLS libraft is given the TCP stream itself, so that a message costs no more
 * than with its own transport; with TLS, bytes pass through a pump of bounded size (peer_pump.c).
 * Loop thread only. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_STREAM_H
#define BROOD_CONTROLPLANE_PEERS_PEER_STREAM_H

#include "controlplane/peers/peer_options.h"
#include <glib.h>
#include <raft/uv.h>

#define PEER_BACKLOG 64
#define PEER_HALF_OPEN_MAX 32 /* unauthenticated connections; the oldest is dropped */
#define PEER_PUMPS_MAX 64     /* connections from others that pass through a pump */
#define PEER_PUMPS_OF_ONE_MAX 4
/* The kernel retransmits a SYN after 1, 3 and 7 s. Dialling again is faster after a partition. */
#define PEER_DIAL_MS 250
#define PEER_LATE_DIAL_MS 2000 /* how much longer the earlier attempt continues */
#define PEER_HANDSHAKE_MS 3000 /* for each response */
#define PEER_RELOAD_WAIT_MS 50 /* for the credentials to be reread before a handshake */
#define PEER_UNHEARD_MS 1000   /* see peer_connection_limit_silence */
#define PEER_STUCK_MS 3000     /* a peer that reads nothing for this long is dropped */

struct peer_hooks {
    void *data;
    /* The server's address in the cluster's configuration, or NULL. Borrowed until the next call
     * into libraft. */
    const char *(*address_of)(void *data, uint64_t id);
    /* A server that this one has dialled has closed or refused the connection. May be NULL. */
    void (*hung_up)(void *data, uint64_t id);
};

struct peer_stream;
/* `address` (host:port) is the one to listen on and to advertise to the others. */
struct peer_stream *peer_stream_open(uv_loop_t *loop, const char *address,
                                     const struct peer_options *options,
                                     const struct peer_hooks *hooks, GError **error);
/* For raft_uv_init. The stream keeps ownership. */
struct raft_uv_transport *peer_stream_transport(struct peer_stream *stream);
/* The credentials from the stream's options. Accepts NULL (a server without networking). */
struct tls_watch *peer_stream_credentials(const struct peer_stream *stream);
/* Why the last outgoing connection to server `id` was refused, by either side; NULL if it was not.
 * Borrowed. */
const char *peer_stream_refusal(const struct peer_stream *stream, uint64_t id);

/* Opens a TCP connection to server `id`, on which nothing is sent. Does nothing for a server that
 * was never reached. One at a time. Both accept NULL. */
void peer_stream_begin_probe(struct peer_stream *stream, uint64_t id);
/* Ends the probe. Returns true if one was in progress and has not connected, which means that the
 * machine is unreachable or the server has exited. A stalled server still accepts connections. */
bool peer_stream_end_probe(struct peer_stream *stream);

/* After raft_start has failed: why the stream could not listen, or "" if the cause is elsewhere. */
const char *peer_stream_error(const struct peer_stream *stream);
/* After libraft's close callback, or before libraft has started. Accepts NULL. */
void peer_stream_free(struct peer_stream *stream);

#endif
