/* command_weight.h — estimates how many records a command visits or changes, so that a batch of
 * commands can be applied in one short turn of the loop. A small command can weigh thousands. Pure.
 */
#ifndef BROOD_CONTROLPLANE_DECIDE_COMMAND_WEIGHT_H
#define BROOD_CONTROLPLANE_DECIDE_COMMAND_WEIGHT_H

#include "raft_fsm/store/state.h"

/* Returns the weight if the command alone shows it, and otherwise 0. Any thread. */
size_t command_own_weight(const Brood__Command *command);
/* Returns the weight in this state, which is at least 1. Cost: O(entries of the command). */
size_t command_weight(const struct state *state, const Brood__Command *command);

#endif
