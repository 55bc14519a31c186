#include "agent/life/decide/manager_child.h"
#include "agent/life/decide/exit_reason.h"
#include "agent/life/decide/manager.h"
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include <glib.h>
#include <signal.h>
#include <stdarg.h>
#include <string.h>

/* A replica in a crash loop must stay up for a while before it counts as ready. Otherwise each of
 * its attempts would free the availability budget, and let a healthy peer be stopped. */
#define LOOP_CRASHES 2
#define LOOP_STABLE_MS 1000

struct child *child_new(const char *name)
{
    size_t size = strlen(name) + 1;
    struct child *child = g_malloc0(sizeof *child + size);
    memcpy(child->name, name, size);
    child->deadline_ms = child->stop_by_ms = NO_DEADLINE;
    child->status = message_new(&brood__child_status__descriptor);
    child->status->name = g_strdup(name);
    return child;
}

void child_free(struct child *child)
{
    if (child == NULL) return;
    message_free(child->assignment);
    message_free(child->next);
    message_free(child->reload);
    message_free(child->status);
    message_free(child->window);
    g_free(child->failing_why);
    g_free(child->overdue_why);
    g_free(child->unready_why);
    g_free(child->why);
    g_free(child->leftover_names);
    g_free(child);
}

Brood__Assignment *assignment_copy(const Brood__Assignment *assignment)
{
    Brood__Assignment *copy = message_copy(&assignment->base);
    if (copy->spec != NULL) spec_canonicalise(copy->spec); /* a third of the memory */
    return copy;
}

bool assignment_limits_stop(const Brood__Assignment *assignment)
{
    return assignment->has_stop_within_ms && assignment->stop_within_ms >= 0;
}

int64_t assignment_stop_ms(const Brood__Assignment *assignment)
{
    int64_t limit_ms = assignment->spec->shutdown_ms;
    if (!assignment_limits_stop(assignment)) return limit_ms;
    return limit_ms < 0 ? assignment->stop_within_ms : MIN(limit_ms, assignment->stop_within_ms);
}

uint64_t child_signal_by_ms(const struct child *child)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    if (child->stop_by_ms == NO_DEADLINE) return NO_DEADLINE;
    uint64_t stop_ms = (child->stop_by_ms - child->delay_began_ms) / 2;
    if (spec->shutdown_ms >= 0) stop_ms = MIN(stop_ms, (uint64_t)spec->shutdown_ms);
    return child->stop_by_ms - stop_ms;
}

bool child_is_ready(const struct child *child)
{
    return child->state == CHILD_RUNNING || child->state == CHILD_DELAYING;
}

bool child_has_handed_off(const struct child *child)
{
    return child->status->handoff != NULL && !child->status->handoff->cancelled;
}

bool child_awaits_handoff(const struct child *child)
{
    return child->assignment->has_stop_cause && !child_has_handed_off(child);
}

uint64_t child_handoff_ms(const struct child *child)
{
    uint64_t timeout_ms = (uint64_t)child->assignment->spec->handoff_timeout_ms;
    return child_awaits_handoff(child) ? 2 * timeout_ms : 0;
}

void child_begin_delay(struct child *child, uint64_t now_ms)
{
    if (child->delay_began_ms != 0) return;
    child->delay_began_ms = child->requests_poll_ms = now_ms;
    child->requests_ms = child->assignment->workload != NULL ? NO_DEADLINE : 0;
}

static uint64_t end_of_delay_ms(const struct child *child, uint64_t requests_ms)
{
    uint64_t available_ms = child_signal_by_ms(child) - child->delay_began_ms;
    available_ms -= MIN(child_handoff_ms(child), available_ms / 2);
    uint64_t delay_ms = MAX((uint64_t)child->assignment->spec->stop_delay_ms, child->dependents_ms);
    return child->delay_began_ms + MIN(MAX(delay_ms, requests_ms), available_ms);
}

uint64_t child_fixed_delay_end_ms(const struct child *child)
{
    return end_of_delay_ms(child, 0);
}

