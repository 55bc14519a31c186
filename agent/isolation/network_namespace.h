/* network_namespace.h — creates the network of an isolated child, with the addresses of
 * gateway_program.h. The functions need root, and act on the calling thread's network. */
#ifndef BROOD_AGENT_ISOLATION_NETWORK_NAMESPACE_H
#define BROOD_AGENT_ISOLATION_NETWORK_NAMESPACE_H

#include <sys/socket.h>

/* Moves the calling thread into a new network with a loopback interface. Unless `tun` is NULL, the
 * network also gets a TUN device with the default route of IPv4, and `*tun` its non-blocking
 * descriptor, which the caller closes even after a failure. Returns NULL, or a static text that
 * says what has failed, with errno. */
const char *network_namespace_make(int *tun);

/* Whether this network has a route to the internet by IPv6. */
bool network_namespace_has_ip6(void);
/* These two return false with errno. The first gives the TUN device an IPv6 address and route. */
bool network_namespace_add_ip6(void);
/* Gives the loopback interface this address too. */
bool network_namespace_add_local_address(const struct sockaddr *address);

#endif
