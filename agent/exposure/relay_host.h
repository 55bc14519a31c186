/* relay_host.h — starts the agent's relay when a proxy first needs it, and passes it the tunnels
 * (docs/design/proxy.md#the-relay). Loop thread only; nothing waits for the relay. */
#ifndef BROOD_AGENT_EXPOSURE_RELAY_HOST_H
#define BROOD_AGENT_EXPOSURE_RELAY_HOST_H

#include "agent/exposure/connect_service.h"
#include "lib/httpd/stream.h"

struct relay_host;
/* Borrows `connections`, of which the relay becomes a client. */
struct relay_host *relay_host_new(struct connect_service *connections);
/* The relay makes no further connections, and exits when those that it has have ended. */
void relay_host_free(struct relay_host *host);

/* Passes a tunnel to the relay, and closes the descriptor here. Errors are logged. */
void relay_host_adopt(struct relay_host *host, const struct stream_socket *socket,
                      const char *holder);
/* Has the relay close the tunnels of `holder`. Returns false if that must be tried again. */
bool relay_host_drop(struct relay_host *host, const char *holder);

#endif
