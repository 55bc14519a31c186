/* host_retire.h — makes room for a new server on a machine whose former server can never run again.
 * Blocks; main thread only. */
#ifndef BROOD_CLI_SETUP_HOST_RETIRE_H
#define BROOD_CLI_SETUP_HOST_RETIRE_H

#include "cli/setup/host.h"

/* In the server's tls_dir: the SHA-256 of the snapshot that `brood init --restore` has used. */
#define HOST_RESTORED_FILE "restored-from"

/* The era of the server's log; 0 if it is the first, or if there is no log. */
uint64_t host_server_era_id(const struct host *host);
/* Whether the server has learned that it was removed, or that a later era has begun. */
bool host_server_has_ended(const struct host *host);

/* Stops the server's unit, and moves its log and identity to former-TIME in its data directory,
 * which is printed. Deletes its credentials, gives `host` a new server key, and clears `self`. The
 * node is not affected. Can be repeated after a failure. Fails if the server still runs. */
bool host_retire_server(struct host *host, GError **error);

#endif
