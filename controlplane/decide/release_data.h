/* release_data.h — what has become of the data that withdrawn releases have written
 * (docs/reference/state.md#failed-releases). Pure; the caller holds the state's read lock. */
#ifndef BROOD_CONTROLPLANE_DECIDE_RELEASE_DATA_H
#define BROOD_CONTROLPLANE_DECIDE_RELEASE_DATA_H

#include "raft_fsm/store/rollouts.h"

/* Brood__ReleaseData * for the releases that the rollout, or its rollback, has carried out or
 * withdrawn, as far as there is something to say; at most ten. `workload` selects one workload,
 * unless it is NULL. The caller unrefs the array. Cost: O(changes). */
GPtrArray *rollout_release_data(const struct state *state, const struct rollout *rollout,
                                const char *workload);

#endif
