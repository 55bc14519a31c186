/* process_sums.h — adds up a child's usage over its processes, for the values that no cgroup
 * provides. Pure. */
#ifndef BROOD_AGENT_USAGE_DECIDE_PROCESS_SUMS_H
#define BROOD_AGENT_USAGE_DECIDE_PROCESS_SUMS_H

#include "lib/base/proc/kernel_text.h"
#include <glib.h>

/* Finds the processes of children that have no cgroup: those in a child's session, and their
 * descendants. `processes` has a struct process_stat for each process of the machine. `children`
 * maps the pid of each child's main process to a GArray, to which its struct process_stat are
 * appended. */
void process_sums_assign(const GArray *processes, GHashTable *children);

/* One process's part of a counter, such as CPU time. */
struct process_count {
    int32_t pid;
    uint64_t own;
    /* Grows by the whole count of each subprocess that it waits for. If the kernel reports only the
     * sum of both parts, that belongs here. */
    uint64_t reaped;
};

/* A total over a changing set of processes. It never decreases, and does not count a process again
 * when its parent has waited for it. All zero at first. */
struct process_counter {
    uint64_t total;
    GArray *previous;   /* struct process_count */
    uint64_t unclaimed; /* of processes that have ended, and that no parent has accounted for */
};
/* Adds what was counted since the last call, and returns the total. Takes ownership of `counts`,
 * which has exactly one struct process_count for each process. */
uint64_t process_counter_update(struct process_counter *counter, GArray *counts);
void process_counter_clear(struct process_counter *counter);

/* The resident sizes of processes count shared pages once for each process. Their proportional
 * sizes do not, but the kernel walks all page tables to report them. So this remembers the last
 * such measurement, and it is repeated only when it may be outdated. All zero at first. */
struct memory_sharing {
    uint64_t measured_ms;
    unsigned processes;
    uint64_t resident_bytes, proportional_bytes;
};
bool memory_sharing_is_outdated(const struct memory_sharing *sharing, unsigned processes,
                                uint64_t resident_bytes, uint64_t now_ms);
/* `resident_bytes` less the part that was counted repeatedly in the last measurement. */
uint64_t memory_sharing_apply(const struct memory_sharing *sharing, uint64_t resident_bytes);

#endif
