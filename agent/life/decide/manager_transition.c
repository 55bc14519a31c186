/* manager_transition.c — moves a child to its next state by the life table, and adds the effects
 * that follow from that. */
#include "agent/life/decide/manager_internal.h"
#include "lib/model/spec/signals.h"

#define ENDED_EPOCHS_MAX 16384u
#define UNHEALTHY_STOP_MS 30000
#define ORDER_REVIEW_DELAY_MS 10 /* so that a burst of exits causes one review */

struct child *manager_add_child(struct manager *manager, const char *name)
{
    g_assert(g_tree_lookup(manager->children, name) == NULL);
    struct child *child = child_new(name);
    g_tree_insert(manager->children, child->name, child);
    return child;
}

void manager_set_deadline(struct manager *manager, struct child *child, uint64_t deadline_ms)
{
    if (child->deadline_ms == deadline_ms) return;
    if (child->deadline_ms != NO_DEADLINE) g_tree_remove(manager->deadlines, child);
    child->deadline_ms = deadline_ms;
    if (deadline_ms != NO_DEADLINE) g_tree_insert(manager->deadlines, child, child);
}

void manager_record_ended_epoch(struct manager *manager, const struct child *child)
{
    struct ended_epoch *ended_epoch = g_hash_table_lookup(manager->ended_epochs, child->name);
    uint32_t resume_after = child->unrecorded ? child->live_incarnation : 0;
    if (ended_epoch != NULL) {
        if (child->live_epoch >= ended_epoch->epoch)
            *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
        return;
    }
    /* Forgetting is safe: the session already rejects old responses. This is a second defence. */
    if (g_hash_table_size(manager->ended_epochs) >= ENDED_EPOCHS_MAX)
        g_hash_table_remove_all(manager->ended_epochs);
    ended_epoch = g_new(struct ended_epoch, 1);
    *ended_epoch = (struct ended_epoch){child->live_epoch, resume_after};
    g_hash_table_insert(manager->ended_epochs, g_strdup(child->name), ended_epoch);
}

static void remove_child(struct manager *manager, struct child *child)
{
    manager_record_ended_epoch(manager, child);
    g_tree_steal(manager->children, child->name);
    g_ptr_array_add(manager->gone, child);
}

/* 0 once that time has passed. */
static uint64_t time_until(const struct manager *manager, uint64_t at_ms)
{
    return at_ms > manager->now_ms ? at_ms - manager->now_ms : 0;
}

static void add_stop(struct manager *manager, const struct child *child)
{
    int64_t limit_ms = assignment_stop_ms(child->assignment);
    int signal = child_stop_signal(child);
    /* An unhealthy child must not take forever to stop. */
    if (child->state == CHILD_UNHEALTHY && limit_ms < 0) limit_ms = UNHEALTHY_STOP_MS;
    if (child->stop_by_ms != NO_DEADLINE) { /* the delay has used a part of its time */
        int64_t left_ms = (int64_t)time_until(manager, child->stop_by_ms);
        limit_ms = limit_ms < 0 ? left_ms : MIN(limit_ms, left_ms);
    }
    struct manager_effect *stop = manager_add_effect(manager, child, EFFECT_STOP);
    stop->signal = limit_ms == 0 ? 0 : signal;
    stop->kill_after_ms = limit_ms;
}

static void add_delay(struct manager *manager, const struct child *child)
{
    if (child->dependents_ms == NO_DEADLINE) return;
    uint64_t delay_ms = time_until(manager, child_delay_end_ms(child)) + child_handoff_ms(child) +
                        manager_calls_ms(manager, child);
    delay_ms = MIN(delay_ms, time_until(manager, child_signal_by_ms(child)));
    manager_add_effect(manager, child, EFFECT_DELAY)->delay_ms =
        (uint32_t)MIN(delay_ms, UINT32_MAX);
}

