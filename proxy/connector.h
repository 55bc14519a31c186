/* connector.h — has the agent of this machine connect to its processes
 * (docs/design/proxy.md#connections). Loop thread only. */
#ifndef BROOD_PROXY_CONNECTOR_H
#define BROOD_PROXY_CONNECTOR_H

#include "proxy/tcp_socket.h"

struct connector;
/* Speaks connect_protocol.h on `socket`, and takes ownership of it. `broken` is called from the
 * loop, and must call connector_close. Returns NULL if the socket cannot be used. */
struct connector *connector_open(uv_loop_t *loop, int socket,
                                 void (*broken)(const char *reason, void *data), void *data);
/* Connections that are not established yet are left to their timeouts. Freed by the loop. */
void connector_close(struct connector *connector);

/* Connects to the process whose offer has this pass. The result is reported later, as
 * `is_connected`, `has_failed` or `has_timed_out`, and nothing may be written before. The error
 * ESTALE means that the agent has withdrawn the offer. */
struct tcp_socket *connector_connect(struct connector *connector, uint64_t pass,
                                     uint64_t timeout_ms);

#endif
