/* rollouts.h — a pipeline that repeatedly releases services, and operators who meanwhile roll back,
 * scale, restart, drain, move and change secrets. rollout_checks.h checks the results. */
#ifndef BROOD_SIMULATION_ROLLOUTS_H
#define BROOD_SIMULATION_ROLLOUTS_H

#include "raft_fsm/store/state.h"
#include "tests/simulation/world.h"

void rollouts_open(void);
/* Sends random requests until that moment. If `deadly_lease`, the length of a lease, is not 0, some
 * releases take down the machines that they start on. */
void rollouts_begin(moment until, moment deadly_lease);

/* After the last fault: describes what has not settled (free with g_free), or returns NULL. */
char *rollouts_unsettled(const struct state *state);
/* Applies a good release if bound replicas wait for one after a recovery. */
void rollouts_assist(const struct state *state);
/* Once all has settled: rolls each service back to a revision whose program exists. From then on,
 * a rollback that is refused or does not succeed fails the world. Returns false if there is nothing
 * to roll back. */
bool rollouts_roll_back_all(const struct state *state);

/* A command for workload_submit that applies a manifest. `text` is JSON with single quotes, which
 * are replaced in place. */
Brood__Command *rollouts_apply_command(char *text);

#endif