static void act(struct manager *manager, struct child *child, unsigned actions)
{
    if ((actions & ACTION_START) != 0) {
        g_assert(manager->listed); /* otherwise the warden might already be running it */
        g_assert(!manager->leaving);
        child_begin(child, manager->now_ms);
    }
    child_show(child, manager->now_ms, manager->wall_ms);
    if ((actions & ACTION_RECORD) != 0) manager_add_effect(manager, child, EFFECT_RECORD);
    if ((actions & ACTION_FORGET) != 0) manager_add_effect(manager, child, EFFECT_FORGET);
    if ((actions & ACTION_START) != 0) manager_add_effect(manager, child, EFFECT_START);
    if ((actions & ACTION_STOP) != 0) add_stop(manager, child);
    if ((actions & ACTION_KILL) != 0) manager_add_effect(manager, child, EFFECT_STOP);
    if ((actions & ACTION_DELAY) != 0) add_delay(manager, child);
    if ((actions & ACTION_REPORT) != 0) manager_add_effect(manager, child, EFFECT_REPORT);
}

static uint64_t running_deadline_ms(const struct child *child)
{
    uint64_t stop_ms = MIN(child_time_limit_end_ms(child), manager_stop_due_ms(child));
    return MIN(stop_ms, manager_reload_deadline_ms(child));
}

static uint64_t delaying_deadline_ms(const struct child *child)
{
    if (child_has_handed_off(child)) return 0;
    if (!child_awaits_handoff(child)) return child_delay_review_ms(child);
    return MIN(manager_stop_due_ms(child), child_signal_by_ms(child));
}

void manager_advance_stop(struct manager *manager, struct child *child)
{
    if (manager_follow_stop(manager, child)) manager_enter(manager, child, LIFE_WANT_DOWN);
    else if (child->state == CHILD_DELAYING)
        manager_set_deadline(manager, child, delaying_deadline_ms(child));
    else if (child->state == CHILD_RUNNING)
        manager_set_deadline(manager, child, running_deadline_ms(child));
}

/* What holds for every child after a transition. */
static void assert_consistent(const struct manager *manager, const struct child *child)
{
    if (child->state != CHILD_DISOWNED && child->state != CHILD_GONE) {
        g_assert(child->assignment != NULL);
        g_assert(child->assignment->epoch == child->live_epoch);
    }
    /* A new epoch waits only for the death of the previous one. */
    if (child->next != NULL) g_assert(child->state == CHILD_DISOWNED);
    /* The servers may start a child elsewhere as soon as it is reported as ended. */
    if (child_state_is_alive(child->state) && child->state != CHILD_DISOWNED)
        g_assert(!child->status->ended);
    /* The servers rely on a stop that the agent has reported as proceeding. */
    if (child->state != CHILD_DISOWNED && child->state != CHILD_GONE && child_has_handed_off(child))
        g_assert(!child_wants_up(child));
    if (child_state_is_final(child->state)) g_assert(child->deadline_ms == NO_DEADLINE);

    bool is_waiting = g_tree_lookup(manager->waiting, child->name) == child;
    g_assert(is_waiting == (child->state == CHILD_WAITING));
    bool has_deadline = g_tree_lookup(manager->deadlines, child) == child;
    g_assert(has_deadline == (child->deadline_ms != NO_DEADLINE));
    g_assert(manager->alive <= (size_t)g_tree_nnodes(manager->children));
}

void manager_enter(struct manager *manager, struct child *child, enum life_event event)
{
    const struct life_rule *rule = life_rule(child->state, event);
    if (!rule->possible) {
        g_error("child '%s' is %s: event '%s' is invalid in this state", child->name,
                child_state_name(child->state), life_event_name(event));
    }
    bool was_alive = child_state_is_alive(child->state);
    if (was_alive) manager->alive -= 1;
    if (child->state == CHILD_WAITING) g_tree_remove(manager->waiting, child->name);
    if (rule->next == CHILD_RUNNING && child->state != CHILD_RUNNING)
        manager_begin_serving(manager, child);
    child->state = rule->next;
    if (child->state == CHILD_RUNNING) child->was_running = true;
    if (child_state_is_alive(child->state)) manager->alive += 1;
    else if (manager->order_review_ms != NO_DEADLINE)
        manager->order_review_ms =
            MIN(manager->order_review_ms, manager->now_ms + ORDER_REVIEW_DELAY_MS);
    if (child->state != CHILD_DELAYING) child->dependents_ms = 0;
    if (child->state == CHILD_WAITING) g_tree_insert(manager->waiting, child->name, child);
    if (child->state == CHILD_BACKOFF) manager_set_deadline(manager, child, child->retry_ms);
    else if (child->state != CHILD_STARTING || (rule->actions & ACTION_START) != 0)
        manager_set_deadline(manager, child, NO_DEADLINE);
    /* Signal before recording: if the agent dies in between, two reloads are better than none. */
    bool has_advanced = manager_follow_reload(manager, child);
    act(manager, child, rule->actions | (has_advanced ? ACTION_RECORD | ACTION_REPORT : 0));
    bool lives = was_alive || child_state_is_alive(child->state);
    bool checked = child_is_checked(child);
    if (lives && (checked || child->watched)) manager_add_effect(manager, child, EFFECT_CHECK);
    child->watched = checked;
    manager_follow_conflict(manager, child); /* first, so that a hand-off includes that state */
    manager_advance_stop(manager, child);
    assert_consistent(manager, child);
    if (child->state == CHILD_GONE) remove_child(manager, child);
}

