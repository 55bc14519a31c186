/* serving.h — whether a workload's spec or a release has worked, and which spec is serving. Pure;
 * the state's lock guards it.
 *
 * A workload's current spec *ran well* once its children have passed a rollout with it, or have all
 * been ready with it for update.stable_ms. A crash loop in its first ten minutes takes that back.
 * When another spec replaces one that ran well, that revision becomes the workload's `last_good`.
 */
#ifndef BROOD_RAFT_FSM_STORE_SERVING_H
#define BROOD_RAFT_FSM_STORE_SERVING_H

#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/workloads.h"

/* Whether the workload's current spec has run well. Cost: O(its children) at worst. */
bool workload_ran_well(const struct state *state, const struct workload *workload);
/* Whether it is recorded that the child's spec has run well. */
bool child_ran_well(const struct state *state, const struct child_record *child);

/* The revision to which a failed release would return the workload. That is the wanted one, unless
 * its release is unfinished or it is failing without having run well, and `last_good` can take its
 * place. Borrowed from the workload. Cost: O(children). */
const struct revision *workload_serving(const struct state *state, const struct workload *workload);
/* Whether the child is up again after a crash, and its workload has yet to run well. */
bool child_is_suspect(const struct state *state, const struct child_record *child);
/* Whether a kept release has worked. The application's current release is evaluated by its
 * workloads, at a cost of O(their children); for the others, this returns the stored flag. */
bool release_has_worked(const struct state *state, const struct release *release);

/* ---- Inside raft_fsm/. These invalidate pointers to the records that they change. */

/* Records whether the workload's current spec has run well, if `spec` is that spec. */
void workload_set_ran_well(struct state *state, const char *name, const struct spec *spec,
                           bool ran_well);
/* Sets `last_good` and `ran_well` in `next`, a copy of `old` that has been given another spec. */
void serving_follow_spec(const struct state *state, const struct workload *old,
                         struct workload *next);
/* Stores the result of release_has_worked in the application's current release, if it has one.
 * Call this before the next release replaces the evidence. */
void application_evaluate_current(struct state *state, const char *name);
/* Call before `next` replaces a child's record `old`, which may be NULL. Records what the old
 * record proves about the workload's spec. */
void serving_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next);

#endif
