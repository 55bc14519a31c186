/* manager_conflict.c — how a state passes between two overlapping processes of a child. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/error.h"
#include "lib/base/message.h"

bool manager_awaits_conflict_state(const struct child *child)
{
    const Brood__ConflictState *waiting = child->assignment->conflict_state;
    return waiting != NULL && waiting->text != NULL && waiting->index != 0 &&
           waiting->index != child->status->conflict_delivered;
}

void manager_follow_conflict(struct manager *manager, struct child *child)
{
    if (!child_is_ready(child) || !manager_awaits_conflict_state(child)) return;
    if (child_has_handed_off(child)) return; /* it could no longer pass the state on */
    if (child->conflict_sent == child->assignment->conflict_state->index) return;
    child->conflict_sent = child->assignment->conflict_state->index;
    manager_add_effect(manager, child, EFFECT_CONFLICT_DELIVER);
}

/* The conflict is also kept in the record, so that the next agent does not restart the child. */
static void keep_conflict(struct manager *manager, struct child *child,
                          const Brood__HandoffResponse *response, bool responded)
{
    Brood__ChildStatus *status = child->status;
    message_free(status->conflict);
    status->conflict = message_copy(&response->base);
    MESSAGE_SET(status->conflict, kind, response->kind);
    MESSAGE_SET(status->conflict, index, responded);
    manager_add_effect(manager, child, EFFECT_RECORD);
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
    manager_record_and_report(manager, child);
    return true;
}
