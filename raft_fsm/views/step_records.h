/* step_records.h — the steps of a rollout as the API shows them. Pure. */
#ifndef BROOD_RAFT_FSM_VIEWS_STEP_RECORDS_H
#define BROOD_RAFT_FSM_VIEWS_STEP_RECORDS_H

#include "raft_fsm/store/rollouts.h"

/* Returns Brood__RolloutStep *. The caller unrefs the array, which owns them. Cost: O(steps). */
GPtrArray *rollout_describe_steps(const struct state *state, const struct rollout *rollout);

struct step_progress {
    size_t done;
    size_t total; /* without the steps that a rollback has skipped */
};
/* Cost: O(steps) for a rollback. */
struct step_progress rollout_count_steps(const struct rollout *rollout);

#endif
