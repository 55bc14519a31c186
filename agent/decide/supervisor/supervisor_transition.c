/* supervisor_transition.c — moves a child to its next state by the life table, and adds the effects
 * that follow from that. */
#include "agent/decide/supervisor/supervisor_internal.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"

#define ENDED_EPOCHS_MAX 16384u
#define UNHEALTHY_STOP_MS 30000
#define ORDER_REVIEW_DELAY_MS 10 /* so that a burst of exits causes one review */

struct child *supervisor_add_child(struct supervisor *supervisor, const char *name)
{
    struct child *child = child_new(name);
    g_tree_insert(supervisor->children, child->name, child);
    return child;
}

void supervisor_set_deadline(struct supervisor *supervisor, struct child *child,
                             uint64_t deadline_ms)
{
    if (child->deadline_ms == deadline_ms) return;
    if (child->deadline_ms != NO_DEADLINE) g_tree_remove(supervisor->deadlines, child);
    child->deadline_ms = deadline_ms;
    if (deadline_ms != NO_DEADLINE) g_tree_insert(supervisor->deadlines, child, child);
}

void supervisor_note_ended_epoch(struct supervisor *supervisor, const struct child *child)
{
    struct ended_epoch *ended_epoch = g_hash_table_lookup(supervisor->ended_epochs, child->name);
    uint32_t resume_after = child->unrecorded ? child->live_incarnation : 0;
    if (ended_epoch != NULL) {
        if (child->live_epoch >= ended_epoch->epoch)
            *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
        return;
    }
    /* Forgetting is safe: the session already rejects old responses. This is a second defence. */
    if (g_hash_table_size(supervisor->ended_epochs) >= ENDED_EPOCHS_MAX)
        g_hash_table_remove_all(supervisor->ended_epochs);
    ended_epoch = g_new(struct ended_epoch, 1);
    *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
    g_hash_table_insert(supervisor->ended_epochs, g_strdup(child->name), ended_epoch);
}

static void remove_child(struct supervisor *supervisor, struct child *child)
{
    supervisor_note_ended_epoch(supervisor, child);
    g_tree_steal(supervisor->children, child->name);
    g_ptr_array_add(supervisor->gone, child);
}

/* 0 once that time has passed. */
static uint64_t time_until(const struct supervisor *supervisor, uint64_t at_ms)
{
    return at_ms > supervisor->now_ms ? at_ms - supervisor->now_ms : 0;
}

static void add_stop(struct supervisor *supervisor, const struct child *child)
{
    int64_t limit_ms = assignment_stop_ms(child->assignment);
    int signal = child_stop_signal(child);
    /* An unhealthy child must not take forever to stop. */
    if (child->state == CHILD_UNHEALTHY && limit_ms < 0) limit_ms = UNHEALTHY_STOP_MS;
    if (child->stop_by_ms != NO_DEADLINE) { /* the delay has used a part of its time */
        int64_t left_ms = (int64_t)time_until(supervisor, child->stop_by_ms);
        limit_ms = limit_ms < 0 ? left_ms : MIN(limit_ms, left_ms);
    }
    struct supervisor_effect *stop = supervisor_add_effect(supervisor, child, EFFECT_STOP);
    stop->signal = limit_ms == 0 ? 0 : signal;
    stop->kill_after_ms = limit_ms;
}

static void add_delay(struct supervisor *supervisor, const struct child *child)
{
    if (child->dependents_ms == NO_DEADLINE) return;
    uint64_t delay_ms = time_until(supervisor, child_delay_end_ms(child)) +
                        child_handoff_ms(child) + supervisor_calls_ms(supervisor, child);
    delay_ms = MIN(delay_ms, time_until(supervisor, child_signal_by_ms(child)));
    supervisor_add_effect(supervisor, child, EFFECT_DELAY)->delay_ms =
        (uint32_t)MIN(delay_ms, UINT32_MAX);
}

static void act(struct supervisor *supervisor, struct child *child, unsigned actions)
{
    if ((actions & ACTION_START) != 0) child_begin(child, supervisor->now_ms);
    child_show(child, supervisor->now_ms, supervisor->wall_ms);
    if ((actions & ACTION_SAVE) != 0) supervisor_add_effect(supervisor, child, EFFECT_SAVE);
    if ((actions & ACTION_FORGET) != 0) supervisor_add_effect(supervisor, child, EFFECT_FORGET);
    if ((actions & ACTION_START) != 0) supervisor_add_effect(supervisor, child, EFFECT_START);
    if ((actions & ACTION_STOP) != 0) add_stop(supervisor, child);
    if ((actions & ACTION_KILL) != 0) supervisor_add_effect(supervisor, child, EFFECT_STOP);
    if ((actions & ACTION_DELAY) != 0) add_delay(supervisor, child);
    if ((actions & ACTION_REPORT) != 0) supervisor_add_effect(supervisor, child, EFFECT_REPORT);
}

static uint64_t running_deadline_ms(const struct child *child)
{
    uint64_t stop_ms = MIN(child_time_limit_end_ms(child), supervisor_stop_step_ms(child));
    return MIN(stop_ms, supervisor_reload_deadline_ms(child));
}

