/* canary.h — which revision stands for a workload while a release holds back a newer one. The rest
 * of canary.c is declared in rollout.h. Pure. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_CANARY_H
#define BROOD_RAFT_FSM_ROLLOUT_CANARY_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/workload.h"

/* The workload's newest spec or, if its release is paused, needs a promotion or is being tried on a
 * sleeper, the spec that a rollback would restore. Returns a new reference, and sets `*revision`
 * unless that is NULL. */
struct spec *canary_accepted_spec(const struct state *state, const struct workload *workload,
                                  uint64_t *revision);

#endif
