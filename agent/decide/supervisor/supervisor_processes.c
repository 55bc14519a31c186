/* supervisor_processes.c — events about a child's process, from the warden, its checks and its
 * runner; and the adoption of the processes that a new agent finds. */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "lib/base/message.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/spec.h"

static bool is_same(const struct child *child, const struct supervisor_event *event)
{
    return child->live_epoch == event->epoch && child->live_incarnation == event->incarnation;
}

static void note_started(struct child *child, int32_t pid, uint64_t started_ms, uint64_t started_at)
{
    child->executed = true;
    child->started_ms = started_ms;
    MESSAGE_SET(child->status, pid, pid);
    /* A runner reports when the program itself has been started. */
    if (child->status->runner == NULL) MESSAGE_SET(child->status, started_at, started_at);
}

static bool step_started(struct supervisor *supervisor, struct child *child,
                         const struct supervisor_event *event, GError **error)
{
    if (child->executed) return supervisor_stale(error, event->name, "duplicate start event");
    note_started(child, event->pid, supervisor->now_ms, supervisor->wall_ms);
    limits_in_force_set(child->status, event->limits);
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    uint64_t wait_ms = child_stable_ms(child);
    supervisor_enter(supervisor, child, checked || wait_ms > 0 ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    if (child->state == CHILD_STARTING || child->state == CHILD_RUNNING)
        supervisor_deliver_signal(supervisor, child);
    return true;
}

static bool step_not_started(struct supervisor *supervisor, struct child *child,
                             const struct supervisor_event *event, GError **error)
{
    if (child->executed)
        return supervisor_stale(error, event->name,
                                "a start failure was reported for a process that had "
                                "already started");
    if (event->failure.unused) child_undo_begin(child);
    supervisor_enter(supervisor, child,
                     supervisor_decide_not_started(supervisor, child, &event->failure));
    return true;
}

static bool step_exited(struct supervisor *supervisor, struct child *child,
                        const struct supervisor_event *event, GError **error)
{
    if (child->ended_ms != 0) return supervisor_stale(error, event->name, "duplicate exit event");
    child->ended_ms = supervisor->now_ms;
    if (event->exit.left > 0) child_note_left(child, &event->exit);
    supervisor_enter(supervisor, child, LIFE_EXITED);
    if (child->state == CHILD_ENDING && child->left != NULL)
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    return true;
}

/* The child requests more time to stop. It cannot extend a limit that others have set. */
static bool step_extend(struct supervisor *supervisor, struct child *child,
                        const struct supervisor_event *event, GError **error)
{
    enum child_state state = child->state;
    bool stops = state == CHILD_STOPPING || state == CHILD_UNHEALTHY || state == CHILD_ENDING;
    int64_t left_ms = supervisor->stops_all
                          ? (int64_t)(supervisor->leave_end_ms - supervisor->now_ms)
                          : INT64_MAX;
    if (!stops || assignment_limits_stop(child->assignment) || left_ms <= 0)
        return supervisor_stale(error, event->name, "the stop timeout cannot be extended");
    supervisor_add_effect(supervisor, child, EFFECT_EXTEND)->kill_after_ms =
        MIN(event->limit_ms, left_ms);
    return true;
}

static bool step_ready(struct supervisor *supervisor, struct child *child,
                       const struct supervisor_event *event, GError **error)
{
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0)
        return supervisor_stale(error, event->name, "unexpected readiness event");
    child->passed_ms = supervisor->now_ms;
    child->status->has_awaits_health = child->status->awaits_health = FALSE;
    bool waits = child_stable_ms(child) > 0 || child->status->runner != NULL;
    supervisor_enter(supervisor, child, waits ? LIFE_EXECUTED : LIFE_READY);
    supervisor_await_ready(supervisor, child);
    return true;
}

static bool step_unhealthy(struct supervisor *supervisor, struct child *child,
                           const struct supervisor_event *event, GError **error)
{
    bool judged = child->state == CHILD_RUNNING || child->state == CHILD_STARTING;
    if (!judged || !child->executed)
        return supervisor_stale(error, event->name,
                                "a check failed, but the process is not running or is "
                                "already stopping");
    child_note_failing(child, event->failure.class, event->failure.reason);
    supervisor_enter(supervisor, child, LIFE_UNHEALTHY);
    return true;
}

static bool step_status_text(struct supervisor *supervisor, struct child *child,
                             const struct supervisor_event *event, GError **error)
{
    if (child->state == CHILD_DISOWNED)
        return supervisor_stale(error, event->name, "no longer assigned to this node");
    child_set_text(child, event->text);
    supervisor_save_and_report(supervisor, child);
    return true;
}

/* An unkillable process can only be reported. */
static void step_unkillable(struct supervisor *supervisor, struct child *child)
{
    child->unkillable = true;
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    if (child->state != CHILD_DISOWNED) supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    else if (child->unwanted) supervisor_add_effect(supervisor, child, EFFECT_REPORT_STUCK);
}

