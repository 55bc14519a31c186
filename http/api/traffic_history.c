#include "http/api/traffic_history.h"
#include "lib/base/each.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"

/* Intervals are numbered from the beginning of the history. Interval N is stored at N modulo
 * TRAFFIC_INTERVALS. */
struct series {
    uint64_t create_index;
    uint64_t newest; /* the last interval that has been written; later slots are outdated */
    uint32_t requests[TRAFFIC_INTERVALS], errors[TRAFFIC_INTERVALS];
};

struct traffic_history {
    GMutex mutex;
    GHashTable *by_workload; /* struct series */
    uint64_t term, began_ms, now_ms;
};

struct traffic_history *traffic_history_new(void)
{
    struct traffic_history *history = g_new0(struct traffic_history, 1);
    g_mutex_init(&history->mutex);
    history->by_workload = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return history;
}

void traffic_history_free(struct traffic_history *history)
{
    g_hash_table_unref(history->by_workload);
    g_mutex_clear(&history->mutex);
    g_free(history);
}

static uint64_t current_interval(const struct traffic_history *history)
{
    return (history->now_ms - history->began_ms) / TRAFFIC_INTERVAL_MS;
}

static uint64_t oldest_interval(const struct traffic_history *history)
{
    return MAX(current_interval(history) + 1, TRAFFIC_INTERVALS) - TRAFFIC_INTERVALS;
}

static gboolean has_expired(void *name, void *value, void *history)
{
    (void)name;
    const struct series *series = value;
    return series->newest < oldest_interval(history);
}

void traffic_history_advance(struct traffic_history *history, uint64_t term, uint64_t now_ms)
{
    LOCK_SCOPE(&history->mutex);
    /* Another thread may have seen a later term or time already. */
    if (term > history->term) {
        g_hash_table_remove_all(history->by_workload);
        history->term = term;
        history->began_ms = history->now_ms = now_ms;
    }
    uint64_t before = current_interval(history);
    history->now_ms = MAX(history->now_ms, now_ms);
    if (current_interval(history) != before)
        g_hash_table_foreach_remove(history->by_workload, has_expired, history);
}

static void add_saturated(uint32_t *total, uint32_t count)
{
    *total += MIN(count, UINT32_MAX - *total);
}

void traffic_history_add(struct traffic_history *history, uint64_t create_index,
                         const Brood__RouteTraffic *counts)
{
    LOCK_SCOPE(&history->mutex);
    uint64_t current = current_interval(history);
    struct series *series = g_hash_table_lookup(history->by_workload, counts->workload);
    if (series == NULL && g_hash_table_size(history->by_workload) == TRAFFIC_WORKLOADS) return;
    if (series == NULL || series->create_index != create_index) {
        series = g_new(struct series, 1);
        *series = (struct series){.create_index = create_index, .newest = current};
        g_hash_table_insert(history->by_workload, g_strdup(counts->workload), series);
    }
    while (series->newest < current) {
        series->newest++;
        series->requests[series->newest % TRAFFIC_INTERVALS] = 0;
        series->errors[series->newest % TRAFFIC_INTERVALS] = 0;
    }
    add_saturated(&series->requests[current % TRAFFIC_INTERVALS], counts->requests);
    add_saturated(&series->errors[current % TRAFFIC_INTERVALS],
                  MIN(counts->errors, counts->requests));
}

Brood__Traffic *traffic_history_sum(struct traffic_history *history, uint64_t date_ms,
                                    traffic_filter *filter, void *data)
{
    LOCK_SCOPE(&history->mutex);
    uint64_t oldest = oldest_interval(history);
    uint64_t age_ms = history->now_ms - history->began_ms - oldest * TRAFFIC_INTERVAL_MS;
    Brood__Traffic *sum = message_new(&brood__traffic__descriptor);
    sum->start_at = date_ms - MIN(age_ms, date_ms);
    sum->interval_ms = TRAFFIC_INTERVAL_MS;
    sum->n_requests = sum->n_errors = (size_t)(current_interval(history) - oldest + 1);
    sum->requests = g_new0(uint32_t, sum->n_requests);
    sum->errors = g_new0(uint32_t, sum->n_errors);
    EACH_HASH_KEY (const char, workload, history->by_workload) {
        const struct series *series = g_hash_table_lookup(history->by_workload, workload);
        if (!filter(workload, series->create_index, data)) continue;
        for (uint64_t i = oldest; i <= series->newest; i++) {
            add_saturated(&sum->requests[i - oldest], series->requests[i % TRAFFIC_INTERVALS]);
            add_saturated(&sum->errors[i - oldest], series->errors[i % TRAFFIC_INTERVALS]);
        }
    }
    return sum;
}
