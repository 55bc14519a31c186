#include "raft_fsm/child/moves.h"
#include "lib/base/message.h"
#include "raft_fsm/child/budget.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/child/sleep_wait.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"

/* A later deadline could not be shown as a date. */
#define DEADLINE_MAX_MS (INT64_C(100) * 365 * 24 * 60 * 60 * 1000)
#define NAMED_MAX 3 /* replicas in the event about an overridden budget */

int64_t drain_left_ms(const struct state *state, const struct node_record *node)
{
    if (node->drain_until_ms == 0) return -1;
    return (int64_t)(node->drain_until_ms - MIN(node->drain_until_ms, state->steady_ms));
}

static void end_move_wait(const struct state *state, struct child_record *next)
{
    if (!child_move_waits(next)) return;
    child_stop_enter(state, next,
                     child_restart_waits(next) ? STOP_PHASE(RESTART_WAITS) : STOP_PHASE(NONE),
                     child_stop(next)->cause);
}

void child_cancel_move(const struct state *state, struct child_record *next)
{
    string_set(&next->rare->move_to, NULL);
    string_set(&next->rare->avoid_node, NULL);
    if (next->rare->data != NULL) next->rare->data->rebind = false;
    end_move_wait(state, next);
    child_settle(state, next);
}

char *move_wait_reason(const struct state *state, const struct child_record *child)
{
    const char *cause =
        state_node(state, child->node)->draining ? MOVE_REASON_DRAIN : "a move is pending";
    /* Only a reloading child both serves and counts against the budget. */
    if (g_strcmp0(child->assigned->move_waits_for, child->name) == 0)
        return g_strdup_printf("%s; waiting for its reload to finish", cause);
    return g_strdup_printf("%s; waiting for '%s' to become ready, to keep '%s' available", cause,
                           child->assigned->move_waits_for, child->spec->service);
}

/* Whether a drain may stop the child only if it fits on another node. A bound child has no other
 * node by design, and a sidecar leaves with its target. */
static bool needs_destination(const struct state *state, const struct child_record *child)
{
    return child_binding(child) == NULL && child->spec->rare->follows == NULL &&
           child->reported_state != BROOD__CHILD_STATE__BACKOFF &&
           !node_is_gone(state_node(state, child->node));
}

/* A table of searches by one pass over a node's children: demands → struct node_cursor. Room only
 * shrinks during a pass, so a search resumes where the last one with the same demands ended. */
static GHashTable *searches_new(void)
{
    return g_hash_table_new_full(g_bytes_hash, g_bytes_equal, (GDestroyNotify)g_bytes_unref,
                                 g_free);
}

/* Another node with room for the child and its sidecars, or NULL. Plans the move in `loads`.
 * Either table may be NULL. */
static const struct node_record *find_destination(const struct state *state,
                                                  const struct child_record *child,
                                                  GHashTable *loads, GHashTable *searches)
{
    g_autoptr(child_scope) moved = child_copy_with_spec(child, spec_ref(child->spec));
    g_auto(fit_scope) fit = fit_open(state, child, moved);
    fit.memory_bytes += state_sidecar_load(state, child).memory_bytes;
    GBytes *demands = searches != NULL ? fit_demands(&fit) : NULL;
    const struct node_cursor *earlier =
        demands != NULL ? g_hash_table_lookup(searches, demands) : NULL;
    if (earlier != NULL) fit.refused = *earlier;
    const struct node_record *node = fit_find(&fit, child->node, loads);
    if (demands != NULL)
        g_hash_table_insert(searches, demands, g_memdup2(&fit.refused, sizeof fit.refused));
    if (node != NULL && loads != NULL) fit_plan(&fit, node_loads_get(loads, state, node));
    return node;
}

/* A move that was requested for the worker itself does not wait. */
static bool drain_waits_for_sleep(const struct state *state, const struct child_record *child)
{
    return child_is_left_to_sleep(child) && state_node(state, child->node)->draining &&
           child->rare->move_to == NULL && child->rare->avoid_node == NULL;
}

