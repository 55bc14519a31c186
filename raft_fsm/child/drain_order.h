/* drain_order.h — which children stay on a draining node until others have left it. Pure. */
#ifndef BROOD_RAFT_FSM_CHILD_DRAIN_ORDER_H
#define BROOD_RAFT_FSM_CHILD_DRAIN_ORDER_H

#include "raft_fsm/store/state.h"

/* Maps the name of each such child to that of a child that depends on it. If `causes`, a set of
 * names, is not NULL, only the waits that these children cause, directly or not, are included.
 * The table owns its strings, and the caller unrefs it. Cost: O(n log n) in the node's children. */
GHashTable *drain_order_new(const struct state *state, const char *node, GHashTable *causes);

#endif
