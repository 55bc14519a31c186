/* rollout_request.h — requests that start or steer a deployment: their common options, and the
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

/* Sends a request that changes a service or child through a deployment, and waits for that unless
 * --no-wait was given. EXIT_DONE then means that each replica that is not stopped runs the
 * service's newest revision. `suffix` follows the name in the path. */
int rollout_change(struct api *api, struct resource *resource, const char *method,
                   const char *suffix, const cJSON *body);

/* POSTs `action`, such as "/pause", to each deployment of the NULL-terminated `ids`. With `waits`,
 * follows the deployments in the responses to their ends. `body` may be NULL. */
int rollout_steer(struct api *api, char **ids, const char *action, const cJSON *body, bool waits);
/* POSTs `body` to /v1/rollback, and waits for the rollback unless --no-wait was given. */
int rollout_roll_back_release(struct api *api, const cJSON *body);
/* Follows each deployment to its end. */
int rollout_watch(struct api *api, char **ids);

/* Pure. Does the word have the form of a deployment's id, such as "d-17"? */
bool is_deployment_id(const char *word);
/* Prints a deployment for -o json and -o name, and nothing for people. Accepts NULL. */
void rollout_print_for_scripts(const cJSON *deployment);

#endif
