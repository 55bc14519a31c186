/* child_verdict.c — the verdict on a request to a child, or to all replicas of a service. */
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/signals.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/waiting_moves.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/views/application_views.h"

static bool is_at_rest(const struct child_record *child)
{
    return child->node == NULL &&
           (child->state == CHILD_STATE(STOPPED) || child->state == CHILD_STATE(COMPLETED) ||
            child->state == CHILD_STATE(SCHEDULED) || child->state == CHILD_STATE(FAILED));
}

static bool stays_down(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_STOPPED;
}

/* shutdown_ms limits a stop, and the readiness check limits a start. Nothing limits a series of
 * attempts, so only the first one counts. */
static bool is_in_bounded_phase(const struct child_record *child)
{
    if (child->state == CHILD_STATE(STOPPING))
        return child_stop_has_begun(child) && !child->unkillable;
    return child->state == CHILD_STATE(STARTING) && child->pid > 0 && child->incarnation <= 1 &&
           child->rare->streak == 0 && child->rare->exhausted == 0 && !child_awaits_data(child) &&
           child->failure != BROOD__CHILD_STATUS__FAILURE__HEALTH && !child_start_is_overdue(child);
}

/* Records a finding that the child's state and reason explain. */
static void find(struct evaluation *evaluation, const struct child_record *child,
                 Brood__Verdict__Outcome outcome)
{
    if (outcome == OUTCOME(FAILED) && evaluation->verdict->failed_child == NULL)
        evaluation->verdict->failed_child = g_strdup(child->name);
    evaluation->verdict->bounded |= outcome == OUTCOME(PENDING) && is_in_bounded_phase(child);
    if (child_waiting_for(child) == WAITING_FOR(DEPENDENTS) && child->want_down) {
        evaluation_find(evaluation, outcome, 0,
                        "%s is stopping: waiting for the children that depend on it", child->name);
        return;
    }
    evaluation_find(evaluation, outcome, outcome == OUTCOME(UNPLACED) ? OUTCOME_GRACE_MS : 0,
                    "%s is %s%s%s", child->name,
                    json_enum_name(&brood__child_state__descriptor, (int)child->state),
                    child->reason[0] != '\0' ? ": " : "", child->reason);
}

static void find_waiting(struct evaluation *evaluation, const struct child_record *child)
{
    find(evaluation, child, child_is_unplaced(child) ? OUTCOME(UNPLACED) : OUTCOME(PENDING));
}

/* ------------------------------------------------------------------ one child */

static void evaluate_stopped(struct evaluation *evaluation, const struct child_record *child)
{
    if (is_at_rest(child)) return;
    bool runs_on = !stays_down(child) && child->spec->restart == BROOD__RESTART_POLICY__PERMANENT &&
                   child->state == CHILD_STATE(RUNNING) && !child->want_down;
    find(evaluation, child, runs_on ? OUTCOME(CONFLICT) : OUTCOME(PENDING));
}

/* Returns whether it has found that the worker cannot start. */
static bool evaluate_worker_start(struct evaluation *evaluation, const struct child_record *worker)
{
    struct fault fault;
    Brood__Verdict__Outcome outcome = worker_start_outcome(
        evaluation->state, worker, evaluation->expected->since, evaluation->steady_ms, &fault);
    if (outcome == OUTCOME(PENDING)) return false;
    if (outcome == OUTCOME(FAILED) && evaluation->verdict->failed_child == NULL)
        evaluation->verdict->failed_child = g_strdup(worker->name);
    evaluation_find(evaluation, outcome, 0, "%s: %s", worker->name, fault.detail);
    return true;
}

/* Whether the request was to start this worker, and not its service. */
static bool is_started_worker(const struct evaluation *evaluation, const struct child_record *child,
                              enum goal goal)
{
    return (goal == GOAL_RUNNING || evaluation->expected->has_parameters) && child->is_worker &&
           g_strcmp0(evaluation->expected->name, child->name) == 0;
}

