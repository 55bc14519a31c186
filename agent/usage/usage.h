/* usage.h — samples the resource usage of the node and its children every USAGE_PERIOD_MS, in
 * another thread, and reports the latest samples without any I/O. Loop thread only. */
#ifndef BROOD_AGENT_USAGE_USAGE_H
#define BROOD_AGENT_USAGE_USAGE_H

#include "agent/life/decide/manager.h"
#include "lib/model/schema/api.pb-c.h"
#include <uv.h>

struct usage;
/* Borrows `node`, the node's name, and `manager`. */
struct usage *usage_open(uv_loop_t *loop, const char *node, const struct manager *manager);
/* Does not wait for a sample in progress. The loop must run once more to free it. Accepts NULL. */
void usage_close(struct usage *usage);

/* Begins to sample; call it once. `cgroup` is as in struct process_owner, and is
 * copied. */
void usage_start(struct usage *usage, const char *cgroup);

/* The usage of the node and its children; if `name` is not NULL, of that child only. For
 * message_free. */
Brood__Usage *usage_report(struct usage *usage, const char *name, bool with_history);
/* The same in Prometheus' text format, for g_free. `each_worker` is as in usage_metrics.h. */
char *usage_metrics(struct usage *usage, bool each_worker);

#endif
