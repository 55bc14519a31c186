/* secret_rotation.h — restarts the children that have an old value of a secret
 * (docs/design/rollouts.md). Pure.
 *
 * A rollout does not succeed while a workload whose change has `rotates` still has such children.
 * If the rollout does not otherwise change that workload, the change is `unchanged`, and does not
 * hold the name, until all other steps are done and no other rollout holds the name. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_SECRET_ROTATION_H
#define BROOD_RAFT_FSM_ROLLOUT_SECRET_ROTATION_H

#include "raft_fsm/rollout/rollout_pacer.h"

/* Makes a draft responsible for those workloads that have old secrets. Their names are the keys of
 * `workloads`. Invalidates pointers to the draft's changes. */
void rotation_add_workloads(const struct state *state, struct rollout *draft, GTree *workloads);
/* The same for the workloads that `older`, which the draft supersedes, was responsible for. */
void rotation_inherit(const struct state *state, struct rollout *draft,
                      const struct rollout *older);
/* Begins a rollout for those of the workloads that have old secrets, and returns its number, or 0
 * if none is needed. Takes ownership of `draft`, which has the kind SECRETS and may be empty. */
uint64_t rotation_begin(struct state *state, struct rollout *draft, GTree *workloads);
/* Whether the child needs a restart to get the current values. A job is never restarted. */
bool rotation_restarts_child(const struct state *state, const struct child_record *child);
/* The same for the values that the change's rollout gives. A rollback restarts only the children
 * that have a value which was never committed. */
bool change_restarts_child(const struct state *state, const struct change *change,
                           const struct child_record *child);
/* Whether the child is a job that has to run again, once its present run, if any, has completed. */
bool change_repeats_job(const struct state *state, const struct change *change,
                        const struct child_record *child);
/* Whether `older` has other pending values than the current command for one of the workloads. Each
 * would wait for the other. */
bool rotation_contends(const struct state *state, const struct rollout *older, GTree *workloads);
/* Called when an active rollout has no open steps. Adds the restarts that are still necessary, or
 * says what they wait for. The outcome is PACER_SUCCEEDED if nothing is left to do. */
struct pacer_conclusion rotation_advance(struct state *state, struct rollout *rollout);
/* Whether only restarts have failed, and no new spec or pending value can be the cause. */
bool rotation_has_failed(const struct state *state, const struct rollout *rollout);

#endif
