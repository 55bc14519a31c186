/* removal.h — removes a workload, and keeps or erases what is needed to undo that. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_REMOVAL_H
#define BROOD_RAFT_FSM_ROLLOUT_REMOVAL_H

#include "lib/model/fault.h"
#include "raft_fsm/store/deployments.h"

/* Refuses a removal whose undo record would exceed the limit. Records are never dropped early. */
bool check_removal_room(const struct state *state, const char *name, struct fault *fault);
/* Removes the workload and all of its instances at once; it must exist. If it was deployed, returns
 * the number of a new deployment whose rollback restores it. Otherwise returns 0. `name` must not
 * point into the state. */
uint64_t workload_remove(struct state *state, const char *name);
/* Removes the workload if it exists, and erases its specs, secrets and states from all deployments.
 */
void workload_purge(struct state *state, const char *name);
/* The changes that the stored deployments have for this name, newest first. The array borrows them
 * from the state, and the caller unrefs it. Cost: O(stored changes). */
GPtrArray *workload_stored_changes(const struct state *state, const char *name);

#endif
