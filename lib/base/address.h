/* address.h — parses host:port addresses. The host is a dotted quad, a name, or an IPv6 address in
 * brackets. Pure. */
#ifndef BROOD_BASE_ADDRESS_H
#define BROOD_BASE_ADDRESS_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#define ADDRESS_HOST_SIZE 256
#define ADDRESS_PORT_SIZE 6

/* Splits `address` into the host (without brackets) and the port. Returns false if it is
 * malformed. */
bool address_split(const char *address, char host[ADDRESS_HOST_SIZE], char port[ADDRESS_PORT_SIZE]);

/* Whether `host` (no port, no brackets) is reachable from this machine only: 127.x.x.x, ::1 or
 * "localhost". */
bool address_host_is_loopback(const char *host);
/* The same for a host:port; false if it is malformed. */
bool address_is_loopback(const char *address);

/* Parses a decimal port number from 1 to 65535. Returns 0 if `text` is invalid. */
uint16_t address_read_port(const char *text);
/* Whether the first `size` bytes are a name, a dotted quad, or an IPv6 address in brackets. */
bool address_is_host(const char *text, size_t size);
/* Whether the host is 0.0.0.0 or [::], which can be listened on but not advertised. */
bool address_is_wildcard(const char *address);
/* Whether `address` is a valid host:port whose host is not a wildcard. */
bool address_is_reachable(const char *address);

/* Parses a numeric address, and maps one of IPv4 to IPv6. The result is all zero if `text` is NULL
 * or invalid. */
struct in6_addr address_parse_mapped(const char *text);
/* Returns "::1" for "[::1]", and a copy of any other host. For g_free. */
char *address_without_brackets(const char *host);

#endif
