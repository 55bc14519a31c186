#include "raft_fsm/child/sibling_restart.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/store/state_internal.h"

static void wait_for_turn(struct state *state, const struct child_record *child, const char *why)
{
    struct child_record *next = child_copy(child);
    next->rare->turn = TURN(WAITS);
    if (child->node != NULL) {
        child_store(state, next, NULL);
        return;
    }
    g_autofree char *reason = g_strdup_printf("waiting for its turn to start: %s", why);
    child_transition(next, ON_QUEUED);
    next->no_node_fits = false;
    next->rare->not_before_ms = next->rare->restart_at_ms = 0;
    shared_string_set(&next->reason, reason);
    child_store(state, next, "state");
}

static void begin(struct state *state, const char *application, enum sibling_step step,
                  const char *reason, uint64_t not_before_ms, const char *event)
{
    struct supervisor_record *next = supervisor_copy(state_supervisor(state, application));
    if (next->step == SIBLINGS_IDLE) next->restart_begun_ms = state->stamp_ms;
    if (next->step != SIBLINGS_STOPPING) next->step = step;
    next->restart_not_before_ms = MAX(next->restart_not_before_ms, not_before_ms);
    string_set(&next->restart_reason, reason);
    state_store_supervision(state, next, event, reason);
}

void sibling_restart_begin(struct state *state, const struct child_record *cause,
                           uint64_t not_before_ms)
{
    g_assert(cause->ordered);
    const struct supervisor_record *supervisor = state_supervisor(state, cause->spec->application);
    if (supervisor->removing) return;
    bool rest = supervisor->spec->strategy == BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE;
    g_autofree char *name = g_strdup(supervisor->name);
    g_autofree char *reason =
        g_strdup_printf("'%s' has terminated: %s", cause->name, cause->reason);
    g_autoptr(GPtrArray) children = state_supervised(state, name);
    g_autoptr(child_scope) first = child_ref(cause);
    begin(state, name, SIBLINGS_STOPPING, reason, not_before_ms, "restarting");
    EACH_POINTER (const struct child_record, child, children) {
        if (!child->ordered || (rest && child_compare_order(child, first) < 0)) continue;
        if (child->node != NULL || child_wants_to_run(child)) wait_for_turn(state, child, reason);
    }
}

void sibling_restart_admit(struct state *state, const struct child_record *child)
{
    g_assert(child->ordered && child->node == NULL);
    static const char reason[] = "children are started in the order of their creation";
    const struct supervisor_record *supervisor = state_supervisor(state, child->spec->application);
    if (supervisor->step == SIBLINGS_IDLE)
        begin(state, child->spec->application, SIBLINGS_STARTING, reason, 0, NULL);
    wait_for_turn(state, child, reason);
}

static void end_turn(struct state *state, const struct child_record *child)
{
    struct child_record *next = child_copy(child);
    next->rare->turn = TURN(NONE);
    child_store(state, next, NULL);
}

void sibling_restart_end(struct state *state, const char *application)
{
    struct supervisor_record *next = supervisor_copy(state_supervisor(state, application));
    next->step = SIBLINGS_IDLE;
    next->restart_begun_ms = next->restart_not_before_ms = 0;
    string_set(&next->restart_reason, "");
    state_store_supervision(state, next, NULL, NULL);
}

/* ------------------------------------------------------------------- steps */

/* Gives a turn to children that have become placeable, and takes it from those that will not
 * run. */
static void gather(struct state *state, const struct supervisor_record *supervisor)
{
    g_autoptr(GPtrArray) children = state_supervised(state, supervisor->name);
    g_autofree char *reason = g_strdup(supervisor->restart_reason);
    EACH_POINTER (const struct child_record, child, children) {
        bool placeable = child->ordered && child->node == NULL && child_wants_to_run(child);
        /* An update during the wait has cleared its reason. */
        bool lacks_reason = child->rare->turn == TURN(WAITS) && child->reason[0] == '\0';
        if (placeable && (child->rare->turn == TURN(NONE) || lacks_reason))
            wait_for_turn(state, child, reason);
        else if (child->rare->turn != TURN(NONE) && child->node == NULL && !placeable)
            end_turn(state, child);
    }
}

/* Stops one child, unless that was done. */
static void step_stop(struct state *state, const struct child_record *child, const char *why)
{
    if (child->want_down) return;
    struct child_record *next = child_copy(child);
    g_autofree char *reason =
        child->rare->given_up != NULL
            ? g_strdup(child->rare->given_up)
            : g_strdup_printf("its application is restarting its children: %s", why);
    child_order_stop(state, next, reason);
    child_store(state, next, "plan_stop");
}

static void step_start(struct state *state, const struct supervisor_record *supervisor,
                       const struct child_record *child)
{
    struct child_record *next = child_copy(child);
    struct supervisor_record *record = supervisor_copy(supervisor);
    next->rare->turn = TURN(STARTS);
    next->rare->not_before_ms = next->rare->restart_at_ms = 0;
    shared_string_set(&next->reason, "");
    if (record->restart_not_before_ms > state->steady_ms) {
        child_transition(next, ON_DELAYED);
        child_set_restart_time(state, next, record->restart_not_before_ms);
        shared_string_set(&next->reason, record->restart_reason);
    }
    record->restart_not_before_ms = 0;
    state_store_supervision(state, record, NULL, NULL);
    child_store(state, next, "plan_start");
}

/* Takes one step. False if the restart has to wait for a child, or is done. */
static bool advance(struct state *state, const char *name)
{
    const struct supervisor_record *supervisor = state_supervisor(state, name);
    if (supervisor == NULL || supervisor->step == SIBLINGS_IDLE) return false;
    gather(state, supervisor);
    supervisor = state_supervisor(state, name);
    const struct child_record *stop = NULL;  /* the last that waits and has a node */
    const struct child_record *start = NULL; /* the first that has a turn */
    EACH_CHILD (child, walk_supervised(state, name)) {
        if (child->rare->turn == TURN(NONE)) continue;
        bool stops = child->rare->turn == TURN(WAITS) && child->node != NULL;
        if (stops && (stop == NULL || child_compare_order(child, stop) > 0)) stop = child;
        if (start == NULL || child_compare_order(child, start) < 0) start = child;
    }
    if (supervisor->step == SIBLINGS_STOPPING) {
        if (stop != NULL) {
            step_stop(state, stop, supervisor->restart_reason);
            return false;
        }
        struct supervisor_record *next = supervisor_copy(supervisor);
        next->step = SIBLINGS_STARTING;
        state_store_supervision(state, next, "starting", next->restart_reason);
        return true;
    }
    if (start == NULL) {
        state_add_event(state, BROOD__EVENT__TOPIC__APPLICATION,
                        supervisor->reason[0] != '\0' ? "stopped" : "started", name, -1, -1,
                        supervisor->restart_reason);
        sibling_restart_end(state, name);
        return false;
    }
    if (start->rare->turn == TURN(WAITS)) {
        step_start(state, supervisor, start);
        return false;
    }
    if (start->state != BROOD__CHILD_STATE__RUNNING) return false;
    end_turn(state, start);
    return true;
}

void sibling_restarts_advance(struct state *state)
{
    if (g_tree_nnodes(state->restarting) == 0) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_TREE_KEY (const char, name, state->restarting)
        g_ptr_array_add(names, g_strdup(name));
    EACH_POINTER (const char, name, names)
        while (advance(state, name)) {}
    g_tree_remove_all(state->restarting);
}
