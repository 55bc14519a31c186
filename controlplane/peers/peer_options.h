/* peer_options.h — how the servers of a cluster authenticate each other. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H
#define BROOD_CONTROLPLANE_PEERS_PEER_OPTIONS_H

#include "lib/tls/watch.h"

struct peer_options {
    /* The secrets, the certificate, or both; borrowed. The certificate is for server-ID.brood, and
     * for both ends of a connection. NULL: the server takes part on a loopback address only. */
    struct tls_watch *credentials;
    /* A text that names the cluster, the same on all of its servers and for all of its life. NULL:
     * not known yet; then the first authenticated peer supplies it. */
    const char *cluster;
};

#endif
