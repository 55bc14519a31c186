/* manager_processes.c — events about a child's process, from the warden, its checks and its
 * runner; and the adoption of the processes that a new agent finds. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/message.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/spec.h"

static bool is_same(const struct child *child, const struct manager_event *event)
{
    return child->live_epoch == event->epoch && child->live_incarnation == event->incarnation;
}

static void record_started(struct child *child, int32_t pid, uint64_t started_ms,
                           uint64_t started_at)
{
    child->executed = true;
    child->started_ms = started_ms;
    MESSAGE_SET(child->status, pid, pid);
    /* A runner reports when the program itself has been started. */
    if (child->status->runner == NULL) MESSAGE_SET(child->status, started_at, started_at);
}

static bool step_started(struct manager *manager, struct child *child,
                         const struct manager_event *event, GError **error)
{
    if (child->executed) return manager_stale(error, event->name, "duplicate start event");
    record_started(child, event->pid, manager->now_ms, manager->wall_ms);
    limits_in_force_set(child->status, event->limits);
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    uint64_t wait_ms = child_stable_ms(child);
    manager_enter(manager, child, checked || wait_ms > 0 ? LIFE_EXECUTED : LIFE_READY);
    manager_await_ready(manager, child);
    if (child->state == CHILD_STARTING || child->state == CHILD_RUNNING)
        manager_deliver_signal(manager, child);
    return true;
}

static bool step_not_started(struct manager *manager, struct child *child,
                             const struct manager_event *event, GError **error)
{
    if (child->executed)
        return manager_stale(error, event->name,
                             "a start failure was reported for a process that had "
                             "already started");
    if (event->failure.unused) child_undo_begin(child);
    manager_enter(manager, child, manager_decide_not_started(manager, child, &event->failure));
    return true;
}

static bool step_exited(struct manager *manager, struct child *child,
                        const struct manager_event *event, GError **error)
{
    if (child->ended_ms != 0) return manager_stale(error, event->name, "duplicate exit event");
    child->ended_ms = manager->now_ms;
    if (event->exit.leftover_count > 0)
        string_set(&child->leftover_names, event->exit.leftover_names);
    manager_enter(manager, child, LIFE_EXITED);
    if (child->state == CHILD_ENDING && child->leftover_names != NULL)
        manager_add_effect(manager, child, EFFECT_REPORT);
    return true;
}

/* The child requests more time to stop. It cannot extend a limit that others have set. */
static bool step_extend(struct manager *manager, struct child *child,
                        const struct manager_event *event, GError **error)
{
    enum child_state state = child->state;
    bool stops = state == CHILD_STOPPING || state == CHILD_UNHEALTHY || state == CHILD_ENDING;
    int64_t left_ms =
        manager->stops_all ? (int64_t)(manager->leave_end_ms - manager->now_ms) : INT64_MAX;
    if (!stops) return manager_stale(error, event->name, "there is no stop timeout to extend");
    if (assignment_limits_stop(child->assignment))
        return manager_stale(error, event->name, "the servers' stop timeout cannot be extended");
    if (left_ms <= 0)
        return manager_stale(error, event->name, "the node's shutdown timeout has expired");
    manager_add_effect(manager, child, EFFECT_EXTEND)->kill_after_ms =
        MIN(event->limit_ms, left_ms);
    return true;
}

static bool step_ready(struct manager *manager, struct child *child,
                       const struct manager_event *event, GError **error)
{
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0)
        return manager_stale(error, event->name, "unexpected readiness event");
    child->passed_ms = manager->now_ms;
    child->status->has_awaits_health = child->status->awaits_health = FALSE;
    bool waits = child_stable_ms(child) > 0 || child->status->runner != NULL;
    manager_enter(manager, child, waits ? LIFE_EXECUTED : LIFE_READY);
    manager_await_ready(manager, child);
    return true;
}

