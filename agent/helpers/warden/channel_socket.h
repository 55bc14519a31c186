/* channel_socket.h — the socket path at which a child reaches its channel if a launcher has not
 * passed on the descriptor. The warden accepts and holds the connections, so that they do not
 * depend on a running agent. See docs/design/workers.md#calls. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_CHANNEL_SOCKET_H
#define BROOD_AGENT_HELPERS_WARDEN_CHANNEL_SOCKET_H

/* Listens at WARDEN_CHANNEL_SOCKET. A failure is logged. */
void channel_socket_open(void);
/* Handles SOURCE_CHANNEL. Accepts only one connection, so that a flood cannot delay the fence. */
void channel_socket_on_client(void);

#endif
