#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/budget.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

/* A later deadline could not be shown as a date. */
#define DEADLINE_MAX_MS (INT64_C(100) * 365 * 24 * 60 * 60 * 1000)
#define NAMED_MAX 3 /* replicas in the event about an overridden budget */

int64_t drain_left_ms(const struct state *state, const struct node_record *node)
{
    if (node->drain_until_ms == 0) return -1;
    return (int64_t)(node->drain_until_ms - MIN(node->drain_until_ms, state->stamp_ms));
}

void child_end_move_wait(struct child_record *next)
{
    next->rare->move_waits = false;
    string_set(&next->rare->move_waits_for, NULL);
}

void child_cancel_move(const struct state *state, struct child_record *next)
{
    string_set(&next->rare->move_to, NULL);
    string_set(&next->rare->avoid_node, NULL);
    if (next->rare->data != NULL) next->rare->data->rebind = false;
    child_end_move_wait(next);
    child_settle(state, next);
}

char *move_wait_reason(const struct state *state, const struct child_record *child)
{
    return g_strdup_printf("%s; waiting for '%s' to become ready, to keep '%s' available",
                           state_node(state, child->node)->draining ? MOVE_REASON_DRAIN
                                                                    : "a move is pending",
                           child->rare->move_waits_for, child->spec->service);
}

/* Sets `*peer` to the peer to wait for. It is NULL for a job, and for a replica on a silent node.
 * Such a replica may still be serving, and if it did not wait, all replicas on the node would stop
 * together when the node reconnects. */
static bool must_wait(struct budget *budget, const struct child_record *child, const char **peer)
{
    uint32_t limit = budget_limit(budget->state, child);
    *peer = NULL;
    if (child_is_left_to_finish(child)) return true;
    if (limit > 0 && child->state == BROOD__CHILD_STATE__UNKNOWN) return true;
    *peer = budget_take(budget, child, limit);
    return *peer != NULL;
}

static void wait_for_peer(const struct state *state, struct child_record *next, const char *peer)
{
    next->rare->move_waits = true;
    string_set(&next->rare->move_waits_for, peer);
    child_settle(state, next);
}

/* A NULL `reason` selects the default reason. */
static void begin_move(struct state *state, struct child_record *next, const char *reason)
{
    const struct node_record *node = state_node(state, next->node);
    bool follows = follower_is_left_behind(state, next);
    g_autofree char *usual =
        follows ? g_strdup_printf(REFUSAL_FOLLOWS " '%s' to another node", next->spec->follows)
                : g_strdup(node->draining ? MOVE_REASON_DRAIN : MOVE_REASON_MOVE);
    child_move_away(state, next, reason != NULL ? reason : usual, drain_left_ms(state, node),
                    node->draining || follows);
}

void child_request_move(struct state *state, const struct child_record *old,
                        struct child_record *next)
{
    struct budget budget;
    const char *peer;
    if (old->rare->handoff_index != 0) return; /* it is already moving */
    budget_open(&budget, state, NULL, NULL);
    if (must_wait(&budget, old, &peer)) wait_for_peer(state, next, peer);
    else begin_move(state, next, NULL);
    budget_close(&budget);
}

void moves_advance(struct state *state)
{
    if (!waiting_moves_are_touched(state->waiting_moves)) return;
    g_autoptr(GPtrArray) children = waiting_moves_take_touched(state->waiting_moves);
    struct budget budget;
    budget_open(&budget, state, NULL, NULL);
    for (guint i = 0; i < children->len; i++) {
        const struct child_record *child = g_ptr_array_index(children, i);
        const struct node_record *node = state_node(state, child->node);
        /* A restart of its siblings, or the shutdown of its node, stops it in its own way. */
        if (child->rare->turn == TURN(WAITS) || node->leaving) continue;
        const char *peer, *event = node->draining ? "drain" : "move";
        bool waits = must_wait(&budget, child, &peer);
        if (waits && g_strcmp0(peer, child->rare->move_waits_for) == 0) continue;
        struct child_record *next = child_copy(child);
        if (waits) wait_for_peer(state, next, peer);
        else begin_move(state, next, NULL);
        /* With an event for each change of the peer, n replicas would cause n² of them. */
        child_store(state, next, waits ? NULL : event);
    }
    budget_close(&budget);
}

/* --------------------------------------------------------------- followers */

static bool follower_must_leave(const struct state *state, const struct child_record *child)
{
    if (state_node(state, child->node)->draining) return !follower_is_with_target(state, child);
    const Brood__DataLocation *binding = child_binding(child);
    return follower_is_left_behind(state, child) && (binding == NULL || binding->rebind) &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}

static void review_follower(struct state *state, struct budget *budget,
                            const struct child_record *child)
{
    const struct node_record *node = state_node(state, child->node);
    if (child->want_down || child->rare->handoff_index != 0 || child->rare->turn == TURN(WAITS) ||
        child->rare->pinned_node != NULL || node->leaving)
        return;
    bool leaves = follower_must_leave(state, child);
    if (!leaves && (child->rare->misplaced != NULL || follower_is_left_behind(state, child)))
        place_touch(state, child->node, PLACE_TERMS);
    if (leaves == child->rare->move_waits) return;
    struct child_record *next = child_copy(child);
    const char *peer;
    if (!leaves) child_cancel_move(state, next);
    else if (must_wait(budget, child, &peer)) wait_for_peer(state, next, peer);
    else begin_move(state, next, NULL);
    child_store(state, next, !leaves ? "state" : node->draining ? "drain" : "move");
}

