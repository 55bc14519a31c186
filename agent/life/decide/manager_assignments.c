/* manager_assignments.c — handles the events that determine what should run: a new, changed or
 * withdrawn assignment, the acknowledgement of an exit, and the node's leave. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/spec.h"

/* Begins an epoch that has no process yet. */
static void begin_epoch(struct manager *manager, struct child *child,
                        const Brood__Assignment *assignment)
{
    const struct ended_epoch *ended_epoch = g_hash_table_lookup(manager->ended_epochs, child->name);
    bool resumed = ended_epoch != NULL && ended_epoch->epoch == assignment->epoch &&
                   ended_epoch->resume_after > 0;
    uint32_t incarnation = MAX(assignment->incarnation, resumed ? ended_epoch->resume_after : 0);
    g_assert(!child_state_is_alive(child->state)); /* two epochs never run at once */
    manager_set_deadline(manager, child, NO_DEADLINE);
    if (child->state == CHILD_WAITING) g_tree_remove(manager->waiting, child->name);
    child->state = CHILD_NEW;
    child_begin_epoch(child, assignment_copy(assignment), incarnation);
    if (!child_wants_up(child)) {
        manager_enter(manager, child, LIFE_WANT_DOWN);
    } else if (ended_epoch != NULL && !resumed && assignment->epoch <= ended_epoch->epoch) {
        child_set_why(child,
                      "epoch %" G_GUINT64_FORMAT
                      " has already ended on this node, whose latest epoch is %" G_GUINT64_FORMAT,
                      assignment->epoch, ended_epoch->epoch);
        manager_enter(manager, child, LIFE_REFUSED);
    } else if (incarnation > 0 && assignment_is_temporary(assignment)) {
        child_set_why(child,
                      "the node lost its record of this job, and a job is never started twice");
        manager_enter(manager, child, LIFE_REFUSED);
    } else {
        manager_enter(manager, child, manager_decide_start(manager, child));
    }
}

/* A new epoch. A process of the old one is killed first. */
static void replace_epoch(struct manager *manager, struct child *child,
                          const Brood__Assignment *assignment)
{
    if (!child_state_is_alive(child->state)) {
        manager_record_ended_epoch(manager, child);
        begin_epoch(manager, child, assignment);
        return;
    }
    if (child->state != CHILD_DISOWNED) manager_enter(manager, child, LIFE_DISOWNED);
    message_free(child->next);
    child->next = assignment_copy(assignment);
    bool same = child->live_epoch == assignment->epoch;
    child->next_incarnation = MAX(assignment->incarnation, same ? child->live_incarnation : 0);
}

/* An update within the current epoch. */
static void change_epoch(struct manager *manager, struct child *child,
                         const Brood__Assignment *assignment)
{
    Brood__Assignment *before = child->assignment;
    g_assert(before != NULL); /* only a disowned child has none */
    Brood__Assignment *now = assignment_copy(assignment);
    bool was_up = before->want == BROOD__ASSIGNMENT__WANT__UP;
    int64_t limit_ms = assignment_stop_ms(before), shutdown_ms = before->spec->shutdown_ms;
    bool other_signal = g_strcmp0(before->spec->stop_signal, now->spec->stop_signal) != 0;
    if (!was_up) now->want = BROOD__ASSIGNMENT__WANT__DOWN; /* a stop cannot be cancelled */
    /* An epoch keeps the secrets that it began with. */
    if (secrets_find_missing(before->spec) == NULL) secrets_swap(before->spec, now->spec);
    child->assignment = now;
    message_free(before);
    int64_t tighter_ms = assignment_stop_ms(now);
    bool sooner = tighter_ms >= 0 && (limit_ms < 0 || tighter_ms < limit_ms);
    bool later = shutdown_ms >= 0 && !assignment_limits_stop(now) &&
                 (now->spec->shutdown_ms < 0 || now->spec->shutdown_ms > shutdown_ms);
    if (!child_wants_up(child) &&
        (was_up || sooner || other_signal || child->state == CHILD_DELAYING ||
         child_state_is_final(child->state))) {
        manager_follow_order(manager, child);
        manager_stop(manager, child);
    } else {
        uint64_t latest_ms = manager->now_ms + restart_longest_delay_ms(now->spec);
        bool shortens_backoff = child->state == CHILD_BACKOFF && child->retry_ms > latest_ms;
        if (shortens_backoff) child->retry_ms = latest_ms;
        manager_enter(manager, child, LIFE_CHANGED);
        if (shortens_backoff) manager_add_effect(manager, child, EFFECT_REPORT);
        manager_await_ready(manager, child); /* with the new spec */
    }
    if (later && child->state == CHILD_STOPPING && !was_up)
        manager_add_effect(manager, child, EFFECT_EXTEND)->kill_after_ms = tighter_ms;
    if (now->adopted) manager_record_and_report(manager, child);
    manager_deliver_signal(manager, child);
}

