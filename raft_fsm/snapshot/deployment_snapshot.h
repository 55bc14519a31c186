/* deployment_snapshot.h — writes deployments to a snapshot, and restores them. Pure. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_DEPLOYMENT_SNAPSHOT_H
#define BROOD_RAFT_FSM_SNAPSHOT_DEPLOYMENT_SNAPSHOT_H

#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/name_set.h"

/* `children` are those of the same snapshot, and are restored first. */
void deployment_append(GByteArray *bytes, const struct deployment *deployment,
                       const struct name_set *children);
/* Returns what is wrong with the message, or NULL. */
const char *deployment_restore(struct state *state, const Brood__SnapshotDeployment *message);

#endif
