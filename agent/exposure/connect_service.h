/* connect_service.h — connects to exposed ports for the relay and for the proxies on this machine,
 * and hands them the sockets (docs/design/proxy.md#connections). Loop thread only; nothing waits
 * for a client or a program. */
#ifndef BROOD_AGENT_EXPOSURE_CONNECT_SERVICE_H
#define BROOD_AGENT_EXPOSURE_CONNECT_SERVICE_H

#include <uv.h>

/* Where a process listens. */
struct connect_target {
    int runner;              /* see child_network_open; -1: it uses the node's network */
    struct in6_addr address; /* IPv4 is mapped; all zero: 127.0.0.1, or else ::1 */
    uint16_t port;
};

/* Returns the target of the offer that has this untrusted pass, or NULL if there is none any more.
 * It is borrowed until the next call. */
typedef const struct connect_target *connect_lookup(uint64_t pass, void *data);

struct connect_service;
/* At most `waiting_max` descriptors are used for connections that are not established at once. */
struct connect_service *connect_service_open(uv_loop_t *loop, unsigned waiting_max,
                                             connect_lookup *lookup, void *data);
/* All clients must have been closed. Freed by the loop. */
void connect_service_close(struct connect_service *service);

struct connect_client;
/* Serves connect_protocol.h on `socket`, and takes ownership of it. Returns NULL if that fails. */
struct connect_client *connect_client_open(struct connect_service *service, int socket);
/* Must also be called for a client that has left. Freed by the loop. Accepts NULL. */
void connect_client_close(struct connect_client *client);

#endif
