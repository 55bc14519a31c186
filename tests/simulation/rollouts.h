/* rollouts.h — a pipeline that releases services again and again, and operators who meanwhile roll
 * back, scale, restart, drain, move and change secrets. rollout_checks.h judges the results. */
#ifndef BROOD_SIMULATION_ROLLOUTS_H
#define BROOD_SIMULATION_ROLLOUTS_H

#include "raft_fsm/state.h"
#include "tests/simulation/world.h"

void rollouts_open(void);
/* Sends random requests until that moment. */
void rollouts_begin(moment until);

/* After the last fault: what has not settled yet, for g_free; or NULL. */
char *rollouts_unsettled(const struct state *state);
/* Once all has settled: rolls each service back to a revision whose program exists. From then on,
 * a rollback that is refused or does not succeed fails the world. False: there is none to make. */
bool rollouts_roll_back_all(const struct state *state);

#endif
