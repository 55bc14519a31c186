/* home_cluster.h — the cluster that the node belongs to: writes its id and era to the data
 * directory, and explains the refusals of another cluster. Loop thread only. */
#ifndef BROOD_AGENT_SESSION_HOME_CLUSTER_H
#define BROOD_AGENT_SESSION_HOME_CLUSTER_H

#include "agent/records/agent_identity.h"
#include "agent/session/session.h"

/* Borrows its arguments. `identity` is what the agent has found in `data_dir`. Pass the result to
 * g_free after the loop has ended. */
struct home_cluster *home_cluster_new(uv_loop_t *loop, const struct session *session,
                                      const char *data_dir, const struct identity *identity);
/* Writes the session's cluster and era in another thread, unless they are on disk. Call it at each
 * lease, which repeats a failed write. */
void home_cluster_write(struct home_cluster *cluster);
/* For g_free; NULL if no server of another cluster has responded since the last grant. */
char *home_cluster_describe_refusal(const struct home_cluster *cluster);
/* Logs that, unless it was logged recently. */
void home_cluster_log_refusal(struct home_cluster *cluster);

#endif
