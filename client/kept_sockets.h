/* kept_sockets.h — finds out that the other side has closed a connection which libcurl is about to
 * use again. libcurl 7.88 with GnuTLS does not, and a write that it sent there would have an
 * unknown outcome. It names a connection only by its ends, so these are mapped to sockets here.
 * One thread. */
#ifndef BROOD_CLIENT_KEPT_SOCKETS_H
#define BROOD_CLIENT_KEPT_SOCKETS_H

#include <stdbool.h>

struct kept_sockets;
struct kept_sockets *kept_sockets_new(void);
void kept_sockets_free(struct kept_sockets *sockets);

/* `ends` is any text that no other open connection has; it is copied. */
void kept_sockets_add(struct kept_sockets *sockets, const char *ends, int fd);
/* False for one that was not added. */
bool kept_sockets_is_dead(const struct kept_sockets *sockets, const char *ends);
/* For CURLOPT_CLOSESOCKETFUNCTION: closes any socket. */
int kept_sockets_close(void *sockets, int fd);

#endif
