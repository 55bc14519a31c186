/* manager_handoff.c — when a child takes calls, when it is asked for its state in a planned
 * stop, and how a state passes between two overlapping processes. */
#include "agent/decide/manager/manager_internal.h"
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

static void keep_response(struct manager *manager, struct child *child,
                          const Brood__HandoffResponse *response)
{
    g_clear_pointer(&child->status->handoff, message_free);
    child->status->handoff = response_copy(response);
    manager_save_and_report(manager, child);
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

bool manager_admits_calls(const struct manager *manager, const char *name)
{
    const struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL || !is_ready(child) || child->conflict || child->announced_stop) return false;
    if (child->reload != NULL && child->reload->unready != NULL) return false;
    if (awaits_conflict_state(child)) return false;
    if (child->handoff_requested != 0 || child->status->handoff != NULL) return false;
    return child->delay_began_ms == 0 || manager->now_ms < child_delay_end_ms(child);
}

static void follow_delivery(struct manager *manager, struct child *child)
{
    if (!awaits_conflict_state(child) || !is_ready(child)) return;
    if (child->status->handoff != NULL) return; /* it could no longer pass the state on */
    if (child->conflict_sent == child->assignment->conflict_state->index) return;
    child->conflict_sent = child->assignment->conflict_state->index;
    manager_add_effect(manager, child, EFFECT_CONFLICT_DELIVER);
}

#define PROXIED_REQUESTS_MS 30000

uint64_t manager_calls_ms(const struct manager *manager, const struct child *child)
{
    if (manager->has_calls == NULL) return 0;
    if (child->assignment->route_secret != NULL) return PROXIED_REQUESTS_MS;
    bool takes_calls = child->assignment->spec->channel;
    bool hands_off = child->assignment->handoff != 0 || child->status->handoff != NULL;
    return takes_calls && !hands_off ? LIMIT_CALL_DEFAULT_MS : 0;
}

bool manager_awaits_calls(const struct manager *manager, const struct child *child)
{
    return manager_calls_ms(manager, child) > 0 &&
           manager->has_calls(child->name, manager->calls_data);
}

bool manager_owes_request(const struct child *child)
{
    return child->assignment->handoff != 0 && child->handoff_requested == 0 &&
           child->status->handoff == NULL;
}

uint64_t manager_stop_step_ms(const struct child *child)
{
    if (manager_owes_request(child)) return child_delay_end_ms(child);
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

static void follow_request(struct manager *manager, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    uint64_t now_ms = manager->now_ms;
    if (child->status->handoff != NULL && !is_current(child->status->handoff, assignment->handoff))
        g_clear_pointer(&child->status->handoff, message_free);
    if (assignment->handoff == 0 && child_wants_up(child))
        child->delay_began_ms = 0; /* cancelled */
    if (!manager_owes_request(child) || child->state == CHILD_RECALLED) return;
    if (!is_ready(child)) {
        Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
        response.index = assignment->handoff;
        if (child->delay_began_ms != 0 || child->failing == BROOD__CHILD_STATUS__FAILURE__HEALTH)
            response.reason = (char *)"the child exited or failed its health check";
        else response.kind = BROOD__HANDOFF_RESPONSE__KIND__UNUSED;
        MESSAGE_SET(&response, unanswered, true);
        keep_response(manager, child, &response);
        return;
    }
    if (child->delay_began_ms == 0) child->delay_began_ms = now_ms;
    if (now_ms < child_delay_end_ms(child)) return;
    /* A response always comes, even if the process dies. */
    child->handoff_requested = assignment->handoff;
    uint64_t left_ms = MAX(child_signal_by_ms(child), now_ms) - now_ms;
    manager_add_effect(manager, child, EFFECT_HANDOFF_REQUEST)->delay_ms =
        (uint32_t)(MIN(child_handoff_ms(child), left_ms) / 2);
}

void manager_follow_handoff(struct manager *manager, struct child *child)
{
    if (child->state == CHILD_DISOWNED || child->state == CHILD_GONE) return;
    follow_delivery(manager,
                    child); /* first, so that a new response includes the delivered state */
    follow_request(manager, child);
}

/* ---------------------------------------------------------------- conflicts between two instances
 */

/* The conflict is also saved in the record, so that the next agent does not restart the child. */
static void keep_conflict(struct manager *manager, struct child *child,
                          const Brood__HandoffResponse *response, bool responded)
{
    Brood__ChildStatus *status = child->status;
    message_free(status->conflict);
    status->conflict = response_copy(response);
    status->conflict->index = responded;
    manager_add_effect(manager, child, EFFECT_SAVE);
    if (responded) manager_add_effect(manager, child, EFFECT_REPORT);
}

bool manager_step_conflict(struct manager *manager, const struct manager_event *event,
                           GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL || child->live_epoch != event->epoch || child->state == CHILD_DISOWNED)
        return manager_refuse(error, ERROR_NOT_FOUND, event->name, "not found");
    Brood__HandoffResponse nothing = BROOD__HANDOFF_RESPONSE__INIT;
    nothing.reason = (char *)"the older process was not running";
    child->conflict = true;
    if (child_has_conflict_response(child)) {
        manager_add_effect(manager, child, EFFECT_REPORT);
    } else if (child->state == CHILD_RUNNING) {
        keep_conflict(manager, child, &nothing, false);
        manager_add_effect(manager, child, EFFECT_CONFLICT_REQUEST);
    } else {
        keep_conflict(manager, child, &nothing, true);
    }
    return true;
}

bool manager_step_conflict_response(struct manager *manager, const struct manager_event *event,
                                    GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL || !child->conflict || child->live_epoch != event->epoch ||
        child_has_conflict_response(child) || child->state == CHILD_DISOWNED)
        return manager_stale(error, event->name, "unexpected response to resolve_conflict");
    keep_conflict(manager, child, event->response, true);
    return true;
}

/* ---------------------------------------------------------------- results */

bool manager_step_handoff_response(struct manager *manager, const struct manager_event *event,
                                   GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    const Brood__HandoffResponse *response = event->response;
    if (child == NULL || child->state == CHILD_DISOWNED ||
        child->handoff_requested != response->index || response->index == 0)
        return manager_stale(error, event->name, "unexpected response to begin_handoff");
    child->handoff_requested = 0;
    if (is_current(response, child->assignment->handoff)) keep_response(manager, child, response);
    return true;
}

bool manager_step_conflict_delivered(struct manager *manager, const struct manager_event *event,
                                     GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL || child->state == CHILD_DISOWNED || event->conflict_index == 0 ||
        child->conflict_sent != event->conflict_index || child->live_epoch != event->epoch ||
        child->live_incarnation != event->incarnation ||
        child->assignment->conflict_state == NULL ||
        child->assignment->conflict_state->index != event->conflict_index)
        return manager_stale(error, event->name,
                             "the hand-off result is outdated: the child's process or the "
                             "state to hand off has changed");
    MESSAGE_SET(child->status, conflict_delivered, event->conflict_index);
    g_clear_pointer(&child->assignment->conflict_state->text, g_free); /* not in later records */
    manager_save_and_report(manager, child);
    return true;
}