static bool step_unhealthy(struct manager *manager, struct child *child,
                           const struct manager_event *event, GError **error)
{
    bool evaluated = child->state == CHILD_RUNNING || child->state == CHILD_STARTING;
    if (!evaluated || !child->executed)
        return manager_stale(error, event->name,
                             "a check failed, but the process is not running or is "
                             "already stopping");
    child_record_failing(child, event->failure.class, event->failure.reason);
    manager_enter(manager, child, LIFE_UNHEALTHY);
    return true;
}

static bool step_status_text(struct manager *manager, struct child *child,
                             const struct manager_event *event, GError **error)
{
    if (child->state == CHILD_DISOWNED)
        return manager_stale(error, event->name, "no longer assigned to this node");
    child_set_text(child, event->text);
    manager_record_and_report(manager, child);
    return true;
}

/* An unkillable process can only be reported. */
static void step_unkillable(struct manager *manager, struct child *child)
{
    child->unkillable = true;
    manager->had_unkillable = true;
    child_show(child, manager->now_ms, manager->wall_ms);
    if (child->state != CHILD_DISOWNED) manager_add_effect(manager, child, EFFECT_REPORT);
    else if (child->unwanted) manager_add_effect(manager, child, EFFECT_REPORT_STUCK);
}

/* The program has exited on its own. The child is no longer ready, although its runner is still
 * alive. */
static void record_ending(struct manager *manager, struct child *child)
{
    const char *left = child->status->runner->leftover_processes;
    if (left == NULL && spec_hooks(child->assignment->spec)->n_after_stop > 0)
        left = "its after_stop commands";
    child->ended_ms = manager->now_ms;
    string_set(&child->leftover_names, left);
    manager_enter(manager, child, LIFE_EXITED);
    if (left != NULL) manager_record_and_report(manager, child);
}

static bool step_runner(struct manager *manager, struct child *child,
                        const Brood__RunnerReport *report, GError **error)
{
    Brood__ChildStatus *status = child->status;
    if (child->state == CHILD_DISOWNED || status->runner == NULL)
        return manager_stale(error, child->name, "unexpected runner report");
    if (status->runner->main_pid == 0 && report->main_pid > 0) {
        MESSAGE_SET(status, started_at, manager->wall_ms);
        child->started_ms = manager->now_ms; /* time spent in hooks is not run time */
    }
    message_free(status->runner);
    status->runner = message_copy(&report->base);
    /* The marks must outlive this report, which the next start replaces. */
    if (report->n_marks > 0) DATA_MARKS_COPY(status, report);
    if (child->state != CHILD_STARTING && child->state != CHILD_RUNNING) return true;
    limits_in_force_add_disk(status);
    if (report->has_failure) {
        child_record_failing(child, report->failure, report->reason != NULL ? report->reason : "");
        manager_enter(manager, child, LIFE_UNHEALTHY);
    } else if (report->stage == BROOD__RUNNER_REPORT__STAGE__ENDING) {
        record_ending(manager, child);
    } else {
        manager_await_ready(manager, child);
        manager_enter(manager, child, LIFE_CHANGED);
        manager_add_effect(manager, child, EFFECT_REPORT);
    }
    return true;
}

static void step_stop_announced(struct manager *manager, struct child *child)
{
    if (child->state != CHILD_RUNNING || child->announced_stop || child->reload != NULL) return;
    child->announced_stop = true;
    child_show(child, manager->now_ms, manager->wall_ms);
    manager_add_effect(manager, child, EFFECT_REPORT);
}

bool status_is_marked_unready(const Brood__ChildStatus *status)
{
    return status->state == BROOD__CHILD_STATE__STARTING &&
           status->failure == BROOD__CHILD_STATUS__FAILURE__HEALTH;
}

