/* supervisor_runner.c — reloads, and what the reports of a runner (runner/) mean for its
 * child. A runner ignores a repeated request, so a new agent simply asks again. */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "base/message.h"
#include "model/spec/signals.h"
#include "model/spec/spec.h"
#include <signal.h>

static struct supervisor_effect *add_effect(struct supervisor *supervisor,
                                            const struct child *child,
                                            enum supervisor_effect_kind kind)
{
    GArray *items = supervisor->effects->items;
    supervisor_add_effect(supervisor, child, kind);
    return &g_array_index(items, struct supervisor_effect, items->len - 1);
}

static void ask_runner(struct supervisor *supervisor, const struct child *child,
                       enum runner_request request, int32_t value)
{
    struct supervisor_effect *effect = add_effect(supervisor, child, EFFECT_ASK_RUNNER);
    effect->request = request;
    effect->value = value;
}

static void save_and_report(struct supervisor *supervisor, const struct child *child)
{
    supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

/* ---------------------------------------------------------------- reloads */

static bool awaits_reload(const struct child *child)
{
    return child->assignment->reload_index > child->status->reloaded_index;
}

static void note_reload(struct child *child, const char *trouble)
{
    MESSAGE_SET(child->status, reloaded_index, child->assignment->reload_index);
    g_free(child->status->reload_trouble);
    child->status->reload_trouble = g_strdup(trouble);
}

void supervisor_follow_reload(struct supervisor *supervisor, struct child *child)
{
    if (child->state != CHILD_RUNNING || !awaits_reload(child)) return;
    const Brood__Reload *reload = spec_reload(child->assignment->spec);
    const Brood__RunnerReport *runner = reload->n_commands > 0 ? child->status->runner : NULL;
    uint64_t index = child->assignment->reload_index;
    int32_t number = (int32_t)(index % INT32_MAX) + 1; /* what a signal can carry, and not 0 */
    if (runner != NULL && runner->reloaded != (uint32_t)number) {
        if (child->reload_asked != index) ask_runner(supervisor, child, RUNNER_RELOAD, number);
        child->reload_asked = index;
        return;
    }
    note_reload(child, runner != NULL ? runner->reload_trouble : NULL);
    /* Before the record: if the agent dies in between, two reloads are better than none. */
    if (child->status->reload_trouble == NULL && reload->signal != NULL)
        add_effect(supervisor, child, EFFECT_SIGNAL)->signal = signal_from_name(reload->signal);
    save_and_report(supervisor, child);
}

/* ---------------------------------------------------------------- start and end */

bool child_has_reached(const struct child *child, Brood__RunnerReport__Stage stage)
{
    return child->status->runner == NULL || child->status->runner->stage >= stage;
}

void child_begin_runner(struct child *child)
{
    bool was_asked = child->reload_asked == child->assignment->reload_index;
    if (awaits_reload(child)) note_reload(child, was_asked ? "it ended during the reload" : NULL);
    g_clear_pointer(&child->status->runner, message_free);
    if (spec_needs_runner(child->assignment->spec))
        child->status->runner = message_new(&brood__runner_report__descriptor);
}

struct child_exit child_exit_of_program(const struct child *child, const struct child_exit *exit)
{
    const Brood__RunnerReport *runner = child->status->runner;
    const Brood__ChildSpec *spec = child->assignment->spec;
    struct child_exit result = *exit;
    if (runner == NULL) return result;
    /* hooks.after_stop may outlast the time to stop. */
    result.late = runner->late || (exit->late && exit->signal == SIGKILL);
    if (runner->late && !exit->late) {
        result.asked = signal_from_name(spec->stop_signal);
        result.limit_ms = warden_rest_ms(spec->shutdown_ms, exit->code);
    }
    if (runner->left != NULL && (result.late || !spec_process(spec)->forking)) {
        result.left = 1;
        result.left_names = runner->left;
    }
    return result;
}

bool supervisor_await_runner(struct supervisor *supervisor, struct child *child)
{
    const Brood__RunnerReport *runner = child->status->runner;
    if (runner == NULL) return false;
    if (runner->stage != BROOD__RUNNER_REPORT__STAGE__PREPARING && child->passed_ms == 0 &&
        !child_checks_readiness(child))
        child->passed_ms = supervisor->now_ms;
    if (runner->stage == BROOD__RUNNER_REPORT__STAGE__EXECUTING && child->passed_ms != 0)
        ask_runner(supervisor, child, RUNNER_READY, 0);
    return runner->stage != BROOD__RUNNER_REPORT__STAGE__STARTED;
}

/* The program has ended unasked. The child is not ready any more, though its runner lives on. */
static void note_ending(struct supervisor *supervisor, struct child *child)
{
    const char *left = child->status->runner->left;
    if (left == NULL && spec_hooks(child->assignment->spec)->n_after_stop > 0)
        left = "its after_stop commands";
    child->ended_ms = supervisor->now_ms;
    child_note_left(child, &(struct child_exit){.left_names = left});
    supervisor_enter(supervisor, child, LIFE_EXITED);
    if (left != NULL) save_and_report(supervisor, child);
}

bool supervisor_step_runner(struct supervisor *supervisor, struct child *child,
                            const Brood__RunnerReport *report, GError **error)
{
    Brood__ChildStatus *status = child->status;
    if (child->state == CHILD_DISOWNED || status->runner == NULL)
        return supervisor_stale(error, child->name, "has no runner of ours");
    if (status->runner->main_pid == 0 && report->main_pid > 0) {
        MESSAGE_SET(status, started_at, supervisor->wall_ms);
        child->started_ms = supervisor->now_ms; /* slow hooks do not make a long run */
    }
    message_free(status->runner);
    status->runner = message_copy(&report->base);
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
