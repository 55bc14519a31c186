/* command_spawn.h — starts the request of command_launch.h as a process of the agent. Its cgroup is
 * below the child's, so the warden stops and fences it with the child. Loop thread only. */
#ifndef BROOD_AGENT_LAUNCH_COMMAND_SPAWN_H
#define BROOD_AGENT_LAUNCH_COMMAND_SPAWN_H

#include "agent/processes/warden_link.h"

#define COMMAND_DESCRIPTORS_MAX 5

/* Returns the pid, which the caller must reap, or -1 with errno. The process creates and enters the
 * directory `cgroup` unless that is NULL. It gets a copy of `descriptors[i]` as descriptor i, or
 * /dev/null for -1. If it cannot execute the request, it writes the reason to its standard error
 * and exits with 127. */
pid_t command_spawn(const struct launch_request *request, const char *cgroup,
                    const int *descriptors, int count);
/* Kills all processes in that cgroup. Accepts NULL. */
void command_kill_cgroup(const char *cgroup);
/* Reaps a killed process now or during a later call, without waiting for it. */
void command_reap_later(pid_t pid);

#endif
