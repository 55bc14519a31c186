/* listener.h — listening sockets for an HTTP port. Any thread. */
#ifndef BROOD_HTTP_SERVE_LISTENER_H
#define BROOD_HTTP_SERVE_LISTENER_H

#include <glib.h>

/* Where a child with `api` can store a listener: see agent/exposure/listener_store.h. It is in the
 * directory of BROOD_ADDR_FILE. */
#define LISTENER_STORE_FILE "listeners"
/* In the same directory, this and a uid name a file that lets that user use the node's proxies. */
#define LISTENER_VISITOR_PREFIX "visitor-"

/* Opens `count` non-blocking sockets that all listen on `address`, one for each thread that will
 * accept connections. `address` is host:port; the host may be in brackets, and port 0 lets the
 * kernel choose. Stores the sockets in `fds`, for the caller to close, and the port in `*port`. May
 * block while it resolves the host. Errors name the address. No socket stays open, and errno is
 * EADDRINUSE if and only if another socket has the port. */
bool listener_open(const char *address, int *fds, unsigned count, unsigned *port, GError **error);
/* The same for one socket, which shares its port with others of this kind and of the same user. */
bool listener_open_shared(const char *address, int *fd, GError **error);

#endif
