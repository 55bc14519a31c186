/* trial_data.h — a child that has served nobody in a release that is withdrawn gets its checkpoint
 * back (docs/design/workers.md#trials). Pure.
 *
 * ChildRare.trial records that it has served nobody since its first start in an unfinished release.
 * While that is set, its agent reports the first use before anyone can see an effect. The data are
 * put back only between two assignments. `next` is an edited copy, which the caller stores. */
#ifndef BROOD_RAFT_FSM_CHILD_TRIAL_DATA_H
#define BROOD_RAFT_FSM_CHILD_TRIAL_DATA_H

#include "raft_fsm/store/key_table.h"
#include "raft_fsm/store/rollouts.h"

/* Whether all that the sleeper has under the spec `from` could be put back after a trial of `to`.
 * This is not so for files that exist only on a node or on shared storage. */
bool trial_is_reversible(const struct key_record *key, const struct spec *from,
                         const struct spec *to);
/* The child has just been assigned for the first time in its release. */
void trial_begin(const struct state *state, struct child_record *next);
/* Whether the child is a worker whose address no client may be given yet. */
bool trial_hides_ports(const struct child_record *child);
/* Ends the trial, if there is one, and keeps what has been stored since it began. */
void trial_keep(struct child_record *next);
/* Ends it either way if its result is known. Call this for every change of the record `old`,
 * which may be NULL. Returns true if the assignment has changed, which needs an event. */
bool trial_review(struct state *state, const struct child_record *old, struct child_record *next);
/* Reviews the children of a rollout that has ended. AdvanceKeys does that for its sleepers. */
void trials_review(struct state *state, const struct rollout *rollout);

/* Whether a sleeper of the workload is on a trial whose result is known. Any thread. */
bool sleeper_trial_is_due(const struct state *state, const char *workload);
/* Ends the next such trial, or returns false. */
bool sleeper_trial_advance(struct state *state, struct key_table *table);

#endif
