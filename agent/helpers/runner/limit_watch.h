/* limit_watch.h — applies the disk limit of an isolated child, and notices when it reaches one of
 * the limits that the kernel enforces (docs/design/isolation.md#limits). It runs in the child's
 * cgroup, so a child with many files pays for measuring them. One thread; blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_LIMIT_WATCH_H
#define BROOD_AGENT_HELPERS_RUNNER_LIMIT_WATCH_H

#include "agent/helpers/runner/exec_context.h"

struct limit_watch;
/* Borrows `context`. Call it after directories_make, and before sandbox_make. Returns NULL with
 * `failure` if the child must not start. The watch lasts as long as the process. */
struct limit_watch *limit_watch_open(struct exec_context *context, struct start_failure *failure);
/* For RunnerReport.disk_mechanism; static, or NULL. */
const char *limit_watch_disk_mechanism(const struct limit_watch *watch);

/* When limit_watch_run is next due (CLOCK_BOOTTIME). */
uint64_t limit_watch_due_ms(const struct limit_watch *watch);
/* Does a small amount of work, in the sandbox. Returns a text for the child's status, for g_free,
 * or NULL. */
char *limit_watch_run(struct limit_watch *watch);
/* Whether the child must be killed to protect the node's disk. */
bool limit_watch_demands_kill(const struct limit_watch *watch);

#endif
