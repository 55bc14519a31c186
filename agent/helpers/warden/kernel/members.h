/* members.h — every process of a child: those of its cgroup and of the cgroups below it, and those
 * that have escaped; where containment is weak, those of its process group. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_MEMBERS_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_MEMBERS_H

#include "agent/helpers/warden/process_table.h"

/* Signals all but the main process. */
void members_signal(const struct process *process, int number);
/* Counts and names all but the main process: "nginx (pid 12), sleep (pid 14) and 3 more". Leaves
 * out nested cgroups. */
unsigned members_name(const struct process *process, char *text, size_t size);

#endif
