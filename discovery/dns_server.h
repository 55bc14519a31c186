/* dns_server.h — receives DNS queries over UDP and TCP, and answers them from a view. Loop thread
 * only. The process must ignore SIGPIPE. */
#ifndef BROOD_DISCOVERY_DNS_SERVER_H
#define BROOD_DISCOVERY_DNS_SERVER_H

#include "discovery/view.h"

struct dns_server;
/* `servers` provides the loop, the client and the endpoints. `listen` is a numeric host:port. A
 * negative `ttl_ms` selects half of the lease. Returns NULL with an error that names the address.
 */
struct dns_server *dns_server_open(struct view_options servers, const char *listen, int64_t ttl_ms,
                                   GError **error);
/* The loop's next turn frees it. */
void dns_server_close(struct dns_server *server);

#endif