/* The program has exited on its own. The child is no longer ready, although its runner is still
 * alive. */
static void note_ending(struct supervisor *supervisor, struct child *child)
{
    const char *left = child->status->runner->left;
    if (left == NULL && spec_hooks(child->assignment->spec)->n_after_stop > 0)
        left = "its after_stop commands";
    child->ended_ms = supervisor->now_ms;
    child_note_left(child, &(struct child_exit){.left_names = left});
    supervisor_enter(supervisor, child, LIFE_EXITED);
    if (left != NULL) supervisor_save_and_report(supervisor, child);
}

static bool step_runner(struct supervisor *supervisor, struct child *child,
                        const Brood__RunnerReport *report, GError **error)
{
    Brood__ChildStatus *status = child->status;
    if (child->state == CHILD_DISOWNED || status->runner == NULL)
        return supervisor_stale(error, child->name, "unexpected runner report");
    if (status->runner->main_pid == 0 && report->main_pid > 0) {
        MESSAGE_SET(status, started_at, supervisor->wall_ms);
        child->started_ms = supervisor->now_ms; /* time spent in hooks is not run time */
    }
    message_free(status->runner);
    status->runner = message_copy(&report->base);
    /* The marks must outlive this report, which the next start replaces. */
    if (report->n_marks > 0) DATA_MARKS_COPY(status, report);
    if (child->state != CHILD_STARTING && child->state != CHILD_RUNNING) return true;
    if (report->has_failure) {
        child_note_failing(child, report->failure, report->reason != NULL ? report->reason : "");
        supervisor_enter(supervisor, child, LIFE_UNHEALTHY);
    } else if (report->stage == BROOD__RUNNER_REPORT__STAGE__ENDING) {
        note_ending(supervisor, child);
    } else {
        supervisor_await_ready(supervisor, child);
        supervisor_enter(supervisor, child, LIFE_CHANGED);
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    }
    return true;
}

static void step_stop_announced(struct supervisor *supervisor, struct child *child)
{
    if (child->state != CHILD_RUNNING || child->announced_stop || child->reload != NULL) return;
    child->announced_stop = true;
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

bool status_is_marked_unready(const Brood__ChildStatus *status)
{
    return status->state == BROOD__CHILD_STATE__STARTING &&
           status->failure == BROOD__CHILD_STATUS__FAILURE__HEALTH;
}

static void step_health(struct supervisor *supervisor, struct child *child, const char *why)
{
    if (child->state == CHILD_RUNNING) {
        g_free(child->unready_why);
        child->unready_why = why != NULL ? g_strconcat("no longer ready: ", why, NULL) : NULL;
    } else if (child->state == CHILD_STARTING && child->executed) {
        g_free(child->overdue_why);
        child->overdue_why = g_strdup(why);
    } else {
        return;
    }
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    supervisor_save_and_report(supervisor, child);
}

/* This is recorded, because a process does not repeat READY=1 for a new agent. */
static void step_awaits_health(struct supervisor *supervisor, struct child *child)
{
    if (child->state != CHILD_STARTING || !child->executed || child->passed_ms != 0) return;
    MESSAGE_SET(child->status, awaits_health, TRUE);
    supervisor_enter(supervisor, child, LIFE_CHANGED);
    supervisor_await_ready(supervisor, child);
}

static void step_checked(struct supervisor *supervisor, struct child *child)
{
    if (child->state != CHILD_RUNNING) return;
    MESSAGE_SET(child->status, checked_index, child->assignment->check_index);
    step_health(supervisor, child, NULL);
}

static void step_empty(struct supervisor *supervisor, struct child *child,
                       const struct supervisor_event *event)
{
    Brood__RunnerReport *runner = child->status->runner;
    if (runner != NULL && runner->hook_trouble == NULL)
        runner->hook_trouble = g_strdup(event->error_text);
    enum life_event next = supervisor_decide_end(supervisor, child, &event->exit);
    child->cleaning = false;
    supervisor_enter(supervisor, child, next);
}

bool supervisor_step_process(struct supervisor *supervisor, const struct supervisor_event *event,
                             GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (child == NULL || !child_state_is_alive(child->state) || !is_same(child, event))
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "process not found");
    bool affects_reload = supervisor_note_reload_event(supervisor, child, event);
    if (affects_reload) {
        supervisor_enter(supervisor, child, LIFE_CHANGED);
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
        return true;
    }
    switch (event->kind) {
    case EVENT_STARTED: return step_started(supervisor, child, event, error);
    case EVENT_NOT_STARTED: return step_not_started(supervisor, child, event, error);
    case EVENT_EXITED: return step_exited(supervisor, child, event, error);
    case EVENT_READY: return step_ready(supervisor, child, event, error);
    case EVENT_UNHEALTHY: return step_unhealthy(supervisor, child, event, error);
    case EVENT_STOP_ANNOUNCED: step_stop_announced(supervisor, child); return true;
    case EVENT_RELOAD_ANNOUNCED:
    case EVENT_READY_ANNOUNCED: return true;
    case EVENT_HEALTH: step_health(supervisor, child, event->text); return true;
    case EVENT_AWAITS_HEALTH: step_awaits_health(supervisor, child); return true;
    case EVENT_CHECKED: step_checked(supervisor, child); return true;
    case EVENT_UNREADY:
        if (child_show_unready(child, event->text))
            supervisor_add_effect(supervisor, child, EFFECT_REPORT);
        return true;
    case EVENT_STATUS_TEXT: return step_status_text(supervisor, child, event, error);
    case EVENT_EXTEND: return step_extend(supervisor, child, event, error);
    case EVENT_RUNNER: return step_runner(supervisor, child, event->report, error);
    case EVENT_UNKILLABLE: step_unkillable(supervisor, child); return true;
    case EVENT_EMPTY: step_empty(supervisor, child, event); return true;
    default: g_assert_not_reached();
    }
}

