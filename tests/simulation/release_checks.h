/* release_checks.h — an application's history says what happened:
 *
 * - the commit that is reported for a replica is the one that its program comes from;
 * - the content that is in force has the spec of each service;
 * - a rollback to a release returns to that release's commit.
 *
 * A manifest's commit begins with the argument of its programs. A violation goes to world_fail. */
#ifndef BROOD_SIMULATION_RELEASE_CHECKS_H
#define BROOD_SIMULATION_RELEASE_CHECKS_H

#include "raft_fsm/store/state.h"

/* Called after the first server has applied an entry successfully. */
void release_checks_applied(const struct state *state, const Brood__Command *command);

#endif
