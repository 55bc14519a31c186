/* rollout_snapshot.h — writes rollouts to a snapshot, and restores them. Pure. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_ROLLOUT_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_ROLLOUT_SNAPSHOT_H

#include "raft_fsm/store/name_set.h"
#include "raft_fsm/store/rollouts.h"

/* `workloads` are those of the same snapshot, and are restored first. */
void rollout_append(GByteArray *bytes, const struct rollout *rollout,
                    const struct name_set *workloads);
/* Returns what is wrong with the message, or NULL. */
const char *rollout_restore(struct state *state, const Brood__SnapshotRollout *message);

#endif
