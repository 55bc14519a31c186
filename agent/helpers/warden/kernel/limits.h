/* limits.h — limits on a child's memory, CPU time and processes. Each uses the best mechanism
 * available: cgroup v2 or cgroup v1. Killing is always done through cgroup.h. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_LIMITS_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_LIMITS_H

#include "agent/helpers/warden/kernel/oom_kills.h"
#include "agent/helpers/warden/process_table.h"
#include "agent/helpers/warden/protocol.h"

/* Detects the mechanisms, after cgroup_open, and limits the memory of all children together
 * (node_memory.h). `id` names the v1 directories, which are cleared. */
void limits_open(const char *id);
/* Removes what limits_open made. */
void limits_close(void);
/* What enforces a limit on this machine; WARDEN_NO_FORCE if nothing does. After limits_open. */
enum warden_force limits_mechanism(enum warden_resource resource);

/* Before the clone: chooses and sets up a mechanism for each limit. `cgroup`: the descriptor of its
 * v2 cgroup, or -1. False with errno, leaving nothing behind. */
bool limits_prepare(struct process *process, const struct warden_start *start, int cgroup);
/* In the new process, before it changes its user: puts itself under them. False with errno. */
bool limits_enter(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES]);
/* What the OOM killer has done to its processes. Call it before its cgroups are removed. */
struct oom_kills limits_count_oom_kills(const struct process *process);
/* Call once all of its processes have exited. */
void limits_remove(struct process *process);

#endif
