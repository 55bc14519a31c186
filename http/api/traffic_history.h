/* traffic_history.h — the requests that the proxies have reported to the leader in the last hour
 * (docs/design/proxy.md#traffic). It is neither replicated nor stored. It reads no clock. Any
 * thread; take the state's lock first. */
#ifndef BROOD_HTTP_API_TRAFFIC_HISTORY_H
#define BROOD_HTTP_API_TRAFFIC_HISTORY_H

#include "lib/model/schema/api.pb-c.h"

#define TRAFFIC_INTERVAL_MS 10000
#define TRAFFIC_INTERVALS 360
/* Bounds the memory (12 MB), and the time for which a sum holds the state's lock. */
#define TRAFFIC_WORKLOADS 4096

struct traffic_history;
struct traffic_history *traffic_history_new(void);
void traffic_history_free(struct traffic_history *history);

/* Sets the current time, on a clock that never goes back, for the two functions below. Another
 * Raft `term` discards the history, because other leaders may have taken reports meanwhile. */
void traffic_history_advance(struct traffic_history *history, uint64_t term, uint64_t now_ms);
/* Adds to the current interval. `create_index` tells the workload from earlier ones of its name,
 * whose counts are discarded. Workloads beyond TRAFFIC_WORKLOADS are not counted. */
void traffic_history_add(struct traffic_history *history, uint64_t create_index,
                         const Brood__RouteTraffic *counts);

typedef bool traffic_filter(const char *workload, uint64_t create_index, void *data);
/* Returns the sums over the workloads that `filter` accepts, for message_free. `date_ms` is the
 * current time of day. The cost is linear in the workloads that had requests in the last hour. */
Brood__Traffic *traffic_history_sum(struct traffic_history *history, uint64_t date_ms,
                                    traffic_filter *filter, void *data);

#endif
