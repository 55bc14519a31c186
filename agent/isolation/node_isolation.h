/* node_isolation.h — the agent's part of isolation that concerns the whole node: it tells the
 * servers what the node can do, and tells the gateways the addresses of all nodes
 * (docs/design/isolation.md). Loop thread only. */
#ifndef BROOD_AGENT_ISOLATION_NODE_ISOLATION_H
#define BROOD_AGENT_ISOLATION_NODE_ISOLATION_H

#include "lib/model/schema/agent.pb-c.h"
#include <uv.h>

/* Returns why this agent cannot isolate children, as a static text; or NULL if it can. Any
 * thread. */
const char *node_isolation_obstacle(void);
/* Sets `isolation_obstacle` and `ip_addresses`. `address` must be set already. */
void node_isolation_describe(Brood__AgentRegistration *registration);

struct node_isolation;
/* Copies `data_dir`, which is the agent's. */
struct node_isolation *node_isolation_open(uv_loop_t *loop, const char *data_dir);
/* Accepts NULL. */
void node_isolation_close(struct node_isolation *isolation);
/* Writes the NODE_ADDRESSES_FILE in another thread if the grant has new addresses, or if the last
 * write has failed. */
void node_isolation_record_grant(struct node_isolation *isolation, const Brood__LeaseGrant *grant);

#endif
