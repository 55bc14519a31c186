/* convergence.h — the general rule of health: a difference between what is desired and what is
 * observed is a problem once it has outlasted the time that the spec allows. These functions know
 * no causes; problems.c adds those. Times are steady times in milliseconds. Pure; the caller holds
 * the state's read lock. */
#ifndef BROOD_CONTROLPLANE_DECIDE_CONVERGENCE_H
#define BROOD_CONTROLPLANE_DECIDE_CONVERGENCE_H

#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/workloads.h"

/* Added to the limits of a spec, for brood's own work: placing, reporting and elections. */
#define CONVERGENCE_GRACE_MS 30000
/* For downloads, and other steps that no spec limits. */
#define CONVERGENCE_UNSPECIFIED_MS 300000
#define CONVERGENCE_DELAY_MS 900000

/* The child's difference if that is overdue, or else DRIFT_NONE. */
enum drift convergence_of_child(const struct state *state, const struct child_record *child,
                                uint64_t now_ms);
/* Whether the child has waited for CONVERGENCE_DELAY_MS, for its own stop or for another child, and
 * no spec limits that wait. */
bool convergence_is_delayed(const struct state *state, const struct child_record *child,
                            uint64_t now_ms);

enum service_drift {
    SERVICE_CONVERGED,
    SERVICE_MIXED,      /* it has outdated or surplus replicas */
    SERVICE_INCOMPLETE, /* a replica does not exist, or a per-node service has no node */
    SERVICE_ON_ONE_NODE /* all replicas share a node, although another one fits */
};
/* Compares the set of replicas with the service; each replica is evaluated as a child. Cost: O(1)
 * if the service had converged at the last call and has not changed since, or else O(replicas). */
enum service_drift convergence_of_service(const struct state *state,
                                          const struct workload *service);

/* What the leader knows about a follower's log. Its times are those of the leader's boot clock. */
struct log_progress {
    uint64_t stored;      /* the Raft index of its last entry; 0: unknown */
    uint64_t missed;      /* the end of the log at the election, or when it was last unreachable */
    uint64_t advanced_ms; /* when it last stored an entry, lacked none, or was unreachable */
    bool catching_up;     /* it has not stored `missed` yet */
};
/* `last` is the Raft index of the leader's last entry. */
void log_progress_update(struct log_progress *log, bool reachable, uint64_t stored, uint64_t last,
                         uint64_t now_ms);

/* A node's difference: UNKNOWN if it is silent, FAILING if it is lost, and STOPPING if its drain or
 * shutdown has made no progress for longer than its children's specs explain. */
enum drift convergence_of_node(const struct state *state, const struct node_record *node,
                               uint64_t now_ms);

/* What the server should have done by now, as a static phrase; NULL if it has converged.
 * `stalled_ms` is how long it has lacked log entries without storing any. */
const char *convergence_of_server(const Brood__ServerRecord *server, bool votes,
                                  uint64_t stalled_ms, uint64_t now_ms);

#endif
