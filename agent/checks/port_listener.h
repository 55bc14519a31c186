/* port_listener.h — finds out whether a listening socket belongs to a child, or to another program
 * such as a forgotten server that still has the port. */
#ifndef BROOD_AGENT_CHECKS_PORT_LISTENER_H
#define BROOD_AGENT_CHECKS_PORT_LISTENER_H

#include "agent/process_owner.h"
#include <sys/socket.h>

enum listener {
    LISTENER_OWN,     /* a process of the child listens there */
    LISTENER_FOREIGN, /* only other processes do */
    LISTENER_UNKNOWN, /* the port is redirected, or /proc hides the descriptors */
};

/* The inode of a socket that listens at the port, at whatever address; 0: none does. */
unsigned long listener_socket(unsigned port);

/* `address`: TCP over IPv4 or IPv6, of this machine, with its port. `inode`: of a socket that
 * listens there, unless the result is UNKNOWN. */
enum listener listener_of(const struct sockaddr_storage *address,
                          const struct process_owner *process_owner, unsigned long *inode);

#endif
