#include "raft_fsm/child/state_handoff.h"
#include "lib/base/message.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/state_internal.h"

#define RESPONSE(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind

static void end_request(const struct state *state, struct child_record *next)
{
    next->rare->handoff_index = 0;
    next->rare->handoff_cause = STOP_FOR(MOVE);
    next->wanted_index = state->index;
}

void handoff_skip(struct state *state, struct child_record *next)
{
    if (next->want_down && next->rare->handoff_index != 0) end_request(state, next);
    g_clear_pointer(&next->rare->conflict_state, message_free);
}

static void overwrite_state(struct state *state, struct child_record *next, const char *text)
{
    handoff_skip(state, next);
    next->assigned->state_replaced = next->want_down;
    child_set_stored(next, stored_state_with_text(next->stored, text, state->index));
    string_set(&next->rare->handoff_error, NULL);
}

void handoff_discard(struct state *state, struct child_record *next)
{
    if (next->stored != NULL) state_record_child(state, next, "handoff_discarded", NULL);
    overwrite_state(state, next, NULL);
}

void child_replace_state(struct state *state, struct child_record *next, const char *text)
{
    if (next->node != NULL && !next->want_down) {
        shared_string_set(&next->reason, "its stored state was replaced");
        child_want_down(state, next, -1);
    }
    overwrite_state(state, next, text);
}

bool handoff_is_unwanted(const struct state *state, const struct child_record *child)
{
    const struct step *step = state_step(state, child->name);
    return step != NULL && step->change->rollout->head->discard_state &&
           (step->state == STEP(WAITING) ||
            (step->state == STEP(STARTING) && child->epoch < step->since_index));
}

bool handoff_asks_child(const struct state *state, const struct child_record *next)
{
    return next->rare->handoff_cause != STOP_FOR(IDLE) ||
           child_assigned_spec(state_child(state, next->name))->hands_off;
}

static bool has_nothing_to_lose(const struct state *state, const struct child_record *next)
{
    bool stores_with_replies = next->stored != NULL && next->stored->from_reply;
    return stores_with_replies || !handoff_asks_child(state, next);
}

/* The process is gone, or about to be stopped, and has not exported its state. */
static void lose_state(struct state *state, struct child_record *next, const char *why)
{
    end_request(state, next);
    const char *loss = stored_state_text(next->stored) != NULL
                           ? "any changes since its state was last stored were lost: "
                           : "its state was lost: ";
    g_autofree char *text = g_strconcat(loss, why, NULL);
    string_set(&next->rare->handoff_error, text);
    next->rare->state_lost_index = state->index;
    child_record_incident(state, next, text);
    state_record_child(state, next, "handoff_failed", text);
    const struct step *step = state_step(state, next->name);
    if (step != NULL && step->state != STEP(WAITING) &&
        step->change->rollout->head->state_lost == NULL)
        rollout_edit(state, step->change->rollout)->head->state_lost = g_strdup(next->name);
}

static void cancel_stop(struct state *state, struct child_record *next, const char *event,
                        const char *why)
{
    if (next->rare->handoff_cause == STOP_FOR(MOVE)) next->rare->stayed_index = state->index;
    end_request(state, next);
    child_cancel_move(state, next);
    string_set(&next->rare->handoff_error, why);
    state_record_child(state, next, event, why);
    drain_resume(state, next);
}

/* Nobody waits for the outcome of an idle stop, so its failure is reported as an incident. */
static void cancel_failed_stop(struct state *state, struct child_record *next, const char *why)
{
    if (next->rare->handoff_cause == STOP_FOR(IDLE)) {
        g_autofree char *text =
            g_strconcat("it could not sleep, because its hand-off failed: ", why, NULL);
        child_record_incident(state, next, text);
    }
    cancel_stop(state, next, "handoff_failed", why);
}

/* The agent has declined an idle stop. A move that has joined the stop needs its own request. */
static void stay_awake(struct state *state, struct child_record *next)
{
    next->rare->falls_asleep = false;
    if (next->rare->handoff_cause == STOP_FOR(IDLE)) {
        cancel_stop(state, next, "sleep_cancelled", NULL);
        return;
    }
    end_request(state, next);
    child_plan_stop(state, next, STOP_FOR(MOVE), MOVE_REASON_MOVE);
}

/* Why the response does not allow a stop without loss, or NULL. */
static const char *find_failure(const Brood__HandoffResponse *response)
{
    if (response->kind == RESPONSE(IGNORE)) return "the child declined the hand-off";
    if (response->kind != RESPONSE(NOTHING)) return NULL;
    return response->reason != NULL ? response->reason : "the child did not respond";
}

void handoff_finish(struct state *state, struct child_record *next, bool has_state)
{
    end_request(state, next);
    if (!next->want_down) child_want_down(state, next, -1);
    if (has_state) state_record_child(state, next, "handoff_exported", NULL);
}

static void apply_response(struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status)
{
    const Brood__HandoffResponse *response = status->handoff;
    const char *failure = find_failure(response);
    bool declined = response->kind == RESPONSE(IGNORE);
    bool must_stop = next->want_down || status->ended;
    bool is_harmless =
        has_nothing_to_lose(state, next) && (response->unanswered || (declined && must_stop));
    if (response->in_use && must_stop) return; /* the child itself has not been asked */
    if (response->in_use) stay_awake(state, next);
    else if (failure == NULL || is_harmless)
        handoff_finish(state, next, response->kind == RESPONSE(RESUME));
    else if (must_stop) lose_state(state, next, failure);
    else if (declined) cancel_stop(state, next, "handoff_ignored", failure);
    else cancel_failed_stop(state, next, failure);
    if (response->kind == RESPONSE(RESTART))
        state_record_child(state, next, "handoff_restart", "it has no state to hand over");
}

static bool is_conflict_delivered(const struct child_record *child,
                                  const Brood__ChildStatus *status)
{
    const Brood__ConflictState *conflict = child->rare->conflict_state;
    return conflict != NULL && conflict->index == status->conflict_delivered;
}

/* A process gets no call after a successful response, so that also answers a later request. */
static bool is_response(const struct child_record *child, const Brood__ChildStatus *status)
{
    return child->rare->handoff_index != 0 && status->handoff != NULL &&
           (status->handoff->index == child->rare->handoff_index ||
            find_failure(status->handoff) == NULL);
}

bool handoff_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    return is_response(child, status) || is_conflict_delivered(child, status);
}

void handoff_apply_status(struct state *state, struct child_record *next,
                          const Brood__ChildStatus *status)
{
    if (is_conflict_delivered(next, status)) {
        g_clear_pointer(&next->rare->conflict_state, message_free);
        state_record_child(state, next, "conflict_delivered", NULL);
    }
    if (is_response(next, status)) apply_response(state, next, status);
}

void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status)
{
    if (status != NULL) handoff_apply_status(state, next, status);
    if (handoff_is_unwanted(state, next)) child_set_stored(next, NULL);
    if (next->rare->handoff_index == 0) return;
    if (has_nothing_to_lose(state, next)) {
        end_request(state, next);
        return;
    }
    if (status == NULL || status->state == BROOD__CHILD_STATE__LOST)
        lose_state(state, next, "its node was lost during the hand-off");
    else if (status->state == BROOD__CHILD_STATE__STOPPED)
        lose_state(state, next, "the child had to be stopped before it responded");
    else end_request(state, next); /* it ended by itself before its agent saw the request */
}
