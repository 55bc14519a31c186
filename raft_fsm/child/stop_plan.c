#include "raft_fsm/child/stop_plan.h"
#include "lib/model/stop_order.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"

static void order_stop(struct state *state, struct child_record *next,
                       Brood__PendingStop__Phase phase, Brood__PlannedStop__Cause cause,
                       int64_t stop_within_ms)
{
    child_set_prefetch(next, NULL);
    child_stop_enter(state, next, phase, cause);
    next->wanted_index = state->index;
    /* The deadline of a drain bounds every stop on its node, whatever has caused the stop. */
    int64_t left_ms = drain_left_ms(state, state_node(state, next->node));
    if (left_ms >= 0 && (stop_within_ms < 0 || left_ms < stop_within_ms)) stop_within_ms = left_ms;
    if (stop_within_ms >= 0 && !child_is_member(next)) { /* a member may have had to wait */
        next->assigned->stop_within_ms = next->assigned->stop_within_ms < 0
                                             ? stop_within_ms
                                             : MIN(next->assigned->stop_within_ms, stop_within_ms);
    }
    child_settle(state, next);
}

void child_want_down(struct state *state, struct child_record *next, int64_t stop_within_ms)
{
    Brood__PendingStop__Phase phase = STOP_PHASE(ORDERED);
    if (next->want_down) phase = child_stop(next)->phase;
    else if (child_owes_handoff(next)) phase = STOP_PHASE(HANDING_OFF);
    bool keeps_cause = next->want_down || child_falls_asleep(next);
    order_stop(state, next, phase, keeps_cause ? child_stop(next)->cause : STOP_FOR(STOP),
               stop_within_ms);
}

void child_order_stop(struct state *state, struct child_record *next, const char *reason)
{
    shared_string_set(&next->reason, reason);
    child_want_down(state, next, -1);
}

void child_confirm_stop(struct state *state, struct child_record *next,
                        Brood__PendingStop__Phase phase, Brood__PlannedStop__Cause cause)
{
    if (next->want_down) child_stop_enter(state, next, phase, child_stop(next)->cause);
    else order_stop(state, next, phase, cause, -1);
}

/* The state is requested even if the child is not known to be ready: its agent may already have
 * delivered calls to it. */
void child_plan_stop(struct state *state, struct child_record *next,
                     Brood__PlannedStop__Cause cause, const char *reason)
{
    shared_string_set(&next->reason, reason);
    if (next->want_down) {
        child_settle(state, next);
        return;
    }
    const struct spec *running = child_assigned_spec(state_child(state, next->name));
    bool discards = cause != STOP_FOR(IDLE) && handoff_is_unwanted(state, next);
    bool keeps_timeout = next->spec->hands_off || next->assigned->stop_settings != NULL;
    bool hands_off = running->hands_off && keeps_timeout && !discards;
    if (hands_off && !child_stop_is_offered(next)) {
        string_set(&next->rare->handoff_error, NULL);
        state_record_child(state, next, "handoff_begun", reason);
    }
    if (cause == STOP_FOR(MOVE) && child_restart_waits(next)) cause = STOP_FOR(RESTART);
    if (cause == STOP_FOR(IDLE) || (cause == STOP_FOR(MOVE) && hands_off)) {
        child_stop_enter(state, next, STOP_PHASE(OFFERED), cause);
        next->wanted_index = state->index;
        child_settle(state, next);
        return;
    }
    order_stop(state, next, hands_off ? STOP_PHASE(HANDING_OFF) : STOP_PHASE(ORDERED), cause, -1);
    if (discards) handoff_discard(state, next);
}

void stop_plan_record_child(const struct state *state, const struct child_record *old,
                            struct child_record *next)
{
    bool becomes_final = next->want_down && (old == NULL || !old->want_down);
    if (!child_is_stopping(next)) next->assigned->stop_index = 0;
    else if (becomes_final || next->assigned->stop_index == 0)
        next->assigned->stop_index = state->index;
    if (!next->want_down) string_set(&next->assigned->stop_after, NULL);
}

/* ------------------------------------------------------------------ the order */

/* Whether the child is stopping, and its exit can be expected. A silent node is soon heard again or
 * lost. Accepts NULL. */
