/* clone_check.h — keeps a clone of a server's disk from running beside the original. Otherwise it
 * would pass for that server at a new address, and one member would vote twice. */
#ifndef BROOD_SERVER_CLONE_CHECK_H
#define BROOD_SERVER_CLONE_CHECK_H

#include "controlplane/server/identity_file.h"

/* Fails if the data directory records other addresses than `options`, and the same server
 * responds there. An original that is unreachable is not detected. Call it before
 * server_identity_open. Blocks for up to three seconds; returns false without an error on SIGTERM
 * or SIGINT. */
bool clone_check(const struct server_identity_options *options, GError **error);

#endif
