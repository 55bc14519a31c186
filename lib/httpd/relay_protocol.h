/* relay_protocol.h — between an agent and its relay (docs/design/proxy.md#the-relay). An agent runs
 * its own executable as the relay, so both always have the same version. */
#ifndef BROOD_HTTPD_RELAY_PROTOCOL_H
#define BROOD_HTTPD_RELAY_PROTOCOL_H

#include "lib/httpd/stream.h"
#include "lib/model/auth/proxy_ticket.h"
#include <netinet/in.h>
#include <stdatomic.h>

#define RELAY_SOCKET_FD 3 /* SOCK_SEQPACKET: struct relay_request, from the agent */
#define RELAY_TABLE_FD 4  /* struct relay_table, which only the agent writes */

struct relay_request {
    enum {
        RELAY_ADOPT, /* a tunnel of `holder`; the descriptor of `socket` is attached */
        RELAY_DROP,  /* all tunnels of `holder` */
    } kind;
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    struct stream_socket socket;
};

/* Shared memory instead of messages, so that the relay cannot be behind the agent. */
struct relay_table {
    struct relay_port {
        _Atomic uint64_t pass;   /* see RouteMessage; 0: the port is not offered */
        struct in6_addr address; /* as in RouteMessage, mapped to IPv6; all zero: loopback */
    } ports[UINT16_MAX + 1];
};

#endif
