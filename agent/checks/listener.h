/* listener.h — whose server it is that takes the connections to an address: the child's own, or
 * that of another program, such as a forgotten one that still has the port? */
#ifndef BROOD_AGENT_CHECKS_LISTENER_H
#define BROOD_AGENT_CHECKS_LISTENER_H

#include "agent/process_owner.h"
#include <sys/socket.h>

enum listener {
    LISTENER_OWN,     /* a process of the child listens there */
    LISTENER_FOREIGN, /* somebody does, and no process of the child */
    LISTENER_UNKNOWN, /* nobody that can be seen: it is redirected, or a process hides what it has
                       */
};

/* The inode of a socket that listens at the port, at whatever address; 0: none does. */
unsigned long listener_socket(unsigned port);

/* `address`: TCP over IPv4 or IPv6, of this machine, with its port. `inode`: of a socket that
 * listens there, unless the answer is UNKNOWN. */
enum listener listener_of(const struct sockaddr_storage *address,
                          const struct process_owner *process_owner, unsigned long *inode);

#endif
