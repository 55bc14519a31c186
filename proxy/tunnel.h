/* tunnel.h — many connections in one stream between a proxy and a node's relay
 * (docs/design/proxy.md#the-relay). At both ends, each channel looks like a tcp_socket, and has its
 * own flow control, so a slow visitor delays no other. Loop thread only. */
#ifndef BROOD_PROXY_TUNNEL_H
#define BROOD_PROXY_TUNNEL_H

#include "lib/httpd/stream.h"
#include "proxy/decide/tunnel_frame.h"
#include "proxy/tcp_socket.h"

/* Called from the loop, never from a function of this file. */
struct tunnel_hooks {
    void *data;
    /* At the proxy: the relay has the tunnel. */
    void (*opened)(void *data);
    /* At the relay: must take over the channel, and call tunnel_accept or tunnel_refuse later. */
    void (*requested)(struct tcp_socket *channel, uint64_t pass, void *data);
    /* Must call tunnel_retire. All channels fail afterwards. */
    void (*broken)(const char *reason, void *data);
};

struct tunnel;
/* These open the stream with the function of the same name in stream.h. */
struct tunnel *tunnel_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                 const struct stream_upgrade *upgrade,
                                 const struct tunnel_hooks *hooks);
struct tunnel *tunnel_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                            const struct tunnel_hooks *hooks);
/* Gives up the tunnel, which closes when it has no channels. No hook is called afterwards, and
 * further requests for channels are refused. */
void tunnel_retire(struct tunnel *tunnel);
/* Breaks it now, and calls the hook `broken` and the channels' callbacks. */
void tunnel_break(struct tunnel *tunnel, const char *reason);

/* Whether the packets to the peer are being lost. */
bool tunnel_is_stalled(const struct tunnel *tunnel);

/* Like connector_connect, on the tunnel's node. */
struct tcp_socket *tunnel_connect(struct tunnel *tunnel, uint64_t pass, uint64_t timeout_ms);
void tunnel_accept(struct tcp_socket *channel);
/* Closes the channel. `error` is an errno. */
void tunnel_refuse(struct tcp_socket *channel, int error);

#endif
