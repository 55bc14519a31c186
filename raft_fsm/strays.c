/* strays.c — processes that the state does not have where they run, after it was recovered from an
 * older copy. Each name waits until its own are dead. */
#include "raft_fsm/state_internal.h"
#include <string.h>

static int compare_strays(const void *a, const void *b, void *data)
{
    const struct stray *left = a, *right = b;
    (void)data;
    int order = strcmp(left->name, right->name);
    if (order == 0) order = strcmp(left->node, right->node);
    if (order == 0) order = (left->epoch > right->epoch) - (left->epoch < right->epoch);
    return order;
}

static void stray_free(void *data)
{
    struct stray *stray = data;
    g_free(stray->name);
    g_free(stray->node);
    g_free(stray);
}

GTree *strays_new(void)
{
    return g_tree_new_full(compare_strays, NULL, stray_free, NULL);
}

void state_add_stray(struct state *state, const char *name, const char *node, uint64_t epoch)
{
    struct stray *stray = g_new(struct stray, 1);
    *stray = (struct stray){.name = g_strdup(name), .node = g_strdup(node), .epoch = epoch};
    g_tree_replace(state->strays, stray, stray);
}

const char *state_stray_node(const struct state *state, const char *name)
{
    const struct stray before = {.name = (char *)name, .node = (char *)""};
    GTreeNode *first = g_tree_upper_bound(state->strays, &before);
    const struct stray *stray = first != NULL ? g_tree_node_key(first) : NULL;
    return stray != NULL && strcmp(stray->name, name) == 0 ? stray->node : NULL;
}

/* The child's own event has it looked at again: a node's would have all that wait for a place. */
static void note_end(struct state *state, const struct stray *stray)
{
    const struct child_record *child = state_child(state, stray->name);
    if (child == NULL) return;
    g_autofree char *reason = g_strdup_printf(
        "its process from before the recovery, epoch %" G_GUINT64_FORMAT ", is dead on '%s'",
        stray->epoch, stray->node);
    state_note_child(state, child, "stray_ended", reason);
}

bool state_end_stray(struct state *state, const char *node, const char *name, uint64_t epoch)
{
    const struct stray wanted = {.name = (char *)name, .node = (char *)node, .epoch = epoch};
    const struct stray *stray = name != NULL ? g_tree_lookup(state->strays, &wanted) : NULL;
    if (stray == NULL) return false;
    note_end(state, stray);
    g_tree_remove(state->strays, &wanted);
    return true;
}

struct ending {
    const struct state *state;
    const char *node;
    bool held_too;
    GPtrArray *over;
};

static bool is_held(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child != NULL && child->spec->partition == BROOD__PARTITION_POLICY__HOLD;
}

static gboolean collect_over(gpointer key, gpointer value, gpointer data)
{
    struct ending *ending = data;
    const struct stray *stray = value;
    (void)key;
    if (strcmp(stray->node, ending->node) == 0 &&
        (ending->held_too || !is_held(ending->state, stray->name))) {
        g_ptr_array_add(ending->over, value);
    }
    return FALSE;
}

void state_end_strays(struct state *state, const char *node, bool held_too)
{
    if (g_tree_nnodes(state->strays) == 0) return;
    g_autoptr(GPtrArray) over = g_ptr_array_new();
    struct ending ending = {.state = state, .node = node, .held_too = held_too, .over = over};
    g_tree_foreach(state->strays, collect_over, &ending);
    for (guint i = 0; i < over->len; i++)
        g_tree_remove(state->strays, g_ptr_array_index(over, i));
}