/* Whether a move may begin now. */
struct clearance {
    bool waits;
    bool unplaced;                         /* it waits because no other node fits */
    bool surges;                           /* it needs a surge replica, or has one */
    bool starts_surge;                     /* that has yet to be created */
    const char *peer;                      /* the peer that it waits for, or NULL */
    const char *dependent;                 /* the child that has to leave the node first, or NULL */
    const struct node_record *destination; /* the node to book, or NULL */
};

/* Unless the result says to wait, the caller must begin the move. A replica on a silent node may
 * still be serving, and if it did not wait, all replicas on the node would stop together when the
 * node reconnects. `order` is from drain_order_new, and `searches` from searches_new; either may be
 * NULL. */
static struct clearance ask_to_move(struct budget *budget, const struct child_record *child,
                                    GHashTable *order, GHashTable *searches)
{
    const struct state *state = budget->state;
    uint32_t limit = budget_limit(state, child);
    bool has_surge = child_move_surges(child) && surge_counterpart(state, child) != NULL;
    struct clearance clearance = {.waits = true, .surges = has_surge};
    if (child_is_left_to_finish(child)) return clearance;
    if (drain_waits_for_sleep(state, child)) return clearance;
    if (limit > 0 && child->state == BROOD__CHILD_STATE__UNKNOWN) return clearance;
    /* A surge replica that is starting holds the child's place in the budget. */
    if (!has_surge || surge_check(state, child, SURGE_FOR_MOVE) != SURGE_AWAITED)
        clearance.peer = budget_peek(budget, child, limit);
    if (clearance.peer != NULL) return clearance;
    if (state_node(state, child->node)->draining && needs_destination(state, child)) {
        clearance.destination = find_destination(state, child, NULL, searches);
        clearance.unplaced = clearance.destination == NULL;
    }
    if (order != NULL && !clearance.unplaced &&
        child->reported_state != BROOD__CHILD_STATE__BACKOFF)
        clearance.dependent = g_hash_table_lookup(order, child->name);
    if (clearance.unplaced) clearance.surges = false;
    if (clearance.unplaced || clearance.dependent != NULL) return clearance;
    enum surge_need need = surge_check(state, child, SURGE_FOR_MOVE);
    clearance.waits = clearance.surges = need != SURGE_SATISFIED;
    clearance.unplaced = need == SURGE_REFUSED;
    clearance.starts_surge = need == SURGE_MISSING;
    if (!clearance.waits || clearance.starts_surge) budget_take(budget, child, limit);
    return clearance;
}

/* A NULL `reason` selects the default reason. */
static void begin_move(struct state *state, struct child_record *next, const char *reason)
{
    const struct node_record *node = state_node(state, next->node);
    bool follows = sidecar_is_left_behind(state, next);
    g_autofree char *usual = NULL;
    if (follows)
        usual = g_strdup_printf(REFUSAL_FOLLOWS " '%s' to another node", next->spec->rare->follows);
    else usual = g_strdup(node->draining ? MOVE_REASON_DRAIN : MOVE_REASON_MOVE);
    if (node->draining && spec_is_job(child_assigned_spec(next)) && next->rare->move_to == NULL)
        run_interrupt(next);
    Brood__PlannedStop__Cause cause = STOP_FOR(MOVE);
    if (node->draining) cause = STOP_FOR(DRAIN);
    else if (follows) cause = STOP_FOR(PLACEMENT);
    child_plan_stop(state, next, cause, reason != NULL ? reason : usual);
}

static Brood__PendingStop__Phase waiting_phase(struct clearance clearance)
{
    if (clearance.surges)
        return clearance.unplaced ? STOP_PHASE(SURGE_UNPLACED) : STOP_PHASE(MOVE_SURGES);
    return clearance.unplaced ? STOP_PHASE(MOVE_UNPLACED) : STOP_PHASE(MOVE_WAITS);
}

