/* connect_protocol.h — how a proxy or a relay has the agent of its machine connect to a process
 * (docs/design/proxy.md#connections). The messages pass on a socket of descriptor_passing.h. */
#ifndef BROOD_HTTPD_CONNECT_PROTOCOL_H
#define BROOD_HTTPD_CONNECT_PROTOCOL_H

#include <stdint.h>

/* After this time, the agent gives up a connection. It allows for one lost SYN packet. */
#define CONNECT_ATTEMPT_MS 2900

struct connect_request {
    uint64_t number; /* chosen by the client */
    uint64_t pass;   /* of an offer; see RouteMessage */
};

/* Responses may overtake each other. */
struct connect_response {
    uint64_t number;
    /* 0: an established connection is attached. Otherwise an errno, where ESTALE means that the
     * offer has been withdrawn. */
    int64_t error;
};

#endif
