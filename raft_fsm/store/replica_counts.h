/* replica_counts.h — counts of each service's replicas or awake workers, so that neither a
 * placement nor a description of the service has to visit them. Not stored in snapshots. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_REPLICA_COUNTS_H
#define BROOD_RAFT_FSM_STORE_REPLICA_COUNTS_H

#include "raft_fsm/store/workloads.h"

/* The name of the node on which a replica counts for placement: the target of its move, or else its
 * own. NULL for a surge replica, one that has no node, and one that is to stay stopped. */
const char *replica_counted_node(const struct child_record *replica);
/* Node name → the number (GPOINTER_TO_SIZE, never 0) of the service's replicas that count there, in
 * no defined order. May be NULL if there are none. Borrowed until the state changes. */
GHashTable *state_replicas_by_node(const struct state *state, const char *service);

/* These leave out surge replicas, and those that are being removed. */
struct replica_totals {
    uint32_t replicas, ready, unknown;
    uint32_t workers, workers_in_transit;
    uint32_t outdated; /* see replica_is_outdated */
};
/* Cost: O(specs that its replicas have). */
struct replica_totals state_replica_totals(const struct state *state,
                                           const struct workload *service);

/* ---- Maintenance, private to raft_fsm/store/. */
/* An empty table of counts, for g_hash_table_unref. */
GHashTable *replica_counts_new(void);
/* Counts `next`, which stays borrowed, in place of `old`. Either may be NULL. */
void replica_counts_update(GHashTable *counts, const struct child_record *old,
                           const struct child_record *next);
/* Whether the state's counts agree with its children. Cost: O(children). */
bool replica_counts_are_current(const struct state *state);

#endif