void supervisor_enter(struct supervisor *supervisor, struct child *child, enum life_event event)
{
    const struct life_rule *rule = life_rule(child->state, event);
    if (!rule->possible) {
        g_error("child '%s' is %s: event '%s' is invalid in this state", child->name,
                child_state_name(child->state), life_event_name(event));
    }
    bool was_alive = child_state_is_alive(child->state);
    if (was_alive) supervisor->alive -= 1;
    if (child->state == CHILD_WAITING) g_tree_remove(supervisor->waiting, child->name);
    child->state = rule->next;
    if (child->state == CHILD_RUNNING) child->was_running = true;
    if (child_state_is_alive(child->state)) supervisor->alive += 1;
    else if (supervisor->order_review_ms != NO_DEADLINE)
        supervisor->order_review_ms =
            MIN(supervisor->order_review_ms, supervisor->now_ms + ORDER_REVIEW_DELAY_MS);
    if (child->state != CHILD_DELAYING) child->dependents_ms = 0;
    if (child->state == CHILD_WAITING) g_tree_insert(supervisor->waiting, child->name, child);
    if (child->state == CHILD_BACKOFF) supervisor_set_deadline(supervisor, child, child->retry_ms);
    else if (child->state != CHILD_STARTING || (rule->actions & ACTION_START) != 0)
        supervisor_set_deadline(supervisor, child, NO_DEADLINE);
    /* Signal before saving: if the agent dies in between, two reloads are better than none. */
    bool has_advanced = supervisor_follow_reload(supervisor, child);
    act(supervisor, child, rule->actions | (has_advanced ? ACTION_SAVE | ACTION_REPORT : 0));
    bool lives = was_alive || child_state_is_alive(child->state);
    bool checked = child_is_checked(child);
    if (lives && (checked || child->watched))
        supervisor_add_effect(supervisor, child, EFFECT_CHECK);
    child->watched = checked;
    supervisor_follow_handoff(supervisor, child);
    if (child->state == CHILD_DELAYING)
        supervisor_set_deadline(supervisor, child, supervisor_stop_step_ms(child));
    else if (child->state == CHILD_RUNNING)
        supervisor_set_deadline(supervisor, child, running_deadline_ms(child));
    if (child->state == CHILD_GONE) remove_child(supervisor, child);
}

void supervisor_stop(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    /* If the servers have accepted a response, the delay is over. */
    bool waits = assignment->handoff != 0 || child->dependents_ms != 0 ||
                 supervisor_awaits_calls(supervisor, child) ||
                 (assignment->spec->stop_delay_ms > 0 && child->status->handoff == NULL);
    if (child->state == CHILD_RUNNING && waits) {
        if (child->delay_began_ms == 0) child->delay_began_ms = supervisor->now_ms;
    } else if (child->state != CHILD_DELAYING) {
        supervisor_enter(supervisor, child, LIFE_WANT_DOWN);
        return;
    }
    if (assignment_limits_stop(assignment))
        child->stop_by_ms =
            MIN(child->stop_by_ms, supervisor->now_ms + (uint64_t)assignment->stop_within_ms);
    if (supervisor->stops_all) child->stop_by_ms = MIN(child->stop_by_ms, supervisor->leave_end_ms);
    supervisor_enter(supervisor, child, LIFE_DELAY_STOP);
}

/* Lets the runner of a starting child continue once the child is ready. False if there is no runner
 * to wait for. */
static bool await_runner(struct supervisor *supervisor, struct child *child)
{
    const Brood__RunnerReport *runner = child->status->runner;
    if (runner == NULL) return false;
    if (runner->stage != BROOD__RUNNER_REPORT__STAGE__PREPARING && child->passed_ms == 0 &&
        !child_checks_readiness(child))
        child->passed_ms = supervisor->now_ms;
    /* The health check may depend on the after_start commands. */
    bool may_run_hooks = child->passed_ms != 0 || child->status->awaits_health;
    if (runner->stage == BROOD__RUNNER_REPORT__STAGE__EXECUTING && may_run_hooks)
        supervisor_request_runner(supervisor, child, RUNNER_READY, 0);
    return runner->stage != BROOD__RUNNER_REPORT__STAGE__STARTED;
}

void supervisor_await_ready(struct supervisor *supervisor, struct child *child)
{
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    if (child->state != CHILD_STARTING || !child->executed) return;
    if (await_runner(supervisor, child)) {
        if (child->status->runner->main_pid > 0)
            supervisor_set_deadline(supervisor, child, child_time_limit_end_ms(child));
        return;
    }
    uint64_t since_ms = checked ? child->passed_ms : child->started_ms;
    bool waits = checked && child->passed_ms == 0;
    uint64_t ready_ms = waits ? NO_DEADLINE : since_ms + child_stable_ms(child);
    supervisor_set_deadline(supervisor, child, MIN(ready_ms, child_time_limit_end_ms(child)));
}

void supervisor_deliver_signal(struct supervisor *supervisor, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    if (assignment->signal_index <= child->signal_seen) return;
    if (child->state == CHILD_STARTING && !child->executed) return; /* once its program runs */
    child->signal_seen = assignment->signal_index;
    /* Also while it is stopping: an operator may want a stack dump, or to end the wait. */
    bool alive =
        child->executed && child_state_is_alive(child->state) && child->state != CHILD_DISOWNED;
    int signal = assignment->signal != NULL ? signal_from_name(assignment->signal) : 0;
    if (alive && signal != 0)
        supervisor_add_effect(supervisor, child, EFFECT_SIGNAL)->signal = signal;
}
