/* scheduled_jobs.h — scheduled jobs and their guarantee: no due time is executed twice, and each is
 * counted as started, skipped or missed. */
#ifndef BROOD_SIMULATION_SCHEDULED_JOBS_H
#define BROOD_SIMULATION_SCHEDULED_JOBS_H

#include "raft_fsm/store/state.h"
#include "tests/simulation/kernel.h"

#define SCHEDULED_PREFIX "cron-" /* of their names */

void scheduled_jobs_open(void);
void scheduled_jobs_close(void);
/* Creates the jobs, and sends them random requests until that moment. */
void scheduled_jobs_begin(moment until);

/* An agent asks its warden for a process with this environment. */
void scheduled_jobs_launched(char *const *variables);
/* The exec of a main process has succeeded. */
void scheduled_jobs_executed(const struct task *task);
/* Called when the first server has applied this command. */
void scheduled_jobs_applied(const struct state *state, const Brood__Command *command);
/* After the last fault: a due time that the leader has not handled, for g_free; or NULL. */
char *scheduled_jobs_unsettled(void);

#endif