static void move_or_wait(struct state *state, struct child_record *next, struct clearance clearance)
{
    if (!clearance.waits) {
        begin_move(state, next, NULL);
        if (next->rare->move_to == NULL) child_book_node(next, clearance.destination);
        return;
    }
    if (clearance.starts_surge) surge_start(state, state_child(state, next->name), SURGE_FOR_MOVE);
    child_stop_enter(state, next, waiting_phase(clearance),
                     child_restart_waits(next) ? STOP_FOR(RESTART) : STOP_FOR(MOVE));
    string_set(&next->assigned->move_waits_for, clearance.peer);
    string_set(&next->assigned->move_after, clearance.dependent);
    child_settle(state, next);
}

void child_request_move(struct state *state, const struct child_record *old,
                        struct child_record *next)
{
    if (child_stop_is_offered(old)) { /* it has left the availability budget already */
        if (child_falls_asleep(old)) begin_move(state, next, NULL);
        return;
    }
    /* The room for a surge replica depends on the destination, so moves_advance decides once that
     * is stored. */
    if (child_starts_first(state, old) && child_serves(old)) {
        move_or_wait(state, next, (struct clearance){.waits = true, .surges = true});
        return;
    }
    BUDGET_SCOPE(budget, state, NULL, NULL);
    move_or_wait(state, next,
                 ask_to_move(&budget, child_is_left_to_sleep(old) ? next : old, NULL, NULL));
}

/* drain_order_new, cached in `orders`. NULL if the node is not draining. */
static GHashTable *orders_get(GHashTable *orders, const struct state *state,
                              const struct node_record *node)
{
    if (node->draining && !g_hash_table_contains(orders, node))
        g_hash_table_insert(orders, (void *)node, drain_order_new(state, node->name, NULL));
    return g_hash_table_lookup(orders, node);
}

void moves_advance(struct state *state)
{
    if (!waiting_moves_are_touched(state->waiting_moves)) return;
    g_autoptr(GPtrArray) children = waiting_moves_take_touched(state->waiting_moves);
    g_autoptr(GHashTable) searches = searches_new();
    g_autoptr(GHashTable) orders =
        g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_hash_table_unref);
    BUDGET_SCOPE(budget, state, NULL, NULL);
    EACH_POINTER (const struct child_record, child, children) {
        const struct node_record *node = state_node(state, child->node);
        if (!child_move_waits(child)) { /* a per-node member that waits for its removal */
            if (budget_peek(&budget, child, budget_limit(state, child)) == NULL)
                per_node_touch(state, node->name);
            continue;
        }
        /* A restart of its siblings, or the shutdown of its node, stops it in its own way. */
        if (child->rare->turn == TURN(WAITS) || node->leaving) continue;
        struct clearance clearance =
            ask_to_move(&budget, child, orders_get(orders, state, node), searches);
        bool is_news = !clearance.waits || clearance.starts_surge ||
                       waiting_phase(clearance) != child_stop(child)->phase;
        if (!is_news && g_strcmp0(clearance.peer, child->assigned->move_waits_for) == 0 &&
            g_strcmp0(clearance.dependent, child->assigned->move_after) == 0)
            continue;
        struct child_record *next = child_copy(child);
        move_or_wait(state, next, clearance);
        const char *type = node->draining ? "drain" : "move";
        /* With an event for each change of the peer, n replicas would cause n² of them. */
        child_store(state, next, is_news ? type : NULL);
    }
}

/* --------------------------------------------------------------- sidecars */

static bool sidecar_must_leave(const struct state *state, const struct child_record *child)
{
    if (state_node(state, child->node)->draining) return !sidecar_is_with_target(state, child);
    const Brood__DataLocation *binding = child_binding(child);
    return sidecar_is_left_behind(state, child) && (binding == NULL || binding->rebind) &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}

