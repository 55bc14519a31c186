/* node_isolation.h — whether this node can isolate children (docs/design/isolation.md). */
#ifndef BROOD_AGENT_ISOLATION_NODE_ISOLATION_H
#define BROOD_AGENT_ISOLATION_NODE_ISOLATION_H

/* Returns why this agent cannot isolate children, as a static text; or NULL if it can. Any
 * thread. */
const char *node_isolation_obstacle(void);
/* Whether the data directories of the children of the agent at `data_dir` have quotas. Any thread.
 */
bool node_has_quotas(const char *data_dir);

#endif