uint64_t child_delay_end_ms(const struct child *child)
{
    return end_of_delay_ms(child,
                           MIN(child->requests_ms, expose_drain_ms(child->assignment->spec)));
}

uint64_t child_delay_review_ms(const struct child *child)
{
    if (child->requests_ms != NO_DEADLINE) return child_delay_end_ms(child);
    uint64_t poll_ms = MAX(child_fixed_delay_end_ms(child), child->requests_poll_ms);
    return MIN(poll_ms, child_delay_end_ms(child));
}

uint64_t child_time_limit_end_ms(const struct child *child)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    return spec->has_time_limit_ms ? child->started_ms + (uint64_t)spec->time_limit_ms
                                   : NO_DEADLINE;
}

bool assignment_is_temporary(const Brood__Assignment *assignment)
{
    return assignment->spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
}

static void hide_pid(Brood__ChildStatus *status)
{
    status->has_pid = FALSE;
    status->pid = 0;
}

static void free_ports(Brood__ChildStatus *status)
{
    for (size_t i = 0; i < status->n_ports; i++)
        message_free(status->ports[i]);
    g_free(status->ports);
    status->ports = NULL;
    status->n_ports = 0;
}

void child_set_ports(struct child *child, Brood__PortEntry *const *ports, size_t count)
{
    free_ports(child->status);
    for (size_t i = 0; i < count; i++)
        MESSAGE_APPEND(child->status, ports, message_copy(&ports[i]->base));
}

void child_set_text(struct child *child, const char *text)
{
    string_set(&child->status->status_text, text != NULL && text[0] != '\0' ? text : NULL);
}

/* Results of checks apply to one process only. */
static void forget_checks(struct child *child)
{
    child->passed_ms = 0;
    child->was_running = false;
    child->status->has_awaits_health = child->status->awaits_health = FALSE;
    child->announced_stop = false;
    g_clear_pointer(&child->reload, message_free);
    g_clear_pointer(&child->overdue_why, g_free);
    g_clear_pointer(&child->unready_why, g_free);
    child->failing = BROOD__CHILD_STATUS__FAILURE__NONE;
    g_clear_pointer(&child->failing_why, g_free);
    child_set_text(child, NULL);
}

bool child_checks_readiness(const struct child *child)
{
    return child->assignment != NULL && spec_checks_readiness(child->assignment->spec);
}

uint64_t child_stable_ms(const struct child *child)
{
    if (child->assignment == NULL) return 0;
    const Brood__ChildSpec *spec = child->assignment->spec;
    bool loops = spec->service != NULL && child->status->streak >= LOOP_CRASHES;
    return (uint64_t)MAX(spec->ready != NULL ? spec->ready->stable_ms : 0,
                         loops ? LOOP_STABLE_MS : 0);
}

bool child_is_checked(const struct child *child)
{
    bool has_runner = child->status != NULL && child->status->runner != NULL;
    /* The wait for READY=1 needs its timeout, even if a new spec withdraws the checks. */
    bool is_announced = child->reload != NULL && child->reload->announced;
    if (child->assignment == NULL) return false;
    return child_checks_readiness(child) || child->unready_why != NULL || has_runner ||
           is_announced || spec_on_demand(child->assignment->spec)->busy != NULL;
}

bool child_awaits_reload(const struct child *child)
{
    return child->assignment->reload_index > child->status->reloaded_index;
}

void child_record_reload(struct child *child, uint64_t index, const char *error_text)
{
    MESSAGE_SET(child->status, reloaded_index, index);
    string_set(&child->status->reload_error, error_text);
}

bool child_has_reached(const struct child *child, Brood__RunnerReport__Stage stage)
{
    return child->status->runner == NULL || child->status->runner->stage >= stage;
}