static void review_sidecar(struct state *state, struct budget *budget,
                           const struct child_record *child)
{
    const struct node_record *node = state_node(state, child->node);
    if (child_stop_has_begun(child) || child->rare->turn == TURN(WAITS) ||
        child->rare->pinned_node != NULL || node->leaving)
        return;
    bool leaves = sidecar_must_leave(state, child);
    if (!leaves && (child->assigned->misplaced != NULL || sidecar_is_left_behind(state, child)))
        place_touch(state, child->node, PLACE_CONSTRAINTS);
    if (leaves == child_move_waits(child)) return;
    struct child_record *next = child_copy(child);
    if (leaves) {
        move_or_wait(state, next, ask_to_move(budget, child, NULL, NULL));
        child_store(state, next, node->draining ? "drain" : "move");
    } else {
        child_cancel_move(state, next);
        child_store(state, next, "state");
    }
}

/* Replicas come last, because the others may be in a group with them, whose budget they use. */
static int compare_for_budget(const void *a, const void *b)
{
    const struct child_record *const *left = a, *const *right = b;
    return ((*left)->spec->service != NULL) - ((*right)->spec->service != NULL);
}

void sidecars_advance(struct state *state)
{
    if (g_tree_nnodes(state->touched_sidecars) == 0) return;
    g_autoptr(GPtrArray) touched = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    EACH_TREE_KEY (const char, name, state->touched_sidecars)
        if (state_child(state, name) != NULL)
            g_ptr_array_add(touched, child_ref(state_child(state, name)));
    g_tree_remove_all(state->touched_sidecars);
    g_ptr_array_sort(touched, compare_for_budget);
    BUDGET_SCOPE(budget, state, NULL, NULL);
    EACH_POINTER (const struct child_record, earlier, touched) {
        const struct child_record *child = state_child(state, earlier->name);
        if (child != NULL && child->node != NULL && child->spec->rare->follows != NULL)
            review_sidecar(state, &budget, child);
    }
}

/* ------------------------------------------------------------------ drains */

/* One pass over the children of a draining node. */
struct drain {
    struct budget budget;
    const struct node_record *node;
    GHashTable *order;    /* from drain_order_new */
    GHashTable *searches; /* from searches_new */
    bool force;
    unsigned overridden; /* replicas that are stopped against their budget */
    GString *names;      /* of the first of them */
};

static const char *override_cause(const struct drain *drain)
{
    return drain->force ? "the drain is forced" : "the deadline of the drain is near";
}

static void override_wait(struct state *state, struct drain *drain, struct child_record *next,
                          const char *how)
{
    g_autofree char *reason = g_strdup_printf(MOVE_REASON_DRAIN "; it is stopped %s because %s",
                                              how, override_cause(drain));
    begin_move(state, next, reason);
    if (drain->overridden++ < NAMED_MAX)
        g_string_append_printf(drain->names, "%s'%s'", drain->overridden > 1 ? ", " : "",
                               next->name);
}

/* Whether the child waits for something other than its budget, and may be stopped within that. */
static bool is_within_budget(const struct state *state, struct drain *drain,
                             const struct child_record *child, struct clearance clearance)
{
    if (child_is_left_to_finish(child) || child_is_left_to_sleep(child)) return true;
    /* ask_to_move has not examined the budget if a surge replica is starting. */
    return (clearance.unplaced || clearance.dependent != NULL) &&
           budget_peek(&drain->budget, child, budget_limit(state, child)) == NULL;
}

static void drain_child(struct state *state, struct drain *drain, const struct child_record *child)
{
    struct clearance clearance = ask_to_move(&drain->budget, child, drain->order, drain->searches);
    bool overrides =
        clearance.waits && (drain->force || drain_due_ms(drain->node, child) <= state->steady_ms);
    struct child_record *next = child_copy(child);
    if (overrides && clearance.surges && clearance.peer == NULL && child_serves(child)) {
        if (!clearance.starts_surge) budget_take(&drain->budget, child, budget_limit(state, child));
        override_wait(state, drain, next, "before its replacement is ready");
    } else if (overrides && is_within_budget(state, drain, child, clearance)) {
        budget_take(&drain->budget, child, budget_limit(state, child));
        begin_move(state, next, NULL);
    } else if (overrides) {
        override_wait(state, drain, next, "regardless of the availability budget");
    } else {
        move_or_wait(state, next, clearance);
    }
    bool waited = child_move_waits(child) && child_move_waits(next);
    child_store(state, next, waited ? NULL : "drain");
}

