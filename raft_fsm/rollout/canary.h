/* canary.h — which revision stands for a workload while a release holds back a newer one. The rest
 * of canary.c is declared in rollout.h. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_CANARY_H
#define BROOD_RAFT_FSM_ROLLOUT_CANARY_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workloads.h"

/* The wanted revision or, if its release is paused, needs a promotion or is being tried on a
 * sleeper, the one that a rollback would restore. Borrowed until the state changes. */
const struct revision *canary_accepted(const struct state *state, const struct workload *workload);
/* Call when scaling has given the change another count, before it is amended. Other replicas take
 * the places of the canaries that the count leaves out, and have to pass before a promotion. */
void canary_follow_count(struct state *state, struct change *change);

#endif
