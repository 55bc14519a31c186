/* services_internal.h — how services are stored and changed. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_STORE_SERVICES_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_SERVICES_INTERNAL_H

#include "raft_fsm/store/services.h"
#include "raft_fsm/store/state_internal.h"

struct services {
    GHashTable *replica_counts; /* see replica_counts.h */
    GTree *all;                 /* name → record, which it owns */
    GTree *per_node;            /* those of them with COUNT_PER_NODE */
    GTree *touched_nodes;       /* names of the nodes that per_node_review has to look at */
};
struct services *services_new(void);
void services_free(struct services *services);

/* Takes ownership of the reference to the template, whose `service` is set. */
struct service_record *service_record_new(struct spec *spec);
struct service_record *service_copy(const struct service_record *service);

/* As the functions of state_internal.h for other records. Removing a service leaves its replicas to
 * the caller. */
void state_store_service(struct state *state, struct service_record *next, const char *type);
void state_load_service(struct state *state, struct service_record *service);
void state_remove_service(struct state *state, const char *name);

/* Visits the replicas that a template and a count call for, in the order in which they are rolled
 * out. `child` is whichever child has that name, or NULL; `name` is valid during the call. Stops
 * and returns false if `visit` does. */
typedef bool (*wanted_visitor)(const char *name, const struct child_record *child, void *data);
bool replicas_each_wanted(const struct state *state, const struct spec *spec, int32_t count,
                          wanted_visitor visit, void *data);
/* Is the child a replica of that service, other than a surge replica? */
bool child_is_replica_of(const struct child_record *child, const char *service);

/* ---- per-node services */
/* Should the node have a replica of a per-node service with this template? */
bool per_node_wants(const struct state *state, const Brood__ChildSpec *spec,
                    const struct node_record *node);
/* The node for which a per-node service has a replica of this name, or NULL. Borrowed. */
const char *per_node_node_of(const struct state *state, const char *service, const char *replica);
/* The part of per_node_wants that does not depend on the template. Accepts a NULL node. */
bool node_keeps_replica(const struct state *state, const char *service,
                        const struct node_record *node);
/* Whether the replica's node has its present spec, or need not get it. */
bool replica_has_its_spec(const struct child_record *replica);

#endif
