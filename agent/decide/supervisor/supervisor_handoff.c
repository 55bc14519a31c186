/* supervisor_handoff.c — the state that a child hands over when it is moved: it is requested from
 * the old process, and delivered to the next one, here or elsewhere, once that is ready. The
 * control plane keeps the state in between. */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include <string.h>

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

/* Delivers a pending state to the process, once, when the process is ready. */
static void follow_delivery(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    const Brood__HandoffState *waiting = assignment->handoff_state;
    if (child->state != CHILD_RUNNING || waiting == NULL || waiting->text == NULL) return;
    if (child->handoff_sent == waiting->index || waiting->index == 0) return;
    if (child->status->handoff_delivered == waiting->index) return;
    child->handoff_sent = waiting->index;
    supervisor_add_effect(supervisor, child, EFFECT_HANDOFF_DELIVER);
}

static void follow_request(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    uint64_t responded = child->status->handoff != NULL ? child->status->handoff->index : 0;
    if (responded != assignment->handoff)
        g_clear_pointer(&child->status->handoff, message_free); /* already acknowledged */
    if (assignment->handoff == 0 || responded == assignment->handoff || !child_wants_up(child))
        return;
    /* Request it only once: a response always comes, even if the process dies. */
    if (child->handoff_requested == assignment->handoff || child->state == CHILD_RECALLED) return;
    child->handoff_requested = assignment->handoff;
    if (child->state == CHILD_RUNNING) {
        supervisor_add_effect(supervisor, child, EFFECT_HANDOFF_REQUEST);
        return;
    }
    Brood__HandoffResponse nothing = BROOD__HANDOFF_RESPONSE__INIT;
    nothing.index = assignment->handoff;
    nothing.reason = (char *)"the child was not running when its state was requested";
    keep_response(supervisor, child, &nothing);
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
        child->handoff_requested != response->index ||
        child->assignment->handoff != response->index || child->status->handoff != NULL)
        return supervisor_stale(error, event->name, "unexpected response to begin_handoff");
    keep_response(supervisor, child, response);
    return true;
}

bool supervisor_step_handoff_delivered(struct supervisor *supervisor,
                                       const struct supervisor_event *event, GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || child->state == CHILD_DISOWNED || event->handoff_state_index == 0 ||
        child->handoff_sent != event->handoff_state_index || child->live_epoch != event->epoch ||
        child->live_incarnation != event->incarnation || child->assignment->handoff_state == NULL ||
        child->assignment->handoff_state->index != event->handoff_state_index)
        return supervisor_stale(error, event->name,
                                "the hand-off result is outdated: the child's process or the "
                                "state to hand off has changed");
    Brood__ChildStatus *status = child->status;
    g_clear_pointer(&status->handoff_trouble, g_free);
    if (event->error_text != NULL) {
        status->handoff_trouble = g_strdup(event->error_text);
    } else {
        status->has_handoff_delivered = TRUE;
        status->handoff_delivered = event->handoff_state_index;
        /* Delivered: keep it out of later records. */
        g_clear_pointer(&child->assignment->handoff_state->text, g_free);
        supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    }
    supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    return true;
}
