/* traffic.h — the proxy's metrics. Pure. */
#ifndef BROOD_PROXY_DECIDE_TRAFFIC_H
#define BROOD_PROXY_DECIDE_TRAFFIC_H

#include "proxy/decide/cause.h"
#include <stdint.h>

#define TRAFFIC_STATUSES 600
#define TRAFFIC_BUCKETS 8

/* Initially zero. The owner maintains the first line of members. */
struct traffic {
    uint64_t connections, held, streams, dropped_connections, connect_failures, failures[CAUSES];
    uint64_t responses[TRAFFIC_STATUSES], buckets[TRAFFIC_BUCKETS], count, total_ms;
};

/* Counts a response that began `delay_ms` after its request. */
void traffic_count_response(struct traffic *traffic, unsigned status, uint64_t delay_ms);
/* Whether a request that has ended in this way counts as an error of the program or the cluster. */
bool traffic_is_error(unsigned status, enum cause cause);
/* In Prometheus' text format, for g_free. */
char *traffic_format(const struct traffic *traffic);

#endif