static void record_overridden(struct state *state, const struct drain *drain)
{
    if (drain->overridden > NAMED_MAX)
        g_string_append_printf(drain->names, " and %u more", drain->overridden - NAMED_MAX);
    g_autofree char *reason =
        g_strdup_printf("%s: stopping %s regardless of the availability budget",
                        override_cause(drain), drain->names->str);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "budget_overridden", drain->node->name,
                    BROOD__NODE_STATE__NODE_DRAINING, -1, reason);
}

/* Whether drain_child has yet to decide about it. */
static bool is_undecided(const struct child_record *child)
{
    if (child_is_left_to_finish(child)) return true;
    return !replica_leaves_with_node(child) && !child_stop_has_begun(child);
}

/* A sidecar leaves with its target. A per-node member stays until the children that may rely on it
 * have left. */
static bool leaves_later(const struct state *state, const struct child_record *child)
{
    if (child->rare->pinned_node == NULL) return sidecar_is_with_target(state, child);
    EACH_CHILD (other, walk_assigned(state, child->node, 0))
        if (other->rare->pinned_node == NULL) return true;
    return false;
}

void drain_resume(struct state *state, struct child_record *next)
{
    if (!state_node(state, next->node)->draining || leaves_later(state, next)) return;
    child_request_move(state, next, next);
}

void drain_review_member(struct state *state, const struct child_record *child)
{
    const struct node_record *node = child->node != NULL ? state_node(state, child->node) : NULL;
    if (node == NULL || !node->draining || child_move_waits(child) || !is_undecided(child) ||
        leaves_later(state, child))
        return;
    struct child_record *next = child_copy(child);
    child_request_move(state, child, next);
    child_store(state, next, "drain");
}

void drain_children(struct state *state, const char *node, bool force)
{
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    g_ptr_array_sort(children, compare_for_budget);
    g_autoptr(GString) names = g_string_new(NULL);
    g_autoptr(GHashTable) order = drain_order_new(state, node, NULL);
    g_autoptr(GHashTable) searches = searches_new();
    struct drain drain = {.node = state_node(state, node),
                          .order = order,
                          .searches = searches,
                          .force = force,
                          .names = names};
    budget_open(&drain.budget, state, NULL, NULL);
    for (guint i = 0; i < children->len; i++)
        if (is_undecided(children->pdata[i]) && (force || !leaves_later(state, children->pdata[i])))
            drain_child(state, &drain, children->pdata[i]);
    budget_close(&drain.budget);
    if (drain.overridden > 0) record_overridden(state, &drain);
}

static void begin_sleep_waits(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) children = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, child, children) {
        uint32_t wait_ms = child->spec->rare->wait_for_sleep_ms;
        if (wait_ms > 0 && sleep_wait_can_begin(state, child))
            sleep_wait_begin(state, child, state->steady_ms + wait_ms);
    }
}

void node_drain(struct state *state, const Brood__NodeChange *command, struct node_record *next)
{
    if (command->has_deadline_ms) {
        uint64_t until_ms =
            MAX(1, state->steady_ms + (uint64_t)CLAMP(command->deadline_ms, 0, DEADLINE_MAX_MS));
        if (next->drain_until_ms == 0 || until_ms < next->drain_until_ms) {
            next->drain_until_ms = until_ms;
            next->drain_deadline_at = state_date_of(state, until_ms);
        }
    }
    next->draining = true;
    state_store_node(state, next, "state");
    if (!command->force) begin_sleep_waits(state, command->name);
    /* The drain also applies to the stops and hand-offs that have begun. */
    int64_t deadline_ms = command->has_deadline_ms ? drain_left_ms(state, next) : -1;
    g_autoptr(GPtrArray) children = state_assigned(state, command->name, 0);
    EACH_POINTER (const struct child_record, child, children) {
        if (is_undecided(child)) continue;
        if (child->want_down ? deadline_ms < 0 : replica_leaves_with_node(child)) continue;
        if (!child->want_down && sidecar_is_with_target(state, child)) continue; /* for now */
        bool may_stay_awake =
            !child->want_down && !command->force && drain_waits_for_sleep(state, child) &&
            drain_due_ms(state_node(state, command->name), child) > state->steady_ms;
        if (may_stay_awake) continue; /* see drain_resume */
        struct child_record *moved = child_copy(child);
        if (moved->want_down) child_want_down(state, moved, deadline_ms);
        else child_plan_stop(state, moved, STOP_FOR(DRAIN), MOVE_REASON_DRAIN);
        child_store(state, moved, "drain");
    }
    drain_children(state, command->name, command->force);
}