/* For a child that is meant to run, and does not. */
static void evaluate_absent(struct evaluation *evaluation, const struct child_record *child,
                            enum goal goal)
{
    bool awaits_worker =
        (goal == GOAL_READY && child->is_worker) || is_started_worker(evaluation, child, goal);
    if (awaits_worker && evaluate_worker_start(evaluation, child)) return;
    /* It has used up its restart limit, or can start nowhere. A look-up or a move did not cause
     * that, and waits for the next attempt. */
    bool gives_up = child->state == CHILD_STATE(BACKOFF) && child->rare->exhausted > 0 &&
                    goal != GOAL_READY && goal != GOAL_MOVED;
    bool is_in_turn = child->node != NULL || child->rare->turn != TURN(NONE);
    if (!is_in_turn && child->state == CHILD_STATE(COMPLETED)) {
        if (goal == GOAL_READY && child->modify_index <= evaluation->expected->since)
            find(evaluation, child, OUTCOME(CONFLICT));
    } else if (!is_in_turn && (is_at_rest(child) || gives_up)) {
        find(evaluation, child, OUTCOME(FAILED));
    } else {
        find_waiting(evaluation, child);
    }
}

void evaluate_surge_wait(struct evaluation *evaluation, const struct child_record *child,
                         bool ends_by_itself)
{
    const struct child_record *other = surge_counterpart(evaluation->state, child);
    g_autoptr(GString) wait = g_string_new(NULL);
    if (other == NULL) {
        g_string_printf(wait, "%s: %s", child->name, child->reason);
    } else {
        g_autofree char *condition = child_condition(other);
        g_string_printf(wait, "%s is waiting for %s to become ready (%s is %s)", child->name,
                        other->name, other->name, condition);
        evaluation->verdict->bounded |= is_in_bounded_phase(other);
    }
    bool is_stuck = child_move_is_unplaced(child) || surge_is_stuck(evaluation->state, other);
    if (is_stuck && !ends_by_itself)
        evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS, "the move is blocked: %s",
                        wait->str);
    else evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s", wait->str);
}

static void evaluate_reloaded(struct evaluation *evaluation, const struct child_record *child)
{
    if (child_is_reloading(child)) {
        /* The timeouts of its commands and of its readiness check limit the reload. */
        evaluation->verdict->bounded |=
            child->assigned->reloading && child->state != CHILD_STATE(UNKNOWN);
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s: the reload is still pending",
                        child->name);
    } else if (child->assigned->reload_index == 0) {
        evaluation_find(evaluation, OUTCOME(FAILED), 0, "%s: exited during the reload",
                        child->name);
    } else if (child_reload_error(child) != NULL) {
        evaluation_find(evaluation, OUTCOME(FAILED), 0, "%s: %s", child->name,
                        child_reload_error(child));
    } else if (child->state != CHILD_STATE(RUNNING)) {
        find_waiting(evaluation, child); /* a new process has taken the place of the reload */
    }
}

/* Whether the awaited request has changed the config_version, and that reload has not succeeded. */
static bool owes_reload(const struct evaluation *evaluation, const struct child_record *child)
{
    uint64_t index = child->assigned->reload_index;
    if (index == 0 || index != evaluation->expected->since) return false;
    return child_is_reloading(child) || child_reload_error(child) != NULL;
}

