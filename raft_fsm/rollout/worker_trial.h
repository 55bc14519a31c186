/* worker_trial.h — which workers decide whether a release to an on-demand service works
 * (docs/design/workers.md#trials). Pure; private to raft_fsm/rollout/.
 *
 * A step *counts* if its worker served or was healthy when it began. A step that fails is
 * *excused* until too many that count have failed. If no awake worker counts, an additional step
 * *wakes* a sleeper, or else the temporary key. Changes and steps that are not const come from
 * rollout_edit. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_WORKER_TRIAL_H
#define BROOD_RAFT_FSM_ROLLOUT_WORKER_TRIAL_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/worker_health.h"

/* Whether a worker's step counts, or will count if it begins now. */
bool worker_step_counts(const struct state *state, const struct step *step);

/* Whether the step is held back until its worker sleeps. Such a step cannot serve as the trial. */
bool worker_step_awaits_sleep(const struct state *state, const struct step *step);
/* Cancels those waits, when the rollout ends or turns back. */
void worker_steps_stop_waiting(struct state *state, const struct rollout *rollout);
/* The rollback has succeeded, so the keys that only the undone release broke count as working. */
void worker_steps_clear_failures(struct state *state, const struct rollout *rollback);

/* The name of the sleeper or temporary key for which the change needs a step besides those that it
 * has, for g_free; or NULL. */
char *worker_trial_choose(const struct state *state, const struct change *change);
/* Called before the steps of a rollout are paced. Excuses those that are no longer worth
 * watching, and adds a step if a sleeper has to be tried. Invalidates pointers to the steps.
 * Returns false if it has failed steps instead. */
bool worker_trial_review(struct state *state, struct change *change);
/* Whether more keys have failed than passed, and others are being tried. No further step begins. */
bool worker_trial_is_in_doubt(const struct change *change);
void worker_trial_count_pass(struct change *change);
/* How many more steps may begin now in a change for which change_has_batches holds. Only a few keys
 * are tried until enough have passed. Cost: O(starting steps). */
size_t worker_batch_room(const struct state *state, const struct change *change);

/* Called when a worker's step begins; wakes its sleeper if it has one. Returns whether the caller
 * still has to apply the step to a worker that was awake. */
bool worker_step_begin(struct state *state, struct step *step);
/* Whether a step that has begun can no longer show anything, because its worker (which may be NULL)
 * is gone or cannot reach its node. */
bool worker_step_is_futile(const struct state *state, const struct step *step,
                           const struct child_record *worker);
/* Ends a step without a verdict on the release. The temporary key's record is invalid afterwards.
 */
void worker_step_excuse(struct state *state, struct step *step);
/* Counts the failure of a step, and leaves the verdict to the next review. Takes `failure`. */
void worker_step_fail(struct state *state, struct step *step, Brood__FailingChild *failure);

#endif
