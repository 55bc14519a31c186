/* rollout_wait.h — shows the progress of a rollout until it has an outcome. */
#ifndef BROOD_CLI_WAIT_ROLLOUT_WAIT_H
#define BROOD_CLI_WAIT_ROLLOUT_WAIT_H

#include "cli/wait/wait.h"

/* Pure. Its state for people, such as "rolling back". Borrowed. */
const char *rollout_state(const Brood__Rollout *rollout);
/* Pure. "1/3": its steps that are done. For g_free. */
char *rollout_progress(const Brood__Rollout *rollout);

/* From now on SIGINT and SIGTERM print how to go on watching `ids` before they end the program. */
void rollout_catch_interrupts(const char *ids);

/* Waits for `wait.rollout`, and prints its log (rollout_log.h) and one line with the result.
 * Returns the exit code, explained on stderr unless it is 0. Adds the members `outcome`, `detail`,
 * `notes` and `result` (the rollout) to the object `report`, as far as they are known. With
 * `wait.name`, success is not announced, because the caller has yet to wait for that service. */
int rollout_await(struct api *api, struct wait wait, cJSON *report);

#endif
