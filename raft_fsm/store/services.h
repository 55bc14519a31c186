/* services.h — services: a template, a number of replicas and an update policy.
 * docs/guides/services.md has the rules. Pure; the state's lock guards it.
 *
 * A replica is a child whose spec has `service` set. It shares that spec with the service, so the
 * name inside the spec is the service's: use child_unpack_spec. The service's record says what
 * should run, and rollouts (raft_fsm/rollout/) bring the replicas there. */
#ifndef BROOD_RAFT_FSM_STORE_SERVICES_H
#define BROOD_RAFT_FSM_STORE_SERVICES_H

#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/state.h"

/* Immutable once stored, like the other records. */
struct service_record {
    gatomicrefcount references;
    const char *name;  /* inside `spec` */
    struct spec *spec; /* the template of the newest revision */
    uint64_t revision; /* from 1 */
    struct lineage lineage;
    int32_t count;               /* or COUNT_PER_NODE, COUNT_ON_DEMAND */
    Brood__UpdatePolicy *update; /* NULL: its manifest has none */
    bool start_first;
    bool keep_count; /* its manifest leaves the count to scaling */
    bool stopped;    /* by an operator, so that new replicas are stopped too */
    uint64_t create_index, modify_index;
    int converged; /* a cache, accessed atomically: see service_set_converged */
};
DEFINE_RECORD_REF(service_ref, struct service_record)
/* Accepts NULL. */
void service_unref(struct service_record *service);
/* Caches that a reader has found the replicas to match the service; the read lock suffices. The
 * state clears this whenever a replica, or a node of a per-node service, changes. Accepts NULL. */
void service_set_converged(const struct service_record *service, bool converged);

/* Borrowed until the state changes; NULL if there is none. */
const struct service_record *state_service(const struct state *state, const char *name);
/* The service of a replica; NULL for another child, and once the service has been removed. */
const struct service_record *state_service_of(const struct state *state,
                                              const struct child_record *child);
/* A loop (walk.h) in the order of names, from the first after `after` (NULL: all). */
#define EACH_SERVICE(service, state, after)                                                        \
    EACH_RECORD(service_record, service, walk_services(state, after))
struct record_walk walk_services(const struct state *state, const char *after);
size_t state_service_count(const struct state *state);

/* The replicas of a service in the order of names, from the first after `after` (NULL: all),
 * including surge replicas and those that are being removed, but not sleeping workers. Cost:
 * O(children whose name begins with "SERVICE-"). */
struct record_walk walk_replicas(const struct state *state, const char *service, const char *after);
/* The same, including workers that have fallen asleep in the current command (keys.h). */
struct record_walk walk_service_children(const struct state *state, const char *service,
                                         const char *after);
/* Whether the child is a replica beyond the service's count. */
bool replica_is_surplus(const struct state *state, const struct service_record *service,
                        const struct child_record *replica);
/* Does its node run an earlier revision, or will it? */
bool replica_is_outdated(const struct service_record *service, const struct child_record *replica);
/* Whether it is a member of a fixed set: a replica that is bound to its data, so that no other
 * replica can take its place. See docs/guides/services.md#members. */
bool child_is_member(const struct child_record *child);
/* Whether it is a per-node replica that is removed when its node is drained or lost. */
bool replica_leaves_with_node(const struct child_record *child);
/* Whether it is a worker that is starting or stopping, as some always are in a healthy service. */
bool worker_is_in_transit(const struct child_record *child);

/* See the fields of the same names of Service in api.proto. */
struct service_counts {
    uint32_t count, replicas, ready, outdated, surplus, sleeping;
    uint32_t unknown; /* replicas in that state */
    uint64_t state_bytes;
};
/* Visits the replicas, unless they are workers, and the nodes for a per-node service. */
struct service_counts state_service_counts(const struct state *state,
                                           const struct service_record *service);
/* workload_describe for a service record. */
Brood__Service *service_describe(const struct state *state, const struct service_record *service);

#endif
