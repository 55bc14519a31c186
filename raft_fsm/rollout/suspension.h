/* suspension.h — keeps a dependent down while its dependency is. Pure.
 *
 * A release or a restart replaces a database before the worker that needs it, but the old worker
 * has to exit before the old database. So the worker is *suspended*: it is stopped together with
 * the database, and gets no node until the database is back, or has failed. Unless its own step has
 * begun by then, it resumes with its old spec. This applies only if the rollout replaces the worker
 * anyway, and leaves the database without a process that serves.
 *
 * A start suspends the worker in the same way. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_SUSPENSION_H
#define BROOD_RAFT_FSM_ROLLOUT_SUSPENSION_H

#include "raft_fsm/store/rollouts.h"

/* Whether no process of the workload serves at some point of the change. */
bool change_interrupts(const struct change *change);
/* Whether the rollout interrupts a dependency of the step's child, which must exist, and has a step
 * of these classes for that. */
bool dependency_has_step(const struct state *state, const struct step *step, uint32_t classes);
/* Suspends those children of the workloads (char *), which have just been started, whose `after`
 * names a workload that is still starting. */
void suspend_early_starts(struct state *state, const GPtrArray *names);
/* Suspends the dependents of the step's child, if the current command has begun to stop it. */
void suspend_dependents(struct state *state, const struct step *step);
/* Ends the suspensions whose reason has passed. Cost: O(suspended children). */
void suspensions_review(struct state *state);

#endif