void node_end_drain(struct state *state, struct node_record *next)
{
    next->draining = false;
    next->drain_until_ms = next->drain_deadline_at = 0;
    state_store_node(state, next, "state");
    g_autoptr(GPtrArray) children = state_assigned(state, next->name, 0);
    EACH_POINTER (const struct child_record, child, children) {
        if (!child_move_waits(child) && child->assigned->sleep_by_ms == 0) continue;
        struct child_record *staying = child_copy(child);
        const struct step *step = state_step(state, child->name);
        if (step == NULL || step->state != STEP(WAITING)) sleep_wait_cancel(staying);
        /* A move that was requested for the child itself still stands. */
        if (child->rare->move_to == NULL && child->rare->avoid_node == NULL)
            end_move_wait(state, staying);
        child_settle(state, staying);
        child_store(state, staying, "state");
    }
    waiting_moves_touch(state->waiting_moves, next->name);
}

/* ---------------------------------------------------------------- dry runs */

#define DRAIN(action) BROOD__DRAIN_STEP__ACTION__##action

static bool surge_blocks_drain(const struct state *state, const struct child_record *child)
{
    return surge_check(state, child, SURGE_FOR_DRAIN_PLAN) == SURGE_REFUSED;
}

static bool stays_with_data(const struct child_record *child)
{
    const Brood__DataLocation *binding = child_binding(child);
    return binding != NULL && !binding->rebind;
}

/* A sidecar is decided afterwards, by inherit_action. */
static Brood__DrainStep__Action plan_action(const struct state *state,
                                            const struct child_record *child, bool overrides,
                                            GHashTable *loads, GHashTable *searches)
{
    if (replica_leaves_with_node(child) || !child_wants_to_run(child)) return DRAIN(REMOVE);
    if (child_is_left_to_finish(child)) return DRAIN(FINISH);
    if (stays_with_data(child)) return DRAIN(STOP);
    if (!overrides && surge_blocks_drain(state, child)) return DRAIN(BLOCKED);
    if (child->spec->rare->follows != NULL ||
        find_destination(state, child, loads, searches) != NULL)
        return DRAIN(MOVE);
    return !overrides && is_undecided(child) && needs_destination(state, child) ? DRAIN(BLOCKED)
                                                                                : DRAIN(STOP);
}

static const char *step_reason(const struct child_record *child, const Brood__DrainStep *step)
{
    if (step->action == DRAIN(MOVE)) return NULL;
    if (step->waits_for != NULL) return "the availability budget is used up";
    if (replica_leaves_with_node(child)) return "its service has one replica on each node";
    if (child_is_left_to_finish(child)) return "a running job cannot move";
    if (!child_wants_to_run(child)) return "it is not meant to run again";
    if (stays_with_data(child))
        return child->spec->saved ? "its files are not saved" : "bound to its data";
    return child->spec->rare->follows != NULL ? "it follows another child" : "no other node fits";
}

