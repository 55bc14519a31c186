#include "raft_fsm/child/run_progress.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"

#define CLOCK_STEP_MS 1000 /* a smaller difference between two clocks is ignored */

/* ------------------------------------------------------------------ records */

static Brood__Run *last_record(const struct child_record *child)
{
    return child->rare->n_runs > 0 ? child->rare->runs[child->rare->n_runs - 1] : NULL;
}

static Brood__Run *add_run(const struct state *state, struct child_record *next, uint64_t due_at_ms)
{
    Brood__ChildRare *rare = next->rare;
    Brood__Run *run = message_new(&brood__run__descriptor);
    run->number = rare->n_runs > 0 ? last_record(next)->number + 1 : 1;
    run->state = RUN(PENDING);
    run->create_index = state->index;
    if (due_at_ms != 0) MESSAGE_SET(run, due_at, due_at_ms);
    MESSAGE_APPEND(rare, runs, run);
    rare->omission = OMISSION(NOT_OMITTED);
    return run;
}

static void set_reason(Brood__Run *run, const char *reason)
{
    if (run->reason == brood__run__reason__default_value) run->reason = NULL; /* it is static */
    string_set(&run->reason, reason);
}

/* Whether the run's due time will come again, because the schedule has been set back.
 * This record is then what keeps it from running twice. */
static bool ran_early(const struct child_record *child, const Brood__Run *run)
{
    const Brood__ScheduleRecord *schedule = child->rare->schedule;
    return schedule != NULL && !run_is_omission(run) && run->due_at > schedule->handled_until_at;
}

static void discard(Brood__ScheduleRecord *schedule, Brood__Run *run)
{
    if (schedule != NULL && !run_is_omission(run))
        schedule->discarded_due_at = MAX(schedule->discarded_due_at, run->due_at);
    message_free(run);
}

/* Drops the oldest ended runs beyond keep_runs. The open failure stays, and so does the last run
 * that was executed: a client may be about to read its outcome. */
static void trim(struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    const Brood__Run *executed = NULL;
    size_t ended = 0, kept = 0;
    for (size_t i = 0; i < rare->n_runs; i++) {
        if (run_is_open(rare->runs[i])) continue;
        ended += 1;
        if (!run_is_omission(rare->runs[i])) executed = rare->runs[i];
    }
    EACH_REPEATED (Brood__Run, run, rare, runs) {
        bool is_old =
            !run_is_open(run) && ended > next->spec->rare->keep_runs && !ran_early(next, run);
        if (!run_is_open(run)) ended -= 1;
        if (is_old && run != executed && run->number != rare->failed_run)
            discard(rare->schedule, run);
        else rare->runs[kept++] = run;
    }
    rare->n_runs = kept;
}

void runs_clear(struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    while (rare->n_runs > 0)
        discard(rare->schedule, rare->runs[--rare->n_runs]);
    g_clear_pointer(&rare->runs, g_free);
    rare->failed_run = rare->succeeded_at_ms = rare->succeeded_steady_ms = 0;
}

/* A due time that has led to a run is counted when that run first stops waiting. */
static void count_due_time(const struct child_record *next, const Brood__Run *run,
                           Brood__Run__State outcome)
{
    Brood__ScheduleRecord *schedule = next->rare->schedule;
    if (schedule == NULL || !run->has_start_by_at || run->has_epoch) return;
    if (outcome == RUN(RUNNING)) schedule->started += 1;
    else if (outcome == RUN(MISSED)) schedule->missed += 1;
    else schedule->skipped += 1;
}

static void end_run(const struct state *state, struct child_record *next, Brood__Run *run,
                    Brood__Run__State outcome, const char *reason)
{
    /* started_at also comes from the node's clock, and the node's report may have been delayed. */
    bool has_exited = run->state == RUN(RUNNING) && run->exit != NULL;
    MESSAGE_SET(run, ended_at, has_exited ? run->exit->at : state->stamp_ms);
    count_due_time(next, run, outcome);
    run->state = outcome;
    set_reason(run, reason);
    run->has_failure =
        outcome == RUN(FAILED) && next->failure != BROOD__CHILD_STATUS__FAILURE__NONE;
    run->failure = run->has_failure ? next->failure : BROOD__CHILD_STATUS__FAILURE__NONE;
    if (outcome == RUN(FAILED) && spec_is_job(next->spec)) next->rare->failed_run = run->number;
    if (outcome != RUN(SUCCEEDED)) return;
    if (next->rare->schedule != NULL) next->rare->schedule->unmet = 0;
    next->rare->failed_run = 0;
    next->rare->succeeded_at_ms = has_exited ? next->exit_at_ms : state->stamp_ms;
    next->rare->succeeded_steady_ms = state->steady_ms;
}

