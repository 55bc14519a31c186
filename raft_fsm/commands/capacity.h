/* capacity.h — how much of each cluster-wide limit is in use. Pure. */
#ifndef BROOD_RAFT_FSM_COMMANDS_CAPACITY_H
#define BROOD_RAFT_FSM_COMMANDS_CAPACITY_H

#include "raft_fsm/store/state.h"

/* "812 of 1000 applications, …" for each limit that is at least 80 % used. For g_free; NULL if
 * there is none. Cost: O(active rollouts). */
char *capacity_describe_shortage(const struct state *state);

#endif
