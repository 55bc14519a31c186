#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/records.h"
#include <stdlib.h>
#include <string.h>

static int compare_positions(const void *a, const void *b)
{
    const struct sibling *left = a, *right = b;
    int supervisors = strcmp(left->application, right->application);
    if (supervisors != 0) return supervisors;
    return left->position < right->position ? -1 : 1;
}

static int compare_places(const void *a, const void *b)
{
    const struct sibling *left = a, *right = b;
    if (strcmp(left->application, right->application) != 0) return compare_positions(a, b);
    if (left->child != NULL && right->child != NULL)
        return child_compare_order(left->child, right->child);
    if (left->child != right->child) return left->child == NULL ? 1 : -1;
    return compare_positions(a, b);
}

/* Sorts `siblings` by their position, and returns a copy that is sorted by their present place: the
 * nth of the first gets the place of the nth of the second. For g_free. */
static struct sibling *share_places(GArray *siblings)
{
    g_array_sort(siblings, compare_positions);
    struct sibling *had = g_memdup2(siblings->data, siblings->len * sizeof *had);
    if (had != NULL) qsort(had, siblings->len, sizeof *had, compare_places);
    return had;
}

bool siblings_are_in_order(GArray *siblings)
{
    g_autofree struct sibling *had = share_places(siblings);
    for (guint i = 0; i < siblings->len; i++)
        if (had[i].position != g_array_index(siblings, struct sibling, i).position) return false;
    return true;
}

void siblings_set_order(struct state *state, char *const *names)
{
    g_autoptr(GArray) siblings = g_array_new(FALSE, FALSE, sizeof(struct sibling));
    for (size_t i = 0; names[i] != NULL; i++) {
        const struct child_record *child = state_child(state, names[i]);
        if (child == NULL || !child->ordered) continue;
        struct sibling sibling = {child, child->spec->application, i};
        g_array_append_val(siblings, sibling);
    }
    g_autofree struct sibling *had = share_places(siblings);
    g_autoptr(GPtrArray) changed = g_ptr_array_new();
    for (guint i = 0; i < siblings->len; i++) {
        const struct sibling *given = &g_array_index(siblings, struct sibling, i);
        if (had[i].position == given->position) continue;
        struct child_record *next = child_copy(given->child);
        next->rare->order_index = child_order_index(had[i].child);
        next->place = had[i].child->place;
        if (next->node != NULL) next->wanted_index = state_index(state);
        g_ptr_array_add(changed, next);
    }
    for (guint i = 0; i < changed->len; i++) /* last, because storing frees the old records */
        child_store(state, g_ptr_array_index(changed, i), NULL);
}
