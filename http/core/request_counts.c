#include "http/core/request_counts.h"
#include <stdatomic.h>

#include <glib.h>

const uint64_t request_bounds_us[DURATION_BUCKETS] = {50,   100,   250,   500,    1000,    2500,
                                                      5000, 10000, 50000, 250000, 1000000, 5000000};

/* The thread alone writes its counters; others may read at any time. */
static void add(_Atomic uint64_t *counter, uint64_t amount)
{
    uint64_t count = atomic_load_explicit(counter, memory_order_relaxed);
    atomic_store_explicit(counter, count + amount, memory_order_relaxed);
}

void request_counts_add(struct request_counts *counts, const struct route_list *routes,
                        const struct route *route, unsigned status, uint64_t duration_us)
{
    size_t row = route == NULL ? ROUTES_MAX - 1 : (size_t)(route - routes->rows);
    size_t bucket = 0;

    add(&counts->responses[row][MIN(status / 100, 5)], 1);
    if (duration_us == UINT64_MAX) return;
    while (bucket < DURATION_BUCKETS && duration_us > request_bounds_us[bucket])
        bucket++;
    add(&counts->durations[bucket], 1);
    add(&counts->duration_sum_us, duration_us);
}

void request_counts_set_waiting(struct request_counts *counts, uint64_t waiting)
{
    atomic_store_explicit(&counts->waiting, waiting, memory_order_relaxed);
}
