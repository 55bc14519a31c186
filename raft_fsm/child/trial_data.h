/* trial_data.h — a process that fails with a new spec before it has served anyone leaves the state
 * and the saved files as it found them (docs/design/workers.md#trials). Pure.
 *
 * ChildRare.trial has what it found. That is put back only between two assignments, so the agent
 * only has to say when the child has served. `next` is an edited copy, which the caller stores. */
#ifndef BROOD_RAFT_FSM_CHILD_TRIAL_DATA_H
#define BROOD_RAFT_FSM_CHILD_TRIAL_DATA_H

#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/rollouts.h"

/* Whether all that the sleeper has under the spec `from` could be put back after a trial of `to`.
 * This is not so for files that exist only on a node or on shared storage. */
bool trial_is_reversible(const struct key_record *key, const struct spec *from,
                         const struct spec *to);
/* The child has just been assigned. */
void trial_begin(const struct state *state, struct child_record *next);
/* Whether the child is a worker whose address no client may be given yet. */
bool trial_hides_ports(const struct child_record *child);
/* Its assignment is about to end. `status` is the last one, or NULL if the node is gone. */
void trial_apply_end(struct child_record *next, const Brood__ChildStatus *status);
/* Ends the trial, if there is one, and keeps what has been stored since it began. */
void trial_keep(struct child_record *next);
/* Ends it either way if its result is known. Call this for every change of the record `old`,
 * which may be NULL. Returns true if the assignment has changed, which needs an event. */
bool trial_review(struct state *state, const struct child_record *old, struct child_record *next);
/* Reviews the children and sleepers of a rollout that has ended, as far as it has no successor. */
void trials_review(struct state *state, const struct rollout *rollout);

#endif
