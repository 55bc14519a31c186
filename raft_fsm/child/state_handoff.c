#include "raft_fsm/child/state_handoff.h"
#include "lib/base/message.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/versions.h"

#define RESPONSE(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind

void handoff_skip(struct state *state, struct child_record *next)
{
    if (child_stop(next)->phase == STOP_PHASE(HANDING_OFF)) {
        child_stop_enter(state, next, STOP_PHASE(ORDERED), child_stop(next)->cause);
        next->wanted_index = state->index;
    }
    g_clear_pointer(&next->rare->conflict_state, message_free);
}

static void disown_state(struct state *state, struct child_record *next)
{
    handoff_skip(state, next);
    trial_keep(next);
    next->assigned->state_replaced = next->want_down;
    string_set(&next->rare->handoff_error, NULL);
}

void handoff_discard(struct state *state, struct child_record *next)
{
    if (stored_state_has_data(next->stored))
        state_record_child(state, next, "handoff_discarded", NULL);
    disown_state(state, next);
    child_overwrite_state(state, next, NULL);
}

void child_abandon_state(struct state *state, struct child_record *next, const char *reason)
{
    if (next->node != NULL && !next->want_down) child_order_stop(state, next, reason);
    disown_state(state, next);
}

void child_replace_state(struct state *state, struct child_record *next, const char *text)
{
    child_abandon_state(state, next, "its stored state was replaced");
    child_overwrite_state(state, next, text);
}

bool handoff_is_unwanted(const struct state *state, const struct child_record *child)
{
    const struct step *step = state_step(state, child->name);
    return step != NULL && step->change->rollout->head->discard_state &&
           (step->state == STEP(WAITING) ||
            (step->state == STEP(STARTING) && child->epoch < step->since_index));
}

static bool stores_with_replies(const struct child_record *child)
{
    return child->stored != NULL && child->stored->from_reply;
}

/* The process is gone, or about to be stopped, and has not exported its state. */
static void lose_state(struct state *state, struct child_record *next, const char *why)
{
    const char *loss = stored_state_text(next->stored) != NULL
                           ? "any changes since its state was last stored were lost: "
                           : "its state was lost: ";
    g_autofree char *text = g_strconcat(loss, why, NULL);
    string_set(&next->rare->handoff_error, text);
    next->rare->state_lost_index = state->index;
    child_record_incident(state, next, text);
    state_record_child(state, next, "handoff_failed", text);
    const struct step *step = state_step(state, next->name);
    if (step_has_stopped(step, next) && step->change->rollout->head->state_lost == NULL)
        rollout_edit(state, step->change->rollout)->head->state_lost = g_strdup(next->name);
}

/* Why the response does not allow a stop without loss, or NULL. */
static const char *find_failure(const Brood__HandoffResponse *response)
{
    if (response->kind == RESPONSE(IGNORE)) return "the child declined the hand-off";
    if (response->kind != RESPONSE(NOTHING)) return NULL;
    return response->reason != NULL ? response->reason : "the child did not respond";
}

static void apply_cancellation(struct state *state, struct child_record *next,
                               const Brood__HandoffResponse *response)
{
    bool answers_offer = child_stop_is_offered(next) && response->index == child_stop(next)->index;
    if (!answers_offer && (response->index != 0 || child_stop_has_begun(next))) return;
    const char *failure = find_failure(response);
    const char *event = "sleep_cancelled";
    if (failure != NULL)
        event = response->kind == RESPONSE(IGNORE) ? "handoff_ignored" : "handoff_failed";
    /* Nobody waits for the outcome of an idle stop. */
    if (response->cause == STOP_FOR(IDLE) && response->kind == RESPONSE(NOTHING)) {
        g_autofree char *text =
            g_strconcat("it could not sleep, because its hand-off failed: ", failure, NULL);
        child_record_incident(state, next, text);
    }
    /* Only a busy check gives a reason before the child is asked. */
    if (response->kind == RESPONSE(UNUSED) && response->reason != NULL) {
        g_autofree char *text = g_strconcat(
            "it could not sleep, because its busy check cannot be run: ", response->reason, NULL);
        child_record_incident(state, next, text);
    }
    string_set(&next->rare->handoff_error, failure);
    if (answers_offer) {
        child_stop_enter(state, next, STOP_PHASE(DECLINED), child_stop(next)->cause);
        next->wanted_index = state->index;
        child_cancel_move(state, next);
    }
    state_record_child(state, next, event, failure);
    if (answers_offer) drain_resume(state, next);
}

