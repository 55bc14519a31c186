#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"

struct peer_set {
    size_t up;
    struct name_set *not_up; /* the names inside the records */
};

struct availability {
    GHashTable *sets[PEER_KINDS]; /* name → struct peer_set, which is never empty */
    GHashTable *placed;           /* service → see state_replicas_by_node */
};

static void peer_set_free(void *data)
{
    struct peer_set *set = data;
    name_set_free(set->not_up);
    g_free(set);
}

struct availability *availability_new(void)
{
    struct availability *availability = g_new(struct availability, 1);
    for (int kind = 0; kind < PEER_KINDS; kind++)
        availability->sets[kind] =
            g_hash_table_new_full(g_str_hash, g_str_equal, g_free, peer_set_free);
    availability->placed =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_hash_table_unref);
    return availability;
}

void availability_free(struct availability *availability)
{
    for (int kind = 0; kind < PEER_KINDS; kind++)
        g_hash_table_unref(availability->sets[kind]);
    g_hash_table_unref(availability->placed);
    g_free(availability);
}

static void add_peer(GHashTable *sets, const char *name, const struct child_record *child)
{
    struct peer_set *set = g_hash_table_lookup(sets, name);
    if (set == NULL) {
        set = g_new0(struct peer_set, 1);
        set->not_up = name_set_new(NULL, NULL);
        g_hash_table_insert(sets, g_strdup(name), set);
    }
    if (child_is_up(child)) set->up += 1;
    else name_set_put(set->not_up, child->name);
}

static void remove_peer(GHashTable *sets, const char *name, const struct child_record *child)
{
    struct peer_set *set = g_hash_table_lookup(sets, name);
    assert_rule(!child_is_up(child) || set->up > 0);
    if (child_is_up(child)) set->up -= 1;
    else name_set_remove(set->not_up, child->name);
    if (set->up == 0 && name_set_count(set->not_up) == 0) g_hash_table_remove(sets, name);
}

static void count_peer(GHashTable *sets, const char *name, const struct child_record *child,
                       bool one_more)
{
    if (one_more) add_peer(sets, name, child);
    else remove_peer(sets, name, child);
}

const char *replica_counted_node(const struct child_record *replica)
{
    if (replica->rare->surge || replica->node == NULL ||
        replica->desired != BROOD__DESIRED__DESIRED_RUNNING)
        return NULL;
    return replica->rare->move_to != NULL ? replica->rare->move_to : replica->node;
}

static void count_placed(GHashTable *placed, const struct child_record *child, bool one_more)
{
    const char *service = child->spec->service, *node = replica_counted_node(child);
    if (service == NULL || node == NULL) return;
    GHashTable *by_node = g_hash_table_lookup(placed, service);
    if (by_node == NULL) {
        by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
        g_hash_table_insert(placed, g_strdup(service), by_node);
    }
    size_t count = GPOINTER_TO_SIZE(g_hash_table_lookup(by_node, node));
    assert_rule(one_more || count > 0);
    count = one_more ? count + 1 : count - 1;
    if (count > 0) g_hash_table_insert(by_node, g_strdup(node), GSIZE_TO_POINTER(count));
    else g_hash_table_remove(by_node, node);
    if (g_hash_table_size(by_node) == 0) g_hash_table_remove(placed, service);
}

void availability_count(struct availability *availability, const struct child_record *child,
                        bool one_more)
{
    count_placed(availability->placed, child, one_more);
    if (child->is_worker) return;
    if (child->spec->service != NULL)
        count_peer(availability->sets[PEERS_OF_SERVICE], child->spec->service, child, one_more);
    if (child->spec->group_count == 0 && child->rare->n_joined == 0) return;
    g_autoptr(GPtrArray) groups = child_groups(child);
    EACH_POINTER (const char, group, groups)
        count_peer(availability->sets[PEERS_OF_GROUP], group, child, one_more);
}

size_t state_peers_up(const struct state *state, enum peer_kind kind, const char *name)
{
    const struct peer_set *set = g_hash_table_lookup(state->availability->sets[kind], name);
    return set != NULL ? set->up : 0;
}

struct record_walk walk_peers_not_up(const struct state *state, enum peer_kind kind,
                                     const char *name)
{
    const struct peer_set *set = g_hash_table_lookup(state->availability->sets[kind], name);
    if (set == NULL) return (struct record_walk){.next = child_map_next};
    return child_map_walk(set->not_up, NULL);
}

GHashTable *state_replicas_by_node(const struct state *state, const char *service)
{
    return g_hash_table_lookup(state->availability->placed, service);
}

static gboolean count_differs(void *node, void *count, void *other_counts)
{
    return g_hash_table_lookup(other_counts, node) != count;
}

static gboolean placement_differs(void *service, void *by_node, void *other_placed)
{
    GHashTable *other = g_hash_table_lookup(other_placed, service);
    if (other == NULL || g_hash_table_size(other) != g_hash_table_size(by_node)) return true;
    return g_hash_table_find(by_node, count_differs, other) != NULL;
}

static gboolean differs(void *name, void *value, void *other_sets)
{
    const struct peer_set *set = value;
    const struct peer_set *other = g_hash_table_lookup(other_sets, name);
    if (other == NULL || other->up != set->up) return true;
    EACH_CHILD (child, child_map_walk(set->not_up, NULL))
        if (name_set_get(other->not_up, child->name) != child->name) return true;
    return name_set_count(other->not_up) != name_set_count(set->not_up);
}

bool availability_is_current(const struct state *state)
{
    struct availability *expected = availability_new();
    EACH_CHILD (child, walk_children(state, NULL))
        availability_count(expected, child, true);
    GHashTable *placed = state->availability->placed;
    bool is_current = g_hash_table_size(placed) == g_hash_table_size(expected->placed) &&
                      g_hash_table_find(expected->placed, placement_differs, placed) == NULL;
    for (int kind = 0; kind < PEER_KINDS && is_current; kind++) {
        GHashTable *sets = state->availability->sets[kind];
        is_current = g_hash_table_size(sets) == g_hash_table_size(expected->sets[kind]) &&
                     g_hash_table_find(expected->sets[kind], differs, sets) == NULL;
    }
    availability_free(expected);
    return is_current;
}