/* A new process reads its configuration anyway, so a pending reload counts as done. */
static void reset_runner(struct child *child)
{
    if (child_awaits_reload(child))
        child_record_reload(child, child->assignment->reload_index, NULL);
    g_clear_pointer(&child->status->runner, message_free);
    if (spec_needs_runner(child->assignment->spec))
        child->status->runner = message_new(&brood__runner_report__descriptor);
}

struct child_exit child_exit_of_program(const struct child *child, const struct child_exit *exit)
{
    const Brood__RunnerReport *runner = child->status->runner;
    const Brood__ChildSpec *spec = child->assignment->spec;
    struct child_exit result = *exit;
    if (!status_has_runner_process(child->status)) return result;
    /* hooks.after_stop may outlast the time to stop. */
    result.late = runner->late || (exit->late && exit->signal == SIGKILL);
    if (runner->late && !exit->late) {
        result.sent_signal = signal_from_name(spec->stop_signal);
        result.limit_ms = warden_rest_ms(spec->shutdown_ms, exit->code);
    }
    result.denied_calls = runner->denied_calls;
    bool is_daemon = spec_process(spec)->forking && !assignment_is_temporary(child->assignment);
    if (runner->leftover_processes != NULL && (result.late || !is_daemon)) {
        result.leftover_count = 1;
        result.leftover_names = runner->leftover_processes;
    }
    return result;
}

bool child_has_conflict_response(const struct child *child)
{
    return child->status->conflict != NULL && child->status->conflict->index != 0;
}

/* Clears the handoff state of the previous epoch. */
static void forget_handoff(struct child *child)
{
    Brood__ChildStatus *status = child->status;
    g_clear_pointer(&status->handoff, message_free);
    status->has_conflict_delivered = FALSE;
    status->conflict_delivered = 0;
    child->stop = (struct stop_progress){.phase = STOP_NONE};
    child->sleep.is_wanted = false;
    child->conflict_sent = 0;
    child->conflict = false;
    g_clear_pointer(&status->conflict, message_free);
}

void child_begin_epoch(struct child *child, Brood__Assignment *assignment, uint32_t incarnation)
{
    g_assert(assignment != child->assignment && assignment->spec != NULL);
    Brood__ChildStatus *status = child->status;
    message_free(child->assignment);
    child->assignment = assignment;
    g_clear_pointer(&child->why, g_free);
    forget_checks(child);
    g_clear_pointer(&status->stop_error, g_free);
    g_clear_pointer(&status->stop_failure, g_free);
    g_clear_pointer(&status->leftovers, g_free);
    g_clear_pointer(&status->runner, message_free);
    g_clear_pointer(&status->reload_error, g_free);
    status->has_reloaded_index = FALSE;
    status->reloaded_index = 0;
    status->has_checked_index = FALSE;
    status->checked_index = 0;
    DATA_MARKS_COPY(status, assignment);
    g_clear_pointer(&child->window, message_free);
    status->streak = assignment->streak;
    status->has_streak = status->streak > 0;
    free_ports(status);
    g_clear_pointer(&status->last_exit, message_free);
    hide_pid(status);
    limits_in_force_clear(status);
    status->has_started_at = status->has_restart_at = FALSE;
    /* If the record was lost, only the failures that the servers know of count as failures. */
    status->failures = assignment->failed_exits;
    status->has_failures = status->failures > 0;
    MESSAGE_SET(status, epoch, assignment->epoch);
    MESSAGE_SET(status, incarnation, incarnation);
    child->live_epoch = assignment->epoch;
    child->live_incarnation = incarnation;
    child->unrecorded = false;
    child->delay_began_ms = 0;
    child->stop_by_ms = NO_DEADLINE;
    forget_handoff(child);
    child->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
    child->signal_seen = assignment->signal_index;
}

int child_stop_signal(const struct child *child)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    /* A missed watchdog gets SIGABRT, as under systemd: the core dump shows where it hangs. */
    if (child->state == CHILD_UNHEALTHY && child->failing == BROOD__CHILD_STATUS__FAILURE__HEALTH &&
        spec->health != NULL && spec->health->type == BROOD__HEALTH__TYPE__NOTIFY)
        return SIGABRT;
    int signal = signal_from_name(spec->stop_signal);
    return signal != 0 ? signal : SIGTERM;
}