void manager_stop(struct manager *manager, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    bool waits = assignment->has_stop_cause || child->dependents_ms != 0 ||
                 manager_awaits_calls(manager, child) || assignment->spec->stop_delay_ms > 0;
    if (child->state == CHILD_RUNNING && waits) {
        child_begin_delay(child, manager->now_ms);
    } else if (child->state != CHILD_DELAYING) {
        manager_enter(manager, child, LIFE_WANT_DOWN);
        return;
    }
    if (assignment_limits_stop(assignment))
        child->stop_by_ms =
            MIN(child->stop_by_ms, manager->now_ms + (uint64_t)assignment->stop_within_ms);
    if (manager->stops_all) child->stop_by_ms = MIN(child->stop_by_ms, manager->leave_end_ms);
    manager_enter(manager, child, LIFE_DELAY_STOP);
}

/* Lets the runner of a starting child continue once the child is ready. False if there is no runner
 * to wait for. */
static bool await_runner(struct manager *manager, struct child *child)
{
    const Brood__RunnerReport *runner = child->status->runner;
    if (runner == NULL) return false;
    if (runner->stage != BROOD__RUNNER_REPORT__STAGE__PREPARING && child->passed_ms == 0 &&
        !child_checks_readiness(child))
        child->passed_ms = manager->now_ms;
    /* The health check may depend on the after_start commands. */
    bool may_run_hooks = child->passed_ms != 0 || child->status->awaits_health;
    if (runner->stage == BROOD__RUNNER_REPORT__STAGE__EXECUTING && may_run_hooks)
        manager_request_runner(manager, child, RUNNER_READY, 0);
    return runner->stage != BROOD__RUNNER_REPORT__STAGE__STARTED;
}

void manager_await_ready(struct manager *manager, struct child *child)
{
    bool checked = child_checks_readiness(child) || child->status->runner != NULL;
    if (child->state != CHILD_STARTING || !child->executed) return;
    if (await_runner(manager, child)) {
        if (child->status->runner->main_pid > 0)
            manager_set_deadline(manager, child, child_time_limit_end_ms(child));
        return;
    }
    uint64_t since_ms = checked ? child->passed_ms : child->started_ms;
    bool waits = checked && child->passed_ms == 0;
    uint64_t ready_ms = waits ? NO_DEADLINE : since_ms + child_stable_ms(child);
    manager_set_deadline(manager, child, MIN(ready_ms, child_time_limit_end_ms(child)));
}

void manager_deliver_signal(struct manager *manager, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    if (assignment->signal_index <= child->signal_seen) return;
    if (child->state == CHILD_STARTING && !child->executed) return; /* once its program runs */
    child->signal_seen = assignment->signal_index;
    /* Also while it is stopping: an operator may want a stack dump, or to end the wait. */
    bool alive =
        child->executed && child_state_is_alive(child->state) && child->state != CHILD_DISOWNED;
    int signal = assignment->signal != NULL ? signal_from_name(assignment->signal) : 0;
    if (alive && signal != 0) manager_add_effect(manager, child, EFFECT_SIGNAL)->signal = signal;
}
