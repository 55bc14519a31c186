/* relay_host.h — starts the agent's relay when a proxy first needs it, and tells it which ports it
 * may connect to (docs/design/proxy.md#the-relay). Loop thread only; nothing waits for the relay.
 */
#ifndef BROOD_AGENT_EXPOSURE_RELAY_HOST_H
#define BROOD_AGENT_EXPOSURE_RELAY_HOST_H

#include "lib/httpd/stream.h"

struct relay_host;
struct relay_host *relay_host_new(void);
/* The relay makes no further connections, and exits when those that it has have ended. */
void relay_host_free(struct relay_host *host);

/* Returns a new pass for the port, which replaces any other. `address` is numeric, or NULL for a
 * loopback address. */
uint64_t relay_host_grant(struct relay_host *host, uint16_t port, const char *address);
/* Takes effect at once. Does nothing if the port has another pass by now. */
void relay_host_revoke(struct relay_host *host, uint16_t port, uint64_t pass);

/* Passes a tunnel to the relay, and closes the descriptor here. Errors are logged. */
void relay_host_adopt(struct relay_host *host, const struct stream_socket *socket,
                      const char *holder);
/* Has the relay close the tunnels of `holder`. Returns false if that must be tried again. */
bool relay_host_drop(struct relay_host *host, const char *holder);

#endif
