/* host_erase.h — erases what ties a machine to its cluster. Blocks; main thread only. */
#ifndef BROOD_CLI_SETUP_HOST_ERASE_H
#define BROOD_CLI_SETUP_HOST_ERASE_H

#include "cli/setup/host.h"

/* Removes the credentials, the secrets keys, the server's state, the user's contexts and the
 * settings that name the cluster. Keeps the children's data and output, and the agent's id, to
 * which that data is bound. Appends to `unsaved` the path of each directory of saved files that may
 * have changes which the servers lack, for g_free. After an error, another call finishes the work.
 * errors  ERROR_STALE: a daemon is running, and nothing has been changed */
bool host_erase(struct host *host, GPtrArray *unsaved, GError **error);

#endif
