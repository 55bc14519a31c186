#include "raft_fsm/child/state_handoff.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/deployments_internal.h"
#include "raft_fsm/store/difference.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define RESPONSE(kind) BROOD__HANDOFF_RESPONSE__KIND__##kind

static void end_request(const struct state *state, struct child_record *next)
{
    next->rare->handoff_index = 0;
    next->rare->handoff_cause = STOP_FOR(MOVE);
    next->wanted_index = state->revision;
}

void handoff_discard(struct state *state, struct child_record *next)
{
    if (next->want_down && next->rare->handoff_index != 0) end_request(state, next);
    if (next->handoff_state == NULL) return;
    child_set_handoff_state(next, NULL, 0);
    string_set(&next->rare->handoff_error, NULL);
    state_note_child(state, next, "handoff_discarded", NULL);
}

/* Whether a deployment that discards states has yet to replace the child's process. */
static bool is_state_unwanted(const struct state *state, const struct child_record *child)
{
    const struct step *step = state_step(state, child->name);
    return step != NULL && step->change->deployment->head->discard_state &&
           (step->state == STEP(WAITING) ||
            (step->state == STEP(STARTING) && child->epoch < step->since_index));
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
    bool discards = is_state_unwanted(state, next);
    if (discards || !running->hands_off || !next->spec->hands_off) {
        child_want_down(state, next, -1);
        if (discards) handoff_discard(state, next);
        return;
    }
    if (next->rare->handoff_index == 0) {
        next->rare->handoff_index = next->wanted_index = state->revision;
        string_set(&next->rare->handoff_error, NULL);
        state_note_child(state, next, "handoff_begun", reason);
    }
    if (cause != STOP_FOR(MOVE) && cause != STOP_FOR(IDLE)) child_want_down(state, next, -1);
    next->rare->handoff_cause = cause;
    child_end_move_wait(next);
    child_settle(state, next);
}

/* The process is gone, or about to be stopped, and has not exported its state. Nothing is lost if
 * it never took over the state of its predecessor. */
static void lose_state(struct state *state, struct child_record *next, const char *why)
{
    end_request(state, next);
    if (next->handoff_state != NULL && !next->rare->handoff_conflict) return;
    g_autofree char *text = g_strconcat("its state was lost: ", why, NULL);
    string_set(&next->rare->handoff_error, text);
    next->rare->state_lost_index = state->revision;
    child_note_incident(state, next, text);
    state_note_child(state, next, "handoff_failed", text);
    const struct step *step = state_step(state, next->name);
    if (step != NULL && step->state != STEP(WAITING) &&
        step->change->deployment->head->state_lost == NULL)
        deployment_edit(state, step->change->deployment)->head->state_lost = g_strdup(next->name);
}

static void cancel_stop(struct state *state, struct child_record *next, const char *event,
                        const char *why)
{
    if (next->rare->handoff_cause == STOP_FOR(MOVE)) next->rare->stayed_index = state->revision;
    end_request(state, next);
    child_cancel_move(state, next);
    string_set(&next->rare->handoff_error, why);
    state_note_child(state, next, event, why);
}

/* Why the response does not allow a stop without loss, or NULL. */
static const char *find_failure(const Brood__HandoffResponse *response)
{
    size_t size = response->state != NULL ? strlen(response->state) : 0;
    if (response->kind == RESPONSE(RESUME) && (size == 0 || size > LIMIT_HANDOFF_BYTES))
        return "the state is empty or too large";
    if (response->kind == RESPONSE(IGNORE)) return "the child declined the hand-off";
    if (response->kind != RESPONSE(NOTHING)) return NULL;
    return response->reason != NULL ? response->reason : "the child did not respond";
}

static void apply_response(struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status)
{
    const Brood__HandoffResponse *response = status->handoff;
    const char *failure = find_failure(response);
    if (failure != NULL) {
        bool declined = response->kind == RESPONSE(IGNORE);
        if (next->want_down || status->ended) lose_state(state, next, failure);
        else cancel_stop(state, next, declined ? "handoff_ignored" : "handoff_failed", failure);
        return;
    }
    end_request(state, next);
    if (!next->want_down) child_want_down(state, next, -1);
    if (response->kind == RESPONSE(RESUME)) {
        child_set_handoff_state(next, response->state, state->revision);
        state_note_child(state, next, "handoff_exported", NULL);
    } else if (response->kind == RESPONSE(RESTART)) {
        child_set_handoff_state(next, NULL, 0); /* any earlier state went to this process */
        state_note_child(state, next, "handoff_restart", "it has no state to hand over");
    }
}

static void apply_delivery(struct state *state, struct child_record *next, uint64_t index)
{
    if (next->handoff_state == NULL || index != next->rare->handoff_state_index) return;
    child_set_handoff_state(next, NULL, 0);
    string_set(&next->rare->handoff_error, NULL);
    state_note_child(state, next, "handoff_delivered", NULL);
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
    if (is_response(next, status)) apply_response(state, next, status);
}

void handoff_apply_end(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status)
{
    if (status != NULL) handoff_apply_status(state, next, status);
    if (next->rare->handoff_index == 0) return;
    if (status == NULL || status->state == BROOD__CHILD_STATE__LOST)
        lose_state(state, next, "its node was lost during the hand-off");
    else if (status->state == BROOD__CHILD_STATE__STOPPED)
        lose_state(state, next, "the child had to be stopped before it responded");
    else end_request(state, next); /* it ended by itself before its agent saw the request */
}
