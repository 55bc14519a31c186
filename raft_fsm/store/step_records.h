/* step_records.h — the record of what a rollout has done, and of what it has undone. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_STEP_RECORDS_H
#define BROOD_RAFT_FSM_STORE_STEP_RECORDS_H

#include "raft_fsm/store/rollouts.h"

/* Preserves the steps in `forward_steps` of their changes. Call it on an active rollout from
 * rollout_edit, before a reversal replaces the steps. */
void rollout_record_forward_steps(const struct state *state, struct rollout *rollout);
/* Whether it has begun to roll itself back. Unlike `rolling_back`, this lasts beyond its end. */
bool rollout_was_reversed(const struct rollout *rollout);
/* The forward steps, followed by the undo steps, as Brood__RolloutStep *. The caller unrefs the
 * array, which owns them. Cost: O(steps). */
GPtrArray *rollout_describe_steps(const struct state *state, const struct rollout *rollout);

struct step_progress {
    size_t done;
    size_t total; /* without the steps that a rollback has skipped */
};
/* Counts the steps of the rollout's present direction. Cost: O(steps) for a rollback. */
struct step_progress rollout_count_steps(const struct rollout *rollout);

#endif
