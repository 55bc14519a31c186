/* peer_options.h — how the servers of a cluster authenticate each other. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H

#include "controlplane/peers/peer_addresses.h"
#include "lib/tls/watch.h"

struct peer_options {
    /* Borrowed. The certificate is for server-ID.brood, and for both ends of a connection. NULL:
     * peers are not authenticated, so the server listens only on a loopback address. */
    struct tls_watch *credentials;
    /* Borrowed; requires `credentials`. NULL: a member is dialled and accepted only at its address
     * in Raft's configuration. */
    struct peer_addresses *addresses;
    bool insecure; /* allows any address without `credentials` */
    /* A text that names the cluster, the same on all of its servers and for all of its life. NULL:
     * not known yet; then the first accepted peer supplies it. */
    const char *cluster;
    uint64_t era_id; /* peers of any other era are refused */
};

#endif