static bool will_exit(const struct state *state, const struct child_record *child)
{
    if (child == NULL || child->node == NULL || !child_is_stopping(child)) return false;
    return !child->unkillable && !node_is_gone(state_node(state, child->node));
}

static const struct child_record *awaited_by(const struct state *state,
                                             const struct child_record *child)
{
    const char *name = child->assigned->stop_after;
    return name != NULL ? state_child(state, name) : NULL;
}

/* Whether `from` waits for `to`, directly or not. The count guards against a damaged snapshot. */
static bool waits_for(const struct state *state, const struct child_record *from,
                      const struct child_record *to)
{
    for (size_t left = state_child_count(state); from != NULL && from != to && left > 0; left--)
        from = awaited_by(state, from);
    return from != NULL;
}

/* The replicas of per-node services are the last to leave a draining node. */
static bool leaves_node_after(const struct state *state, const struct child_record *child,
                              const struct child_record *other)
{
    return child->rare->pinned_node != NULL && other->rare->pinned_node == NULL &&
           g_str_equal(child->node, other->node) && state_node(state, child->node)->draining;
}

struct stop {
    const struct state *state;
    const struct child_record *child;
};

static bool must_exit_first(const struct child_record *dependent, void *data)
{
    const struct stop *stop = data;
    if (!will_exit(stop->state, dependent)) return false;
    if (dependent->assigned->stop_index > stop->child->assigned->stop_index) return false;
    if (leaves_node_after(stop->state, dependent, stop->child)) return false;
    return !waits_for(stop->state, dependent, stop->child);
}

static const struct child_record *find_dependent(const struct state *state,
                                                 const struct child_record *child)
{
    struct stop stop = {state, child};
    if (child->rare->pinned_node != NULL && state_node(state, child->node)->draining)
        EACH_CHILD (other, walk_assigned(state, child->node, 0))
            if (other->rare->pinned_node == NULL && must_exit_first(other, &stop)) return other;
    return dependents_find(state, child, DEPENDENTS_STOPPING, must_exit_first, &stop);
}

static void review_stop(struct state *state, const struct child_record *child)
{
    if (will_exit(state, awaited_by(state, child))) return;
    const struct child_record *dependent = find_dependent(state, child);
    if (dependent == NULL && child->assigned->stop_after == NULL) return;
    struct child_record *next = child_copy(child);
    string_set(&next->assigned->stop_after, dependent != NULL ? dependent->name : NULL);
    /* A wait begins in the same index as its stop, so only its end is news to the agent. */
    if (dependent == NULL) next->wanted_index = state->index;
    child_store(state, next, dependent == NULL ? "state" : NULL);
}

void stops_advance(struct state *state)
{
    while (dependents_are_touched(state->dependents)) {
        g_autofree char *name = dependents_take_touched(state->dependents);
        const struct child_record *child = state_child(state, name);
        if (child != NULL && child->want_down) review_stop(state, child);
    }
}

/* ------------------------------------------------------------------ drains */

GHashTable *drain_order_new(const struct state *state, const char *node, GHashTable *causes)
{
    g_autoptr(GArray) items = g_array_new(FALSE, FALSE, sizeof(struct stop_item));
    EACH_CHILD (child, walk_assigned(state, node, 0)) {
        if (child->rare->pinned_node != NULL) continue; /* these leave last in any case */
        struct spec *spec = child_assigned_spec(child);
        struct needs needs = child_stop_before(child);
        struct stop_item item = {.name = child->name,
                                 .service = spec->service,
                                 .stop_before = needs.names,
                                 .stop_before_count = needs.count,
                                 .follows = child->spec->rare->follows,
                                 .ordered_by = child->ordered ? spec->application : NULL,
                                 .order_index = child_order_index(child),
                                 .order_place = child->place,
                                 .leaves_with_target = !child_is_left_to_finish(child),
                                 .is_passive =
                                     causes != NULL && !g_hash_table_contains(causes, child->name)};
        g_array_append_val(items, item);
    }
    stop_order_resolve((void *)items->data, items->len);
    GHashTable *order = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    EACH_ELEMENT (const struct stop_item, item, items) {
        if (item->waits_for != NULL)
            g_hash_table_insert(order, g_strdup(item->name), g_strdup(item->waits_for));
    }
    return order;
}
