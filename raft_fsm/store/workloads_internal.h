/* workloads_internal.h — how workloads are stored and changed. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_STORE_WORKLOADS_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_WORKLOADS_INTERNAL_H

#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"

/* The sets hold the names inside the records. */
struct workloads {
    struct name_set *all; /* owns them; shared with snapshots */
    struct name_set *services, *per_node;
    struct name_set *downloaded; /* see revision_is_downloaded_ahead */
    GHashTable *by_supervisor;   /* name → name_set, which is never empty */
    GPtrArray *retired;          /* those that the current command has replaced */
    GHashTable *replica_counts;  /* see replica_counts.h */
    GTree *touched_nodes;        /* names of the nodes that per_node_review has to look at */
};
struct workloads *workloads_new(void);
void workloads_free(struct workloads *workloads);
/* Reads one of those sets, or a copy. The set of a walk may be NULL. */
const struct workload *workload_set_get(const struct name_set *set, const char *name);
struct record_walk workload_set_walk(const struct name_set *set, const char *after);

/* The caller sets `wanted`. */
struct workload *workload_new(const char *name);
struct workload *workload_copy(const struct workload *workload);
/* Returns a reference to a revision with these contents, which shares what it can with those of
 * `workload`, or else with `like`. Both may be NULL. Its `release` is 0 if the spec is new. */
struct revision *workload_revise(const struct workload *workload, const struct spec *spec,
                                 int32_t count, const Brood__EntryRule *rule,
                                 const struct revision *like);
/* As the functions of state_internal.h for other records. Only a service has events of its own.
 * Removing a workload leaves its children to the caller. */
void state_store_workload(struct state *state, struct workload *next, const char *type);
void state_load_workload(struct state *state, struct workload *workload);
void state_remove_workload(struct state *state, const char *name);
/* Visits the children that a spec and a count call for, in the order in which they are rolled
 * out. `child` is whichever child has that name, or NULL; `name` is valid during the call. Stops
 * and returns false if `visit` does. */
typedef bool (*wanted_visitor)(const char *name, const struct child_record *child, void *data);
bool children_each_wanted(const struct state *state, const char *workload, const struct spec *spec,
                          int32_t count, wanted_visitor visit, void *data);
/* Does it have a replica that is not being removed? */
bool workload_has_replicas(const struct state *state, const char *name);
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