static void evaluate_running(struct evaluation *evaluation, const struct child_record *child,
                             enum goal goal)
{
    bool is_started = is_started_worker(evaluation, child, goal);
    uint64_t since = evaluation->expected->since;
    if (is_started && child->rare->parameters_index > since) {
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0,
                        "another request changed the parameters of %s while this one was waiting",
                        child->name);
    } else if (child_is_asleep(child)) {
        bool has_failed = child->rare->worker_failure != NULL;
        bool has_run = child->has_run && child->epoch >= child->rare->parameters_index;
        bool has_not_worked = (has_failed || !has_run) && child->modify_index > since;
        if (is_started ? has_not_worked : goal == GOAL_READY)
            find(evaluation, child, has_failed ? OUTCOME(FAILED) : OUTCOME(CONFLICT));
    } else if (stays_down(child) && goal == GOAL_MOVED && child_binding(child) != NULL) {
        evaluate_stopped(evaluation,
                         child); /* its data is being copied; the move only chose a node */
    } else if (stays_down(child)) {
        evaluation_find(evaluation, OUTCOME(CONFLICT), 0,
                        "%s is %s; run 'brood start %s' to start it", child->name,
                        child->node == NULL ? "stopped" : "being stopped",
                        advice_word(child->name).text);
    } else if (child->spec->scheduled && goal != GOAL_MOVED) {
        return; /* its schedule is what runs */
    } else if (child->prefetch != NULL && goal != GOAL_READY) {
        find(evaluation, child,
             child->prefetch->error != NULL ? OUTCOME(FAILED) : OUTCOME(PENDING));
    } else if (goal == GOAL_RUNNING && owes_reload(evaluation, child)) {
        evaluate_reloaded(evaluation, child);
    } else if (child->state != CHILD_STATE(RUNNING)) {
        evaluate_absent(evaluation, child, goal);
    } else if (goal == GOAL_RUNNING && child_restart_waits(child)) {
        evaluate_surge_wait(evaluation, child, true);
    } else if (goal == GOAL_RUNNING &&
               child->assigned->restart_cancelled_index > evaluation->expected->since) {
        evaluation_find(evaluation, OUTCOME(FAILED), 0, "%s keeps running: %s", child->name,
                        child->assigned->restart_cancelled_reason);
    } else if (goal == GOAL_MOVED && child_awaits_surge(child)) {
        evaluate_surge_wait(evaluation, child, false);
    } else if (goal == GOAL_MOVED && child_move_waits(child)) {
        find(evaluation, child, OUTCOME(PENDING));
    } else if (!child->spec->has_readiness && (!child->is_worker || is_started) &&
               !goal_is_of_rollout(goal)) {
        evaluation->processes += child_fencing_token(child);
        evaluation->started_steady_ms =
            MAX(evaluation->started_steady_ms, child->started_steady_ms);
    }
}

static void evaluate_run(struct evaluation *evaluation, const struct child_record *child)
{
    uint64_t number = evaluation->expected->run;
    const Brood__Run *run = child_run(child, number);
    if (run == NULL) {
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0,
                        "run %" G_GUINT64_FORMAT " of '%s' is not kept", number, child->name);
        return;
    }
    if (run->has_epoch) MESSAGE_SET(evaluation->verdict, epoch, run->epoch);
    if (run_is_open(run)) {
        if (run->attempts == 0) find_waiting(evaluation, child);
        else find(evaluation, child, OUTCOME(PENDING)); /* a retry waits for its node to return */
        return;
    }
    if (run->exit != NULL) {
        int signal = signal_from_name(run->exit->signal);
        MESSAGE_SET(evaluation->verdict, exit_status, signal != 0 ? 128 + signal : run->exit->code);
    }
    if (run->state == RUN(SUCCEEDED)) return;
    evaluation_find(evaluation, run->state == RUN(FAILED) ? OUTCOME(FAILED) : OUTCOME(CONFLICT), 0,
                    "run %" G_GUINT64_FORMAT " of '%s' %s%s%s", number, child->name,
                    json_enum_name(&brood__run__state__descriptor, (int)run->state),
                    run->reason[0] != '\0' ? ": " : "", run->reason);
}

static void evaluate_completed(struct evaluation *evaluation, const struct child_record *child)
{
    if (evaluation->expected->run != 0) evaluate_run(evaluation, child);
    else if (child->spec->restart == BROOD__RESTART_POLICY__PERMANENT)
        evaluation_find(evaluation, OUTCOME(CONFLICT), 0,
                        "%s: a permanent child never completes; set 'restart' to 'temporary'",
                        child->name);
    else if (!is_at_rest(child)) find_waiting(evaluation, child);
    else if (child->state == CHILD_STATE(FAILED)) find(evaluation, child, OUTCOME(FAILED));
    else if (child->state != CHILD_STATE(COMPLETED)) find(evaluation, child, OUTCOME(CONFLICT));
}

static bool reports_kills(enum goal goal)
{
    return goal == GOAL_RUNNING || goal == GOAL_MOVED || goal == GOAL_STOPPED ||
           goal == GOAL_REMOVED;
}

/* The next hand-off clears the error. */
static const char *handoff_failure(const struct child_record *child)
{
    return child->rare->handoff_error != NULL ? child->rare->handoff_error : "its hand-off failed";
}

