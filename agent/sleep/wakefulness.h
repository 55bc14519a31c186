/* wakefulness.h — says in words what keeps the workers of this node awake. Loop thread only. */
#ifndef BROOD_AGENT_SLEEP_WAKEFULNESS_H
#define BROOD_AGENT_SLEEP_WAKEFULNESS_H

#include "agent/life/decide/manager.h"
#include "lib/model/schema/api.pb-c.h"

/* Of one service on one node. Naming a worker costs a write on all servers. */
#define WAKEFULNESS_HOLDERS_MAX 10

/* Sets `kept_awake_by` or `sleeps_in_ms`, unless the child is not a running worker. */
void wakefulness_describe(const struct manager *manager, Brood__ChildUsage *usage);
/* Calls `name_holder` for the first workers of the service that cannot give way, with a text for
 * ChildStatus.exceeded_limit. It visits all children of the node. */
void wakefulness_name_holders(const struct manager *manager, const char *service,
                              void (*name_holder)(const char *name, const char *text, void *data),
                              void *data);

#endif