/* For an outcome that no event of the child's own state shows. */
static void announce(struct state *state, const struct child_record *next, const Brood__Run *run)
{
    g_autofree char *text =
        g_strdup_printf("run %" G_GUINT64_FORMAT " %s%s%s", run->number,
                        json_enum_name(&brood__run__state__descriptor, (int)run->state),
                        run->reason[0] != '\0' ? ": " : "", run->reason);
    state_record_child(state, next, "run_ended", text);
}

/* ----------------------------------------------------------------- requests */

static void make_pending(struct child_record *next)
{
    child_set_idle(next, ON_STARTED);
    next->rare->stopped_by_supervisor = false;
}

Brood__Run *run_begin(struct state *state, struct child_record *next, uint64_t due_at_ms)
{
    g_assert(next->spec->restart != BROOD__RESTART_POLICY__PERMANENT);
    g_assert(next->desired == BROOD__DESIRED__DESIRED_RUNNING && child_queued_run(next) == NULL);
    if (child_current_run(next) == NULL && next->node == NULL) make_pending(next);
    return add_run(state, next, due_at_ms);
}

static const struct omitted_run {
    Brood__Run__State state;
    const char *reason;
} omitted_runs[] = {
    [OMISSION(JOB_STOPPED)] = {RUN(SKIPPED), "the job was stopped"},
    [OMISSION(SCHEDULE_PAUSED)] = {RUN(SKIPPED), "the schedule was paused"},
    [OMISSION(RUN_OPEN)] = {RUN(SKIPPED), "the previous run had not ended"},
    [OMISSION(RUN_QUEUED)] = {RUN(SKIPPED), "another run was already queued"},
    [OMISSION(
        RAN_EARLY)] = {RUN(SKIPPED),
                       "this run was already started earlier, when the leader's clock was ahead"},
    [OMISSION(NEXT_DUE)] = {RUN(MISSED),
                            "the leader did not start the run before the next run was due"},
    [OMISSION(PAST_DEADLINE)] = {RUN(MISSED),
                                 "the leader did not start the run before its deadline"},
    [OMISSION(SCHEDULE_CHANGED)] = {RUN(MISSED),
                                    "the schedule was changed before a leader started the run"},
    [OMISSION(RECOVERED)] =
        {RUN(MISSED),
         "the cluster was recovered from an older copy, and this run may already have happened"},
};

const char *omission_reason(Brood__ChildRare__Omission cause)
{
    return omitted_runs[cause].reason;
}

void run_omit(struct state *state, struct child_record *next, const struct omission *omission)
{
    const struct omitted_run *row = &omitted_runs[omission->cause];
    if (row->state == RUN(SKIPPED)) next->rare->schedule->skipped += omission->count;
    else next->rare->schedule->missed += omission->count;
    Brood__Run *run = last_record(next);
    if (run == NULL || run->state != row->state || next->rare->omission != omission->cause ||
        run->last_due_at >= omission->first_due_at_ms)
        run = add_run(state, next, omission->first_due_at_ms);
    next->rare->omission = omission->cause;
    MESSAGE_SET(run, due_count, run->due_count + omission->count);
    MESSAGE_SET(run, last_due_at, omission->last_due_at_ms);
    end_run(state, next, run, row->state, row->reason);
    announce(state, next, run);
}

void run_replace(struct state *state, struct child_record *next, const char *reason)
{
    g_assert(child_queued_run(next) != NULL);
    Brood__Run *run = child_open_run(next, 0);
    if (run->state == RUN(PENDING)) {
        end_run(state, next, run, RUN(STOPPED), reason);
        announce(state, next, run);
        if (next->node == NULL) make_pending(next);
    } else if (!next->want_down) {
        child_order_stop(state, next, reason);
    }
}

