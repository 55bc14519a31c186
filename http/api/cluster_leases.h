/* cluster_leases.h — the parts of GET /v1/cluster and /metrics that come from the leader's view of
 * the leases. Call these with the read lock held, after http_thread_status. O(nodes). */
#ifndef BROOD_HTTP_API_CLUSTER_LEASES_H
#define BROOD_HTTP_API_CLUSTER_LEASES_H

#include "controlplane/decide/leases.h"
#include "raft_fsm/store/state.h"

struct http_thread;

/* Sets the lease settings, the maintenance window and the witnesses. The leader also sets
 * `lease_pending`, `lease_settled` and `tolerance`. */
void cluster_leases_describe(Brood__Cluster *cluster, struct http_thread *thread,
                             const struct state *state);
/* For message_free; NULL unless this server leads. */
Brood__Tolerance *cluster_leases_tolerance(struct http_thread *thread, const struct state *state);

/* The node's lease as this server knows it. Only the leader's result has any details. */
struct lease_status cluster_leases_status(struct http_thread *thread,
                                          const struct node_record *node);

#endif