/* A sidecar that could move shares the fate of its target. `steps` maps names to their steps. */
static Brood__DrainStep__Action inherit_action(const struct state *state,
                                               const struct child_record *child, GHashTable *steps)
{
    for (; child->spec->rare->follows != NULL;
         child = state_child(state, child->spec->rare->follows)) {
        if (state_target_node(state, child->spec->rare->follows) == NULL) return DRAIN(STOP);
        const Brood__DrainStep *target = g_hash_table_lookup(steps, child->spec->rare->follows);
        if (target == NULL) break;
        if (target->action != DRAIN(MOVE))
            return target->action == DRAIN(BLOCKED) ? DRAIN(BLOCKED) : DRAIN(STOP);
    }
    return DRAIN(MOVE);
}

/* A peer that is starting, or leaving the node itself, delays the drain but does not block it. */
static enum absence evaluate_for_plan(const struct child_record *peer, void *data)
{
    (void)data;
    if (peer->state == BROOD__CHILD_STATE__UNKNOWN) return ABSENCE_EXCUSED;
    return peer->no_node_fits || peer->state == BROOD__CHILD_STATE__FAILED ? ABSENCE_COUNTS
                                                                           : ABSENCE_IGNORED;
}

/* A child stays for as long as a blocked child depends on it. */
static void block_dependencies(const struct state *state, const char *node, Brood__DrainPlan *plan)
{
    g_autoptr(GHashTable) blocked = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const Brood__DrainStep, step, plan, steps)
        if (step->action == DRAIN(BLOCKED)) g_hash_table_add(blocked, step->name);
    g_autoptr(GHashTable) order = drain_order_new(state, node, blocked);
    EACH_REPEATED (Brood__DrainStep, step, plan, steps) {
        const char *dependent = g_hash_table_lookup(order, step->name);
        if (dependent == NULL || (step->action != DRAIN(MOVE) && step->action != DRAIN(STOP)))
            continue;
        step->action = DRAIN(BLOCKED);
        step->reason = g_strdup_printf("'%s' depends on it", dependent);
    }
}

Brood__DrainPlan *drain_plan(const struct state *state, const struct node_record *node,
                             const Brood__DrainRequest *request)
{
    bool overrides = request->force || request->has_deadline_ms || node->drain_until_ms != 0;
    g_autoptr(GPtrArray) children = state_assigned(state, node->name, 0);
    g_ptr_array_sort(children, compare_for_budget);
    g_autoptr(GHashTable) loads = node_loads_new(),
                          steps = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) searches = searches_new();
    Brood__DrainPlan *plan = message_new(&brood__drain_plan__descriptor);
    plan->steps = g_new(Brood__DrainStep *, children->len);
    BUDGET_SCOPE(budget, state, evaluate_for_plan, NULL);
    EACH_POINTER (const struct child_record, child, children) {
        Brood__DrainStep *step = plan->steps[plan->n_steps++] =
            message_new(&brood__drain_step__descriptor);
        bool is_exempt = child_is_member(child) ? request->force : overrides;
        uint32_t limit = is_exempt || child_is_left_to_finish(child) || !is_undecided(child)
                             ? 0
                             : budget_limit(state, child);
        step->name = g_strdup(child->name);
        step->waits_for = g_strdup(budget_peek(&budget, child, limit));
        step->action = step->waits_for != NULL
                           ? DRAIN(BLOCKED)
                           : plan_action(state, child, overrides, loads, searches);
        if (step->action == DRAIN(BLOCKED) && step->waits_for == NULL &&
            surge_blocks_drain(state, child))
            step->reason =
                g_strdup("no other nodes fit both it and its surge replica (start_first)");
        if (step->action == DRAIN(FINISH) && request->force) step->action = DRAIN(STOP);
        if (step->action == DRAIN(STOP)) budget_take(&budget, child, limit);
        plan->blocked = plan->blocked || step->action == DRAIN(BLOCKED);
        g_hash_table_insert(steps, step->name, step);
    }
    if (!overrides) block_dependencies(state, node->name, plan);
    for (guint i = 0; i < children->len; i++) {
        Brood__DrainStep *step = plan->steps[i];
        if (step->action == DRAIN(MOVE))
            step->action = inherit_action(state, children->pdata[i], steps);
        if (step->reason == NULL) step->reason = g_strdup(step_reason(children->pdata[i], step));
    }
    return plan;
}