static bool check_assignment(const Brood__Assignment *assignment, GError **error)
{
    const Brood__ChildSpec *spec = assignment->spec;
    if (spec == NULL || spec->name == NULL || !child_name_is_valid(spec->name))
        return manager_refuse(error, ERROR_INVALID, "?", "the assignment has no valid name");
    if (assignment->epoch == 0)
        return manager_refuse(error, ERROR_INVALID, spec->name, "the assignment has no epoch");
    if (spec->n_command == 0 && !assignment->keeps_spec &&
        assignment->want == BROOD__ASSIGNMENT__WANT__UP)
        return manager_refuse(error, ERROR_INVALID, spec->name, "the spec has no command");
    return true;
}

/* Turns the assignment into a request to stop within the time limit of the leave. */
static void override_for_leave(const struct manager *manager, Brood__Assignment *assignment)
{
    /* The servers make the same request when they learn of the leave, but it may arrive later. */
    if (assignment->want == BROOD__ASSIGNMENT__WANT__UP) {
        assignment->has_stop_cause = spec_hands_off(assignment->spec);
        assignment->stop_cause = BROOD__PLANNED_STOP__CAUSE__SHUTDOWN;
    }
    MESSAGE_SET(assignment, want, BROOD__ASSIGNMENT__WANT__DOWN);
    MESSAGE_SET(assignment, stops_in_order, true);
    int64_t limit_ms = assignment_stop_ms(assignment);
    if (limit_ms < 0 || limit_ms > manager->leave_limit_ms)
        MESSAGE_SET(assignment, stop_within_ms, manager->leave_limit_ms);
}

/* The following functions complete an assignment with what they borrow from `own`, the node's
 * current assignment of the same epoch. */

/* A recovery has lost the spec. */
static void keep_own_spec(const Brood__Assignment *own, Brood__Assignment *assignment)
{
    assignment->spec = own->spec;
    assignment->key = own->key;
    MESSAGE_BORROW(assignment, parameters, own);
    if (own->has_key_index) MESSAGE_SET(assignment, key_index, own->key_index);
    MESSAGE_SET(assignment, spec_digest, own->spec_digest);
    MESSAGE_SET(assignment, release, own->release);
    assignment->git_sha = own->git_sha;
}

/* A process stays exposed and isolated until it has ended, although the servers omit its route
 * after a recovery, and may stop it with a spec that exposes another port or none. Uses `spec` and
 * `expose` as storage. */
static void keep_own_route(const Brood__Assignment *own, Brood__Assignment *assignment,
                           Brood__ChildSpec *spec, Brood__Expose *expose)
{
    *spec = *assignment->spec;
    spec->isolation = own->spec->isolation;
    spec->image = own->spec->image;
    spec->expose = own->spec->expose;
    if (spec->expose != NULL && assignment->spec->expose != NULL) {
        *expose = *own->spec->expose;
        expose->has_timeout_ms = assignment->spec->expose->has_timeout_ms;
        expose->timeout_ms = assignment->spec->expose->timeout_ms;
        spec->expose = expose;
    }
    assignment->spec = spec;
    if (assignment->workload != NULL) return;
    assignment->workload = own->workload;
    assignment->url = own->url;
}

/* A process keeps its user and its files, although a recovery may lose them, and the servers may
 * already describe its successor. */
static void keep_own_user(const Brood__Assignment *own, Brood__Assignment *assignment)
{
    if (own->dynamic_user != NULL) assignment->dynamic_user = own->dynamic_user;
    if (assignment->files == NULL) assignment->files = own->files;
    if (own->has_create_index) MESSAGE_SET(assignment, create_index, own->create_index);
}

/* New parameters, and the artifacts that they name, are for the key's next epoch. Edits the copy
 * that keep_own_route has made in `spec`. */
static void keep_own_parameters(const Brood__Assignment *own, Brood__Assignment *assignment,
                                Brood__ChildSpec *spec)
{
    if (own->key == NULL) return;
    MESSAGE_BORROW(assignment, parameters, own);
    MESSAGE_BORROW(spec, artifacts, own->spec);
}

