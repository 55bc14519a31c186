/* relay_protocol.h — between an agent and its relay (docs/design/proxy.md#the-relay). An agent runs
 * its own executable as the relay, so both always have the same version. */
#ifndef BROOD_HTTPD_RELAY_PROTOCOL_H
#define BROOD_HTTPD_RELAY_PROTOCOL_H

#include "lib/httpd/stream.h"
#include "lib/model/auth/proxy_ticket.h"

#define RELAY_SOCKET_FD 3  /* SOCK_SEQPACKET: struct relay_request, from the agent */
#define RELAY_CONNECT_FD 4 /* see connect_protocol.h */

struct relay_request {
    enum {
        RELAY_ADOPT, /* a tunnel of `holder`; the descriptor of `socket` is attached */
        RELAY_DROP,  /* all tunnels of `holder` */
    } kind;
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    struct stream_socket socket;
};

#endif
