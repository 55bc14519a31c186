/* members.h — every process of a child: those of its cgroup and of the cgroups below it; where
 * containment is weak, those of its process group. */
#ifndef BROOD_AGENT_WARDEN_MEMBERS_H
#define BROOD_AGENT_WARDEN_MEMBERS_H

#include "agent/warden/table.h"

/* To each of those that live now, but the main process, and that were started before `before_ms`
 * (CLOCK_BOOTTIME; NEVER_MS: whenever). */
void members_signal(const struct process *process, int number, uint64_t before_ms);
/* How many live that the child's own program has started, and who they are: "nginx (pid 12),
 * sleep (pid 14) and 3 more". Those in a cgroup of their own below the child's are not told. */
unsigned members_name(const struct process *process, char *text, size_t size);

#endif
