/* manager_decisions.c — decides which event of the life table applies: may a child start now,
 * and does its end lead to a restart, a back-off or a final state? */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/message.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/spec.h"

#define INCARNATION_MAX 65535u /* a fencing token holds the incarnation in 16 bits */

/* docs/reference/partition-policies.md has the rules. Even an expired lease proves that this warden
 * has been running since the last grant. So there has been no reboot, leave or shutdown, which the
 * servers would treat as proof that the child is dead.
 */
static bool restarts_without_lease(const struct manager *manager, const struct child *child)
{
    return !spec_ends_with_lease(child->assignment->spec) && child->status->has_started_at &&
           manager->lease.end_ms != 0;
}

static bool may_start(const struct manager *manager, const struct child *child)
{
    bool ends_with_lease = spec_ends_with_lease(child->assignment->spec);
    /* Earlier parameters may name witnesses that the recovered servers no longer ask. */
    if (!child->status->has_started_at &&
        manager->lease.parameters_version < child->assignment->parameters_version)
        return false;
    return manager->listed && !manager->leaving && !child->conflict &&
           (restarts_without_lease(manager, child) ||
            lease_may_start(&manager->lease, manager->now_ms, ends_with_lease));
}

enum life_event manager_decide_start(const struct manager *manager, const struct child *child)
{
    return may_start(manager, child) ? LIFE_START : LIFE_WAIT;
}

static enum life_event restart_or_wait(const struct manager *manager, const struct child *child)
{
    return may_start(manager, child) ? LIFE_END_RESTART : LIFE_END_WAIT;
}

static uint64_t run_time_ms(const struct manager *manager, const struct child *child)
{
    uint64_t ended_ms = child->ended_ms != 0 ? child->ended_ms : manager->now_ms;
    return child->executed && ended_ms > child->started_ms ? ended_ms - child->started_ms : 0;
}

static void record_run_time(const struct manager *manager, struct child *child)
{
    MESSAGE_SET(child->status, ran_ms, run_time_ms(manager, child));
    /* restart_limit does not slow sibling restarts, so their streak must grow in a fast loop. */
    if (child->assignment->ordered && child->status->ran_ms < RESTART_LOOP_MIN_MS) return;
    if (restart_run_ends_streak(child->assignment->spec, child->status->ran_ms))
        child->status->streak = 0;
}

/* Decides when the agent restarts the child, unless a limit forbids that. */
static enum life_event decide_local_restart(const struct manager *manager, struct child *child,
                                            bool has_failed)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    const Brood__RestartLimit *limit = restart_limit(spec);
    uint64_t now_ms = manager->now_ms;
    if (restart_is_out_of_retries(spec, child->status->streak)) {
        child_record_given_up(child);
        return LIFE_END_FAILED;
    }
    size_t recent = restart_window_count(child->window, (uint64_t)limit->within_ms, now_ms);
    if (has_failed && recent >= limit->max) {
        child_record_limit(child);
        return LIFE_END_EXHAUSTED;
    }
    if (child->status->incarnation >= INCARNATION_MAX) {
        child_set_why(child, "reached the limit of %u starts on this node", INCARNATION_MAX);
        return LIFE_END_EXHAUSTED;
    }
    uint64_t seed = restart_seed(child->name, child->live_epoch, child->live_incarnation);
    child->retry_ms = now_ms + restart_delay_ms(spec, child->status->streak, 0, seed);
    if (has_failed) restart_window_add(&child->window, child->retry_ms);
    return child->retry_ms > now_ms ? LIFE_END_RETRY : restart_or_wait(manager, child);
}

/* Counts an unrequested exit or a failed start, and decides what follows. The servers take the
 * counts from the status. */
static enum life_event decide_by_policy(struct manager *manager, struct child *child,
                                        bool has_succeeded)
{
    const Brood__ChildSpec *spec = child->assignment->spec;
    Brood__ChildStatus *status = child->status;
    if (!restart_is_wanted(spec, has_succeeded))
        return has_succeeded ? LIFE_END_COMPLETED : LIFE_END_FAILED;
    bool has_failed = !has_succeeded || restart_success_is_early(spec, status->ran_ms);
    if (has_failed) {
        MESSAGE_SET(status, failures, status->failures + 1);
        MESSAGE_SET(status, streak, status->streak + 1);
    } else {
        child->failure = BROOD__CHILD_STATUS__FAILURE__NONE;
        status->streak = 0;
    }
    /* The control plane restarts it, after stopping its siblings. */
    if (child->assignment->ordered) return LIFE_END_EXHAUSTED;
    return decide_local_restart(manager, child, has_failed);
}

/* A disowned child has ended. Is another epoch waiting? */
static enum life_event decide_next(struct manager *manager, struct child *child)
{
    bool unwanted = child->unwanted;
    child->unwanted = false;
    if (child->next == NULL) {
        if (unwanted) manager_add_effect(manager, child, EFFECT_REPORT_DEAD);
        return LIFE_END_GONE;
    }
    uint32_t incarnation = child->next_incarnation;
    manager_record_ended_epoch(manager, child);
    child_begin_epoch(child, g_steal_pointer(&child->next), incarnation);
    child->next_incarnation = 0;
    if (incarnation > 0 && assignment_is_temporary(child->assignment)) {
        child_set_why(child,
                      "the node lost its record of this job, and a job is never started twice");
        return LIFE_END_STOPPED;
    }
    return child_wants_up(child) ? restart_or_wait(manager, child) : LIFE_END_STOPPED;
}