/* Whether a failed save has made the child start on its old node again, after the index `since`. */
static bool has_returned_unsaved(const struct child_record *child, uint64_t since)
{
    return child->epoch > since && copy_has_failed(child->rare->copy_state) &&
           child_has_unsaved_files(child) && g_strcmp0(child->node, child_files_on(child)) == 0;
}

/* The user may be about to give up the machine that has the only copy. */
static void evaluate_final_save(struct evaluation *evaluation, const struct child_record *child)
{
    if (child->node != NULL || !copy_has_failed(child->rare->copy_state)) return;
    evaluation_find(evaluation, OUTCOME(FAILED), 0,
                    "%s has stopped, but its files could not be saved: %s", child->name,
                    child->rare->save_error);
}

void evaluate_last_stop(struct evaluation *evaluation, const struct child_record *child)
{
    if (child->rare->killed_index > evaluation->expected->since)
        evaluation_find(evaluation, OUTCOME(KILLED), 0, "%s: %s", child->name,
                        child->rare->killed_reason);
    if (child->rare->state_lost_index <= evaluation->expected->since) return;
    if (evaluation->verdict->outcome == OUTCOME(SUCCEEDED) ||
        evaluation->verdict->outcome == OUTCOME(KILLED))
        evaluation_find(evaluation, OUTCOME(STATE_LOST), 0, "%s: %s", child->name,
                        handoff_failure(child));
    else if (evaluation->verdict->outcome !=
             OUTCOME(PENDING)) /* the detail is about another child */
        evaluation_note(evaluation, "%s: %s", child->name, handoff_failure(child));
}

void evaluate_child(struct evaluation *evaluation, const struct child_record *child, enum goal goal)
{
    if (goal == GOAL_STOPPED) evaluate_stopped(evaluation, child);
    else if (goal == GOAL_COMPLETED) evaluate_completed(evaluation, child);
    else if (goal == GOAL_RELOADED) evaluate_reloaded(evaluation, child);
    else if (goal == GOAL_REMOVED) find(evaluation, child, OUTCOME(PENDING));
    else if (!goal_is_of_rollout(goal) || !(stays_down(child) || spec_is_job(child->spec)))
        evaluate_running(evaluation, child, goal);
    if (goal == GOAL_STOPPED) evaluate_final_save(evaluation, child);
    if (reports_kills(goal) || evaluation->expected->has_parameters)
        evaluate_last_stop(evaluation, child);
    const Brood__PendingStop *stop = child_stop(child);
    if (goal == GOAL_MOVED && stop->phase == STOP_PHASE(DECLINED) &&
        stop->cause == STOP_FOR(MOVE) && stop->index > evaluation->expected->since)
        evaluation_find(evaluation, OUTCOME(CONFLICT), 0, "%s was not moved: %s", child->name,
                        handoff_failure(child));
    if (goal == GOAL_MOVED && has_returned_unsaved(child, evaluation->expected->since))
        evaluation_find(evaluation, OUTCOME(CONFLICT), 0,
                        "%s stays on '%s', because its files could not be saved: %s", child->name,
                        child->node, child->rare->save_error);
    else if (goal == GOAL_MOVED && child->rare->undone_index > evaluation->expected->since)
        evaluation_find(evaluation, OUTCOME(CONFLICT), 0, "%s was not moved: %s", child->name,
                        child->rare->incident ?: "its files could not be restored");
}

/* ------------------------------------------------------------------ a name */

static void evaluate_replica(const struct child_record *replica, struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    /* Workers come and go, and only a rollout can tell whose failure is its own. */
    bool is_concerned = !replica->removing && !replica->rare->surge &&
                        (!replica->is_worker || child_serves(replica));
    if (expected->goal == GOAL_STOPPED) is_concerned = true;
    if (expected->goal == GOAL_REMOVED) is_concerned = replica->create_index <= expected->since;
    if (expected->goal == GOAL_RELOADED) is_concerned = replica->assigned->reload_index != 0;
    if (is_concerned && access_child(expected->token, BROOD__RULE__RIGHT__READ, replica, NULL))
        evaluate_child(evaluation, replica, expected->goal);
}