void runs_cancel_waiting(struct state *state, struct child_record *next, const char *reason)
{
    EACH_REPEATED (Brood__Run, run, next->rare, runs) {
        if (run->state != RUN(PENDING)) continue;
        end_run(state, next, run, RUN(STOPPED), reason);
        announce(state, next, run);
    }
}

bool runs_expire(struct state *state, const struct child_record *child)
{
    struct child_record *next = NULL;
    for (size_t i = 0; child->spec->scheduled && i < child->rare->n_runs; i++) {
        if (!run_is_too_late(child->rare->runs[i], state->stamp_ms)) continue;
        if (next == NULL) next = child_copy(child);
        Brood__Run *run = next->rare->runs[i];
        const char *cause = child->node != NULL ? "the previous run had not ended" : child->reason;
        g_autofree char *reason = g_strconcat("it could not start before its deadline",
                                              cause[0] != '\0' ? ": " : "", cause, NULL);
        MESSAGE_SET(run, due_count, 1);
        MESSAGE_SET(run, last_due_at, run->due_at);
        end_run(state, next, run, RUN(MISSED), reason);
        announce(state, next, run);
    }
    if (next != NULL) child_store(state, next, "due");
    return next != NULL;
}

#define REASON_WITHDRAWN "it was cancelled, because its release was rolled back or aborted"

/* The job is left failed rather than stopped, so that the next apply runs it. */
static void cancel_withdrawn(const struct state *state, struct child_record *next,
                             const char *reason)
{
    Brood__Run *run = child_open_run(next, 0);
    if (run == NULL || !run->withdrawn || next->node != NULL || !child_wants_to_run(next)) return;
    while (run != NULL && run->withdrawn) {
        end_run(state, next, run, RUN(STOPPED), reason);
        run = child_open_run(next, 0);
    }
    if (run != NULL) return; /* it was requested later */
    child_set_idle(next, ON_STARTED);
    child_give_up(state, next, reason);
    next->rare->turn = TURN(NONE);
}

static struct child_record *with_runs_withdrawn(const struct child_record *job)
{
    struct child_record *next = child_copy(job);
    Brood__Run *run;
    for (unsigned i = 0; (run = child_open_run(next, i)) != NULL; i++)
        MESSAGE_SET(run, withdrawn, true);
    return next;
}

void run_withdraw(struct state *state, const struct child_record *job)
{
    child_store(state, with_runs_withdrawn(job), "state");
}

#define REASON_OVERDUE "it did not complete within the deadline of its rollout"

void run_stop_overdue(struct state *state, const struct child_record *job)
{
    if (job->removing || !child_wants_to_run(job) || child_current_run(job) == NULL) return;
    struct child_record *next = with_runs_withdrawn(job);
    if (job->node == NULL) {
        cancel_withdrawn(state, next, REASON_OVERDUE);
    } else if (job->prefetch == NULL && !job->want_down) {
        string_set(&next->rare->given_up, REASON_OVERDUE);
        child_order_stop(state, next, REASON_OVERDUE);
    }
    child_store(state, next, "state");
}

void run_begin_after_stop(struct state *state, struct child_record *next)
{
    const Brood__Run *run = child_current_run(next);
    if (next->spec->scheduled) return;
    if (next->want_down && child_wants_to_run(next) && run != NULL && run->state == RUN(RUNNING) &&
        next->spec->restart != BROOD__RESTART_POLICY__PERMANENT && child_queued_run(next) == NULL)
        run_begin(state, next, 0);
}

#define NOT_RETRIED "; it is not retried, because its spec has changed"

/* The run is waiting for a retry, but its program has been replaced. */
static void cancel_retry(struct state *state, const struct child_record *old,
                         struct child_record *next, Brood__Run *run)
{
    g_autofree char *reason =
        g_strconcat(run->reason[0] != '\0' ? run->reason : "it has not started", NOT_RETRIED, NULL);
    next->failure = old->failure;
    end_run(state, next, run, RUN(FAILED), reason);
    announce(state, next, run);
    if (next->spec->scheduled && child_current_run(next) == NULL)
        child_give_up(state, next, reason);
    else make_pending(next);
}

