/* notify_bind.h — creates and removes a socket for sd_notify(3). Used by warden and runner. */
#ifndef BROOD_WARDEN_KERNEL_NOTIFY_BIND_H
#define BROOD_WARDEN_KERNEL_NOTIFY_BIND_H

/* Appended to the path of a child's socket to name the socket of its runner. */
#define NOTIFY_RELAY_SUFFIX ".relay"

/* Returns a non-blocking datagram socket at the absolute `path`, or -1 with errno. All users can
 * write to it, so the reader must check the credentials that come with each datagram. */
int notify_bind(const char *path);
/* Removes the socket's path and that of its relay. Does not close it. */
void notify_unlink(int descriptor);

#endif
