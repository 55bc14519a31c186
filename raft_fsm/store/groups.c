/* groups.c — the members of each group: a secondary index of the children. */
#include "lib/base/compare.h"
#include "raft_fsm/store/services.h"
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
    if (members == NULL || !g_tree_remove(members, child->name)) return;
    groups->members -= 1;
    if (g_tree_nnodes(members) == 0) g_tree_remove(groups->by_name, group);
}

typedef void (*member_change)(struct groups *groups, const char *group,
                              const struct child_record *child);

static void each_group_of(struct groups *groups, const struct child_record *child,
                          member_change change)
{
    for (size_t i = 0; i < child->spec->group_count; i++)
        change(groups, child->spec->groups[i], child);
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

static GTreeNode *first_after(GTree *tree, const char *after)
{
    return after == NULL ? g_tree_node_first(tree) : g_tree_upper_bound(tree, after);
}

void state_each_member(const struct state *state, const char *group, const char *after,
                       child_visitor visit, void *data)
{
    GTree *members = g_tree_lookup(state->groups->by_name, group);
    if (members == NULL) return;
    for (GTreeNode *at = first_after(members, after); at != NULL; at = g_tree_node_next(at))
        if (!visit(g_tree_node_value(at), data)) return;
}

struct merge {
    GTreeNode *member; /* the next one to visit, or NULL */
    child_visitor visit;
    void *data;
    bool goes_on;
};

/* Visits the members up to and including `replica`; with NULL, all that are left. */
static bool merge_up_to(const struct child_record *replica, void *data)
{
    struct merge *merge = data;
    for (; merge->goes_on && merge->member != NULL;
         merge->member = g_tree_node_next(merge->member)) {
        const struct child_record *member = g_tree_node_value(merge->member);
        if (replica != NULL && strcmp(member->name, replica->name) > 0) break;
        if (member != replica) merge->goes_on = merge->visit(member, merge->data);
    }
    if (merge->goes_on && replica != NULL) merge->goes_on = merge->visit(replica, merge->data);
    return merge->goes_on;
}

void state_each_member_or_replica(const struct state *state, const char *group, const char *after,
                                  child_visitor visit, void *data)
{
    GTree *members = g_tree_lookup(state->groups->by_name, group);
    struct merge merge = {members != NULL ? first_after(members, after) : NULL, visit, data, true};
    state_each_replica(state, group, after, merge_up_to, &merge);
    merge_up_to(NULL, &merge);
}

bool apart_names(const char *entry, const struct child_record *child)
{
    return g_str_has_prefix(entry, "group:") ? child_in_group(child, entry + strlen("group:"))
                                             : strcmp(entry, child->name) == 0;
}

struct apart {
    GHashTable *nodes;
    const char *name, *entry;
};

static bool keep_apart(const struct child_record *child, void *data)
{
    const struct apart *apart = data;
    if (strcmp(child->name, apart->name) == 0) return true;
    const char *nodes[] = {child->node, child->rare->booked_node};
    for (size_t i = 0; i < G_N_ELEMENTS(nodes); i++)
        if (nodes[i] != NULL && !g_hash_table_contains(apart->nodes, nodes[i]))
            g_hash_table_insert(apart->nodes, (char *)nodes[i], (void *)apart->entry);
    return true;
}

GHashTable *state_apart_nodes(const struct state *state, const char *name,
                              const Brood__ChildSpec *spec)
{
    struct apart apart = {.nodes = g_hash_table_new(g_str_hash, g_str_equal), .name = name};
    for (size_t i = 0; spec->placement != NULL && i < spec->placement->n_apart_from; i++) {
        apart.entry = spec->placement->apart_from[i];
        if (g_str_has_prefix(apart.entry, "group:"))
            state_each_member(state, apart.entry + strlen("group:"), NULL, keep_apart, &apart);
        else if (state_child(state, apart.entry) != NULL)
            keep_apart(state_child(state, apart.entry), &apart);
    }
    return apart.nodes;
}

void state_each_group(const struct state *state, const char *after, group_visitor visit, void *data)
{
    for (GTreeNode *at = first_after(state->groups->by_name, after); at != NULL;
         at = g_tree_node_next(at)) {
        size_t members = (size_t)g_tree_nnodes(g_tree_node_value(at));
        if (!visit(g_tree_node_key(at), members, data)) return;
    }
}

size_t state_member_count(const struct state *state, const char *group)
{
    GTree *members = g_tree_lookup(state->groups->by_name, group);
    return members != NULL ? (size_t)g_tree_nnodes(members) : 0;
}
