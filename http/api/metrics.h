/* metrics.h — what an HTTP thread counts. Written by the thread alone, read by any. */
#ifndef BROOD_HTTP_API_METRICS_H
#define BROOD_HTTP_API_METRICS_H

#include "http/routes.h"
#include <stdint.h>

#define METRICS_BUCKETS 12

struct metrics {
    uint64_t responses[ROUTES_MAX][6]; /* by route and by status class, 1xx … 5xx */
    uint64_t durations[METRICS_BUCKETS + 1];
    uint64_t duration_sum_us;
    uint64_t waiting; /* requests that wait at this moment: blocking queries, operations, streams */
};

/* `route` NULL: none was found. A request that waited for an event or streamed has no duration
 * worth counting: UINT64_MAX. */
void metrics_count(struct metrics *metrics, const struct route *route, unsigned status,
                   uint64_t duration_us);
void metrics_set_waiting(struct metrics *metrics, uint64_t waiting);

#endif
