#include "raft_fsm/store/dependents.h"
#include "lib/base/compare.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"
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
    char **names = child_assigned_spec(child)->stop_before;
    return (struct needs){names, names != NULL ? g_strv_length(names) : 0};
}

uint64_t child_order_index(const struct child_record *child)
{
    return child->rare->order_index != 0 ? child->rare->order_index : child->create_index;
}

int child_compare_order(const struct child_record *a, const struct child_record *b)
{
    uint64_t left = child_order_index(a), right = child_order_index(b);
    if (left != right) return left < right ? -1 : 1;
    if (a->place != b->place) return a->place < b->place ? -1 : 1;
    return strcmp(a->name, b->name);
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
    count_edge(index, child, RELATION_FOLLOWS, child->spec->follows, one_more);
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

/* Like dependents_find, without the siblings. Their order overrides what their specs declare. */
static const struct child_record *find_declared(const struct state *state,
                                                const struct child_record *child,
                                                enum dependent_phase phase,
                                                dependent_visitor *visit, void *data)
{
    const struct edge keys[] = {{RELATION_NEEDS, phase, child->name, NULL},
                                {RELATION_NEEDS, phase, child->spec->service, NULL},
                                {RELATION_FOLLOWS, phase, child->name, NULL}};
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        EACH_CHILD (other, walk_edges(state->dependents, &keys[i])) {
            if (other == child || are_ordered_siblings(child, other)) continue;
            /* A target may declare that it needs its sidecar, such as a proxy beside it. */
            if (keys[i].relation == RELATION_FOLLOWS && child_needs(child, other)) continue;
            if (visit(other, data)) return other;
        }
    }
    return NULL;
}

static struct edge later_siblings_key(const struct child_record *child, enum dependent_phase phase)
{
    return (struct edge){RELATION_ORDERED_BY, phase,
                         child->ordered ? child->spec->application : NULL, child};
}

const struct child_record *dependents_find(const struct state *state,
                                           const struct child_record *child,
                                           enum dependent_phase phase, dependent_visitor *visit,
                                           void *data)
{
    struct edge key = later_siblings_key(child, phase);
    EACH_CHILD (sibling, walk_edges(state->dependents, &key))
        if (visit(sibling, data)) return sibling;
    return find_declared(state, child, phase, visit, data);
}

/* ------------------------------------------------------------------ ranks */

/* A workload on the path of a depth-first search. */
struct frame {
    const char *name;
    GPtrArray *dependents; /* the names of those that `rank` does not include yet */
    uint32_t rank;
};

static bool add_workload(const struct child_record *child, void *names)
{
    g_ptr_array_add(names, child->spec->service != NULL ? child->spec->service : child->name);
    return false;
}

/* The names are borrowed from the state, and may be repeated. */
static GPtrArray *list_dependent_workloads(const struct state *state, const char *name)
{
    GPtrArray *names = g_ptr_array_new();
    const struct child_record *child = state_child(state, name);
    if (child != NULL) {
        find_declared(state, child, DEPENDENTS_RUNNING, add_workload, names);
        struct edge key = later_siblings_key(child, DEPENDENTS_RUNNING);
        struct record_walk siblings = walk_edges(state->dependents, &key);
        const struct child_record *nearest = next_in_range(&siblings);
        if (nearest != NULL) add_workload(nearest, names);
        return names;
    }
    struct edge key = {RELATION_NEEDS, DEPENDENTS_RUNNING, name, NULL};
    EACH_CHILD (other, walk_edges(state->dependents, &key))
        add_workload(other, names);
    EACH_CHILD (replica, walk_replicas(state, name, NULL)) {
        const struct edge keys[] = {{RELATION_NEEDS, DEPENDENTS_RUNNING, replica->name, NULL},
                                    {RELATION_FOLLOWS, DEPENDENTS_RUNNING, replica->name, NULL}};
        for (size_t i = 0; i < G_N_ELEMENTS(keys); i++)
            EACH_CHILD (other, walk_edges(state->dependents, &keys[i]))
                if (!child_needs(replica, other)) add_workload(other, names);
    }
    return names;
}

GHashTable *stop_ranks_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
}

/* The provisional rank of 0 ends a cycle. */
static void push_frame(GArray *path, GHashTable *ranks, const struct state *state, const char *name)
{
    struct frame frame = {name, list_dependent_workloads(state, name), 0};
    g_array_append_val(path, frame);
    g_hash_table_insert(ranks, g_strdup(name), GUINT_TO_POINTER(0));
}

/* The search has its own stack, because a chain of siblings can be long. */
uint32_t stop_rank_of(GHashTable *ranks, const struct state *state, const char *name)
{
    g_autoptr(GArray) path = g_array_new(FALSE, FALSE, sizeof(struct frame));
    if (!g_hash_table_contains(ranks, name)) push_frame(path, ranks, state, name);
    while (path->len > 0) {
        struct frame *top = &g_array_index(path, struct frame, path->len - 1);
        if (top->dependents->len == 0) {
            g_hash_table_insert(ranks, g_strdup(top->name), GUINT_TO_POINTER(top->rank));
            g_ptr_array_unref(top->dependents);
            g_array_set_size(path, path->len - 1);
            continue;
        }
        const char *dependent = top->dependents->pdata[0];
        if (!g_hash_table_contains(ranks, dependent)) {
            push_frame(path, ranks, state, dependent);
            continue;
        }
        uint32_t rank = GPOINTER_TO_UINT(g_hash_table_lookup(ranks, dependent));
        top->rank = MAX(top->rank, rank + 1);
        g_ptr_array_remove_index_fast(top->dependents, 0);
    }
    return GPOINTER_TO_UINT(g_hash_table_lookup(ranks, name));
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