/* The child did not cause this exit, so it counts towards neither the back-off nor any limit. */
static enum life_event decide_interrupted(const struct manager *manager, struct child *child)
{
    child->failure = BROOD__CHILD_STATUS__FAILURE__INTERRUPTED;
    if (assignment_is_temporary(child->assignment)) return LIFE_END_FAILED;
    if (child->assignment->ordered || child->status->incarnation >= INCARNATION_MAX)
        return LIFE_END_EXHAUSTED;
    return restart_or_wait(manager, child);
}

/* The child was stopped after a failed check, which is a failure regardless of the exit code. */
static enum life_event decide_after_check(struct manager *manager, struct child *child)
{
    child_record_failed_check(child);
    if (child->failing == BROOD__CHILD_STATUS__FAILURE__INTERRUPTED)
        return decide_interrupted(manager, child);
    /* If a runner could not execute the program, decide as manager_decide_not_started does. */
    bool may_pass = child->failing == BROOD__CHILD_STATUS__FAILURE__HOOK ||
                    child->failing == BROOD__CHILD_STATUS__FAILURE__CRASH ||
                    child->failing == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT;
    if (child->status->runner != NULL && !child->status->has_started_at && !may_pass)
        return LIFE_END_FAILED;
    return decide_by_policy(manager, child, false);
}

/* Whether the process exited before it had passed its readiness check and run for ready.stable_ms.
 * A child with neither is ready once it is executed. A job's result is its exit code. */
static bool has_exited_before_ready(const struct manager *manager, const struct child *child)
{
    if (assignment_is_temporary(child->assignment)) return false;
    if (child->reload != NULL) return true; /* it had to become ready again */
    if (child->was_running) return false;
    if (child_checks_readiness(child) && child->passed_ms == 0) return true;
    const Brood__Ready *ready = child->assignment->spec->ready;
    if (ready == NULL || ready->stable_ms == 0) return false;
    uint64_t ready_ms = MAX(child->started_ms, child->passed_ms) + (uint64_t)ready->stable_ms;
    return child->started_ms + run_time_ms(manager, child) < ready_ms;
}

enum life_event manager_decide_end(struct manager *manager, struct child *child,
                                   const struct child_exit *exit)
{
    g_assert(child_state_is_alive(child->state));
    if (child->state == CHILD_DISOWNED) return decide_next(manager, child);
    if (child->cleaning && !exit->known) return manager_decide_missing(manager, child);
    struct child_exit of_program = child_exit_of_program(child, exit);
    const Brood__ChildSpec *spec = child->assignment->spec;
    if (child_wants_up(child) && !exit->stopped && child_exit_is_success(spec, &of_program))
        of_program.before_ready = has_exited_before_ready(manager, child);
    child_record_exit(child, &of_program, manager->wall_ms);
    record_run_time(manager, child);
    if (!child_wants_up(child)) return LIFE_END_STOPPED;
    if (exit->fenced || child->conflict) return LIFE_END_FENCED;
    if (child->failing != BROOD__CHILD_STATUS__FAILURE__NONE)
        return decide_after_check(manager, child);
    if (!exit->stopped)
        return decide_by_policy(manager, child, child_exit_is_success(spec, &of_program));
    child_set_why(child, "stopped by the node's warden"); /* in a shutdown, without the agent */
    return decide_interrupted(manager, child);
}

enum life_event manager_decide_not_started(struct manager *manager, struct child *child,
                                           const struct start_failure *failure)
{
    if (child->state == CHILD_DISOWNED) return decide_next(manager, child);
    if (!child_wants_up(child)) return LIFE_END_STOPPED;
    if (failure->postponed) return LIFE_END_WAIT;
    child_record_failure(child, failure);
    /* If the child has already run in this epoch, the spec is valid and the failure may be
     * temporary. */
    if (!failure->retry && !child->status->has_started_at) return LIFE_END_FAILED;
    return decide_by_policy(manager, child, false);
}

/* The child has a record, but the warden does not list it. A warden remembers every end until an
 * agent has handled it. So the process died with an earlier warden, or was never started. */
enum life_event manager_decide_missing(struct manager *manager, struct child *child)
{
    g_assert(child->state == CHILD_RECALLED || child->cleaning);
    const Brood__ChildStatus *status = child->status;
    if (!child_wants_up(child)) return LIFE_END_STOPPED;
    if (status->incarnation == 0) return restart_or_wait(manager, child);
    if (child->had_ended)
        return child->retry_ms > manager->now_ms ? LIFE_END_RETRY : restart_or_wait(manager, child);
    child_record_exit(child, &(struct child_exit){.known = false}, manager->wall_ms);
    if (status->has_started_at && manager->wall_ms > status->started_at) {
        uint64_t ago_ms = MIN(manager->wall_ms - status->started_at, manager->now_ms);
        child->executed = true;
        child->started_ms = manager->now_ms - ago_ms; /* the best estimate */
    }
    record_run_time(manager, child);
    if (!child->had_been_up) child_set_why(child, "the node was restarted");
    else if (child->failing != BROOD__CHILD_STATUS__FAILURE__NONE)
        return decide_after_check(manager, child);
    return decide_interrupted(manager, child);
}
