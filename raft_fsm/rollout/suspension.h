/* suspension.h — the order of stops in a release that replaces both ends of a dependency. Pure.
 *
 * A release replaces a database before the worker that needs it, but the old worker has to exit
 * before the old database. So the worker is *suspended*: it is stopped together with the database,
 * and gets no node until its own step begins. If that step cannot begin when the database's has
 * ended, the worker resumes with its old spec.
 *
 * This applies only if the release interrupts both workloads anyway. A workload that stays
 * available through other replicas, a surge replica or a group neither suspends others nor is
 * suspended. */
#ifndef BROOD_RAFT_FSM_ROLLOUT_SUSPENSION_H
#define BROOD_RAFT_FSM_ROLLOUT_SUSPENSION_H

#include "raft_fsm/store/rollouts.h"

/* Suspends the dependents of the step's child, if the current command has begun to stop it. */
void suspend_dependents(struct state *state, const struct step *step);
/* Ends the suspensions whose reason has passed. Cost: O(suspended children). */
void suspensions_review(struct state *state);

#endif
