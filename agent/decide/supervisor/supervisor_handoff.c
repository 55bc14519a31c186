/* supervisor_handoff.c — when a child takes calls, when it is asked for its state in a planned
 * stop, and how a state passes between two overlapping processes. */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"

static Brood__HandoffResponse *response_copy(const Brood__HandoffResponse *response)
{
    Brood__HandoffResponse *copy = message_copy(&response->base);
    copy->has_index = copy->has_kind = TRUE;
    copy->index = response->index;
    copy->kind = response->kind;
    return copy;
}

static void keep_response(struct supervisor *supervisor, struct child *child,
                          const Brood__HandoffResponse *response)
{
    g_clear_pointer(&child->status->handoff, message_free);
    child->status->handoff = response_copy(response);
    supervisor_save_and_report(supervisor, child);
}

static bool is_ready(const struct child *child)
{
    return child->state == CHILD_RUNNING || child->state == CHILD_DELAYING;
}

static bool awaits_conflict_state(const struct child *child)
{
    const Brood__ConflictState *waiting = child->assignment->conflict_state;
    return waiting != NULL && waiting->text != NULL && waiting->index != 0 &&
           waiting->index != child->status->conflict_delivered;
}

bool supervisor_admits_calls(const struct supervisor *supervisor, const char *name)
{
    const struct child *child = g_tree_lookup(supervisor->children, name);
    if (child == NULL || !is_ready(child) || child->conflict || child->announced_stop) return false;
    if (child->reload != NULL && child->reload->unready != NULL) return false;
    if (awaits_conflict_state(child)) return false;
    if (child->handoff_requested != 0 || child->status->handoff != NULL) return false;
    return child->delay_began_ms == 0 || supervisor->now_ms < child_delay_end_ms(child);
}

static void follow_delivery(struct supervisor *supervisor, struct child *child)
{
    if (!awaits_conflict_state(child) || !is_ready(child)) return;
    if (child->status->handoff != NULL) return; /* it could no longer pass the state on */
    if (child->conflict_sent == child->assignment->conflict_state->index) return;
    child->conflict_sent = child->assignment->conflict_state->index;
    supervisor_add_effect(supervisor, child, EFFECT_CONFLICT_DELIVER);
}

#define PROXIED_REQUESTS_MS 30000

uint64_t supervisor_calls_ms(const struct supervisor *supervisor, const struct child *child)
{
    if (supervisor->has_calls == NULL) return 0;
    if (child->assignment->route_secret != NULL) return PROXIED_REQUESTS_MS;
    bool takes_calls = child->assignment->spec->channel;
    bool hands_off = child->assignment->handoff != 0 || child->status->handoff != NULL;
    return takes_calls && !hands_off ? LIMIT_CALL_DEFAULT_MS : 0;
}

bool supervisor_awaits_calls(const struct supervisor *supervisor, const struct child *child)
{
    return supervisor_calls_ms(supervisor, child) > 0 &&
           supervisor->has_calls(child->name, supervisor->calls_data);
}

bool supervisor_owes_request(const struct child *child)
{
    return child->assignment->handoff != 0 && child->handoff_requested == 0 &&
           child->status->handoff == NULL;
}

uint64_t supervisor_stop_step_ms(const struct child *child)
{
    if (supervisor_owes_request(child)) return child_delay_end_ms(child);
    if (child->state != CHILD_DELAYING) return NO_DEADLINE; /* the servers decide */
    if (child->status->handoff != NULL) return 0;
    return child->assignment->handoff != 0 ? child_signal_by_ms(child) : child_delay_end_ms(child);
}

/* A successful response also answers a later request, because the gate has been closed since. */
static bool is_current(const Brood__HandoffResponse *response, uint64_t request)
{
    bool failed = response->kind == BROOD__HANDOFF_RESPONSE__KIND__IGNORE ||
                  response->kind == BROOD__HANDOFF_RESPONSE__KIND__NOTHING;
    return request != 0 && (response->index == request || !failed);
}

