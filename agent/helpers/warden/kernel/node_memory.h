/* node_memory.h — how much of a node's memory its children may use together. The rest is reserved
 * for brood and the system. libc alone, no allocation; all sizes are bytes. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_NODE_MEMORY_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_NODE_MEMORY_H

#include <stdint.h>

/* The reserve of a node that has `total_bytes`: 256 MiB and 1/32 of the total, but at most a
 * quarter of it. Pure. */
uint64_t node_memory_reserve(uint64_t total_bytes);

/* The node's total less its reserve, in whole MiB; 0 if it is unknown. The total is the machine's
 * RAM, or the lowest limit of the caller's cgroup and of those above it. Reads /proc and /sys. */
uint64_t node_memory_for_children(void);

#endif
