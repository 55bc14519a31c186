#include "raft_fsm/penalties.h"
#include "base/message.h"
#include "model/limits.h"
#include "raft_fsm/state_internal.h"
#include <string.h>

#define POINTS_MAX (4 * PENALTY_POINTS)

struct penalty {
    char *child;
    uint32_t points; /* at at_ms */
    uint64_t at_ms;  /* of the last failure */
};

struct penalties {
    GArray *items; /* struct penalty, by name */
};

static void penalty_clear(void *data)
{
    g_free(((struct penalty *)data)->child);
}

struct penalties *penalties_new(void)
{
    struct penalties *penalties = g_new(struct penalties, 1);
    penalties->items = g_array_new(FALSE, FALSE, sizeof(struct penalty));
    g_array_set_clear_func(penalties->items, penalty_clear);
    return penalties;
}

void penalties_free(struct penalties *penalties)
{
    if (penalties == NULL) return;
    g_array_unref(penalties->items);
    g_free(penalties);
}

static struct penalty *item(const struct penalties *penalties, guint i)
{
    return &g_array_index(penalties->items, struct penalty, i);
}

struct penalties *penalties_copy(const struct penalties *penalties)
{
    struct penalties *copy = penalties_new();
    for (guint i = 0; i < penalties->items->len; i++) {
        struct penalty penalty = *item(penalties, i);
        penalty.child = g_strdup(penalty.child);
        g_array_append_val(copy->items, penalty);
    }
    return copy;
}

void penalties_clear(struct penalties *penalties)
{
    g_array_set_size(penalties->items, 0);
}

/* A clock that was set back halves nothing. */
static uint64_t elapsed_ms(const struct penalty *penalty, uint64_t at_ms)
{
    return at_ms > penalty->at_ms ? at_ms - penalty->at_ms : 0;
}

static uint32_t points_at(const struct penalty *penalty, uint64_t at_ms)
{
    uint64_t halvings = elapsed_ms(penalty, at_ms) / PENALTY_HALF_MS;
    return halvings < 32 ? penalty->points >> halvings : 0;
}

/* Makes room for one more: what has decayed goes, or else the one with the fewest points. */
static void make_room(struct penalties *penalties, uint64_t at_ms)
{
    guint fewest = 0;
    for (guint i = 0; i < penalties->items->len;)
        if (points_at(item(penalties, i), at_ms) == 0) g_array_remove_index(penalties->items, i);
        else i++;
    if (penalties->items->len < LIMIT_PENALTIES) return;
    for (guint i = 1; i < penalties->items->len; i++)
        if (points_at(item(penalties, i), at_ms) < points_at(item(penalties, fewest), at_ms))
            fewest = i;
    g_array_remove_index(penalties->items, fewest);
}

/* Where it stands, or would stand. */
static guint place_of(const struct penalties *penalties, const char *child, bool *found)
{
    guint first = 0, end = penalties->items->len;
    while (first < end) {
        guint middle = first + (end - first) / 2;
        if (strcmp(item(penalties, middle)->child, child) < 0) first = middle + 1;
        else end = middle;
    }
    *found = first < penalties->items->len && strcmp(item(penalties, first)->child, child) == 0;
    return first;
}

void penalties_add(struct penalties *penalties, const char *child, uint64_t at_ms)
{
    bool found = false;
    make_room(penalties, at_ms);
    guint i = place_of(penalties, child, &found);
    if (!found) {
        struct penalty fresh = {.child = g_strdup(child), .at_ms = at_ms};
        g_array_insert_val(penalties->items, i, fresh);
    }
    struct penalty *penalty = item(penalties, i);
    penalty->points = MIN(points_at(penalty, at_ms) + PENALTY_POINTS, POINTS_MAX);
    penalty->at_ms = MAX(penalty->at_ms, at_ms);
}

void penalties_note(struct state *state, const struct child_record *child,
                    const struct child_record *next, const Brood__ChildStatus *status)
{
    if (status == NULL || child->want_down ||
        status->failure == BROOD__CHILD_STATUS__FAILURE__FENCED) {
        return;
    }
    bool leaves = g_strcmp0(next->avoid_node, child->node) == 0;
    bool could_not = (status->state == BROOD__CHILD_STATE__FAILED ||
                      next->state == BROOD__CHILD_STATE__FAILED) &&
                     status->failure != BROOD__CHILD_STATUS__FAILURE__NONE;
    if (leaves || could_not)
        penalties_add(state_node_slot(state, child->node)->penalties, child->name, state->at_ms);
}

static gboolean forget_on_node(gpointer name, gpointer slot, gpointer child)
{
    struct penalties *penalties = ((struct node_slot *)slot)->penalties;
    bool found = false;
    (void)name;
    guint i = place_of(penalties, child, &found);
    if (found) g_array_remove_index(penalties->items, i);
    return FALSE;
}

void penalties_forget(struct state *state, const char *child)
{
    g_tree_foreach(state->nodes, forget_on_node, (gpointer)child);
}

/* ------------------------------------------------------------------ reading */

uint32_t state_node_penalty(const struct state *state, const char *node, const char *child,
                            uint64_t at_ms)
{
    const struct node_slot *slot = state_node_slot(state, node);
    uint32_t points = 0;
    for (guint i = 0; slot != NULL && i < slot->penalties->items->len; i++) {
        const struct penalty *penalty = item(slot->penalties, i);
        if (child == NULL || strcmp(penalty->child, child) == 0)
            points += points_at(penalty, at_ms);
    }
    return points;
}

void state_each_penalty(const struct state *state, const char *node, uint64_t at_ms,
                        penalty_visitor visit, void *data)
{
    const struct node_slot *slot = state_node_slot(state, node);
    for (guint i = 0; slot != NULL && i < slot->penalties->items->len; i++) {
        const struct penalty *penalty = item(slot->penalties, i);
        uint32_t points = points_at(penalty, at_ms);
        if (points > 0) visit(penalty->child, points, elapsed_ms(penalty, at_ms), data);
    }
}

/* ------------------------------------------------------------------ snapshot */

Brood__SnapshotPenalty **penalties_to_messages(const struct penalties *penalties, size_t *count)
{
    *count = penalties->items->len;
    if (*count == 0) return NULL;
    Brood__SnapshotPenalty **messages = g_new(Brood__SnapshotPenalty *, *count);
    for (guint i = 0; i < penalties->items->len; i++) {
        const struct penalty *penalty = item(penalties, i);
        messages[i] = message_new(&brood__snapshot_penalty__descriptor);
        messages[i]->child = penalty->child;
        messages[i]->has_points = messages[i]->has_at_ms = true;
        messages[i]->points = penalty->points;
        messages[i]->at_ms = penalty->at_ms;
    }
    return messages;
}

void penalties_free_messages(Brood__SnapshotPenalty **messages, size_t count)
{
    for (size_t i = 0; i < count; i++)
        g_free(messages[i]);
    g_free(messages);
}

bool penalties_from_messages(struct penalties *penalties, Brood__SnapshotPenalty *const *messages,
                             size_t count)
{
    penalties_clear(penalties);
    for (size_t i = 0; i < count; i++) {
        if (messages[i]->child == NULL) return false;
        struct penalty penalty = {.child = g_strdup(messages[i]->child),
                                  .points = messages[i]->points,
                                  .at_ms = messages[i]->at_ms};
        g_array_append_val(penalties->items, penalty);
    }
    return true;
}
