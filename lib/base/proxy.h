/* proxy.h — finds the client's address in a request that came through trusted proxies. Pure. */
#ifndef BROOD_BASE_PROXY_H
#define BROOD_BASE_PROXY_H

#include <netinet/in.h>

/* Writes the IP address in `text` as inet_ntop does, and an IPv4-mapped one as IPv4. False, with
 * `address` unchanged, if `text` is anything but an address. */
bool proxy_parse_address(const char *text, char address[INET6_ADDRSTRLEN]);

/* `address` is that of the connection's peer, and becomes that of the client. Each proxy appends
 * its peer to X-Forwarded-For, so `forwarded_for` (NULL: not sent) is read from the end, and only
 * for as long as the address reached is one of `trusted` (NULL-terminated, or NULL; in the form of
 * proxy_parse_address). What precedes that was written by the client. A malformed entry ends the
 * search. Returns whether the peer is a trusted proxy that has sent the header. */
bool proxy_find_client(const char *const *trusted, const char *forwarded_for,
                       char address[INET6_ADDRSTRLEN]);

#endif
