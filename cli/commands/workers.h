/* workers.h — the keys of an on-demand service, for the commands that take names. Main thread only.
 *
 * Each function has printed any error. An int is the exit code. */
#ifndef BROOD_CLI_COMMANDS_WORKERS_H
#define BROOD_CLI_COMMANDS_WORKERS_H

#include "cli/api.h"

/* Sets `*path` to "/v1/services/SERVICE/keys/KEY" for the name SERVICE/KEY, for g_free. */
int workers_path(const char *name, char **path);
/* Converts the values of --param to a JSON object, for cJSON_Delete. NULL if one is malformed, or
 * if one of `names` is not of the form SERVICE/KEY. Both arrays end with NULL. */
cJSON *workers_read_parameters(const char *const *names, char *const *pairs);
/* Prints all keys of the service, awake and asleep, as a table or as names. */
int workers_list(struct api *api, const char *service);

#endif
