#include "raft_fsm/child/state_handoff.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

/* At most half of a drain's deadline is for the response; the rest is for the stop. */
#define SHARE_OF_DEADLINE 2

static bool can_hand_off(const struct child_record *child, int64_t deadline_ms)
{
    return child->spec->channel && child->spec->handoff_timeout_ms > 0 && deadline_ms != 0 &&
           child->desired == BROOD__DESIRED__DESIRED_RUNNING &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY && child->pid != 0 &&
           child->reported_state == BROOD__CHILD_STATE__RUNNING;
}

static void end_request(struct child_record *next)
{
    next->rare->handoff_index = 0;
    next->rare->handoff_leaves = false;
    next->rare->handoff_within_ms = 0;
    next->rare->handoff_stop_ms = -1;
}

void handoff_give_up(struct state *state, struct child_record *next, const char *why)
{
    if (next->rare->handoff_index == 0) return;
    end_request(next);
    state_note_child(state, next, "handoff_failed", why);
}

void handoff_drop_state(struct state *state, struct child_record *next, const char *why)
{
    if (next->handoff_state == NULL) return;
    child_set_handoff_state(next, NULL, 0);
    string_set(&next->rare->handoff_error, NULL);
    state_note_child(state, next, "handoff_failed", why);
}

void child_move_away(struct state *state, struct child_record *next, const char *reason,
                     int64_t deadline_ms, bool leaves)
{
    g_assert(next->node != NULL);
    if (spec_is_job(child_assigned_spec(next)) && next->rare->move_to == NULL &&
        state_node(state, next->node)->draining)
        run_interrupt(next);
    if (next->rare->handoff_index != 0 && deadline_ms < 0) {
        next->rare->handoff_leaves |= leaves;
        return;
    }
    if (next->rare->handoff_index != 0 || !can_hand_off(next, deadline_ms)) {
        shared_string_set(&next->reason, reason);
        child_want_down(state, next, deadline_ms);
        return;
    }
    if (next->rare->move_waits) {
        child_end_move_wait(next);
        child_settle(state, next);
    }
    int64_t share_ms = deadline_ms / SHARE_OF_DEADLINE;
    next->rare->handoff_index = next->wanted_index = state->revision;
    next->rare->handoff_leaves = leaves;
    next->rare->handoff_within_ms = deadline_ms < 0
                                        ? next->spec->handoff_timeout_ms
                                        : MAX(1, MIN(next->spec->handoff_timeout_ms, share_ms));
    next->rare->handoff_stop_ms = deadline_ms < 0 ? -1 : deadline_ms - share_ms;
    string_set(&next->rare->handoff_error, NULL);
    state_note_child(state, next, "handoff_begun", reason);
}

static void stop_after_handoff(struct state *state, struct child_record *next)
{
    int64_t stop_ms = next->rare->handoff_stop_ms;
    bool drains = next->rare->handoff_leaves && state_node(state, next->node)->draining;
    shared_string_set(&next->reason, drains ? MOVE_REASON_DRAIN : MOVE_REASON_MOVE);
    end_request(next);
    child_want_down(state, next, stop_ms);
}

static void stay(struct state *state, struct child_record *next)
{
    end_request(next);
    next->wanted_index = state->revision;
    string_set(&next->rare->move_to, NULL);
    string_set(&next->rare->avoid_node, NULL);
    if (next->rare->data != NULL) next->rare->data->rebind = false;
    string_set(&next->rare->handoff_error, "the child declined a request to move");
    state_note_child(state, next, "handoff_ignored", next->rare->handoff_error);
}

static void apply_response(struct state *state, struct child_record *next,
                           const Brood__HandoffResponse *response)
{
    Brood__HandoffResponse__Kind kind = response->kind;
    const char *type = "handoff_failed", *reason = response->reason;
    size_t size = response->state != NULL ? strlen(response->state) : 0;
    if (kind == BROOD__HANDOFF_RESPONSE__KIND__RESUME &&
        (size == 0 || size > LIMIT_HANDOFF_BYTES)) {
        reason = "the state that it handed over is empty or too large";
        kind = BROOD__HANDOFF_RESPONSE__KIND__NOTHING;
    }
    if (kind == BROOD__HANDOFF_RESPONSE__KIND__IGNORE && !next->rare->handoff_leaves) {
        stay(state, next);
        return;
    }
    switch (kind) {
    case BROOD__HANDOFF_RESPONSE__KIND__RESUME:
        type = "handoff_exported";
        reason = NULL;
        child_set_handoff_state(next, response->state, state->revision);
        break;
    case BROOD__HANDOFF_RESPONSE__KIND__RESTART:
        type = "handoff_restart";
        reason = "it has no state to hand over";
        child_set_handoff_state(next, NULL, 0); /* any earlier state went to this process */
        break;
    case BROOD__HANDOFF_RESPONSE__KIND__IGNORE:
        type = "handoff_ignored";
        reason =
            state_node(state, next->node)->draining
                ? "the child declined, but must move because its node is being drained"
                : "the child declined, but must move because its placement rules exclude its node";
        break;
    default: break;
    }
    stop_after_handoff(state, next);
    state_note_child(state, next, type, reason);
}

/* A process that is already moving again got the state too late to pass it on, so the state is kept
 * for the next one. */
static void apply_delivery(struct state *state, struct child_record *next, uint64_t index)
{
    bool moves_on = next->want_down && next->desired == BROOD__DESIRED__DESIRED_RUNNING;
    if (next->handoff_state == NULL || index != next->rare->handoff_state_index || moves_on) return;
    child_set_handoff_state(next, NULL, 0);
    string_set(&next->rare->handoff_error, NULL);
    state_note_child(state, next, "handoff_delivered", NULL);
}

static bool is_response(const struct child_record *child, const Brood__ChildStatus *status)
{
    return child->rare->handoff_index != 0 && status->handoff != NULL &&
           status->handoff->index == child->rare->handoff_index;
}

bool handoff_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    bool waits = child->handoff_state != NULL;
    return is_response(child, status) ||
           (waits && status->handoff_delivered == child->rare->handoff_state_index) ||
           (waits && status->handoff_trouble != NULL &&
            g_strcmp0(child->rare->handoff_error, status->handoff_trouble) != 0);
}

void handoff_apply_status(struct state *state, struct child_record *next,
                          const Brood__ChildStatus *status)
{
    if (status->has_handoff_delivered) apply_delivery(state, next, status->handoff_delivered);
    if (next->handoff_state != NULL && status->handoff_trouble != NULL &&
        g_strcmp0(next->rare->handoff_error, status->handoff_trouble) != 0) {
        string_set(&next->rare->handoff_error, status->handoff_trouble);
        state_note_child(state, next, "handoff_failed", status->handoff_trouble);
    }
    if (is_response(next, status)) apply_response(state, next, status->handoff);
}

/* The process exited during the request. If it responded first, the exit counts as the stop. */
void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status)
{
    if (status->has_handoff_delivered) apply_delivery(state, next, status->handoff_delivered);
    if (is_response(next, status) &&
        (status->handoff->kind == BROOD__HANDOFF_RESPONSE__KIND__RESUME ||
         status->handoff->kind == BROOD__HANDOFF_RESPONSE__KIND__RESTART)) {
        apply_response(state, next, status->handoff);
    }
    handoff_give_up(state, next, "it exited before it responded to the hand-off request");
}
