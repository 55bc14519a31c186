/* rollout_wait.h — follows a deployment to its end, and maps that end to an exit code. */
#ifndef BROOD_CLI_WAIT_ROLLOUT_WAIT_H
#define BROOD_CLI_WAIT_ROLLOUT_WAIT_H

#include "cli/api.h"

#define ROLLOUT_GOES_ON (-1)

/* Pure. The exit code for a deployment as the API shows it, or ROLLOUT_GOES_ON. `returns`: a
 * rollback is what the user has asked for, and so no failure. */
int rollout_exit_code(const cJSON *deployment, bool returns);
/* Pure. Combines two exit codes. A failed rollout takes priority, then a completed rollback,
 * then a wait for promotion. */
int rollout_worse(int first, int second);
/* Pure. Its state for people: also "rolling back", "superseded" and "awaits promotion". Borrowed.
 */
const char *rollout_state(const cJSON *deployment);
/* Pure. "1/3": its steps that are done. While it rolls itself back, "undo 0/1" counts the steps
 * that have to be reversed. For g_free. */
char *rollout_progress(const cJSON *deployment);
/* Pure. The commands that resume or end a paused deployment. For g_free. */
char *rollout_next_commands(const cJSON *deployment);
/* Pure. Each failing child with its reason and its last lines, fit for a terminal. For g_free. */
char *rollout_failures(const cJSON *deployment);

/* Prints a child's last lines on stderr, and returns them for g_free; "" if there are none. */
char *rollout_show_output(struct api *api, const char *name);

/* From now on SIGINT and SIGTERM print how to go on watching `ids` before they end the program. */
void rollout_catch_interrupts(const char *ids);

/* Shows progress, if the output is for people, until the rollout ends or `deadline_ms` passes (of
 * monotonic_ms; INT64_MAX: none). Returns the exit code, explained on stderr unless it is 0.
 * `*deployment` is its last state, for cJSON_Delete; NULL if no server returned it. */
int rollout_await(struct api *api, const char *id, int64_t deadline_ms, bool returns,
                  cJSON **deployment);

/* The deadline for rollout_await after `timeout_ms` from now; -1 is no timeout. */
int64_t rollout_deadline(int64_t timeout_ms);

/* Prints why the deployment could not be read, and what becomes of it. Returns the exit code. */
int rollout_fail_to_read(const char *id, const struct api_response *response);

#endif