bool supervisor_step_cleaning(struct supervisor *supervisor, const struct supervisor_event *event,
                              GError **error)
{
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    bool missing = child != NULL && child->state == CHILD_RECALLED && !child->had_ended;
    if (child == NULL || !is_same(child, event) || !(missing || child_state_is_alive(child->state)))
        return supervisor_refuse(error, ERROR_NOT_FOUND, event->name, "process not found");
    child->cleaning = true;
    child->unkillable = false;
    if (missing) {
        supervisor_enter(supervisor, child,
                         child_wants_up(child) ? LIFE_EXITED : LIFE_ADOPT_STOPPING);
    } else if (child->state != CHILD_DISOWNED) {
        child_show(child, supervisor->now_ms, supervisor->wall_ms);
        supervisor_add_effect(supervisor, child, EFFECT_REPORT);
    }
    return true;
}

/* ---------------------------------------------------------------- adoption */

/* Kills a process that matches no record. A recorded assignment of that name waits for its end. */
static void adopt_to_kill(struct supervisor *supervisor, struct child *child,
                          const struct supervisor_event *event)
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
    supervisor_enter(supervisor, child, LIFE_ADOPT_KILL);
}

/* Whether the previous agent already handled this exit, which is so if the record shows any later
 * step. */
static bool is_dealt_with(const struct child *child, const struct supervisor_event *event)
{
    if (child == NULL) return false;
    if (is_same(child, event)) return child->state != CHILD_RECALLED || child->had_ended;
    return event->epoch < child->live_epoch ||
           (event->epoch == child->live_epoch && event->incarnation < child->live_incarnation);
}

bool supervisor_step_alive(struct supervisor *supervisor, const struct supervisor_event *event,
                           GError **error)
{
    if (supervisor->listed)
        return supervisor_stale(error, event->name,
                                "the warden reported a process after it had finished listing "
                                "its processes");
    struct child *child = g_tree_lookup(supervisor->children, event->name);
    if (event->ended && is_dealt_with(child, event)) return true;
    bool known = child != NULL && child->state == CHILD_RECALLED && is_same(child, event);
    if (!known) {
        if (child == NULL) child = supervisor_add_child(supervisor, event->name);
        adopt_to_kill(supervisor, child, event);
        return true;
    }
    uint64_t started_at =
        child->status->has_started_at ? child->status->started_at : supervisor->wall_ms;
    child->executed = false;
    child->started_ms = event->started_ms;
    if (event->executed) note_started(child, event->pid, event->started_ms, started_at);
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
                     : event->started_ms + child_stable_ms(child) <= supervisor->now_ms;
    if (child->delay_began_ms != 0 && !child_wants_up(child) && !event->stopping) {
        supervisor_await_dependents(supervisor, child);
        supervisor_enter(supervisor, child, LIFE_DELAY_STOP);
    } else if (!child_wants_up(child)) {
        supervisor_enter(supervisor, child,
                         event->stopping ? LIFE_ADOPT_STOPPING : LIFE_ADOPT_STOP);
    } else if (event->executed && child->failing != BROOD__CHILD_STATUS__FAILURE__NONE) {
        supervisor_enter(supervisor, child, LIFE_ADOPT_UNHEALTHY);
    } else if (event->executed && (ready || child->unready_why != NULL || child->reload != NULL)) {
        supervisor_adopt_reload(supervisor, child);
        supervisor_enter(supervisor, child, LIFE_ADOPT_RUNNING);
    } else {
        supervisor_enter(supervisor, child, LIFE_ADOPT_STARTING);
        supervisor_await_ready(supervisor, child);
    }
    return true;
}
