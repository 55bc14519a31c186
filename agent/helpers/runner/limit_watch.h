/* limit_watch.h — enforces the disk limit of an isolated child, and notices when it reaches one of
 * the limits that the kernel enforces (docs/design/isolation.md#limits). It runs in the child's
 * cgroup, so a child with many files pays for measuring them. One thread; blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_LIMIT_WATCH_H
#define BROOD_AGENT_HELPERS_RUNNER_LIMIT_WATCH_H

#include "agent/helpers/runner/exec_context.h"

struct limit_watch;
/* Sets a quota, or else measures the child's files and sets the context's `file_size_limit`. Call
 * it after directories_make, and before sandbox_make. Returns NULL with `failure` if the child must
 * not start. The watch lasts as long as the process. */
struct limit_watch *limit_watch_open(struct exec_context *context, struct start_failure *failure);

/* When limit_watch_run is next due (CLOCK_BOOTTIME). */
uint64_t limit_watch_due_ms(const struct limit_watch *watch);
/* Does a small amount of work. `*exceeded` is set to a text for the child's status, for g_free, or
 * to NULL. Returns true if the child must be killed, because it has crossed its disk limit in
 * either direction, and only a new process can get another RLIMIT_FSIZE. */
bool limit_watch_run(struct limit_watch *watch, char **exceeded);

#endif