/* Whether all processes of the removed child or service are gone. */
static void evaluate_removal(struct evaluation *evaluation, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(evaluation->state, name);
    const struct expectation *expected = evaluation->expected;
    if (child != NULL && child->create_index <= expected->since)
        evaluate_child(evaluation, child, GOAL_REMOVED);
    EACH_CHILD (each, walk_replicas(evaluation->state, name, NULL))
        evaluate_replica(each, evaluation);
}

/* Workers that have stopped are asleep by now. Their keys say whether a stop went wrong. */
static void evaluate_stopped_workers(struct evaluation *evaluation, const char *service)
{
    EACH_KEY (key, walk_last_keys(evaluation->state, service, KEYS_FAILING)) {
        if (key->modify_index < evaluation->expected->since ||
            evaluation->verdict->outcome == OUTCOME(STATE_LOST))
            break;
        g_autoptr(child_scope) sleeper = key_as_child(evaluation->state, key);
        evaluate_replica(sleeper, evaluation);
    }
    EACH_KEY (key, walk_last_keys(evaluation->state, service, KEYS_WITH_FILE_ERROR)) {
        if (key->modify_index < evaluation->expected->since ||
            evaluation->verdict->outcome == OUTCOME(FAILED))
            break;
        g_autoptr(child_scope) sleeper = key_as_child(evaluation->state, key);
        evaluate_replica(sleeper, evaluation);
    }
}

/* A rollout watches only the replicas that it changes, and there may have been none. */
static void evaluate_service(struct evaluation *evaluation, const struct workload *record)
{
    EACH_CHILD (child, walk_replicas(evaluation->state, record->name, NULL))
        evaluate_replica(child, evaluation);
    if (evaluation->expected->goal == GOAL_STOPPED)
        evaluate_stopped_workers(evaluation, record->name);
    if (!goal_is_of_rollout(evaluation->expected->goal)) return;
    message_autofree Brood__Service *service = workload_describe(evaluation->state, record);
    if (!service->mixed) return;
    g_autofree char *what = advice_describe_mixed_service(service);
    g_autofree char *advice = advice_for_mixed_service(service);
    evaluation_find(evaluation, OUTCOME(ROLLOUT_FAILED), 0, "%s has %s; %s", record->name, what,
                    advice);
}

/* While a workload gains or loses its count, it has replicas beside its single `child`. That is
 * NULL for most services, and until a release has created it. */
static void evaluate_stopped_workload(struct evaluation *evaluation,
                                      const struct workload *workload,
                                      const struct child_record *child)
{
    if (child != NULL) evaluate_child(evaluation, child, GOAL_STOPPED);
    if (child == NULL || workload->stopped) evaluate_service(evaluation, workload);
}

/* A newer spec does not affect the run of a job that has begun. */
static bool is_superseded(const struct evaluation *evaluation, const struct child_record *child)
{
    const struct expectation *expected = evaluation->expected;
    if (!expected->same_spec || expected->goal == GOAL_STOPPED) return false;
    const struct workload *workload = state_workload(evaluation->state, child->name);
    return workload != NULL && workload->spec_index > expected->since &&
           !(expected->goal == GOAL_COMPLETED && expected->run != 0 && spec_is_job(child->spec));
}

void evaluate_name(struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    const struct workload *service = state_service(evaluation->state, expected->name);
    g_autoptr(child_scope) child = state_child_or_sleeper(evaluation->state, expected->name);
    const struct workload *workload = state_workload(evaluation->state, expected->name);
    if (expected->goal == GOAL_REMOVED) evaluate_removal(evaluation, expected->name);
    else if (workload != NULL && expected->goal == GOAL_STOPPED &&
             (child == NULL || child->create_index <= expected->since))
        evaluate_stopped_workload(evaluation, workload, child);
    else if (service != NULL && expected->goal != GOAL_READY) evaluate_service(evaluation, service);
    else if (child == NULL && expected->goal == GOAL_ROLLED_BACK)
        return; /* its creation was undone */
    else if (child == NULL ||
             (child->create_index > expected->since && !goal_is_of_rollout(expected->goal)))
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0, "'%s' was removed, or does not exist",
                        expected->name);
    else if (is_superseded(evaluation, child))
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0,
                        "another request changed %s while this one was waiting", child->name);
    else evaluate_child(evaluation, child, expected->goal);
}
