#include "raft_fsm/store/penalties.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define POINTS_MAX (4 * PENALTY_POINTS)

static Brood__SnapshotPenalty *penalty_new(const char *child, uint32_t points, uint64_t at_ms)
{
    Brood__SnapshotPenalty *penalty = message_new(&brood__snapshot_penalty__descriptor);
    penalty->child = g_strdup(child);
    MESSAGE_SET(penalty, points, points);
    MESSAGE_SET(penalty, at_ms, at_ms);
    return penalty;
}

void penalties_append(GPtrArray *penalties, const Brood__SnapshotPenalty *penalty)
{
    g_ptr_array_add(penalties, penalty_new(penalty->child, penalty->points, penalty->at_ms));
}

static Brood__SnapshotPenalty *item(const GPtrArray *penalties, guint i)
{
    return g_ptr_array_index(penalties, i);
}

static uint64_t elapsed_ms(const Brood__SnapshotPenalty *penalty, uint64_t at_ms)
{
    return at_ms > penalty->at_ms ? at_ms - penalty->at_ms : 0;
}

static uint32_t points_at(const Brood__SnapshotPenalty *penalty, uint64_t at_ms)
{
    uint64_t halvings = elapsed_ms(penalty, at_ms) / PENALTY_HALF_MS;
    return halvings < 32 ? penalty->points >> halvings : 0;
}

/* Drops the fully decayed entries, and then, if none is free, the one with the fewest points. */
static void make_room(GPtrArray *penalties, uint64_t at_ms)
{
    guint fewest = 0;
    for (guint i = 0; i < penalties->len;)
        if (points_at(item(penalties, i), at_ms) == 0) g_ptr_array_remove_index(penalties, i);
        else i++;
    if (penalties->len < LIMIT_PENALTIES) return;
    for (guint i = 1; i < penalties->len; i++)
        if (points_at(item(penalties, i), at_ms) < points_at(item(penalties, fewest), at_ms))
            fewest = i;
    g_ptr_array_remove_index(penalties, fewest);
}

/* The position of the child's entry, or where to insert it. */
static guint place_of(const GPtrArray *penalties, const char *child, bool *found)
{
    guint first = 0, end = penalties->len;
    while (first < end) {
        guint middle = first + (end - first) / 2;
        if (strcmp(item(penalties, middle)->child, child) < 0) first = middle + 1;
        else end = middle;
    }
    *found = first < penalties->len && strcmp(item(penalties, first)->child, child) == 0;
    return first;
}

static void penalties_add(GPtrArray *penalties, const char *child, uint64_t at_ms)
{
    bool found = false;
    make_room(penalties, at_ms);
    guint i = place_of(penalties, child, &found);
    if (!found) g_ptr_array_insert(penalties, (gint)i, penalty_new(child, 0, at_ms));
    Brood__SnapshotPenalty *penalty = item(penalties, i);
    penalty->points = MIN(points_at(penalty, at_ms) + PENALTY_POINTS, POINTS_MAX);
    penalty->at_ms = at_ms;
}

void penalties_index(struct state *state, const char *child, const char *node)
{
    GHashTable *nodes = g_hash_table_lookup(state->penalised, child);
    if (nodes == NULL) {
        nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
        g_hash_table_insert(state->penalised, g_strdup(child), nodes);
    }
    g_hash_table_add(nodes, g_strdup(node));
}

void penalties_record(struct state *state, const struct child_record *child,
                      const struct child_record *next, const Brood__ChildStatus *status)
{
    if (status == NULL || child->want_down || child->rare->surge ||
        status->failure == BROOD__CHILD_STATUS__FAILURE__FENCED ||
        status->failure == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED) {
        return;
    }
    /* Anybody who may call a service can make its workers fail, with a bad key or message. */
    if (child->is_worker) return;
    bool leaves = g_strcmp0(next->rare->avoid_node, child->node) == 0;
    bool cannot_start = (status->state == BROOD__CHILD_STATE__FAILED ||
                         next->state == BROOD__CHILD_STATE__FAILED) &&
                        status->failure != BROOD__CHILD_STATUS__FAILURE__NONE;
    if (!leaves && !cannot_start) return;
    penalties_add(state_node_slot(state, child->node)->penalties, child->name, state->steady_ms);
    penalties_index(state, child->name, child->node);
}

void penalties_forget(struct state *state, const char *child)
{
    GHashTable *nodes = g_hash_table_lookup(state->penalised, child);
    if (nodes == NULL) return;
    EACH_HASH_KEY (const char, node, nodes) {
        const struct node_slot *slot = state_node_slot(state, node);
        if (slot == NULL) continue;
        bool found;
        guint i = place_of(slot->penalties, child, &found);
        if (found) g_ptr_array_remove_index(slot->penalties, i);
    }
    g_hash_table_remove(state->penalised, child);
}

static uint64_t period_ms(uint32_t losses)
{
    if (losses < FLAPPING_LOSSES) return 0;
    return MIN((uint64_t)FLAPPING_FIRST_MS << MIN(losses - FLAPPING_LOSSES, 32), FLAPPING_MAX_MS);
}

bool node_is_flapping(const struct node_record *node, uint64_t at_ms)
{
    return node->losses >= FLAPPING_LOSSES && at_ms < node->lost_at_ms + period_ms(node->losses);
}

void penalties_record_losses(struct node_record *next, uint32_t losses, uint64_t at_ms)
{
    if (at_ms > next->lost_at_ms + period_ms(next->losses) + FLAPPING_MEMORY_MS) next->losses = 0;
    next->losses += losses;
    next->lost_at_ms = next->losses > 0 ? at_ms : 0;
    if (!node_is_avoided(next) || next->condition >= MACHINE(UNRELIABLE))
        next->condition = node_is_flapping(next, at_ms) ? MACHINE(UNRELIABLE) : MACHINE(NONE);
}

/* ------------------------------------------------------------------ reading */

uint32_t state_node_penalty(const struct state *state, const char *node, const char *child,
                            uint64_t at_ms)
{
    const struct node_slot *slot = state_node_slot(state, node);
    uint32_t points = 0;
    for (guint i = 0; slot != NULL && i < slot->penalties->len; i++) {
        const Brood__SnapshotPenalty *penalty = item(slot->penalties, i);
        if (child == NULL || strcmp(penalty->child, child) == 0)
            points += points_at(penalty, at_ms);
    }
    return points;
}

bool state_next_penalty(const struct state *state, const char *node, uint64_t at_ms,
                        struct penalty_cursor *cursor)
{
    const struct node_slot *slot = state_node_slot(state, node);
    while (slot != NULL && cursor->position < slot->penalties->len) {
        const Brood__SnapshotPenalty *penalty = item(slot->penalties, cursor->position++);
        cursor->child = penalty->child;
        cursor->points = points_at(penalty, at_ms);
        cursor->since_ms = elapsed_ms(penalty, at_ms);
        if (cursor->points > 0) return true;
    }
    return false;
}