bool child_wants_up(const struct child *child)
{
    return child->assignment->want == BROOD__ASSIGNMENT__WANT__UP;
}

void child_set_why(struct child *child, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_free(child->why);
    child->why = g_strdup_vprintf(format, arguments);
    va_end(arguments);
}

static void append_why(struct child *child, const char *more)
{
    g_autofree char *why = g_steal_pointer(&child->why);
    child->why = g_strdup_printf("%s; %s", why, more);
}

/* Adds to the reason that it daemonised, or had to be killed. */
static void record_stop(struct child *child, const struct child_exit *exit)
{
    bool by_itself = child_wants_up(child) && !exit->fenced && !exit->stopped &&
                     child->failing == BROOD__CHILD_STATUS__FAILURE__NONE &&
                     child->failure != BROOD__CHILD_STATUS__FAILURE__UNFINISHED;
    g_autofree char *background = by_itself ? stop_reason_of_background(exit) : NULL;
    if (background != NULL) append_why(child, background);
    g_clear_pointer(&child->leftover_names, g_free);
    g_clear_pointer(&child->status->leftovers, g_free);
    g_free(child->status->stop_error);
    child->status->stop_error = stop_reason_of_kill(child->assignment->spec, exit);
    if (child->status->stop_error != NULL) append_why(child, child->status->stop_error);
    else if (!child_wants_up(child) && exit->leftover_count > 0)
        child->status->leftovers = g_utf8_make_valid(exit->leftover_names, -1);
}

void child_record_exit(struct child *child, const struct child_exit *exit, uint64_t wall_ms)
{
    Brood__ChildStatus *status = child->status;
    g_free(child->why);
    child->why = exit_reason(child->assignment->spec, exit, &child->failure);
    g_clear_pointer(&status->stop_failure, g_free);
    bool program_ran = status->runner == NULL || status->runner->main_pid > 0;
    bool was_planned =
        !child_wants_up(child) && child->failing == BROOD__CHILD_STATUS__FAILURE__NONE;
    if (program_ran && was_planned && stop_has_failed(child->assignment->spec, exit))
        status->stop_failure = g_strdup(child->why);
    if (was_planned && exit->cut_off_calls > 0) {
        g_autofree char *failure = status->stop_failure;
        status->stop_failure = stop_reason_of_cut_off_calls(exit, failure);
    }
    record_stop(child, exit);
    if (status->runner != NULL && status->runner->hook_error != NULL)
        append_why(child, status->runner->hook_error);
    if (!exit->known) return;
    if (status->last_exit == NULL) status->last_exit = message_new(&brood__last_exit__descriptor);
    Brood__LastExit *last = status->last_exit;
    g_clear_pointer(&last->signal, g_free);
    last->has_code = exit->signal == 0;
    last->code = exit->code;
    MESSAGE_SET(last, at, wall_ms);
    MESSAGE_SET(last, oom, child_exit_is_oom_kill(exit));
    if (exit->signal != 0) {
        const char *name = signal_to_name(exit->signal);
        last->signal = name != NULL ? g_strdup(name) : g_strdup_printf("%d", exit->signal);
    }
}

void child_record_failure(struct child *child, const struct start_failure *failure)
{
    child->failure = failure->class;
    child_set_why(child, "%s", failure->reason);
}

void child_record_failing(struct child *child, Brood__ChildStatus__Failure failing, const char *why)
{
    child->failing = failing;
    string_set(&child->failing_why, why);
}

void child_record_failed_check(struct child *child)
{
    child->failure = child->failing;
    child_set_why(child, "%s", child->failing_why != NULL ? child->failing_why : "a check failed");
    if (child->status->stop_error != NULL) append_why(child, child->status->stop_error);
}