void handoff_record_export(struct state *state, struct child_record *next)
{
    child_confirm_stop(state, next, STOP_PHASE(HANDED_OFF), child_stop(next)->cause);
    state_record_child(state, next, "handoff_exported", NULL);
}

/* A worker that has begun to fall asleep just as a rollout began to watch it is started again. */
static Brood__PlannedStop__Cause accepted_cause(const struct child_record *child,
                                                const Brood__HandoffResponse *response)
{
    bool may_sleep =
        child->is_worker && (!child->assigned->stays_awake || child_falls_asleep(child));
    return response->cause == STOP_FOR(IDLE) && !may_sleep ? STOP_FOR(RESTART) : response->cause;
}

/* The agent is stopping the child, perhaps on its own initiative. */
static void apply_stop(struct state *state, struct child_record *next,
                       const Brood__HandoffResponse *response)
{
    if (next->want_down && !child_owes_handoff(next)) return;
    if (!child_stop_has_begun(next)) {
        string_set(&next->rare->handoff_error, NULL);
        shared_string_set(&next->reason,
                          response->cause == STOP_FOR(IDLE) ? REASON_IDLE : REASON_STOPPED);
    }
    child_confirm_stop(state, next, STOP_PHASE(HANDED_OFF), accepted_cause(next, response));
    const char *failure = find_failure(response);
    bool is_harmless =
        stores_with_replies(next) && (response->unanswered || response->kind == RESPONSE(IGNORE));
    if (failure != NULL && !is_harmless) lose_state(state, next, failure);
    if (response->kind == RESPONSE(RESUME))
        state_record_child(state, next, "handoff_exported", NULL);
    if (response->kind == RESPONSE(RESTART))
        state_record_child(state, next, "handoff_restart", "it has no state to hand over");
}

bool handoff_apply_status(struct state *state, const struct child_record *child,
                          const Brood__ChildStatus *status)
{
    const Brood__HandoffResponse *response = status->handoff;
    const Brood__ConflictState *conflict = child->rare->conflict_state;
    bool is_delivered = conflict != NULL && conflict->index == status->conflict_delivered;
    bool has_result = response != NULL && response->at > child->assigned->handoff_at;
    if (!is_delivered && !has_result) return false;
    struct child_record *next = child_copy(child);
    if (is_delivered) {
        g_clear_pointer(&next->rare->conflict_state, message_free);
        state_record_child(state, next, "conflict_delivered", NULL);
    }
    if (has_result) {
        next->assigned->handoff_at = response->at;
        if (response->cancelled) apply_cancellation(state, next, response);
        else apply_stop(state, next, response);
    }
    const char *type = NULL;
    if (child_falls_asleep(next) && !child_falls_asleep(child)) type = "idle";
    else if (next->want_down != child->want_down || next->state != child->state) type = "state";
    child_store(state, next, type);
    return true;
}

void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status)
{
    if (handoff_is_unwanted(state, next)) child_overwrite_state(state, next, NULL);
    if (!child_owes_handoff(next) || stores_with_replies(next)) return;
    /* In any other state, it has ended by itself before its agent saw the request. */
    if (status == NULL || status->state == BROOD__CHILD_STATE__LOST)
        lose_state(state, next, "its node was lost during the hand-off");
    else if (status->state == BROOD__CHILD_STATE__STOPPED)
        lose_state(state, next, "the child had to be stopped before it responded");
}
