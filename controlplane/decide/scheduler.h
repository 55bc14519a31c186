/* scheduler.h — chooses the best node for a child, or explains why none fits. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_SCHEDULER_H
#define BROOD_CONTROLPLANE_DECIDE_SCHEDULER_H

#include "raft_fsm/store/state.h"

/* The nodes as one round of decisions sees them: counts grow with each choice, so that many
 * children decided together are spread as if they had come one by one. Borrows the state, which
 * must not change meanwhile. Making one costs O(nodes), and a choice at most that.
 * The replicas of a service are counted once, at the first choice for one of them. */
struct scheduler;
struct scheduler *scheduler_new(const struct state *state);
/* Announces about how many choices will follow. If they are many, the scheduler sorts the nodes
 * before the first one; otherwise, with thousands of nodes, a round would spend all its time on the
 * first few. It changes no result. */
void scheduler_expect(struct scheduler *scheduler, size_t choices);
void scheduler_free(struct scheduler *scheduler);

/* Chooses in this order: the target of a move; never where the child is moved away from, unless
 * nothing else fits; a node without a condition; where it failed least recently (penalties.h);
 * where it ran last (not on a ring); most of placement.prefer; for a replica with the strategy
 * `spread`, the fewest peers (spread.h); memory for its sidecars; what the strategy says (see
 * spec.proto; counts are divided by the nodes' weights); first by name. A replica of a per-node
 * service gets its own node or none, as does a child that is bound to its data, and a sidecar that
 * of its target. Only nodes that fit are considered (fit.h). NULL when no node fits; `reason` (size
 * at least 256) then counts the nodes refused per reason. The child must live as long as the
 * scheduler. */
const struct node_record *scheduler_choose(struct scheduler *scheduler,
                                           const struct child_record *child, char *reason,
                                           size_t reason_size);

/* Reports the node that scheduler_choose would choose now, and why it rejects the others, without
 * recording a choice. The caller frees the result with message_free. */
Brood__Placing *scheduler_explain(struct scheduler *scheduler, const struct child_record *child);

/* A node's score for a name under the ring strategy. The highest score wins. */
double scheduler_ring_score(const char *name, const struct node_record *node);
/* How many of placement.prefer hold on the node; `spec` NULL: 0. */
unsigned scheduler_preferred(const struct node_record *node, const Brood__ChildSpec *spec);

#endif
