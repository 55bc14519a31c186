/* bad_nodes.h — decides which nodes temporarily receive no new children: those on which several
 * children recently failed that now run well elsewhere. These children must belong to more than one
 * supervisor, unless only one supervisor has children. It also re-enables the nodes that were set
 * aside for repeated losses (raft_fsm/store/flapping.h). Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H
#define BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H

#include "raft_fsm/store/state.h"

#define BAD_NODE_CHILDREN 3     /* a node is bad when this many children failed there, */
#define BAD_NODE_POINTS 8       /* each with this many points (penalties.h), */
#define BAD_NODE_PROOF_MS 10000 /* and each runs well elsewhere this much later */
#define GOOD_NODE_POINTS 16     /* it is taken back below this total */

/* Appends commands (commands.h). `at_ms` is steady time. If more than half of the ready nodes
 * look bad, the cause is probably elsewhere, and none is set aside. Cost: O(nodes + penalties). */
void bad_nodes_evaluate(const struct state *state, uint64_t at_ms, GPtrArray *commands);

#endif