static void follow_new_program(struct state *state, const struct child_record *old,
                               struct child_record *next)
{
    Brood__Run *run = child_open_run(next, 0);
    if (run == NULL || next->spec->restart == BROOD__RESTART_POLICY__PERMANENT) return;
    if (next->node != NULL) {
        run_begin_after_stop(state, next);
    } else if (run->attempts > 0 && spec_is_job(old->spec) && child_wants_to_run(next)) {
        cancel_retry(state, old, next, run);
    } else if (!next->spec->scheduled && !run->has_due_at && child_wants_to_run(next)) {
        if (child_queued_run(next) == NULL) run_begin(state, next, 0);
        run_replace(state, next, REASON_UPDATED);
    }
}

void runs_follow_spec(struct state *state, const struct child_record *old,
                      struct child_record *next, bool is_new_program)
{
    if (is_new_program) follow_new_program(state, old, next);
    if (next->spec->scheduled && !old->spec->scheduled)
        runs_cancel_waiting(state, next, "the job was given a schedule");
}

void run_interrupt(struct child_record *next)
{
    Brood__Run *run = child_open_run(next, 0);
    if (run != NULL && run->state == RUN(RUNNING))
        MESSAGE_SET(run, failure, BROOD__CHILD_STATUS__FAILURE__INTERRUPTED);
}

bool run_is_interrupted(const struct child_record *child)
{
    const Brood__Run *run = child_current_run(child);
    return run != NULL && run->state == RUN(RUNNING) && run->has_failure;
}

/* -------------------------------------------------------- following the child */

void run_record_status(struct child_record *next, const Brood__ChildStatus *status)
{
    Brood__Run *run = child_open_run(next, 0);
    if (run == NULL || run->state != RUN(RUNNING)) return;
    if (status->has_started_at && !run->has_started_at)
        MESSAGE_SET(run, started_at, status->started_at);
    if (status->last_exit == NULL) return;
    message_free(run->exit);
    run->exit = message_copy(&status->last_exit->base);
    /* After a step of the clock, date the exit by the clock of the start, so that the difference is
     * elapsed time. After a restart, started_at and ran_ms may describe different processes. */
    if (status->incarnation != 1 || !status->has_started_at || status->ran_ms == 0) return;
    uint64_t at_ms = status->started_at + status->ran_ms;
    if (MAX(at_ms, run->exit->at) - MIN(at_ms, run->exit->at) > CLOCK_STEP_MS)
        run->exit->at = at_ms;
}

static void begin_attempt(const struct state *state, const struct child_record *next,
                          Brood__Run *run)
{
    count_due_time(next, run, RUN(RUNNING));
    run->state = RUN(RUNNING);
    run->attempts += 1;
    set_reason(run, "");
    string_set(&run->node, next->node);
    MESSAGE_SET(run, epoch, next->epoch);
    MESSAGE_SET(run, release, child_release_label(state, next).number);
    g_clear_pointer(&run->exit, message_free);
    run->has_failure = false;
}

/* Whether `spec` allows another attempt. A transient child has used up its retries within one
 * attempt. */
static bool may_retry(const struct child_record *old, const struct child_record *next,
                      const struct spec *spec, const Brood__Run *run)
{
    return spec_is_job(spec) && next->state == BROOD__CHILD_STATE__FAILED &&
           run->attempts <= spec->rare->retries && !run->withdrawn && old->rare->given_up == NULL &&
           next->rare->turn == TURN(NONE);
}

static void await_retry(const struct state *state, struct child_record *next, const Brood__Run *run)
{
    g_autofree char *reason = g_strdup_printf("attempt %u of %u has failed: %s", run->attempts,
                                              next->spec->rare->retries + 1, next->reason);
    shared_string_set(&next->reason, reason);
    child_transition(next, ON_RETRIED);
    STRINGS_CLEAR(next->rare, tried_nodes);
    next->rare->ended_at_ms = 0;
    /* Unlike the first restart of other children, the first retry of a job waits. */
    uint64_t delay_ms = child_restart_delay_ms(next, run->attempts + 1, 0);
    child_set_restart_time(state, next, state->steady_ms + delay_ms);
}

