#include "raft_fsm/store/replica_counts.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

struct tally {
    size_t children; /* never 0 */
    /* Its `outdated` has only those that are outdated whatever the service's spec is. */
    struct replica_totals totals;
    GHashTable *by_spec; /* struct spec → how many are up to date only if the service has it */
    GHashTable *by_node; /* see state_replicas_by_node */
};

static void tally_free(void *data)
{
    struct tally *tally = data;
    g_hash_table_unref(tally->by_spec);
    g_hash_table_unref(tally->by_node);
    g_free(tally);
}

GHashTable *replica_counts_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, tally_free);
}

const char *replica_counted_node(const struct child_record *replica)
{
    if (replica->rare->surge || replica->node == NULL ||
        replica->desired != BROOD__DESIRED__DESIRED_RUNNING)
        return NULL;
    return replica->rare->move_to != NULL ? replica->rare->move_to : replica->node;
}

static void count_totals(struct tally *tally, const struct child_record *replica, bool one_more)
{
    struct replica_totals *totals = &tally->totals;
    uint32_t step = one_more ? 1 : (uint32_t)-1;
    totals->replicas += step;
    if (replica->state == BROOD__CHILD_STATE__RUNNING) totals->ready += step;
    if (replica->state == BROOD__CHILD_STATE__UNKNOWN) totals->unknown += step;
    if (replica->is_worker) totals->workers += step;
    if (worker_is_in_transit(replica)) totals->workers_in_transit += step;
    if (replica->state == BROOD__CHILD_STATE__COMPLETED) return;
    if (replica_has_its_spec(replica)) count_in(tally->by_spec, replica->spec, one_more);
    else totals->outdated += step;
}

static bool is_counted(const struct child_record *child)
{
    return child != NULL && child->spec->service != NULL && !child_is_asleep(child);
}

static void count_replica(GHashTable *counts, const struct child_record *child, bool one_more,
                          bool has_moved)
{
    const char *service = child->spec->service;
    struct tally *tally = g_hash_table_lookup(counts, service);
    if (tally == NULL) {
        assert_rule(one_more);
        tally = g_new0(struct tally, 1);
        tally->by_spec = g_hash_table_new(NULL, NULL);
        tally->by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
        g_hash_table_insert(counts, g_strdup(service), tally);
    }
    const char *node = has_moved ? replica_counted_node(child) : NULL;
    if (node != NULL) count_in(tally->by_node, g_strdup(node), one_more);
    if (!child->rare->surge && !child->removing) count_totals(tally, child, one_more);
    tally->children = one_more ? tally->children + 1 : tally->children - 1;
    if (tally->children == 0) g_hash_table_remove(counts, service);
}

void replica_counts_update(GHashTable *counts, const struct child_record *old,
                           const struct child_record *next)
{
    bool stays = is_counted(old) && is_counted(next) &&
                 strcmp(old->spec->service, next->spec->service) == 0 &&
                 g_strcmp0(replica_counted_node(old), replica_counted_node(next)) == 0;
    /* In this order, the tally of a service with one replica is not freed in between. */
    if (is_counted(next)) count_replica(counts, next, true, !stays);
    if (is_counted(old)) count_replica(counts, old, false, !stays);
}

/* ------------------------------------------------------------------ reading */

GHashTable *state_replicas_by_node(const struct state *state, const char *service)
{
    const struct tally *tally = g_hash_table_lookup(state->workloads->replica_counts, service);
    return tally != NULL ? tally->by_node : NULL;
}

struct replica_totals state_replica_totals(const struct state *state,
                                           const struct workload *service)
{
    const struct tally *tally =
        g_hash_table_lookup(state->workloads->replica_counts, service->name);
    if (tally == NULL) return (struct replica_totals){0};
    struct replica_totals totals = tally->totals;
    EACH_HASH_KEY (const struct spec, spec, tally->by_spec) {
        if (!spec_equal(spec, service->wanted->spec))
            totals.outdated += GPOINTER_TO_UINT(g_hash_table_lookup(tally->by_spec, spec));
    }
    return totals;
}

/* --------------------------------------------------------------- invariants */

bool replica_counts_are_current(const struct state *state)
{
    GHashTable *counts = state->workloads->replica_counts;
    g_autoptr(GHashTable) recounted = replica_counts_new();
    EACH_CHILD (child, walk_children(state, NULL))
        replica_counts_update(recounted, NULL, child);
    EACH_HASH_KEY (const char, service, recounted) {
        const struct tally *expected = g_hash_table_lookup(recounted, service);
        const struct tally *kept = g_hash_table_lookup(counts, service);
        if (kept == NULL || kept->children != expected->children) return false;
        if (memcmp(&kept->totals, &expected->totals, sizeof kept->totals) != 0) return false;
        if (!counts_equal(kept->by_spec, expected->by_spec)) return false;
        if (!counts_equal(kept->by_node, expected->by_node)) return false;
    }
    return g_hash_table_size(counts) == g_hash_table_size(recounted);
}
