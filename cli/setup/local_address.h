/* local_address.h — finds and checks the addresses on which this machine can listen. The functions
 * may block while they resolve a name, and send no other packets. Any thread. */
#ifndef BROOD_CLI_SETUP_LOCAL_ADDRESS_H
#define BROOD_CLI_SETUP_LOCAL_ADDRESS_H

#include <glib.h>

/* Returns the source address of the route to `peer` (host:port; NULL: of the default route, IPv4
 * first), or else the only IPv4 address other than loopback. A temporary or deprecated address is
 * replaced by a lasting one of its interface, if there is one. An IPv6 address is in brackets. For
 * g_free; NULL with an error that asks for --address. */
char *local_address_detect(const char *peer, GError **error);

/* Returns the name of the network interface that has the host of `address` (host:port), for g_free;
 * NULL if there is none. */
char *local_address_interface(const char *address);

/* Returns the host:port to listen on in place of `address`, for g_free. That is `address` itself if
 * `interface` is NULL, or if its host is a name, a wildcard, or still a lasting address of this
 * machine. Otherwise the host is an address of `interface` in the same family, preferably the
 * source of the route to one of `peers` (comma-separated URLs or host:port; may be NULL).
 *
 * Returns NULL with an error if the interface has no such address. No other interface is used, so a
 * private network that comes up late is not replaced by a public one. */
char *local_address_follow(const char *address, const char *interface, const char *peers,
                           GError **error);

/* Fails unless `address` (host:port) belongs to this machine, and its TCP port is free or
 * `may_be_in_use`. A loopback address must be written as one, and so must `peer` (may be NULL) in
 * that case. */
bool local_address_check(const char *address, const char *peer, bool may_be_in_use, GError **error);

#endif