void followers_advance(struct state *state)
{
    if (g_tree_nnodes(state->touched_followers) == 0) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    for (GTreeNode *at = g_tree_node_first(state->touched_followers); at != NULL;
         at = g_tree_node_next(at))
        g_ptr_array_add(names, g_strdup(g_tree_node_key(at)));
    g_tree_remove_all(state->touched_followers);
    struct budget budget;
    budget_open(&budget, state, NULL, NULL);
    /* Replicas come last, because the others may be in a group with them, whose budget they use. */
    for (int replicas = 0; replicas <= 1; replicas++) {
        for (guint i = 0; i < names->len; i++) {
            const struct child_record *child = state_child(state, names->pdata[i]);
            if (child != NULL && child->node != NULL && child->spec->follows != NULL &&
                (child->spec->service != NULL) == replicas)
                review_follower(state, &budget, child);
        }
    }
    budget_close(&budget);
}

/* ------------------------------------------------------------------ drains */

/* One pass over the replicas of a draining node. */
struct drain {
    struct budget budget;
    const struct node_record *node;
    bool force;
    unsigned overridden; /* replicas that are stopped against their budget */
    GString *names;      /* of the first of them */
};

static const char *override_cause(const struct drain *drain)
{
    return drain->force ? "the drain is forced" : "the deadline of the drain is near";
}

static void drain_replica(struct state *state, struct drain *drain,
                          const struct child_record *child)
{
    const char *peer;
    bool waits = must_wait(&drain->budget, child, &peer);
    bool overrides = waits && (drain->force || drain_due_ms(drain->node, child) <= state->stamp_ms);
    struct child_record *next = child_copy(child);
    if (overrides && child_is_left_to_finish(child)) {
        begin_move(state, next, NULL);
    } else if (overrides) {
        g_autofree char *reason =
            g_strdup_printf(MOVE_REASON_DRAIN "; it is stopped regardless of the availability "
                                              "budget because %s",
                            override_cause(drain));
        begin_move(state, next, reason);
        if (drain->overridden++ < NAMED_MAX)
            g_string_append_printf(drain->names, "%s'%s'", drain->overridden > 1 ? ", " : "",
                                   child->name);
    } else if (waits) {
        wait_for_peer(state, next, peer);
    } else {
        begin_move(state, next, NULL);
    }
    bool waited = child->rare->move_waits && next->rare->move_waits;
    child_store(state, next, waited ? NULL : "drain");
}

static void note_overridden(struct state *state, const struct drain *drain)
{
    if (drain->overridden > NAMED_MAX)
        g_string_append_printf(drain->names, " and %u more", drain->overridden - NAMED_MAX);
    g_autofree char *reason =
        g_strdup_printf("%s: stopping %s regardless of the availability budget",
                        override_cause(drain), drain->names->str);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "budget_overridden", drain->node->name,
                    BROOD__NODE_STATE__NODE_DRAINING, -1, reason);
}

/* Whether drain_replica has yet to decide about it. */
static bool is_budgeted(const struct child_record *child)
{
    if (child_is_left_to_finish(child)) return true;
    return child->spec->service != NULL && child->rare->pinned_node == NULL && !child->want_down &&
           child->rare->handoff_index == 0;
}

void drain_replicas(struct state *state, const char *node, bool force)
{
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    g_autoptr(GString) names = g_string_new(NULL);
    struct drain drain = {.node = state_node(state, node), .force = force, .names = names};
    budget_open(&drain.budget, state, NULL, NULL);
    for (guint i = 0; i < children->len; i++)
        if (is_budgeted(children->pdata[i]) &&
            (force || !follower_is_with_target(state, children->pdata[i])))
            drain_replica(state, &drain, children->pdata[i]);
    budget_close(&drain.budget);
    if (drain.overridden > 0) note_overridden(state, &drain);
}

void node_drain(struct state *state, const Brood__NodeChange *command, struct node_record *next)
{
    if (command->has_deadline_ms) {
        uint64_t until_ms =
            MAX(1, state->stamp_ms + (uint64_t)CLAMP(command->deadline_ms, 0, DEADLINE_MAX_MS));
        if (next->drain_until_ms == 0 || until_ms < next->drain_until_ms)
            next->drain_until_ms = until_ms;
    }
    next->draining = true;
    state_store_node(state, next, "state");
    /* These come first, because they may be in a group with replicas, whose budget they use. */
    int64_t deadline_ms = command->has_deadline_ms ? drain_left_ms(state, next) : -1;
    g_autoptr(GPtrArray) children = state_assigned(state, command->name, 0);
    for (guint i = 0; i < children->len; i++) {
        const struct child_record *child = g_ptr_array_index(children, i);
        if (is_budgeted(child)) continue;
        if (child->want_down ? deadline_ms < 0 : child->rare->pinned_node != NULL) continue;
        if (!child->want_down && follower_is_with_target(state, child)) continue; /* for now */
        struct child_record *moved = child_copy(child);
        if (moved->want_down) child_want_down(state, moved, deadline_ms);
        else child_move_away(state, moved, MOVE_REASON_DRAIN, deadline_ms, true);
        child_store(state, moved, "drain");
    }
    drain_replicas(state, command->name, command->force);
}

void node_undrain(struct state *state, struct node_record *next)
{
    next->draining = false;
    next->drain_until_ms = 0;
    state_store_node(state, next, "state");
    g_autoptr(GPtrArray) children = state_assigned(state, next->name, 0);
    for (guint i = 0; i < children->len; i++) {
        const struct child_record *child = g_ptr_array_index(children, i);
        if (!child->rare->move_waits) continue;
        struct child_record *staying = child_copy(child);
        /* A move that was requested for the child itself still stands. */
        if (child->rare->move_to == NULL && child->rare->avoid_node == NULL)
            child_end_move_wait(staying);
        child_settle(state, staying);
        child_store(state, staying, "state");
    }
}