void child_record_given_up(struct child *child)
{
    g_autofree char *last = g_steal_pointer(&child->why);
    child_set_why(child, "no retries are left (%u allowed); last failure: %s",
                  child->assignment->spec->retries, last);
}

void child_record_limit(struct child *child)
{
    const Brood__RestartLimit *limit = restart_limit(child->assignment->spec);
    g_autofree char *last = g_steal_pointer(&child->why);
    const char *times = limit->max == 1 ? "time" : "times";
    bool seconds = limit->within_ms % 1000 == 0;
    child_set_why(child, "restarted %u %s in %" G_GINT64_FORMAT " %s; last reason: %s", limit->max,
                  times, limit->within_ms / (seconds ? 1000 : 1), seconds ? "s" : "ms", last);
}

void child_begin(struct child *child, uint64_t now_ms)
{
    g_assert(child->assignment != NULL && child->state == CHILD_STARTING);
    Brood__ChildStatus *status = child->status;
    MESSAGE_SET(status, incarnation, status->incarnation + 1);
    child->live_epoch = child->assignment->epoch;
    child->live_incarnation = status->incarnation;
    child->executed = false;
    child->unkillable = false;
    g_clear_pointer(&child->leftover_names, g_free);
    child->started_ms = now_ms;
    child->ended_ms = 0;
    forget_checks(child);
    child->signal_seen = child->assignment->signal_index;
    reset_runner(child);
    child->conflict_sent = 0;
}

void child_undo_begin(struct child *child)
{
    if (child->status == NULL || child->status->incarnation != child->live_incarnation) return;
    child->status->incarnation -= 1;
    child->live_incarnation -= 1;
}

static void show_state(struct child *child, Brood__ChildState state, const char *reason)
{
    MESSAGE_SET(child->status, state, state);
    string_set(&child->status->reason, reason);
}

static void show_end(struct child *child, Brood__ChildState state, const char *reason)
{
    show_state(child, state, reason);
    child->status->has_ended = child->status->ended = TRUE;
}

static void show_failure(struct child *child, Brood__ChildStatus__Failure failure)
{
    child->status->failure = failure;
    child->status->has_failure = failure != BROOD__CHILD_STATUS__FAILURE__NONE;
}

static void show_unkillable(struct child *child)
{
    MESSAGE_SET(child->status, unkillable, TRUE);
    string_set(&child->status->reason,
               "a process has not exited after SIGKILL: it is blocked in the kernel");
}

/* Resets the fields that depend on the state. */
static void show_nothing(struct child *child)
{
    Brood__ChildStatus *status = child->status;
    MESSAGE_SET(status, ready, FALSE);
    status->has_restart_at = FALSE;
    g_clear_pointer(&status->last_failure, g_free);
    show_failure(child, BROOD__CHILD_STATUS__FAILURE__NONE);
    status->has_ended = status->ended = FALSE;
    status->has_unkillable = status->unkillable = FALSE;
    status->has_reloading = status->reloading = child->reload != NULL;
    status->has_awaits_dependents = status->awaits_dependents = FALSE;
    status->has_limit_reached = status->limit_reached = FALSE;
    if (!child_state_is_alive(child->state)) {
        hide_pid(status);
        limits_in_force_clear(status);
        child_set_text(child, NULL);
    }
}

static void show_backoff(struct child *child, uint64_t now_ms, uint64_t wall_ms)
{
    show_state(child, BROOD__CHILD_STATE__BACKOFF,
               child->why != NULL ? child->why : "waiting to restart");
    show_failure(child, child->failure);
    MESSAGE_SET(child->status, restart_in_ms, child->retry_ms - MIN(child->retry_ms, now_ms));
    MESSAGE_SET(child->status, restart_at, wall_ms + child->status->restart_in_ms);
}

static void show_unhealthy(struct child *child)
{
    show_state(child, BROOD__CHILD_STATE__STOPPING, child->failing_why ?: "a check failed");
    show_failure(child, child->failing);
}

