/* cpu_meter.h — reads how long a worker's processes have run and waited for a processor, including
 * those that have ended. Its runner and the commands of its checks are left out. Any thread. */
#ifndef BROOD_AGENT_SLEEP_CPU_METER_H
#define BROOD_AGENT_SLEEP_CPU_METER_H

#include "agent/life/decide/computing.h"
#include "agent/processes/process_owner.h"

/* Returns false if the worker has no process. With a cgroup, this reads a few small files. Without
 * one, it examines each child of the warden, and may wait for a process that is in exec. */
bool cpu_meter_read(const struct process_owner *owner, struct cpu_time *time);

#endif
