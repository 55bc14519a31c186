/* local_address.h — finds and checks the addresses on which this machine can listen. The functions
 * may block while they resolve a name, and send no other packets. Any thread. */
#ifndef BROOD_CLI_SETUP_LOCAL_ADDRESS_H
#define BROOD_CLI_SETUP_LOCAL_ADDRESS_H

#include <glib.h>
#include <stdbool.h>

/* Returns the source address of the route to `peer` (host:port; NULL: of the default route, IPv4
 * first), or else the only IPv4 address other than loopback. An IPv6 address is in brackets. For
 * g_free; NULL with an error that asks for --address. */
char *local_address_detect(const char *peer, GError **error);

/* Fails unless `address` (host:port) belongs to this machine, and its TCP port is free or
 * `may_be_in_use`. A loopback address must be written as one, and so must `peer` (may be NULL) in
 * that case. */
bool local_address_check(const char *address, const char *peer, bool may_be_in_use, GError **error);

#endif
