/* canary_checks.h — the limits on a revision that is not known to work
 * (docs/reference/rollouts.md):
 *
 * - without a promotion, it reaches no more names than `canary`, and the rollout does not succeed;
 * - after two nodes were lost under it, the rollout pauses, and it reaches no further node;
 * - a rollout that has started it succeeds only if a replica has passed.
 *
 * The checks keep their own account of what each rollout has touched. */
#ifndef BROOD_SIMULATION_CANARY_CHECKS_H
#define BROOD_SIMULATION_CANARY_CHECKS_H

#include "raft_fsm/store/state.h"

void canary_checks_open(void);
void canary_checks_close(void);
/* Called after the first server has applied an entry. A violation goes to world_fail. */
void canary_checks_applied(const struct state *state, const Brood__Command *command);

#endif
