#include "http/core/refusal_counts.h"
#include "lib/base/lock_scope.h"

struct entry {
    uint64_t create_index; /* distinguishes the service from an earlier one of its name */
    struct worker_refusals refusals;
};

struct refusal_counts {
    GMutex mutex;
    GHashTable *by_service; /* struct entry */
};

struct refusal_counts *refusal_counts_new(void)
{
    struct refusal_counts *counts = g_new0(struct refusal_counts, 1);
    g_mutex_init(&counts->mutex);
    counts->by_service = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return counts;
}

void refusal_counts_free(struct refusal_counts *counts)
{
    g_hash_table_unref(counts->by_service);
    g_mutex_clear(&counts->mutex);
    g_free(counts);
}

static gboolean is_removed(void *name, void *entry, void *state)
{
    (void)entry;
    return state_service(state, name) == NULL;
}

void refusal_counts_add(struct refusal_counts *counts, const struct state *state, const char *name,
                        bool is_write, uint64_t now_ms)
{
    const struct workload *service = state_service(state, name);
    if (service == NULL) return;
    LOCK_SCOPE(&counts->mutex);
    if (g_hash_table_size(counts->by_service) > 2 * state_service_count(state))
        g_hash_table_foreach_remove(counts->by_service, is_removed, (void *)state);
    struct entry *entry = g_hash_table_lookup(counts->by_service, name);
    if (entry == NULL || entry->create_index != service->create_index) {
        entry = g_new0(struct entry, 1);
        entry->create_index = service->create_index;
        g_hash_table_insert(counts->by_service, g_strdup(name), entry);
    }
    entry->refusals.count++;
    entry->refusals.last_ms = now_ms;
    entry->refusals.is_write = is_write;
    entry->refusals.release = service->wanted->release;
}

struct worker_refusals refusal_counts_get(struct refusal_counts *counts, const char *name,
                                          uint64_t create_index)
{
    LOCK_SCOPE(&counts->mutex);
    const struct entry *entry = g_hash_table_lookup(counts->by_service, name);
    if (entry == NULL || entry->create_index != create_index) return (struct worker_refusals){0};
    return entry->refusals;
}
