/* rollout_log.h — what a command prints while it waits for a rollout: one timed line for each child
 * once its result is known, the output of jobs, and the cause of a long wait or a failure.
 *
 * Failures go to stderr. All else goes to stdout, and only if the output is for people. */
#ifndef BROOD_CLI_WAIT_ROLLOUT_LOG_H
#define BROOD_CLI_WAIT_ROLLOUT_LOG_H

#include "cli/api.h"

/* Pure. "NAME: STATE: REASON" without a part that is empty, fit for a terminal. For g_free. */
char *rollout_log_line(const char *name, const char *state, const char *reason);
/* Pure. Appends a child's output, indented and fit for a terminal. */
void rollout_log_append_output(GString *text, const char *output);
/* Pure. Each failing child with its reason and its last lines, fit for a terminal. For g_free. */
char *rollout_failures(const Brood__Rollout *rollout);

struct rollout_log;
/* For one rollout. It borrows `api`. Times count from `begun_ms`, a time of monotonic_ms. Steps
 * that ended before `shown_index` are omitted. */
struct rollout_log *rollout_log_new(struct api *api, int64_t begun_ms, uint64_t shown_index);
void rollout_log_free(struct rollout_log *log);
typedef struct rollout_log rollout_log_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(rollout_log_scope, rollout_log_free)

/* Prints what is new. Call it about once a second, with `goes_on` false the last time. */
void rollout_log_update(struct rollout_log *log, const Brood__Rollout *rollout, bool goes_on);
/* Whether a job whose output is being printed has not ended. */
bool rollout_log_follows_job(const struct rollout_log *log, const Brood__Rollout *rollout);

#endif
