/* node_isolation.h — whether this node can isolate children (docs/design/isolation.md). */
#ifndef BROOD_AGENT_ISOLATION_NODE_ISOLATION_H
#define BROOD_AGENT_ISOLATION_NODE_ISOLATION_H

/* Returns why this agent cannot isolate children, as a static text; or NULL if it can. Any
 * thread. */
const char *node_isolation_obstacle(void);

#endif