static const char *delay_reason(const struct child *child)
{
    if (child->dependents_ms == NO_DEADLINE) return "waiting for the children that depend on it";
    if (child_awaits_handoff(child)) return "waiting for stop_delay_ms and the hand-off";
    if (child->assignment->spec->stop_delay_ms == 0) return "waiting for the calls in progress";
    return "waiting for stop_delay_ms to pass";
}

static void show_stopped(struct child *child)
{
    g_autofree char *reason = child->why != NULL
                                  ? g_strdup_printf("stopped on request (%s)", child->why)
                                  : g_strdup("stopped on request");
    show_end(child, BROOD__CHILD_STATE__STOPPED, reason);
    if (child->status->stop_error != NULL)
        show_failure(child, BROOD__CHILD_STATUS__FAILURE__STOP_TIMEOUT);
}

/* It is stopping until its remaining processes have ended too. */
static void show_left(struct child *child)
{
    g_autofree char *reason =
        g_strdup_printf("the main process exited; waiting for the other processes to exit: %s",
                        child->leftover_names);
    show_state(child, BROOD__CHILD_STATE__STOPPING, reason);
}

static void show_cleaning(struct child *child)
{
    show_nothing(child);
    hide_pid(child->status);
    show_state(child, BROOD__CHILD_STATE__STOPPING,
               "exited; clean-up is in progress (after_stop, runtime directories)");
}

static void show_starting(struct child *child)
{
    Brood__ChildStatus *status = child->status;
    if (!child->executed) hide_pid(status);
    const char *how = child->why != NULL ? "restarting" : "starting";
    if (child->executed && child_checks_readiness(child))
        how = child->passed_ms != 0 ? "ready; waiting for stable_ms to pass"
                                    : "started, but not ready yet";
    if (child->passed_ms != 0 && !child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__STARTED))
        how = "started; waiting for its daemon to start or its after_start commands to finish";
    if (child->executed && !child_has_reached(child, BROOD__RUNNER_REPORT__STAGE__EXECUTING))
        how = "preparing to start: directories, sandbox, before_start commands";
    g_autofree char *reason =
        child->why != NULL ? g_strdup_printf("%s (%s)", how, child->why) : g_strdup(how);
    status->last_failure = g_strdup(child->why);
    show_state(child, BROOD__CHILD_STATE__STARTING, reason);
    if (child->overdue_why != NULL && child->executed && child->passed_ms == 0) {
        show_failure(child, BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT);
        string_set(&child->status->reason, child->overdue_why);
    }
    if (status->runner == NULL || status->runner->missing_data == NULL) return;
    show_failure(child, BROOD__CHILD_STATUS__FAILURE__DATA_MISSING);
    string_set(&child->status->reason, status->runner->missing_data);
}

/* It stays in discovery until there is evidence that it does not serve. */
static void show_reloading(struct child *child)
{
    const char *unready = child->reload->unready;
    child->status->ready = unready == NULL;
    if (unready == NULL) {
        show_state(child, BROOD__CHILD_STATE__RUNNING, "reloading");
        return;
    }
    g_autofree char *reason = g_strconcat("reloading, and not ready: ", unready, NULL);
    show_state(child, BROOD__CHILD_STATE__STARTING, reason);
}

/* A process that has announced its stop, or is marked unready, is still supervised as a running
 * one. */
static void show_running(struct child *child)
{
    /* This may be the first report since the failure, and the exit code does not explain it. */
    if (child->failure == BROOD__CHILD_STATUS__FAILURE__HEALTH ||
        child->failure == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT)
        child->status->last_failure = g_strdup(child->why);
    bool serves = !child->announced_stop;
    if (serves && child->unready_why != NULL) {
        show_state(child, BROOD__CHILD_STATE__STARTING, child->unready_why);
        show_failure(child, BROOD__CHILD_STATUS__FAILURE__HEALTH);
        return;
    }
    if (child->reload != NULL) {
        show_reloading(child);
        return;
    }
    child->status->ready = serves;
    if (serves) show_state(child, BROOD__CHILD_STATE__RUNNING, "");
    else show_state(child, BROOD__CHILD_STATE__STOPPING, "sent STOPPING=1");
}

