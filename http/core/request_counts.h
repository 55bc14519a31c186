/* request_counts.h — what an HTTP thread counts. Written by the thread alone, read by any. */
#ifndef BROOD_HTTP_CORE_REQUEST_COUNTS_H
#define BROOD_HTTP_CORE_REQUEST_COUNTS_H

#include "http/core/routing.h"
#include <stdint.h>

#define DURATION_BUCKETS 12
/* The upper bounds of the buckets in `durations`. */
extern const uint64_t request_bounds_us[DURATION_BUCKETS];

struct request_counts {
    _Atomic uint64_t responses[ROUTES_MAX][6]; /* by route and by status class, 1xx … 5xx */
    _Atomic uint64_t durations[DURATION_BUCKETS + 1];
    _Atomic uint64_t duration_sum_us;
    _Atomic uint64_t waiting; /* at this moment: blocking queries, operations, streams */
};

/* `route` NULL: none was found. A request that waited for an event or streamed has no duration
 * worth counting: UINT64_MAX. */
void request_counts_add(struct request_counts *counts, const struct route_list *routes,
                        const struct route *route, unsigned status, uint64_t duration_us);
/* Publishes `waiting`. */
void request_counts_set_waiting(struct request_counts *counts, uint64_t waiting);

#endif
