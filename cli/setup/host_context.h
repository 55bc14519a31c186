/* host_context.h — the context through which the user who has set up a server administers its
 * cluster. Blocks; main thread only. */
#ifndef BROOD_CLI_SETUP_HOST_CONTEXT_H
#define BROOD_CLI_SETUP_HOST_CONTEXT_H

#include "cli/setup/host.h"

/* Stores a context that uses the token of this machine's server, makes it current, and prints its
 * name. The server need not run. `bundle` holds the cluster's CAs in PEM. If the name `cluster` is
 * taken by a context with another token, the new one is named CLUSTER.NODE, and does not displace
 * the current one. Safe to repeat. */
bool host_log_in(const struct host *host, const char *cluster, const char *bundle, GError **error);
/* Removes the user's contexts for this machine's cluster, whichever tokens they have, and prints
 * their names. Those of other servers on this machine are kept. */
bool host_log_out(const struct host *host, GError **error);

#endif
