/* port_listener.h — finds out whether a listening socket belongs to a child, or to another program
 * such as a forgotten server that still has the port, and whether its connections are in use. */
#ifndef BROOD_AGENT_PROCESSES_PORT_LISTENER_H
#define BROOD_AGENT_PROCESSES_PORT_LISTENER_H

#include "agent/processes/process_owner.h"
#include <sys/socket.h>

enum listener {
    LISTENER_OWN,     /* a process of the child listens there */
    LISTENER_FOREIGN, /* only other processes do */
    LISTENER_UNKNOWN, /* the port is redirected, or /proc hides the descriptors */
};

/* Returns the inode of a socket that listens on the port at any address, or 0 if there is none. */
unsigned long listener_socket(unsigned port);

/* `address` is a local IPv4 or IPv6 TCP address with its port. Unless the result is
 * LISTENER_UNKNOWN, sets `inode` to that of a socket that listens there. */
enum listener listener_of(const struct sockaddr_storage *address,
                          const struct process_owner *process_owner, unsigned long *inode);

/* Returns the uint16_t ports on which the child's processes listen in the calling thread's network,
 * each once and in ascending order, for g_array_unref. Returns NULL if that cannot be found out. It
 * reads the descriptors of those processes, and so is too slow to follow every probe. The process
 * `ignored` (0: none) does not count. */
GArray *listener_ports_of(const struct process_owner *process_owner, pid_t ignored);

#define CONNECTION_KEY(client_port, server_port)                                                   \
    GUINT_TO_POINTER((unsigned)(client_port) << 16 | (server_port))

/* Maps each local port that has established TCP connections to the milliseconds since one of them
 * was opened or carried data, both as GUINT_TO_POINTER. Leaves out the connections whose
 * CONNECTION_KEY is in the set `ignored`. The caller owns the result. Cost: O(connections of the
 * machine). */
GHashTable *listeners_silence_ms(GHashTable *ignored);

/* Whether any socket listens on this address and port, or on a wildcard address with that port. */
bool listener_exists(const struct sockaddr_storage *address);
/* Whether any socket listens on the port at an address other than a loopback address. A wildcard
 * address counts, unless its socket is confined to the loopback interface. */
bool listener_is_remote(unsigned port);

#endif
