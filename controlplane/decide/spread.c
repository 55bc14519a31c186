#include "controlplane/decide/spread.h"
#include "raft_fsm/store/replica_counts.h"

const char *node_zone(const struct node_record *node)
{
    EACH_REPEATED (const Brood__StringEntry, label, node->registration, labels) {
        if (g_strcmp0(label->key, "zone") == 0) return label->value;
    }
    return "";
}

/* NULL if the node does not exist, or if its replicas are leaving it. */
static const struct node_record *find_staying(const struct state *state, const char *name)
{
    const struct node_record *node = state_node(state, name);
    return node != NULL && !node->draining ? node : NULL;
}

const struct node_record *spread_node_of(const struct state *state,
                                         const struct child_record *replica)
{
    const char *name = replica_counted_node(replica);
    return name != NULL ? find_staying(state, name) : NULL;
}

static size_t count_of(GHashTable *counts, const void *key)
{
    return GPOINTER_TO_SIZE(g_hash_table_lookup(counts, key));
}

static void add_count(GHashTable *counts, const void *key, int step)
{
    g_hash_table_insert(counts, (void *)key,
                        GSIZE_TO_POINTER(count_of(counts, key) + (size_t)step));
}

void spread_add(struct spread *spread, const struct node_record *node, int step)
{
    add_count(spread->by_node, node, step);
    add_count(spread->by_zone, node_zone(node), step);
}

static void spread_free(void *data)
{
    struct spread *spread = data;
    g_hash_table_unref(spread->by_node);
    g_hash_table_unref(spread->by_zone);
    g_free(spread);
}

GHashTable *spreads_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, spread_free);
}

struct spread *spreads_get(GHashTable *spreads, const struct state *state, const char *service)
{
    struct spread *spread = g_hash_table_lookup(spreads, service);
    if (spread != NULL) return spread;
    spread = g_new(struct spread, 1);
    spread->by_node = g_hash_table_new(NULL, NULL);
    spread->by_zone = g_hash_table_new(g_str_hash, g_str_equal);
    g_hash_table_insert(spreads, g_strdup(service), spread);
    GHashTable *counts = state_replicas_by_node(state, service);
    if (counts == NULL) return spread;
    EACH_HASH_KEY (const char, name, counts) {
        const struct node_record *node = find_staying(state, name);
        if (node != NULL) spread_add(spread, node, (int)count_of(counts, name));
    }
    return spread;
}

struct peers spread_peers(const struct spread *spread, const struct node_record *node)
{
    return (struct peers){.in_zone = count_of(spread->by_zone, node_zone(node)),
                          .on_node = count_of(spread->by_node, node),
                          .weight = node->registration->weight};
}

int peers_compare(struct peers a, struct peers b)
{
    if (a.in_zone != b.in_zone) return a.in_zone < b.in_zone ? -1 : 1;
    uint64_t left = (uint64_t)a.on_node * b.weight, right = (uint64_t)b.on_node * a.weight;
    return (left > right) - (left < right);
}
