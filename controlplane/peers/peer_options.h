/* peer_options.h — how the servers of a cluster authenticate each other. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H

#include <stdint.h>

/* All strings may be NULL. Without a secret and without TLS a server takes part on a loopback
 * address only. */
struct peer_options {
    uint64_t id; /* this server's, which its certificate must be for; 0: not looked at */
    /* The cluster's secrets, one a line: this server proves the first one, and accepts each. */
    const char *secret_file;
    /* PEM; all three or none. The certificate's name (DNS, or the common name where it has none) is
     * server-ID.brood, and it is good for both ends of a connection. */
    const char *certificate_file, *key_file, *authority_file;
    const char *https; /* host:port of the API, if the certificate must be for that too */
    /* A text that names the cluster, the same on all of its servers and for all of its life. NULL:
     * not known yet; then the first peer that proves itself tells it. */
    const char *cluster;
};

#endif
