#include "agent/usage/decide/process_sums.h"
#include "lib/base/each.h"
#include <stdlib.h>

#define ANCESTORS_MAX 256     /* the list is not read atomically, so it may contain a cycle */
#define SHARING_AGE_MS 60000  /* copy-on-write ends sharing without changing any resident size */
#define SHARING_TOLERANCE 32u /* a change of the resident size by less than 1/32 is ignored */

void process_sums_assign(const GArray *processes, GHashTable *children)
{
    g_autoptr(GHashTable) by_pid = g_hash_table_new(NULL, NULL);
    EACH_ELEMENT (struct process_stat, process, processes)
        g_hash_table_insert(by_pid, GINT_TO_POINTER(process->pid), process);
    EACH_ELEMENT (const struct process_stat, process, processes) {
        const struct process_stat *ancestor = process;
        GArray *members = NULL;
        for (unsigned depth = 0; members == NULL && ancestor != NULL && depth < ANCESTORS_MAX;
             depth++) {
            members = g_hash_table_lookup(children, GINT_TO_POINTER(ancestor->session));
            ancestor = g_hash_table_lookup(by_pid, GINT_TO_POINTER(ancestor->parent));
        }
        if (members != NULL) g_array_append_vals(members, process, 1);
    }
}

static int compare_pids(const void *first, const void *second)
{
    const struct process_count *left = first, *right = second;
    return (left->pid > right->pid) - (left->pid < right->pid);
}

/* NULL if the process is new. A count that has decreased means that its pid was used again. */
static const struct process_count *find_previous(const GArray *previous,
                                                 const struct process_count *count)
{
    if (previous == NULL || previous->len == 0) return NULL;
    const struct process_count *found =
        bsearch(count, previous->data, previous->len, sizeof *count, compare_pids);
    bool is_same = found != NULL && found->own <= count->own && found->reaped <= count->reaped;
    return is_same ? found : NULL;
}

uint64_t process_counter_update(struct process_counter *counter, GArray *counts)
{
    static const struct process_count nothing;
    uint64_t reaped = 0, ended = 0;
    if (counter->previous != NULL)
        EACH_ELEMENT (const struct process_count, count, counter->previous)
            ended += count->own + count->reaped;
    g_array_sort(counts, compare_pids);
    EACH_ELEMENT (const struct process_count, count, counts) {
        const struct process_count *before = find_previous(counter->previous, count);
        if (before == NULL) before = &nothing;
        counter->total += count->own - before->own;
        reaped += count->reaped - before->reaped;
        ended -= before->own + before->reaped;
    }
    /* What parents have gained includes what was already counted for the processes that have ended.
     * A parent may have been read just before it waited, so the rest is kept for one more update.
     * After that it is dropped: nobody in the child waits for an orphan. */
    reaped -= MIN(reaped, counter->unclaimed);
    uint64_t claimed = MIN(reaped, ended);
    counter->total += reaped - claimed;
    counter->unclaimed = ended - claimed;
    if (counter->previous != NULL) g_array_unref(counter->previous);
    counter->previous = counts;
    return counter->total;
}

void process_counter_clear(struct process_counter *counter)
{
    if (counter->previous != NULL) g_array_unref(counter->previous);
    *counter = (struct process_counter){0};
}

bool memory_sharing_is_outdated(const struct memory_sharing *sharing, unsigned processes,
                                uint64_t resident_bytes, uint64_t now_ms)
{
    uint64_t change =
        MAX(resident_bytes, sharing->resident_bytes) - MIN(resident_bytes, sharing->resident_bytes);
    return processes != sharing->processes || now_ms >= sharing->measured_ms + SHARING_AGE_MS ||
           change > sharing->proportional_bytes / SHARING_TOLERANCE;
}

uint64_t memory_sharing_apply(const struct memory_sharing *sharing, uint64_t resident_bytes)
{
    uint64_t repeated =
        sharing->resident_bytes - MIN(sharing->proportional_bytes, sharing->resident_bytes);
    return resident_bytes - MIN(repeated, resident_bytes);
}