bool child_show_unready(struct child *child, const char *why)
{
    /* After a restart the reason describes the previous exit, which is more useful. */
    if (child->state != CHILD_STARTING || child->why != NULL) return false;
    if (child->overdue_why != NULL) return false;
    g_autofree char *reason = g_strconcat("started, but not ready yet: ", why, NULL);
    if (g_strcmp0(reason, child->status->reason) == 0) return false;
    string_set(&child->status->reason, reason);
    return true;
}

void child_show(struct child *child, uint64_t now_ms, uint64_t wall_ms)
{
    if (child->state == CHILD_DISOWNED || child->state == CHILD_GONE) return;
    if (child->cleaning && !child->unkillable) {
        show_cleaning(child);
        return;
    }
    if (child->state == CHILD_ENDING && child->unkillable) {
        MESSAGE_SET(child->status, state, BROOD__CHILD_STATE__STOPPING);
        child->status->ready = FALSE;
        show_unkillable(child);
        return;
    }
    if (child->state == CHILD_RECALLED) return; /* the recorded status still applies */
    if (child->state == CHILD_ENDING && child->leftover_names == NULL) return;
    show_nothing(child);
    const char *why = child->why != NULL ? child->why : "";
    switch (child->state) {
    case CHILD_NEW:
    case CHILD_RECALLED:
    case CHILD_DISOWNED:
    case CHILD_GONE:
    case LIFE_STATES: break;
    case CHILD_WAITING:
        show_state(child, BROOD__CHILD_STATE__STARTING,
                   "waiting for the node's lease to be renewed");
        break;
    case CHILD_STARTING: show_starting(child); break;
    case CHILD_ENDING: show_left(child); break;
    case CHILD_RUNNING: show_running(child); break;
    case CHILD_DELAYING:
        show_state(child, BROOD__CHILD_STATE__STOPPING, delay_reason(child));
        if (child->dependents_ms == NO_DEADLINE)
            MESSAGE_SET(child->status, awaits_dependents, TRUE);
        break;
    case CHILD_STOPPING: show_state(child, BROOD__CHILD_STATE__STOPPING, "stop requested"); break;
    case CHILD_UNHEALTHY: show_unhealthy(child); break;
    case CHILD_BACKOFF: show_backoff(child, now_ms, wall_ms); break;
    case CHILD_STOPPED: show_stopped(child); break;
    case CHILD_COMPLETED: show_end(child, BROOD__CHILD_STATE__COMPLETED, why); break;
    case CHILD_FAILED:
        show_end(child, BROOD__CHILD_STATE__FAILED, why);
        show_failure(child, child->failure);
        break;
    case CHILD_EXHAUSTED:
        show_end(child, BROOD__CHILD_STATE__BACKOFF, why);
        show_failure(child, child->failure);
        child->status->has_limit_reached = child->status->limit_reached = TRUE;
        break;
    case CHILD_FENCED:
        show_end(child, BROOD__CHILD_STATE__LOST, why);
        show_failure(child, child->failure);
        break;
    }
    if (child->unkillable && child_state_is_alive(child->state)) show_unkillable(child);
}

uint8_t *child_pack_record(const struct child *child, size_t *size)
{
    Brood__AgentRecord record = BROOD__AGENT_RECORD__INIT;
    record.assignment = child->assignment;
    record.status = child->status;
    record.window = child->window;
    record.reload = child->reload;
    record.has_retry_ms = child->state == CHILD_BACKOFF || child->state == CHILD_WAITING;
    record.retry_ms = child->retry_ms;
    record.has_failing = child->failing != BROOD__CHILD_STATUS__FAILURE__NONE;
    record.failing = child->failing;
    record.failing_reason = child->failing_why;
    record.has_passed_ms = child->passed_ms != 0;
    record.passed_ms = child->passed_ms;
    record.has_delay_began_ms = child->delay_began_ms != 0;
    record.delay_began_ms = child->delay_began_ms;
    record.has_stop_by_ms = child->stop_by_ms != NO_DEADLINE;
    record.stop_by_ms = child->stop_by_ms;
    return message_pack(&record.base, size);
}