static void step_health(struct manager *manager, struct child *child, const char *why)
{
    if (child->state == CHILD_RUNNING) {
        g_free(child->unready_why);
        child->unready_why = why != NULL ? g_strconcat("no longer ready: ", why, NULL) : NULL;
    } else if (child->state == CHILD_STARTING && child->executed) {
        string_set(&child->overdue_why, why);
    } else {
        return;
    }
    child_show(child, manager->now_ms, manager->wall_ms);
    manager_record_and_report(manager, child);
}

/* This is recorded, because a process does not repeat READY=1 for a new agent. */
static void step_awaits_health(struct manager *manager, struct child *child)
{
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0) return;
    MESSAGE_SET(child->status, awaits_health, TRUE);
    manager_enter(manager, child, LIFE_CHANGED);
    manager_await_ready(manager, child);
}

static void step_checked(struct manager *manager, struct child *child)
{
    if (child->state != CHILD_RUNNING) return;
    MESSAGE_SET(child->status, checked_index, child->assignment->check_index);
    step_health(manager, child, NULL);
}

static void step_empty(struct manager *manager, struct child *child,
                       const struct manager_event *event)
{
    Brood__RunnerReport *runner = child->status->runner;
    if (runner != NULL && runner->hook_error == NULL)
        runner->hook_error = g_strdup(event->error_text);
    enum life_event next = manager_decide_end(manager, child, &event->exit);
    child->cleaning = false;
    manager_enter(manager, child, next);
}

bool manager_step_process(struct manager *manager, const struct manager_event *event,
                          GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (child == NULL || !child_state_is_alive(child->state) || !is_same(child, event))
        return manager_refuse(error, ERROR_NOT_FOUND, event->name, "process not found");
    bool affects_reload = manager_record_reload_event(manager, child, event);
    if (affects_reload) {
        manager_enter(manager, child, LIFE_CHANGED);
        manager_add_effect(manager, child, EFFECT_REPORT);
        return true;
    }
    switch (event->kind) {
    case EVENT_STARTED: return step_started(manager, child, event, error);
    case EVENT_NOT_STARTED: return step_not_started(manager, child, event, error);
    case EVENT_EXITED: return step_exited(manager, child, event, error);
    case EVENT_READY: return step_ready(manager, child, event, error);
    case EVENT_UNHEALTHY: return step_unhealthy(manager, child, event, error);
    case EVENT_STOP_ANNOUNCED: step_stop_announced(manager, child); return true;
    case EVENT_RELOAD_ANNOUNCED:
    case EVENT_READY_ANNOUNCED: return true;
    case EVENT_HEALTH: step_health(manager, child, event->text); return true;
    case EVENT_AWAITS_HEALTH: step_awaits_health(manager, child); return true;
    case EVENT_CHECKED: step_checked(manager, child); return true;
    case EVENT_UNREADY:
        if (child_show_unready(child, event->text))
            manager_add_effect(manager, child, EFFECT_REPORT);
        return true;
    case EVENT_STATUS_TEXT: return step_status_text(manager, child, event, error);
    case EVENT_EXTEND: return step_extend(manager, child, event, error);
    case EVENT_RUNNER: return step_runner(manager, child, event->report, error);
    case EVENT_UNKILLABLE: step_unkillable(manager, child); return true;
    case EVENT_EMPTY: step_empty(manager, child, event); return true;
    default: g_assert_not_reached();
    }
}

bool manager_step_cleaning(struct manager *manager, const struct manager_event *event,
                           GError **error)
{
    struct child *child = g_tree_lookup(manager->children, event->name);
    bool missing = child != NULL && child->state == CHILD_RECALLED && !child->had_ended;
    if (child == NULL || !is_same(child, event) || !(missing || child_state_is_alive(child->state)))
        return manager_refuse(error, ERROR_NOT_FOUND, event->name, "process not found");
    child->cleaning = true;
    child->unkillable = false;
    if (missing) {
        manager_enter(manager, child, child_wants_up(child) ? LIFE_EXITED : LIFE_ADOPT_STOPPING);
    } else if (child->state != CHILD_DISOWNED) {
        child_show(child, manager->now_ms, manager->wall_ms);
        manager_add_effect(manager, child, EFFECT_REPORT);
    }
    return true;
}

