/* lease_planner.h — moves the lease parameters, one version at a time, towards the cluster's
 * settings and the best set of witnesses. Pure; `now_ms` is CLOCK_BOOTTIME, `steady_ms` the steady
 * time.
 *
 * A silent node may hold older parameters, so a change has two steps, as in Raft's joint consensus
 * (Ongaro 2014, section 4.3). The first adds to the parameters: it names `next_witnesses` beside
 * the current set, and keeps the former durations in `longest`. The second drops the old parts,
 * once every node that may hold a lease has applied the first. Until they have also applied the
 * second, nodes still depend on a witness that it has dropped; `handing_over` is set until then. */
#ifndef BROOD_CONTROLPLANE_DECIDE_LEASE_PLANNER_H
#define BROOD_CONTROLPLANE_DECIDE_LEASE_PLANNER_H

#include "controlplane/decide/leases.h"

/* A plain value; a new leader starts with a zeroed one. */
struct lease_planner {
    bool idle; /* nothing is left to do. The caller clears it when a node or a setting changes */
    uint64_t alone_since_ms; /* since when there has been a single candidate; 0: there is not */
};

/* The parameters to propose with PutCluster, for message_free; NULL if none. The caller adds a
 * `request_key` if they have none. `leases` must be configured with `state`. O(nodes) unless the
 * planner is idle. */
Brood__LeaseParameters *lease_planner_tick(struct lease_planner *planner, const struct state *state,
                                           const struct leases *leases, uint64_t now_ms,
                                           uint64_t steady_ms);

/* Whether the state's parameters have the lease, the outage limit, the maintenance window and the
 * node networks of its settings. */
bool parameters_follow_settings(const struct state *state, uint64_t steady_ms);
/* Whether the planner will propose nothing more until a setting or a node changes. O(nodes). */
bool parameters_are_final(const struct state *state, uint64_t steady_ms);
/* Whether a draining or leaving node should stay up, because other nodes would still need it as a
 * witness if an outage began now. False if no node can take over. O(nodes). */
bool parameters_await_handover(const struct state *state, const char *node);

#endif