static void end_with_child(const struct state *state, struct child_record *next, Brood__Run *run)
{
    Brood__Run__State outcome = RUN(STOPPED);
    if (next->state == BROOD__CHILD_STATE__COMPLETED) outcome = RUN(SUCCEEDED);
    else if (next->state == BROOD__CHILD_STATE__FAILED) outcome = RUN(FAILED);
    end_run(state, next, run, outcome, next->reason);
}

/* Whether the child has received a spec that calls for another run while this one was running. */
static bool has_new_work(const struct child_record *child)
{
    if (child->prefetch == NULL) return false;
    return spec_test_change(child->prefetch->outgoing, child->spec, spec_is_new_work);
}

void run_end_attempt(struct state *state, const struct child_record *old, struct child_record *next,
                     const Brood__ChildStatus *status)
{
    Brood__Run *run = child_open_run(next, 0);
    if (run == NULL || run->state != RUN(RUNNING)) return;
    bool is_job = spec_is_job(child_assigned_spec(old));
    bool is_replaced =
        old->want_down && (is_job || next->spec->scheduled || child_queued_run(next) != NULL);
    bool is_outdated = has_new_work(old);
    if (old->prefetch != NULL ? is_outdated : old->assigned_generation != old->generation) {
        if (may_retry(old, next, child_assigned_spec(old), run)) {
            g_autofree char *reason = g_strconcat(next->reason, NOT_RETRIED, NULL);
            shared_string_set(&next->reason, reason);
        }
    } else if (may_retry(old, next, next->spec, run)) {
        await_retry(state, next, run);
        run->has_start_by_at = false;
        run->start_by_at = 0;
        run->state = RUN(PENDING);
        set_reason(run, next->reason);
        return;
    }
    if (status != NULL && status->state == BROOD__CHILD_STATE__COMPLETED) {
        end_run(state, next, run, RUN(SUCCEEDED), next->reported_reason); /* before any stop */
    } else if (!child_wants_to_run(next)) {
        end_with_child(state, next, run);
    } else if (is_replaced) {
        end_run(state, next, run, RUN(STOPPED), old->reason);
    } else if (is_job && is_outdated && !run->has_due_at) {
        end_run(state, next, run, RUN(STOPPED), REASON_UPDATED); /* see runs_follow_spec */
    } else {
        run->state = RUN(PENDING); /* it is transient or has not started, and is placed again */
        if (is_job && child_has_tried(next, old->node)) run->attempts -= 1; /* it uses no retry */
        return;
    }
    bool has_successor = child_current_run(next) != NULL || (is_outdated && !next->spec->scheduled);
    if (has_successor && next->rare->ended_at_ms != 0 && !next->rare->stopped_by_supervisor &&
        next->desired == BROOD__DESIRED__DESIRED_RUNNING)
        make_pending(next);
    if (child_wants_to_run(next)) announce(state, next, run);
}

void runs_follow_child(const struct state *state, struct child_record *next)
{
    bool has_runs = child_assigned_spec(next)->restart != BROOD__RESTART_POLICY__PERMANENT;
    Brood__Run *run;
    if (has_runs) cancel_withdrawn(state, next, REASON_WITHDRAWN);
    if (!has_runs) {
        while ((run = child_open_run(next, 0)) != NULL)
            end_run(state, next, run, RUN(STOPPED), "the restart policy was changed to permanent");
    } else if (child_wants_to_run(next) && next->spec->scheduled &&
               child_open_run(next, 0) == NULL) {
        /* Whatever made the child pending, only a due time or a trigger begins a run. */
        if (next->node == NULL) schedule_set_idle(state, next);
    } else if (child_wants_to_run(next)) {
        run = child_open_run(next, 0);
        if (run == NULL) run = add_run(state, next, 0);
        if (run->state == RUN(PENDING) && next->node != NULL && !next->want_down)
            begin_attempt(state, next, run);
    } else if (next->node == NULL) {
        while ((run = child_open_run(next, 0)) != NULL)
            end_run(state, next, run,
                    next->state == BROOD__CHILD_STATE__FAILED ? RUN(FAILED) : RUN(STOPPED),
                    next->reason);
    }
    if (!spec_is_job(next->spec)) next->rare->failed_run = 0;
    trim(next);
}
