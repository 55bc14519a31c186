/* spread.h — how many replicas of one service each node and each zone has. The scheduler and a
 * rebalance rank nodes by the same rule, so that neither undoes the work of the other. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_SPREAD_H
#define BROOD_CONTROLPLANE_DECIDE_SPREAD_H

#include "raft_fsm/store/state.h"

/* The value of the label `zone`, borrowed. The nodes without one form the zone "". */
const char *node_zone(const struct node_record *node);

/* Both tables hold counts (GPOINTER_TO_SIZE), and borrow their keys from the state. */
struct spread {
    GHashTable *by_node; /* const struct node_record * */
    GHashTable *by_zone; /* the zone's name */
};

/* The node of replica_counted_node. NULL also if that is draining. */
const struct node_record *spread_node_of(const struct state *state,
                                         const struct child_record *replica);

/* Service name → struct spread, for one round of decisions. The state must not change until the
 * caller has unreferenced the table. */
GHashTable *spreads_new(void);
/* Borrowed from the table. The first call for a service costs O(nodes that have its replicas). */
struct spread *spreads_get(GHashTable *spreads, const struct state *state, const char *service);
/* Counts one replica more (1) or fewer (-1) on the node. */
void spread_add(struct spread *spread, const struct node_record *node, int step);

/* The replicas that are already on a node and in its zone. */
struct peers {
    size_t in_zone, on_node;
    uint32_t weight; /* of the node */
};
struct peers spread_peers(const struct spread *spread, const struct node_record *node);
/* Negative if `a` is the better place: it has fewer peers in its zone, or else fewer on its node
 * relative to the node's weight. 0 if neither is. */
int peers_compare(struct peers a, struct peers b);

#endif