static void follow_request(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    uint64_t now_ms = supervisor->now_ms;
    if (child->status->handoff != NULL && !is_current(child->status->handoff, assignment->handoff))
        g_clear_pointer(&child->status->handoff, message_free);
    if (assignment->handoff == 0 && child_wants_up(child))
        child->delay_began_ms = 0; /* cancelled */
    if (!supervisor_owes_request(child) || child->state == CHILD_RECALLED) return;
    if (!is_ready(child)) {
        Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
        response.index = assignment->handoff;
        if (child->delay_began_ms != 0 || child->failing == BROOD__CHILD_STATUS__FAILURE__HEALTH)
            response.reason = (char *)"the child exited or failed its health check";
        else response.kind = BROOD__HANDOFF_RESPONSE__KIND__UNUSED;
        MESSAGE_SET(&response, unanswered, true);
        keep_response(supervisor, child, &response);
        return;
    }
    if (child->delay_began_ms == 0) child->delay_began_ms = now_ms;
    if (now_ms < child_delay_end_ms(child)) return;
    /* A response always comes, even if the process dies. */
    child->handoff_requested = assignment->handoff;
    uint64_t left_ms = MAX(child_signal_by_ms(child), now_ms) - now_ms;
    supervisor_add_effect(supervisor, child, EFFECT_HANDOFF_REQUEST)->delay_ms =
        (uint32_t)(MIN(child_handoff_ms(child), left_ms) / 2);
}

void supervisor_follow_handoff(struct supervisor *supervisor, struct child *child)
{
    if (child->state == CHILD_DISOWNED || child->state == CHILD_GONE) return;
    follow_delivery(supervisor,
                    child); /* first, so that a new response includes the delivered state */
    follow_request(supervisor, child);
}

/* ---------------------------------------------------------------- conflicts between two instances
 */

/* The conflict is also saved in the record, so that the next agent does not restart the child. */
static void keep_conflict(struct supervisor *supervisor, struct child *child,
                          const Brood__HandoffResponse *response, bool responded)
{
    Brood__ChildStatus *status = child->status;
    message_free(status->conflict);
    status->conflict = response_copy(response);
    status->conflict->index = responded;
    supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    if (responded) supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

bool supervisor_step_conflict(struct supervisor *supervisor, const struct supervisor_event *event,
                              GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || child->live_epoch != event->epoch || child->state == CHILD_DISOWNED)
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "not found");
    Brood__HandoffResponse nothing = BROOD__HANDOFF_RESPONSE__INIT;
    nothing.reason = (char *)"the older process was not running";
    child->conflict = true;
    if (child_has_conflict_response(child)) {
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    } else if (child->state == CHILD_RUNNING) {
        keep_conflict(supervisor, child, &nothing, false);
        supervisor_add_effect(supervisor, child, EFFECT_CONFLICT_REQUEST);
    } else {
        keep_conflict(supervisor, child, &nothing, true);
    }
    return true;
}

bool supervisor_step_conflict_response(struct supervisor *supervisor,
                                       const struct supervisor_event *event, GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || !child->conflict || child->live_epoch != event->epoch ||
        child_has_conflict_response(child) || child->state == CHILD_DISOWNED)
        return supervisor_stale(error, event->name, "unexpected response to resolve_conflict");
    keep_conflict(supervisor, child, event->response, true);
    return true;
}

/* ---------------------------------------------------------------- results */

bool supervisor_step_handoff_response(struct supervisor *supervisor,
                                      const struct supervisor_event *event, GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    const Brood__HandoffResponse *response = event->response;
    if (child == NULL || child->state == CHILD_DISOWNED ||
        child->handoff_requested != response->index || response->index == 0)
        return supervisor_stale(error, event->name, "unexpected response to begin_handoff");
    child->handoff_requested = 0;
    if (is_current(response, child->assignment->handoff))
        keep_response(supervisor, child, response);
    return true;
}

bool supervisor_step_conflict_delivered(struct supervisor *supervisor,
                                        const struct supervisor_event *event, GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || child->state == CHILD_DISOWNED || event->conflict_index == 0 ||
        child->conflict_sent != event->conflict_index || child->live_epoch != event->epoch ||
        child->live_incarnation != event->incarnation ||
        child->assignment->conflict_state == NULL ||
        child->assignment->conflict_state->index != event->conflict_index)
        return supervisor_stale(error, event->name,
                                "the hand-off result is outdated: the child's process or the "
                                "state to hand off has changed");
    MESSAGE_SET(child->status, conflict_delivered, event->conflict_index);
    g_clear_pointer(&child->assignment->conflict_state->text, g_free); /* not in later records */
    supervisor_save_and_report(supervisor, child);
    return true;
}