/* ---------------------------------------------------------------- adoption */

/* Kills a process that matches no record. A recorded assignment of that name waits for its end. */
static void adopt_to_kill(struct manager *manager, struct child *child,
                          const struct manager_event *event)
{
    if (child->state == CHILD_RECALLED) {
        child->next = g_steal_pointer(&child->assignment);
        child->next_incarnation = child->status->incarnation;
        if (child->next->epoch == event->epoch)
            child->next_incarnation = MAX(child->next_incarnation, event->incarnation);
    } else {
        child->state = CHILD_NEW; /* the record wrongly says that it has ended */
        child->unrecorded = true;
    }
    child->live_epoch = event->epoch;
    child->live_incarnation = event->incarnation;
    child->executed = event->executed;
    manager_enter(manager, child, LIFE_ADOPT_KILL);
}

/* Whether the previous agent already handled this exit, which is so if the record shows any later
 * step. */
static bool is_dealt_with(const struct child *child, const struct manager_event *event)
{
    if (child == NULL) return false;
    if (is_same(child, event)) return child->state != CHILD_RECALLED || child->had_ended;
    return event->epoch < child->live_epoch ||
           (event->epoch == child->live_epoch && event->incarnation < child->live_incarnation);
}

bool manager_step_alive(struct manager *manager, const struct manager_event *event, GError **error)
{
    if (manager->listed)
        return manager_stale(error, event->name,
                             "the warden reported a process after it had finished listing "
                             "its processes");
    struct child *child = g_tree_lookup(manager->children, event->name);
    if (event->ended && is_dealt_with(child, event)) return true;
    bool known = child != NULL && child->state == CHILD_RECALLED && is_same(child, event);
    if (!known) {
        if (child == NULL) child = manager_add_child(manager, event->name);
        adopt_to_kill(manager, child, event);
        return true;
    }
    uint64_t started_at =
        child->status->has_started_at ? child->status->started_at : manager->wall_ms;
    child->executed = false;
    child->started_ms = event->started_ms;
    if (event->executed) record_started(child, event->pid, event->started_ms, started_at);
    if (child->status->runner != NULL) /* time spent in hooks is not run time */
        child->started_ms = MAX(child->started_ms, child->status->runner->executed_ms);
    limits_in_force_set(child->status, event->limits);
    /* The record says what the previous agent had found out by its checks. */
    if (status_is_marked_unready(child->status))
        child->unready_why = g_strdup(child->status->reason);
    if (child->status->state == BROOD__CHILD_STATE__STARTING &&
        child->status->failure == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT)
        child->overdue_why = g_strdup(child->status->reason);
    bool ready = child_checks_readiness(child) || child->status->runner != NULL
                     ? child->status->ready
                     : event->started_ms + child_stable_ms(child) <= manager->now_ms;
    if (child->delay_began_ms != 0 && !child_wants_up(child) && !event->stopping) {
        manager_await_dependents(manager, child);
        manager_enter(manager, child, LIFE_DELAY_STOP);
    } else if (!child_wants_up(child)) {
        manager_enter(manager, child, event->stopping ? LIFE_ADOPT_STOPPING : LIFE_ADOPT_STOP);
    } else if (event->executed && child->failing != BROOD__CHILD_STATUS__FAILURE__NONE) {
        manager_enter(manager, child, LIFE_ADOPT_UNHEALTHY);
    } else if (event->executed && (ready || child->unready_why != NULL || child->reload != NULL)) {
        manager_adopt_reload(manager, child);
        manager_enter(manager, child, LIFE_ADOPT_RUNNING);
    } else {
        manager_enter(manager, child, LIFE_ADOPT_STARTING);
        manager_await_ready(manager, child);
    }
    return true;
}
