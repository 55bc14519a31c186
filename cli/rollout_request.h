/* rollout_request.h — requests that start or steer a rollout: their common options, and the
 * wait for the result. Errors are explained on stderr; every function returns the exit code. */
#ifndef BROOD_CLI_ROLLOUT_REQUEST_H
#define BROOD_CLI_ROLLOUT_REQUEST_H

#include "cli/options/options.h"
#include "cli/resource.h"

/* --wait, --no-wait and --timeout, which set `wait_options` (cli/wait/wait.h). */
extern const struct cli_option rollout_wait_options[];
/* --rolling, --stable and --force. */
extern const struct cli_option pace_options[];
bool pace_is_given(void);  /* --rolling or --stable */
bool pace_is_forced(void); /* --force */

/* Sets `*body`, for cJSON_Delete, to a request body with the user's name and the pace that the
 * options ask for. Warns if that pace ignores the availability budget. */
int rollout_body_new(cJSON **body);

/* Sends a request that changes a service or child through a rollout, and waits for that unless
 * --no-wait was given. EXIT_DONE then means that each replica that is not stopped runs the
 * service's newest release. `suffix` follows the name in the path. */
int rollout_change(struct api *api, struct resource *resource, const char *method,
                   const char *suffix, const cJSON *body);

/* Waits for the rollout with this id, unless --no-wait was given. */
int rollout_follow(struct api *api, const char *id);

/* POSTs `action`, such as "/pause", for each of the NULL-terminated `names`, which the server
 * resolves. With `waits`, follows the rollouts in the responses to their ends. */
int rollout_steer(struct api *api, char **names, const char *action, bool waits);
/* Waits for the rollout that carries out a rollback, unless --no-wait was given. */
int rollout_follow_rollback(struct api *api, const char *id);
/* Follows each rollout to its end. */
int rollout_watch(struct api *api, char **ids);

/* Pure. Does the word have the form of a rollout's id, such as "shop@9"? */
bool is_rollout_id(const char *word);
/* Prints a rollout for -o json and -o name, and nothing for people. `json` may be NULL. */
void rollout_print_for_scripts(const char *id, const cJSON *json);

#endif
