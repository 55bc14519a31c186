/* child_processes.h — all processes of an isolated child, including those of its checks and of
 * `brood exec`, which do not descend from the runner. Call these in the sandbox. A process that is
 * forked meanwhile may be missed. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_CHILD_PROCESSES_H
#define BROOD_AGENT_HELPERS_RUNNER_CHILD_PROCESSES_H

#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>

#define OWN_CGROUP "/sys/fs/cgroup" /* in the sandbox */

/* Those that run as the child's user, as pid_t, for g_array_unref. Without cgroups, only the
 * runner's descendants. */
GArray *child_processes_list(const Brood__RunnerRequest *request);
void child_processes_kill(const Brood__RunnerRequest *request);
/* Lowers their soft RLIMIT_FSIZE to `bytes`, or raises it if it is at most `before_bytes`, which an
 * earlier call has set. UINT64_MAX stands for none. The hard limit stays, because raising it again
 * would need CAP_SYS_RESOURCE. */
void child_processes_limit_files(const Brood__RunnerRequest *request, uint64_t before_bytes,
                                 uint64_t bytes);

#endif
