#include "lib/model/stop_order.h"
#include "lib/base/compare.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <stdlib.h>

struct vertex {
    struct stop_item *item;
    struct vertex *target;       /* that it follows, or NULL */
    struct vertex *next_replica; /* of its service */
    GSList *needs;               /* struct vertex */
    enum { UNVISITED, ON_PATH, VISITED } mark;
};

/* Puts ordered siblings next to each other, in the order in which they start. */
static int compare_items(const void *a, const void *b)
{
    const struct stop_item *left = a, *right = b;
    if (left->per_node != right->per_node) return left->per_node - right->per_node;
    int supervisors = g_strcmp0(left->ordered_by, right->ordered_by);
    if (supervisors != 0) return supervisors;
    if (left->order_index != right->order_index)
        return left->order_index < right->order_index ? -1 : 1;
    if (left->order_place != right->order_place)
        return left->order_place < right->order_place ? -1 : 1;
    return strcmp(left->name, right->name);
}

static bool are_ordered_siblings(const struct stop_item *a, const struct stop_item *b)
{
    return a->ordered_by != NULL && g_strcmp0(a->ordered_by, b->ordered_by) == 0;
}

/* The child whose departure takes this one along; otherwise, and in a cycle, this one itself. */
static struct vertex *find_leader(struct vertex *vertex)
{
    struct vertex *at = vertex;
    for (unsigned links = 0; links <= LIMIT_FOLLOW_CHAIN; links++, at = at->target)
        if (at->target == NULL || !at->item->leaves_with_target) return at;
    return vertex;
}

/* No dependency overrides the order of a supervisor, or makes a per-node replica stop early. */
static void add_need(struct vertex *from, struct vertex *to)
{
    if (to == NULL || (from->item->per_node && !to->item->per_node)) return;
    if (are_ordered_siblings(from->item, to->item) && from < to) return;
    from = find_leader(from);
    from->needs = g_slist_prepend(from->needs, find_leader(to));
}

static void add_needs(struct vertex *vertex, GHashTable *children, GHashTable *services)
{
    const struct stop_item *item = vertex->item;
    for (size_t i = 0; i < item->stop_before_count; i++) {
        add_need(vertex, g_hash_table_lookup(children, item->stop_before[i]));
        for (struct vertex *replica = g_hash_table_lookup(services, item->stop_before[i]);
             replica != NULL; replica = replica->next_replica)
            add_need(vertex, replica);
    }
    if (vertex->target == NULL) return;
    /* A target may declare that it needs its sidecar, such as a proxy beside it. */
    const struct stop_item *target = vertex->target->item;
    if (!strings_contain(target->stop_before, target->stop_before_count,
                         item->service != NULL ? item->service : item->name))
        add_need(vertex, vertex->target);
}

/* A depth-first search. It has its own stack, because a chain of siblings can be long. */
static void visit(struct vertex *start)
{
    for (GSList *path = g_slist_prepend(NULL, start); path != NULL;) {
        struct vertex *from = path->data;
        from->mark = from->needs != NULL ? ON_PATH : VISITED;
        if (from->mark == VISITED) {
            path = g_slist_delete_link(path, path);
            continue;
        }
        struct vertex *to = from->needs->data;
        from->needs = g_slist_delete_link(from->needs, from->needs);
        if (to->mark != ON_PATH) to->item->waits_for = from->item->name;
        if (to->mark == UNVISITED) path = g_slist_prepend(path, to);
    }
}

void stop_order_resolve(struct stop_item *items, size_t count)
{
    if (count == 0) return;
    qsort(items, count, sizeof *items, compare_items);
    g_autofree struct vertex *vertices = g_new0(struct vertex, count);
    g_autoptr(GHashTable) children = g_hash_table_new(g_str_hash, g_str_equal),
                          services = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++) {
        vertices[i].item = &items[i];
        items[i].waits_for = items[i].per_node && !items[0].per_node ? items[0].name : NULL;
        g_hash_table_insert(children, (char *)items[i].name, &vertices[i]);
        if (items[i].service == NULL) continue;
        vertices[i].next_replica = g_hash_table_lookup(services, items[i].service);
        g_hash_table_insert(services, (char *)items[i].service, &vertices[i]);
    }
    for (size_t i = 0; i < count; i++)
        if (items[i].follows != NULL)
            vertices[i].target = g_hash_table_lookup(children, items[i].follows);
    for (size_t i = 0; i < count; i++) {
        add_needs(&vertices[i], children, services);
        if (i > 0 && are_ordered_siblings(&items[i], &items[i - 1]))
            add_need(&vertices[i], &vertices[i - 1]);
    }
    for (size_t i = 0; i < count; i++)
        if (!items[i].is_passive) visit(&vertices[i]);
    for (size_t i = 0; i < count; i++)
        g_slist_free(vertices[i].needs);
}
