/* workers.h — what the commands with the option --worker share. Main thread only.
 *
 * `service` is a name from the command line, and may have the form KIND/NAME. Each function returns
 * the exit code, and has printed any error. */
#ifndef BROOD_CLI_COMMANDS_WORKERS_H
#define BROOD_CLI_COMMANDS_WORKERS_H

#include "cli/api.h"

/* Sets `*path` to "/v1/services/SERVICE/workers/KEY" followed by `suffix`, for g_free. */
int workers_path(struct api *api, const char *service, const char *key, const char *suffix,
                 char **path);
/* Looks up a key without waking it. With `stale`, no leader is needed. */
int workers_look_up(struct api *api, const char *service, const char *key, bool stale,
                    struct api_response *response);
/* Prints the details of a key. */
int workers_show(struct api *api, const char *service, const char *key);
/* Deletes a key, and waits as `wait_options` says. */
int workers_remove(struct api *api, const char *service, const char *key);

#endif
