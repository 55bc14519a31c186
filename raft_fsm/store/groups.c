/* groups.c — the members of each group: a secondary index of the children. */
#include "lib/base/compare.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

struct groups {
    GTree *by_name; /* group → GTree: name → record of state->children */
    size_t members;
};

struct groups *groups_new(void)
{
    struct groups *groups = g_new0(struct groups, 1);
    groups->by_name = g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)g_tree_unref);
    return groups;
}

void groups_free(struct groups *groups)
{
    if (groups == NULL) return;
    g_tree_unref(groups->by_name);
    g_free(groups);
}

static void add(struct groups *groups, const char *group, const struct child_record *child)
{
    GTree *members = g_tree_lookup(groups->by_name, group);
    if (members == NULL) {
        members = g_tree_new_full(compare_keys, NULL, NULL, NULL);
        g_tree_insert(groups->by_name, g_strdup(group), members);
    }
    groups->members -= (size_t)g_tree_nnodes(members);
    g_tree_replace(members, child->name, (void *)child);
    groups->members += (size_t)g_tree_nnodes(members);
}

static void remove_member(struct groups *groups, const char *group,
                          const struct child_record *child)
{
    GTree *members = g_tree_lookup(groups->by_name, group);
    if (members == NULL) return;
    if (!g_tree_remove(members, child->name)) return;
    assert_rule(groups->members > 0);
    groups->members -= 1;
    if (g_tree_nnodes(members) == 0) g_tree_remove(groups->by_name, group);
}

typedef void (*member_change)(struct groups *groups, const char *group,
                              const struct child_record *child);

static void each_group_of(struct groups *groups, const struct child_record *child,
                          member_change change)
{
    for (size_t i = 0; i < child->spec->rare->group_count; i++)
        change(groups, child->spec->rare->groups[i], child);
    for (size_t i = 0; i < child->rare->n_joined; i++)
        change(groups, child->rare->joined[i], child);
}

void groups_add(struct groups *groups, const struct child_record *child)
{
    each_group_of(groups, child, add);
}

void groups_remove(struct groups *groups, const struct child_record *child)
{
    each_group_of(groups, child, remove_member);
}

bool groups_has(const struct groups *groups, const char *group, const struct child_record *child)
{
    GTree *members = g_tree_lookup(groups->by_name, group);
    return members != NULL && g_tree_lookup(members, child->name) == child;
}

size_t groups_member_total(const struct groups *groups)
{
    return groups->members;
}

/* ----------------------------------------------------------------- queries */

struct record_walk walk_members(const struct state *state, const char *group, const char *after)
{
    return walk_tree(g_tree_lookup(state->groups->by_name, group), after, walk_next_value);
}

bool apart_names(const char *entry, const struct child_record *child)
{
    return g_str_has_prefix(entry, "group:") ? child_in_group(child, entry + strlen("group:"))
                                             : strcmp(entry, child->name) == 0;
}

static const void *next_only(struct record_walk *walk)
{
    const void *only = walk->ahead;
    walk->ahead = NULL;
    return only;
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
    GTreeNode *at = g_tree_upper_bound(state->groups->by_name, after != NULL ? after : "");
    return at != NULL ? g_tree_node_key(at) : NULL;
}

size_t state_member_count(const struct state *state, const char *group)
{
    GTree *members = g_tree_lookup(state->groups->by_name, group);
    return members != NULL ? (size_t)g_tree_nnodes(members) : 0;
}
