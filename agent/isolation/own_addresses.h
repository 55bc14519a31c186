/* own_addresses.h — the IP addresses of this machine. Any thread. */
#ifndef BROOD_AGENT_ISOLATION_OWN_ADDRESSES_H
#define BROOD_AGENT_ISOLATION_OWN_ADDRESSES_H

#include <netinet/in.h>

/* Returns a socket for own_addresses_include, which one thread may use at a time, or -1 with
 * errno. */
int own_addresses_open(void);
/* Whether the kernel now routes the address to this machine, which a list of the interfaces does
 * not show for every address. IPv4 addresses are mapped to IPv6. False if there is no route,
 * and true after any other error. */
bool own_addresses_include(int routes, const struct in6_addr *address);

#endif
