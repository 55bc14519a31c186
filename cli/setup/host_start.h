/* host_start.h — starts the daemons of a host that has been set up. Blocks; main thread only. */
#ifndef BROOD_CLI_SETUP_HOST_START_H
#define BROOD_CLI_SETUP_HOST_START_H

#include "cli/setup/host.h"

/* Enables and starts the agent's unit, and `with_server` also the server's. Waits until the server
 * is ready and the node has a lease, and prints the daemons' messages if that takes long. Fails at
 * --timeout, or as soon as a daemon exits or the cluster refuses it. A running agent is
 * reconfigured, so that its children keep running. Where there are no such units, prints the
 * commands to run instead. `bundle` holds the cluster's CAs in PEM. Returns an exit code, after
 * printing any error. */
int host_start(const struct host *host, bool with_server, const char *bundle);
/* Stops the server's unit, if there is one, and waits until it has stopped. */
bool host_stop_server(const struct host *host, GError **error);
/* Stops and disables both units, and waits until they have stopped. Does nothing where there are no
 * such units. */
bool host_stop(const struct host *host, GError **error);

#endif
