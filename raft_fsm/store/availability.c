#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"

struct peer_set {
    size_t up;
    struct name_set *not_up; /* the names inside the records */
};

struct availability {
    GHashTable *sets[PEER_KINDS]; /* name → struct peer_set, which is never empty */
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
    return availability;
}

void availability_free(struct availability *availability)
{
    for (int kind = 0; kind < PEER_KINDS; kind++)
        g_hash_table_unref(availability->sets[kind]);
    g_free(availability);
}

static void count_peer(GHashTable *sets, const char *name, const struct child_record *child,
                       bool one_more)
{
    struct peer_set *set = g_hash_table_lookup(sets, name);
    if (set == NULL) {
        set = g_new0(struct peer_set, 1);
        set->not_up = name_set_new(NULL, NULL);
        g_hash_table_insert(sets, g_strdup(name), set);
    }
    assert_rule(one_more || !child_is_up(child) || set->up > 0);
    if (child_is_up(child)) set->up = one_more ? set->up + 1 : set->up - 1;
    else if (one_more) name_set_put(set->not_up, child->name);
    else name_set_remove(set->not_up, child->name);
    if (set->up == 0 && name_set_count(set->not_up) == 0) g_hash_table_remove(sets, name);
}

void availability_count(struct availability *availability, const struct child_record *child,
                        bool one_more)
{
    if (child->is_worker) return;
    if (child->spec->service != NULL)
        count_peer(availability->sets[PEERS_OF_SERVICE], child->spec->service, child, one_more);
    if (child->spec->rare->group_count == 0 && child->rare->n_joined == 0) return;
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
    bool is_current = true;
    for (int kind = 0; kind < PEER_KINDS && is_current; kind++) {
        GHashTable *sets = state->availability->sets[kind];
        is_current = g_hash_table_size(sets) == g_hash_table_size(expected->sets[kind]) &&
                     g_hash_table_find(expected->sets[kind], differs, sets) == NULL;
    }
    availability_free(expected);
    return is_current;
}
