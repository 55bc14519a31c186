/* disk_limit.h — applies the disk limit of an isolated child: as a quota, or else by measuring its
 * files, and restraining it while the node's disk is nearly full
 * (docs/design/isolation.md#the-disk-limit). One thread; blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DISK_LIMIT_H
#define BROOD_AGENT_HELPERS_RUNNER_DISK_LIMIT_H

#include "agent/helpers/runner/exec_context.h"

struct disk_limit;
/* Borrows `context`, and keeps its `file_size_limit` up to date. Returns NULL with `failure` if the
 * child's directories cannot be opened. Lasts as long as the process. */
struct disk_limit *disk_limit_open(struct exec_context *context, struct start_failure *failure);
/* "quota" or "measured". */
const char *disk_limit_mechanism(const struct disk_limit *limit);

/* When disk_limit_run is next due (CLOCK_BOOTTIME). */
uint64_t disk_limit_due_ms(const struct disk_limit *limit);
/* Does a small amount of work, in the sandbox. `cpu_us` is the CPU time of the child's cgroup, or 0
 * if that is unknown. Returns a text for the child's status, for g_free, or NULL. */
char *disk_limit_run(struct disk_limit *limit, uint64_t cpu_us);
/* Whether nothing else has stopped the growth. The last text then says so. */
bool disk_limit_demands_kill(const struct disk_limit *limit);

#endif
