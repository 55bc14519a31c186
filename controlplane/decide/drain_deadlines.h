/* drain_deadlines.h — notices when the deadline of a drain leaves a replica no more time to wait
 * for its availability budget. It keeps no state, so an election changes nothing. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_DRAIN_DEADLINES_H
#define BROOD_CONTROLPLANE_DECIDE_DRAIN_DEADLINES_H

#include "raft_fsm/store/state.h"

/* Appends a command (commands.h) for each node that has such a replica. `at_ms` is steady time.
 * Cost: O(waiting moves). */
void drain_deadlines_tick(const struct state *state, uint64_t at_ms, GPtrArray *commands);

#endif
