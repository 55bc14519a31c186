/* bad_nodes.h — decides each node's condition, from its renewals (leases.h), its losses
 * (raft_fsm/store/penalties.h), and the children that failed there but run well elsewhere. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H
#define BROOD_CONTROLPLANE_DECIDE_BAD_NODES_H

#include "controlplane/decide/leases.h"

#define BAD_NODE_CHILDREN 3     /* a node is bad when this many children failed there, */
#define BAD_NODE_POINTS 8       /* each with this many points (penalties.h), */
#define BAD_NODE_PROOF_MS 10000 /* and each runs well elsewhere this much later */
#define GOOD_NODE_POINTS 16     /* the condition ends below this total */

/* Appends commands (commands.h). `at_ms` is steady time. If more than half of the ready nodes
 * look bad, the cause is probably elsewhere, and none gets CHILDREN_FAIL. Cost: O(nodes +
 * penalties). */
void bad_nodes_evaluate(const struct state *state, const struct leases *leases, uint64_t at_ms,
                        GPtrArray *commands);
/* Whether the node is broken, most nodes are not, and one of its children could run on a healthy
 * node. Otherwise the fence would stop children for nothing. The committed condition also proves
 * that it is not the leader that cannot write. O(1) unless the node is broken. */
bool bad_node_may_fail_over(const struct state *state, const struct node_record *node);

#endif
