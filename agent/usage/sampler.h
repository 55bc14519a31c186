/* sampler.h — reads the resource usage of the machine and of children from the kernel.
 *
 * A read of /proc waits for locks of the process concerned, so these functions may block for any
 * length of time. One thread at a time, and never the loop's. */
#ifndef BROOD_AGENT_USAGE_SAMPLER_H
#define BROOD_AGENT_USAGE_SAMPLER_H

#include "agent/usage/decide/usage_table.h"

struct sampler_target {
    struct usage_subject subject;
    const char *cgroup; /* as in struct process_owner; must stay valid during the call */
    bool ends_with_lease;
    bool has_cpu_limit;  /* its spec has one */
    bool is_cpu_cgroup1; /* and cgroup v1 enforces it */
};

/* Remembers the processes of each child between calls. */
struct sampler;
struct sampler *sampler_new(void);
void sampler_free(struct sampler *sampler);

struct usage_sample sampler_read_node(void);
/* Returns a struct usage_sample for each struct sampler_target, in any order, for g_array_unref.
 * What cannot be read is USAGE_UNKNOWN. Children that are not among the targets are forgotten.
 *
 * A worker keeps its values, for up to a minute, while none of its processes runs. Unless
 * `is_watched`, the values of a new worker that has hardly run are unknown for up to a minute. */
GArray *sampler_read_children(struct sampler *sampler, const GArray *targets, bool is_watched);
/* Returns a GArray of pid_t for each struct sampler_target, for g_ptr_array_unref. It has no state,
 * and may run beside the other functions. */
GPtrArray *sampler_list_processes(const GArray *targets);

#endif
