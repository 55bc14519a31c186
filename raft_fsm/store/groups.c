/* groups.c — the members of each group: a secondary index of the children. */
#include "lib/base/compare.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

GTree *child_sets_new(void)
{
    return g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)g_tree_unref);
}

void child_sets_count(GTree *sets, const char *set, const struct child_record *child, bool one_more)
{
    GTree *members = g_tree_lookup(sets, set);
    if (members == NULL) {
        members = g_tree_new_with_data(compare_keys, NULL);
        g_tree_insert(sets, g_strdup(set), members);
    }
    if (one_more) g_tree_replace(members, child->name, (void *)child);
    else g_tree_remove(members, child->name);
    if (g_tree_nnodes(members) == 0) g_tree_remove(sets, set);
}

void groups_count(GTree *groups, const struct child_record *child, bool one_more)
{
    for (size_t i = 0; i < child->spec->rare->group_count; i++)
        child_sets_count(groups, child->spec->rare->groups[i], child, one_more);
    EACH_REPEATED (const char, group, child->rare, joined)
        child_sets_count(groups, group, child, one_more);
}

/* ----------------------------------------------------------------- queries */

struct record_walk walk_members(const struct state *state, const char *group, const char *after)
{
    return walk_tree(g_tree_lookup(state->groups, group), after, walk_next_value);
}

bool apart_names(const char *entry, const struct child_record *child)
{
    return g_str_has_prefix(entry, "group:") ? child_in_group(child, entry + strlen("group:"))
                                             : strcmp(entry, child->name) == 0;
}

static const void *next_only(struct record_walk *walk)
{
    return g_steal_pointer(&walk->ahead);
}

struct record_walk walk_apart(const struct state *state, const char *entry)
{
    if (g_str_has_prefix(entry, "group:"))
        return walk_members(state, entry + strlen("group:"), NULL);
    return (struct record_walk){.next = next_only, .ahead = state_child(state, entry)};
}

GHashTable *state_apart_nodes(const struct state *state, const char *name,
                              const Brood__ChildSpec *spec)
{
    GHashTable *apart = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; spec->placement != NULL && i < spec->placement->n_apart_from; i++) {
        char *entry = spec->placement->apart_from[i];
        EACH_CHILD (child, walk_apart(state, entry)) {
            if (strcmp(child->name, name) == 0) continue;
            const char *nodes[] = {child->node, child->rare->booked_node};
            for (size_t j = 0; j < G_N_ELEMENTS(nodes); j++)
                if (nodes[j] != NULL && !g_hash_table_contains(apart, nodes[j]))
                    g_hash_table_insert(apart, (char *)nodes[j], entry);
        }
    }
    return apart;
}

const char *state_group_after(const struct state *state, const char *after)
{
    GTreeNode *at = g_tree_upper_bound(state->groups, after != NULL ? after : "");
    return at != NULL ? g_tree_node_key(at) : NULL;
}

size_t state_member_count(const struct state *state, const char *group)
{
    GTree *members = g_tree_lookup(state->groups, group);
    return members != NULL ? (size_t)g_tree_nnodes(members) : 0;
}