bool manager_step_want(struct manager *manager, const Brood__Assignment *assignment, GError **error)
{
    if (!check_assignment(assignment, error)) return false;
    const char *name = assignment->spec->name;
    if (!manager->listed)
        return manager_stale(error, name,
                             "the assignment arrived before the warden had listed "
                             "its processes");
    Brood__Assignment overridden = *assignment;
    assignment = &overridden;
    Brood__ChildSpec spec;
    Brood__Expose expose;
    const Brood__Assignment *own = manager_assignment(manager, name);
    if (own != NULL && own->epoch == assignment->epoch) {
        if (assignment->keeps_spec) keep_own_spec(own, &overridden);
        keep_own_route(own, &overridden, &spec, &expose);
        keep_own_user(own, &overridden);
        keep_own_parameters(own, &overridden, &spec);
    } else if (assignment->keeps_spec) {
        /* Neither the servers nor this node have its spec, so the epoch can only end. */
        MESSAGE_SET(&overridden, want, BROOD__ASSIGNMENT__WANT__DOWN);
    }
    /* An assignment made just before the leave is reported as ended, so that the child moves at
     * once. */
    if (manager->stops_all) override_for_leave(manager, &overridden);
    else if (manager->leaving) MESSAGE_SET(&overridden, stops_in_order, true);
    struct child *child = g_tree_lookup(manager->children, name);
    if (child == NULL) {
        begin_epoch(manager, manager_add_child(manager, name), assignment);
        return true;
    }
    if (child->state == CHILD_DISOWNED && child->unrecorded && child->next == NULL &&
        assignment->epoch == child->live_epoch) {
        replace_epoch(manager, child, assignment);
        return true;
    }
    const Brood__Assignment *known = child->next != NULL ? child->next : child->assignment;
    uint64_t epoch = known != NULL ? known->epoch : child->live_epoch;
    if (assignment->epoch < epoch) return manager_stale(error, name, "stale epoch");
    if (assignment->epoch > epoch) {
        replace_epoch(manager, child, assignment);
        return true;
    }
    if (known != NULL && assignment->index < known->index)
        return manager_stale(error, name, "stale index");
    if (known != NULL && assignment->index == known->index && assignment->want == known->want &&
        secrets_find_missing(known->spec) == NULL)
        return true;
    if (child->state != CHILD_DISOWNED) change_epoch(manager, child, assignment);
    else if (child->next != NULL) replace_epoch(manager, child, assignment);
    return true;
}

bool manager_step_disown(struct manager *manager, const struct manager_event *event, GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL) return manager_refuse(error, ERROR_NOT_FOUND, event->name, "not found");
    if (child->next != NULL && event->epoch == child->next->epoch) {
        g_clear_pointer(&child->next, message_free);
        return true;
    }
    if (event->epoch != child->live_epoch)
        return manager_refuse(error, ERROR_NOT_FOUND, event->name, "epoch mismatch");
    child->unwanted = true;
    manager_enter(manager, child, LIFE_DISOWNED);
    return true;
}

bool manager_step_acknowledged(struct manager *manager, const struct manager_event *event,
                               GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child != NULL && child->conflict && child_has_conflict_response(child) &&
        child->live_epoch == event->epoch && !child_state_is_final(child->state)) {
        manager_enter(manager, child, LIFE_DISOWNED); /* its state is stored */
        return true;
    }
    if (child == NULL || child->live_epoch != event->epoch)
        return manager_refuse(error, ERROR_NOT_FOUND, event->name,
                              "the servers acknowledged the end of an unknown epoch");
    if (!child_state_is_final(child->state))
        return manager_refuse(error, ERROR_NOT_FOUND, event->name,
                              "the servers acknowledged the end of an epoch that has not ended");
    manager_enter(manager, child, LIFE_ACKNOWLEDGED);
    return true;
}

void manager_step_leave(struct manager *manager, int64_t limit_ms)
{
    manager->leaving = manager->stops_all = true;
    manager->leave_limit_ms = limit_ms;
    manager->leave_end_ms = manager->now_ms + (uint64_t)limit_ms;
    EACH_TREE_VALUE (struct child, child, manager->children) {
        if (child->state == CHILD_DISOWNED) {
            if (child->next != NULL) override_for_leave(manager, child->next);
        } else if (!child_state_is_final(child->state)) {
            override_for_leave(manager, child->assignment);
            manager_follow_order(manager, child);
        }
    }
    manager_review_order(manager);
    EACH_TREE_VALUE (struct child, child, manager->children)
        if (!child_state_is_final(child->state) && child->state != CHILD_DISOWNED)
            manager_stop(manager, child);
}
