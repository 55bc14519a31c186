/* refusal_counts.h — counts the requests that this server has refused at the limits of on-demand
 * services. Refusals can be too frequent for Raft's log, so the counts are not replicated.
 * Any thread; the caller holds the state's read lock. */
#ifndef BROOD_HTTP_CORE_REFUSAL_COUNTS_H
#define BROOD_HTTP_CORE_REFUSAL_COUNTS_H

#include "controlplane/decide/worker_problems.h"

struct refusal_counts *refusal_counts_new(void);
void refusal_counts_free(struct refusal_counts *counts);

/* Counts one refusal at the steady time `now_ms`, unless there is no service of that name.
 * `is_write`: a worker's own state was refused. */
void refusal_counts_add(struct refusal_counts *counts, const struct state *state, const char *name,
                        bool is_write, uint64_t now_ms);
/* Returns the refusals of the service that was created at this index. Needs no lock. */
struct worker_refusals refusal_counts_get(struct refusal_counts *counts, const char *name,
                                          uint64_t create_index);

#endif
