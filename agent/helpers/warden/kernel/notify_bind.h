/* notify_bind.h — a socket for sd_notify(3). Used by the warden, the runner and the agent. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_NOTIFY_BIND_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_NOTIFY_BIND_H

#include <sys/types.h>

/* Appended to the path of a child's socket to name the socket of its runner. */
#define NOTIFY_RELAY_SUFFIX ".relay"

/* Returns a non-blocking datagram socket at the absolute `path`, or -1 with errno. A leading '@'
 * stands for an abstract name that is padded with zeros. All users can write to it, so the reader
 * must check the credentials that come with each datagram. */
int notify_bind(const char *path);
/* Receives a datagram without blocking, with these flags of recv(2). Returns its size, or -1 with
 * errno. `sender` is 0 if the kernel does not identify it. */
ssize_t notify_receive(int descriptor, char *bytes, size_t size_max, int flags, pid_t *sender);
/* Removes the socket's path and that of its relay. Does not close it. */
void notify_unlink(int descriptor);

#endif
