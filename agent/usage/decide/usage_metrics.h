/* usage_metrics.h — resource usage in Prometheus' text format. Pure. */
#ifndef BROOD_AGENT_USAGE_DECIDE_USAGE_METRICS_H
#define BROOD_AGENT_USAGE_DECIDE_USAGE_METRICS_H

#include "agent/usage/decide/usage_table.h"

/* The metrics of the node and of `children` (struct usage_child), for g_free. A value that is not
 * known has no line. Workers are summed by service, and also listed singly with `each_worker`. */
char *usage_metrics_format(const struct usage_table *table, const GArray *children,
                           bool each_worker, uint64_t now_ms);

#endif
