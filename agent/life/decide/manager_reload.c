/* manager_reload.c — takes a running child through a reload (docs/design/processes.md).
 *
 *     commands → signal → settling → announced → checking → passed → result
 *
 * Stages that do not apply are left out. The child stays in CHILD_RUNNING, because most programs
 * serve clients during a reload and must be stopped with the same care as before it. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/message.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"

#define STAGE(name) BROOD__RELOAD_PROGRESS__STAGE__##name

#define FAILED_PREFIX "the reload failed: "
#define SETTLE_MS 2000
/* No probe would reveal that such a program is finishing its requests before it reloads. The longer
 * wait costs nothing if it sends RELOADING=1. */
#define SETTLE_NOTIFY_MS 10000
#define SIGNAL_POLL_MS 20

static uint64_t settle_ms(const Brood__ChildSpec *spec)
{
    if (spec_reload(spec)->has_settle_ms) return (uint64_t)spec_reload(spec)->settle_ms;
    bool notifies = spec->ready != NULL && spec->ready->type == BROOD__READY__TYPE__NOTIFY;
    return notifies ? SETTLE_NOTIFY_MS : SETTLE_MS;
}

uint64_t manager_reload_deadline_ms(const struct child *child)
{
    const Brood__ReloadProgress *reload = child->reload;
    if (reload == NULL) return NO_DEADLINE;
    if (reload->stage == STAGE(SETTLING))
        return reload->since_ms +
               (child->awaits_signal ? SIGNAL_POLL_MS : settle_ms(child->assignment->spec));
    if (reload->stage == STAGE(PASSED)) return reload->since_ms + child_stable_ms(child);
    return NO_DEADLINE;
}

enum manager_watch manager_reload_watch(const struct child *child)
{
    switch (child->reload->stage) {
    case STAGE(ANNOUNCED): return WATCH_RELOADING;
    case STAGE(CHECKING): return WATCH_RELOADED;
    default: return WATCH_QUIETLY;
    }
}

/* ---------------------------------------------------------------- stages */

static void enter(const struct manager *manager, struct child *child,
                  Brood__ReloadProgress__Stage stage)
{
    child->reload->stage = stage;
    child->reload->since_ms = manager->now_ms;
}

static void begin(struct child *child, uint64_t index)
{
    child->reload = message_new(&brood__reload_progress__descriptor);
    child->reload->index = index;
}

static void finish(struct child *child, const char *error)
{
    child_record_reload(child, child->reload->index, error);
    g_clear_pointer(&child->reload, message_free);
}

/* Returns true when the commands have finished, or if there are none. */
static bool run_commands(struct manager *manager, struct child *child)
{
    const Brood__RunnerReport *runner = child->status->runner;
    if (runner == NULL || spec_reload(child->assignment->spec)->n_commands == 0) return true;
    uint64_t index = child->reload->index;
    int32_t number = (int32_t)(index % INT32_MAX) + 1; /* fits in a signal's value, and is not 0 */
    if (runner->reloaded == (uint32_t)number) {
        child->reload->error = g_strdup(runner->reload_error);
        return true;
    }
    if (child->reload_requested != index)
        manager_request_runner(manager, child, RUNNER_RELOAD, number);
    child->reload_requested = index;
    return false;
}

static void leave_commands(struct manager *manager, struct child *child)
{
    Brood__ReloadProgress *reload = child->reload;
    const char *signal = spec_reload(child->assignment->spec)->signal;
    if (reload->error != NULL && !reload->announced) {
        finish(child, reload->error);
        return;
    }
    child->awaits_signal = false;
    if (reload->error == NULL && signal != NULL) {
        child->awaits_signal = manager->queries.warden_has_read != NULL;
        manager_add_effect(manager, child, EFFECT_SIGNAL)->signal = signal_from_name(signal);
        /* A READY=1 from before the signal says nothing about its effect. */
        if (reload->confirmed) reload->announced = false;
    }
    enter(manager, child, reload->announced ? STAGE(ANNOUNCED) : STAGE(SETTLING));
}

static void begin_checks(const struct manager *manager, struct child *child)
{
    bool is_probed = spec_has_probe(child->assignment->spec);
    enter(manager, child, is_probed ? STAGE(CHECKING) : STAGE(PASSED));
}

/* The warden sends the signal, and may be stalled. The time to settle begins only after that.
 * Returns whether it has begun. */
static bool poll_signal(const struct manager *manager, struct child *child)
{
    child->awaits_signal = !manager->queries.warden_has_read(manager->queries.data);
    enter(manager, child, STAGE(SETTLING));
    return !child->awaits_signal;
}

/* Moves on by one stage. Returns false if it has to wait. A request that arrives during a reload
 * begins after it, because the program may already have read its files. */
