/* workloads.h — a workload: a name, and the revision that its children should run. Pure; the
 * state's lock guards it. docs/guides/services.md has the rules.
 *
 * A *single* workload has one child, of the same name, and ends with it. Any other is a *service*,
 * whose children are *replicas*: their spec has `service` set. The name inside a shared spec is the
 * workload's, so use child_unpack_spec. The record says what should run from the moment that a
 * release begins, and rollouts (raft_fsm/rollout/) bring the children there. */
#ifndef BROOD_RAFT_FSM_STORE_WORKLOADS_H
#define BROOD_RAFT_FSM_STORE_WORKLOADS_H

#include "raft_fsm/store/revision.h"

/* Immutable once stored, like the other records. */
struct workload {
    gatomicrefcount references;
    int converged; /* a cache, accessed atomically: see service_set_converged */
    struct revision *wanted;
    struct revision *last_good; /* the last earlier one that ran well, or NULL: see serving.h */
    uint64_t spec_index; /* when the wanted spec was stored; the number of its rollout, if any */
    uint64_t create_index, modify_index;
    bool ran_well; /* the wanted spec has */
    bool stopped;  /* by an operator, so that new children are stopped too */
    bool deployed; /* by a manifest, so a PUT cannot change it, and its removal can be undone */
    char name[];
};
DEFINE_RECORD_REF(workload_ref, struct workload)
/* Accepts NULL. */
void workload_unref(struct workload *workload);
/* Caches that a reader has found the replicas to match the service; the read lock suffices. The
 * state clears this whenever a replica, or a node of a per-node service, changes. Accepts NULL. */
void service_set_converged(const struct workload *service, bool converged);

/* These return NULL if there is none. The record is borrowed while the lock is held; inside a
 * command, it stays readable until that ends, even if it is replaced. */
const struct workload *state_workload(const struct state *state, const char *name);
/* The same, unless it is single. */
const struct workload *state_service(const struct state *state, const char *name);
/* The workload of a replica; NULL for another child. It is single while `count` is being removed.
 */
const struct workload *state_service_of(const struct state *state,
                                        const struct child_record *child);
/* The workload of any child but a surge replica of a single one. */
const struct workload *state_workload_of(const struct state *state,
                                         const struct child_record *child);
/* Sets the fault for a name that state_workload does not find. Returns false, like fault_set. */
bool state_no_workload(const struct state *state, const char *name, struct fault *fault);

/* Loops (walk.h) in the order of names, from the first after `after` (NULL: all). */
#define EACH_WORKLOAD(each, walk) EACH_RECORD(workload, each, walk)
#define EACH_SERVICE(each, state, after) EACH_WORKLOAD (each, walk_services(state, after))
struct record_walk walk_workloads(const struct state *state, const char *after);
struct record_walk walk_services(const struct state *state, const char *after);
/* Those whose wanted spec has this `application`. */
struct record_walk walk_workloads_of(const struct state *state, const char *application,
                                     const char *after);
size_t state_service_count(const struct state *state);

/* Whether the child is no replica of any kind, and is not being removed. Accepts NULL. */
bool child_is_single(const struct child_record *child);
/* Such a child of this name, or NULL. Borrowed. */
const struct child_record *state_single_child(const struct state *state, const char *name);
/* That child and the replicas, without surge replicas and those that are being removed. The array
 * borrows them, and the caller unrefs it. */
GPtrArray *workload_children(const struct state *state, const char *name);
/* Refuses to add or remove the `count` of a workload that is bound to its data, or to change it to
 * or from per_node: its children would get new names, which are not bound to that data. */
bool workload_check_keeps_data(const struct state *state, const char *name, int32_t count,
                               const char *field, struct fault *fault);
/* Whether the children have other names with one count than with the other. */
bool count_renames_children(int32_t from, int32_t to);
/* The replicas of a service in the order of names, from the first after `after` (NULL: all),
 * including surge replicas and those that are being removed, but not sleeping keys. Cost:
 * O(children whose name begins with "SERVICE-"). */
struct record_walk walk_replicas(const struct state *state, const char *service, const char *after);
/* The same, including keys that have fallen asleep in the current command (keys.h). */
struct record_walk walk_service_children(const struct state *state, const char *service,
                                         const char *after);
/* Whether the child is a replica beyond the service's count. */
bool replica_is_surplus(const struct state *state, const struct workload *service,
                        const struct child_record *replica);
/* Does its node run an earlier spec, or will it? */
bool replica_is_outdated(const struct workload *service, const struct child_record *replica);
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
    uint32_t unknown;                 /* replicas in that state */
    uint64_t state_bytes, file_bytes; /* of its keys */
};
/* Visits the replicas, unless they are workers, and the nodes for a per-node service. */
struct service_counts state_service_counts(const struct state *state,
                                           const struct workload *service);

#endif
