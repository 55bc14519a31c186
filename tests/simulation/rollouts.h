/* rollouts.h — a pipeline that releases one service again and again, an operator who interferes,
 * and the promises of docs/rollouts.md, judged by the children and the world's own clock. */
#ifndef BROOD_SIMULATION_ROLLOUTS_H
#define BROOD_SIMULATION_ROLLOUTS_H

#include "raft_fsm/state.h"
#include "tests/simulation/world.h"

/* Starts releasing. */
void rollouts_begin(moment until);
void rollouts_open(void);
void rollouts_close(void);
/* Before any server applies an entry; and after the first one has. */
void rollouts_before(const struct state *state);
void rollouts_check(const struct state *state);
/* A deployment that is still running, or a surge replica that is left; for g_free, or NULL. */
char *rollouts_unsettled(const struct state *state);

#endif