static bool advance(struct manager *manager, struct child *child)
{
    if (child->reload == NULL) {
        if (!child_awaits_reload(child) || child->announced_stop) return false;
        begin(child, child->assignment->reload_index);
        enter(manager, child, STAGE(COMMANDS));
        return true;
    }
    bool is_over = manager_reload_deadline_ms(child) <= manager->now_ms;
    switch (child->reload->stage) {
    case STAGE(COMMANDS):
        is_over = run_commands(manager, child);
        if (is_over) leave_commands(manager, child);
        break;
    case STAGE(SETTLING):
        if (is_over && child->awaits_signal) is_over = poll_signal(manager, child);
        else if (is_over) begin_checks(manager, child);
        break;
    case STAGE(ANNOUNCED):
        is_over = child->reload->confirmed;
        if (is_over) begin_checks(manager, child);
        break;
    case STAGE(CHECKING): /* a new spec may have withdrawn the checks */
        is_over = !spec_has_probe(child->assignment->spec);
        if (is_over) enter(manager, child, STAGE(PASSED));
        break;
    default:
        if (is_over) finish(child, child->reload->error);
        break;
    }
    return is_over;
}

/* The process has ended or is being stopped. If that is not its own fault, the reload gets no
 * result: the next process reads the configuration anyway. */
static void abandon(struct child *child)
{
    const char *why = child->failing_why;
    if (child->state != CHILD_UNHEALTHY) {
        bool is_planned = child->state == CHILD_DISOWNED || child->state == CHILD_GONE ||
                          child->state == CHILD_DELAYING || child->state == CHILD_STOPPING ||
                          child->state == CHILD_STOPPED;
        bool is_interrupted = child->state == CHILD_FENCED ||
                              child->failure == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED;
        why = is_planned || is_interrupted ? NULL : child->why;
    }
    if (why != NULL) {
        g_autofree char *error = g_strconcat(FAILED_PREFIX, why, NULL);
        child_record_reload(child, child->assignment->reload_index, error);
    }
    g_clear_pointer(&child->reload, message_free);
}

bool manager_follow_reload(struct manager *manager, struct child *child)
{
    if (child->state != CHILD_RUNNING) {
        bool is_undecided = child->state == CHILD_RECALLED || child->state == CHILD_ENDING;
        if (child->reload != NULL && !is_undecided) abandon(child);
        return false;
    }
    bool has_changed = false;
    while (advance(manager, child))
        has_changed = true;
    return has_changed;
}

/* ---------------------------------------------------------------- events */

/* Takes the child out of discovery until the reload is over. Returns false if nothing changes. */
static bool set_unready(struct child *child, const char *why)
{
    if (g_strcmp0(child->reload->unready, why) == 0) return false;
    string_set(&child->reload->unready, why);
    return true;
}

/* Returns false if READY=1 is already awaited, so that a repetition cannot extend the timeout. */
static bool await_confirmation(const struct manager *manager, struct child *child)
{
    Brood__ReloadProgress *reload = child->reload;
    if (reload->announced && !reload->confirmed) return false;
    reload->announced = true;
    reload->confirmed = false;
    if (reload->stage != STAGE(COMMANDS)) enter(manager, child, STAGE(ANNOUNCED));
    return true;
}

/* The program reloads by itself, or has begun later than expected. The last result is then open
 * again. */
static void reopen(const struct manager *manager, struct child *child)
{
    begin(child, child->status->reloaded_index);
    enter(manager, child, STAGE(ANNOUNCED));
    if (child->announced_stop) set_unready(child, "sent STOPPING=1");
    child->announced_stop = false;
}

/* With `on_failure: unready`, failing probes end the reload but must not stop the process. Returns
 * false if that does not apply. */
static bool fail_without_stop(struct child *child, const struct start_failure *failure)
{
    const Brood__Health *health = child->assignment->spec->health;
    if (health == NULL || health->on_failure != BROOD__HEALTH__ON_FAILURE__UNREADY) return false;
    if (child->reload->stage != STAGE(CHECKING) ||
        failure->class != BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT)
        return false;
    g_free(child->unready_why);
    child->unready_why = g_strconcat(FAILED_PREFIX, failure->reason, NULL);
    finish(child, child->unready_why);
    return true;
}

bool manager_record_reload_event(const struct manager *manager, struct child *child,
                                 const struct manager_event *event)
{
    if (child->state != CHILD_RUNNING) return false;
    if (child->reload == NULL && event->kind == EVENT_RELOAD_ANNOUNCED) reopen(manager, child);
    Brood__ReloadProgress *reload = child->reload;
    if (reload == NULL) return false;
    switch (event->kind) {
    case EVENT_RELOAD_ANNOUNCED: return await_confirmation(manager, child);
    case EVENT_STOP_ANNOUNCED: {
        bool is_new = await_confirmation(manager, child);
        is_new |= set_unready(child, "sent STOPPING=1");
        return is_new;
    }
    case EVENT_READY_ANNOUNCED:
        if (!reload->announced || reload->confirmed) return false;
        reload->confirmed = true;
        return true;
    case EVENT_UNREADY: return set_unready(child, event->text);
    case EVENT_UNHEALTHY: return fail_without_stop(child, &event->failure);
    case EVENT_READY:
        if (reload->stage != STAGE(CHECKING)) return false;
        enter(manager, child, STAGE(PASSED));
        return true;
    default: return false;
    }
}

void manager_adopt_reload(const struct manager *manager, struct child *child)
{
    /* Notifications and an exit may have queued up, so the time without an agent proves nothing. */
    if (manager_reload_deadline_ms(child) != NO_DEADLINE) child->reload->since_ms = manager->now_ms;
}
