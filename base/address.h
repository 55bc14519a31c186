/* address.h — the host:port by which a server is dialled: a dotted quad, a name, or an IPv6
 * address in brackets. Pure. */
#ifndef BROOD_BASE_ADDRESS_H
#define BROOD_BASE_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ADDRESS_HOST_SIZE 256
#define ADDRESS_PORT_SIZE 6

/* The two parts, the host without its brackets. False: it is not of that form. */
bool address_split(const char *address, char host[ADDRESS_HOST_SIZE], char port[ADDRESS_PORT_SIZE]);

/* Whether `host` (no port, no brackets) is reachable from this machine only: 127.x.x.x, ::1 or
 * "localhost". */
bool address_host_is_loopback(const char *host);
/* The same for a host:port; false if it is malformed. */
bool address_is_loopback(const char *address);

/* The port, 1 to 65535, that `text` spells in decimal; 0 if it is not one. */
uint16_t address_read_port(const char *text);
/* The first `size` bytes are a name, a dotted quad, or an IPv6 address in brackets. */
bool address_is_host(const char *text, size_t size);
/* 0.0.0.0 or [::]: good for listening, but not to advertise. */
bool address_is_wildcard(const char *address);
/* host:port that others can reach. */
bool address_is_reachable(const char *address);

#endif
