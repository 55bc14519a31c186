/* port_relay.h — passes TCP connections between the node and a private network
 * (docs/design/isolation.md#ports). It copies bytes, and never interprets them. One thread; nothing
 * blocks. It lasts as long as the process. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_PORT_RELAY_H
#define BROOD_AGENT_HELPERS_RUNNER_PORT_RELAY_H

#include <sys/socket.h>

enum relay_direction {
    RELAY_INBOUND,  /* the listener is on the node */
    RELAY_OUTBOUND, /* the listener is in the private network */
};

struct port_relay;
/* `node_network` is a descriptor of the node's network namespace. Returns NULL with errno. */
struct port_relay *port_relay_new(int node_network);

/* Takes ownership of a non-blocking listening socket. Each of its connections is continued in the
 * other network, at the address and port that its client has dialled. For an inbound connection to
 * loopback, the other loopback addresses are tried too. Returns false with errno. */
bool port_relay_add(struct port_relay *relay, int listener, enum relay_direction direction);
/* Closes a listener of port_relay_add. Its connections continue. */
void port_relay_remove(struct port_relay *relay, int listener);
/* Sets the address at which inbound connections from the network are continued instead. */
void port_relay_set_published(struct port_relay *relay, const struct sockaddr *address,
                              socklen_t size);
/* Closes the inbound listeners, so that clients are refused instead of being reset. */
void port_relay_close_inbound(struct port_relay *relay);

/* A descriptor that is readable when port_relay_run has work. */
int port_relay_descriptor(const struct port_relay *relay);
/* The process must be in the private network by now. Returns whether an outbound connection was
 * refused because the child has reached its share of the node's flows. */
bool port_relay_run(struct port_relay *relay);

/* Whether the child may have sent data that has not left the private network. */
bool port_relay_is_busy(const struct port_relay *relay);
/* Resets those connections, so that their peers do not take the data for complete. */
void port_relay_abort(struct port_relay *relay);

#endif
