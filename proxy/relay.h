/* relay.h — the process that connects the tunnels of proxies on other machines to the exposed ports
 * of this node (docs/design/proxy.md#the-relay). */
#ifndef BROOD_PROXY_RELAY_H
#define BROOD_PROXY_RELAY_H

#include <glib.h>

/* Runs in a process that an agent has started as lib/httpd/relay_protocol.h describes. Gives up its
 * privileges. Returns when the agent has exited and all connections have ended. */
bool relay_run(GError **error);

#endif
