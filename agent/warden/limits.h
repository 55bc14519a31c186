/* limits.h — what a child may use of memory, processor time and processes: by the controllers of
 * its cgroup (v2), by cgroups of its own in the hierarchies of v1, or by rlimits; the best that the
 * machine has, for each by itself. They are never what kills a child: that is cgroup.h's matter. */
#ifndef BROOD_AGENT_WARDEN_LIMITS_H
#define BROOD_AGENT_WARDEN_LIMITS_H

#include "agent/warden/protocol.h"
#include "agent/warden/table.h"
#include <stdbool.h>

/* Finds what there is, after cgroup_open. `id` names the directories of v1; what a former warden
 * left in them is removed, for nothing of it lives. */
void limits_open(const char *id);
/* Removes what limits_open made. */
void limits_close(void);

/* Chooses by what the child's limits will be in force, and makes that ready, before its clone.
 * `cgroup`: the descriptor of its own one, or -1. False with errno, and nothing is left behind. */
bool limits_prepare(struct process *process, const struct warden_start *start, int cgroup);
/* In the new process, before it changes its user: puts itself under them. False with errno. */
bool limits_enter(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES]);
/* Whether the kernel has killed a process of it for want of memory, as far as that can be seen:
 * asked before limits_remove and before its cgroup is removed. */
enum warden_oom limits_find_oom(const struct process *process);
/* Once nothing of it lives. */
void limits_remove(struct process *process);

#endif
