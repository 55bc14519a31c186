/* removal.h — removes a workload, and keeps or erases what is needed to undo that. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_REMOVAL_H
#define BROOD_RAFT_FSM_ROLLOUT_REMOVAL_H

#include "lib/model/fault.h"
#include "raft_fsm/store/rollouts.h"

/* Refuses a removal whose undo record would exceed the limit. Records are never dropped early. */
bool check_removal_capacity(const struct state *state, const char *name, struct fault *fault);
/* Removes the workloads (char *) and all of their instances at once; they must exist. If any was
 * deployed, returns the number of a new rollout whose rollback restores those. Otherwise returns 0.
 * The names must be distinct, and must not point into the state. */
uint64_t workloads_remove(struct state *state, const GPtrArray *names);
/* Whether all names are completed jobs of active rollouts. Their removal is final, so that tidying
 * up does not abort the release that ran them. */
bool removal_only_tidies(const struct state *state, const GPtrArray *names);
/* Removes the workload, and erases its data, specs and secrets. What another application has under
 * that name is erased only if no such workload exists. */
void workload_purge(struct state *state, const char *name);

#endif
