/* workers.h — the keys of an on-demand service, for the commands that take names. Main thread only.
 *
 * Each function returns the exit code, and has printed any error. */
#ifndef BROOD_CLI_COMMANDS_WORKERS_H
#define BROOD_CLI_COMMANDS_WORKERS_H

#include "cli/api.h"

/* Sets `*path` to "/v1/services/SERVICE/workers/KEY" for the name SERVICE/KEY, for g_free. */
int workers_path(const char *name, char **path);
/* Prints all keys of the service, awake and asleep, as a table or as names. */
int workers_list(struct api *api, const char *service);

#endif