static enum child_state state_of_record(const Brood__ChildStatus *status)
{
    if (!status->ended) return CHILD_RECALLED;
    if (status->limit_reached) return CHILD_EXHAUSTED;
    if (status->failure == BROOD__CHILD_STATUS__FAILURE__FENCED) return CHILD_FENCED;
    switch (status->state) {
    case BROOD__CHILD_STATE__STOPPED: return CHILD_STOPPED;
    case BROOD__CHILD_STATE__COMPLETED: return CHILD_COMPLETED;
    default: return CHILD_FAILED;
    }
}

struct child *child_from_record(const Brood__AgentRecord *record, bool same_boot)
{
    const Brood__Assignment *assignment = record->assignment;
    const Brood__ChildStatus *status = record->status;
    if (assignment == NULL || assignment->spec == NULL || status == NULL) return NULL;
    const char *name = assignment->spec->name;
    if (name == NULL || !child_name_is_valid(name) || g_strcmp0(name, status->name) != 0)
        return NULL;
    if (assignment->epoch == 0 || assignment->epoch != status->epoch) return NULL;

    struct child *child = child_new(name);
    child_begin_epoch(child, assignment_copy(assignment), status->incarnation);
    message_free(child->status);
    child->status = message_copy(&status->base);
    child->state = state_of_record(status);
    child->failure = status->failure;
    child->conflict = status->conflict != NULL;
    child->had_been_up = same_boot;
    child->had_ended = record->has_retry_ms;
    if (status->reason != NULL && (status->ended || status->restart_at != 0))
        child->why = g_strdup(status->reason);
    if (record->has_failing) {
        child_record_failing(child, record->failing,
                             record->failing_reason != NULL ? record->failing_reason : "");
    }
    if (same_boot) {
        child->passed_ms = record->passed_ms;
        if (record->reload != NULL) child->reload = message_copy(&record->reload->base);
        child_begin_delay(child, record->delay_began_ms);
        if (record->has_stop_by_ms) child->stop_by_ms = record->stop_by_ms;
        child->retry_ms = record->retry_ms;
        if (record->window != NULL) child->window = message_copy(&record->window->base);
    }
    return child;
}

void limits_in_force_clear(Brood__ChildStatus *status)
{
    for (size_t i = 0; i < status->n_limits_in_force; i++)
        g_free(status->limits_in_force[i]);
    g_free(status->limits_in_force);
    status->limits_in_force = NULL;
    status->n_limits_in_force = 0;
}

static const char *force_name(uint8_t force)
{
    switch ((enum warden_force)force) {
    case WARDEN_CGROUP2: return "cgroup2";
    case WARDEN_CGROUP1: return "cgroup1";
    case WARDEN_UNLIMITED:
    case WARDEN_NO_FORCE: break;
    }
    return "none";
}

void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES])
{
    limits_in_force_clear(status);
    for (enum warden_resource i = 0; i < WARDEN_RESOURCES; i++) {
        if (limits[i] == WARDEN_UNLIMITED) continue;
        MESSAGE_APPEND(status, limits_in_force,
                       g_strdup_printf("%s:%s", warden_resource_name(i), force_name(limits[i])));
    }
    limits_in_force_add_disk(status);
}

void limits_in_force_add_disk(Brood__ChildStatus *status)
{
    if (status->runner == NULL || status->runner->disk_mechanism == NULL) return;
    EACH_REPEATED (const char, limit, status, limits_in_force)
        if (g_str_has_prefix(limit, "disk:")) return;
    MESSAGE_APPEND(status, limits_in_force,
                   g_strconcat("disk:", status->runner->disk_mechanism, NULL));
}
