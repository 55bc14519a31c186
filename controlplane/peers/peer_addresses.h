/* peer_addresses.h — where the other servers of a secured cluster may be dialled.
 *
 * A server may start at a new address, while Raft's configuration keeps the one that it was added
 * with. Any source of addresses can be out of date, so they are tried in turn. A wrong address
 * costs only an attempt, because the certificate identifies the peer. Any thread. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_ADDRESSES_H
#define BROOD_CONTROLPLANE_PEERS_PEER_ADDRESSES_H

#include <stdint.h>

#define PEER_ADDRESSES_MAX 64 /* servers; the one that was noted longest ago is forgotten */

/* In the order in which they are tried. */
enum peer_address_source {
    PEER_ADDRESS_CONFIRMED,  /* the server has announced it, or has been reached there */
    PEER_ADDRESS_RECORDED,   /* the replicated state */
    PEER_ADDRESS_CONFIGURED, /* Raft's configuration */
    PEER_ADDRESS_SOURCES
};

struct peer_addresses;
struct peer_addresses *peer_addresses_new(void);
void peer_addresses_free(struct peer_addresses *addresses); /* Accepts NULL */

/* Copies `address` (host:port) as what `source` says about server `id`. A confirmed address is the
 * next to be tried. Does nothing if `addresses` is NULL, or if `address` is NULL or malformed. */
void peer_addresses_record(struct peer_addresses *addresses, uint64_t id,
                           enum peer_address_source source, const char *address);

/* Returns the address for the next attempt to reach server `id`, for g_free; NULL if none is known.
 */
char *peer_addresses_next(struct peer_addresses *addresses, uint64_t id);

#endif
