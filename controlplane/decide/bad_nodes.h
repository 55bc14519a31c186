/* bad_nodes.h — which nodes are given no children for a while: those where several children failed
 * lately that run well elsewhere, and those whose agent hangs. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H
#define BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H

#include "controlplane/decide/leases.h"
#include "raft_fsm/state.h"

#define BAD_NODE_CHILDREN 3     /* so many different ones */
#define BAD_NODE_POINTS 8       /* each with at least so many points (penalties.h) */
#define BAD_NODE_PROOF_MS 10000 /* and running elsewhere, uncrashed, so long after */
#define HANGING_NODE_MS 3000    /* an agent whose main loop has not come round for so long */
#define GOOD_NODE_POINTS 16     /* below so many in all, it is taken back */

/* Appends the commands (to be freed with brood__command__free_unpacked). `leases`: what the agents
 * say of themselves; NULL: nothing. `at_ms` is the state's kind of time. What fails on more than
 * half of the ready nodes is not their fault: then none is set aside for it. Cost: O(nodes), and
 * what has failed lately. */
void bad_nodes_judge(const struct state *state, const struct leases *leases, uint64_t at_ms,
                     GPtrArray *commands);

#endif
