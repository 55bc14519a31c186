#include "raft_fsm/store/dependents.h"
#include "lib/base/compare.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

/* What an edge's name is to its child. */
enum relation {
    RELATION_NEEDS,      /* an entry of stop_before */
    RELATION_FOLLOWS,    /* placement.same_node_as */
    RELATION_ORDERED_BY, /* its supervisor */
    RELATION_WAITS_FOR,  /* assigned->stop_after */
};

struct edge {
    enum relation relation;
    enum dependent_phase phase;
    const char *name;                 /* borrowed from the child */
    const struct child_record *child; /* NULL in a search key: before all children */
};

struct dependents {
    GTree *edges;     /* a set of struct edge, owned */
    GTree *suspended; /* name → record */
    GTree *touched;   /* names, copied; empty between two commands */
};

struct needs child_stop_before(const struct child_record *child)
{
    const Brood__StopSettings *kept = child->assigned->stop_settings;
    if (kept != NULL) return (struct needs){kept->stop_before, kept->n_stop_before};
    char **names = child_assigned_spec(child)->rare->stop_before;
    return (struct needs){names, names != NULL ? g_strv_length(names) : 0};
}

uint64_t child_order_index(const struct child_record *child)
{
    return child->rare->order_index != 0 ? child->rare->order_index : child->create_index;
}

int child_compare_order(const struct child_record *a, const struct child_record *b)
{
    int order = compare_unsigned(child_order_index(a), child_order_index(b));
    return order ?: compare_unsigned(a->place, b->place) ?: strcmp(a->name, b->name);
}

bool child_is_stopping(const struct child_record *child)
{
    return child->want_down || child->state == BROOD__CHILD_STATE__STOPPING;
}

bool child_needs(const struct child_record *child, const struct child_record *other)
{
    struct needs needs = child_stop_before(child);
    if (strings_contain(needs.names, needs.count, other->name)) return true;
    const char *service = other->spec->service;
    return service != NULL && strings_contain(needs.names, needs.count, service);
}

/* ------------------------------------------------------------------ the index */

static int compare_ranges(const struct edge *left, const struct edge *right)
{
    if (left->relation != right->relation) return left->relation < right->relation ? -1 : 1;
    if (left->phase != right->phase) return left->phase < right->phase ? -1 : 1;
    return strcmp(left->name, right->name);
}

static int compare_edges(const void *a, const void *b, void *data)
{
    const struct edge *left = a, *right = b;
    (void)data;
    int ranges = compare_ranges(left, right);
    if (ranges != 0) return ranges;
    if (left->child == NULL || right->child == NULL)
        return (left->child != NULL) - (right->child != NULL);
    if (left->relation == RELATION_ORDERED_BY)
        return child_compare_order(left->child, right->child);
    /* The youngest dependent tends to exit last, so a stop that waits for it is rarely updated. */
    return child_compare_order(right->child, left->child);
}

struct dependents *dependents_new(void)
{
    struct dependents *index = g_new(struct dependents, 1);
    index->edges = g_tree_new_full(compare_edges, NULL, g_free, NULL);
    index->suspended = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    index->touched = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    return index;
}

void dependents_free(struct dependents *index)
{
    g_tree_unref(index->edges);
    g_tree_unref(index->suspended);
    g_tree_unref(index->touched);
    g_free(index);
}

static void count_edge(struct dependents *index, const struct child_record *child,
                       enum relation relation, const char *name, bool one_more)
{
    if (name == NULL) return;
    struct edge edge = {
        relation, child_is_stopping(child) ? DEPENDENTS_STOPPING : DEPENDENTS_RUNNING, name, child};
    if (one_more) g_tree_insert(index->edges, g_memdup2(&edge, sizeof edge), NULL);
    else g_tree_remove(index->edges, &edge);
}

void dependents_count(struct dependents *index, const struct child_record *child, bool one_more)
{
    if (child->rare->suspended && one_more)
        g_tree_insert(index->suspended, child->name, (void *)child);
    else if (child->rare->suspended) g_tree_remove(index->suspended, child->name);
    if (child->node == NULL) return;
    struct needs needs = child_stop_before(child);
    for (size_t i = 0; i < needs.count; i++)
        count_edge(index, child, RELATION_NEEDS, needs.names[i], one_more);
    count_edge(index, child, RELATION_FOLLOWS, child->spec->rare->follows, one_more);
    count_edge(index, child, RELATION_WAITS_FOR, child->assigned->stop_after, one_more);
    if (child->ordered)
        count_edge(index, child, RELATION_ORDERED_BY, child->spec->application, one_more);
}

static const void *next_in_range(struct record_walk *walk)
{
    const struct edge *edge = walk_next_key(walk);
    return edge != NULL && compare_ranges(edge, walk->ahead) == 0 ? edge->child : NULL;
}

/* The children after that of `key` that have the same edge. `key` must outlive the walk. */
static struct record_walk walk_edges(const struct dependents *index, const struct edge *key)
{
    struct record_walk walk =
        walk_tree(key->name != NULL ? index->edges : NULL, key, next_in_range);
    walk.ahead = key;
    return walk;
}

struct record_walk walk_suspended(const struct state *state)
{
    return walk_tree(state->dependents->suspended, NULL, walk_next_value);
}

/* ------------------------------------------------------------------ searches */

static bool are_ordered_siblings(const struct child_record *a, const struct child_record *b)
{
    return a->ordered && b->ordered && g_str_equal(a->spec->application, b->spec->application);
}

const struct child_record *dependents_find(const struct state *state,
                                           const struct child_record *child,
                                           enum dependent_phase phase, dependent_visitor *visit,
                                           void *data)
{
    const struct edge keys[] = {
        {RELATION_ORDERED_BY, phase, child->ordered ? child->spec->application : NULL, child},
        {RELATION_NEEDS, phase, child->name, NULL},
        {RELATION_NEEDS, phase, child->spec->service, NULL},
        {RELATION_FOLLOWS, phase, child->name, NULL}};
    EACH_IN (const struct edge, key, keys, G_N_ELEMENTS(keys)) {
        EACH_CHILD (other, walk_edges(state->dependents, key)) {
            /* The order of siblings overrides what their specs declare. */
            if (key->relation != RELATION_ORDERED_BY &&
                (other == child || are_ordered_siblings(child, other)))
                continue;
            /* A target may declare that it needs its sidecar, such as a proxy beside it. */
            if (key->relation == RELATION_FOLLOWS && child_needs(child, other)) continue;
            if (visit(other, data)) return other;
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------ marks */

static void touch(struct dependents *index, const char *name)
{
    g_tree_insert(index->touched, g_strdup(name), NULL);
}

void dependents_record_child(struct dependents *index, const struct child_record *old,
                             const struct child_record *next)
{
    if (old == NULL) return;
    if (next != NULL && next->want_down && !old->want_down) touch(index, next->name);
    if (!child_is_stopping(old)) return;
    struct edge key = {RELATION_WAITS_FOR, DEPENDENTS_STOPPING, old->name, NULL};
    EACH_CHILD (waiting, walk_edges(index, &key))
        touch(index, waiting->name);
}

bool dependents_are_touched(const struct dependents *index)
{
    return g_tree_nnodes(index->touched) > 0;
}

char *dependents_take_touched(struct dependents *index)
{
    char *name = g_tree_node_key(g_tree_node_first(index->touched));
    g_tree_steal(index->touched, name);
    return name;
}
