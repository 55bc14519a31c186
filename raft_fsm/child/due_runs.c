#include "raft_fsm/child/due_runs.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/run_progress.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/state_internal.h"

#define REQUEST(kind) BROOD__CHILD_REQUEST__KIND__##kind
#define OVERLAP(policy) BROOD__SCHEDULE__OVERLAP__##policy

/* With `missed: skip`, a run may still be this late, so that an election does not cancel it. */
#define LATENESS_TOLERATED_MS 60000
#define ERROR_RETRY_MS 60000

/* ----------------------------------------------------------------- outcomes */

static void omit_one(struct state *state, struct child_record *next, uint64_t due_at_ms,
                     Brood__ChildRare__Omission cause)
{
    run_omit(state, next, &(struct omission){cause, due_at_ms, due_at_ms, 1});
}

/* Why no due time starts a run at present, if that is so. */
static Brood__ChildRare__Omission suspension_of(const struct child_record *child)
{
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED) return OMISSION(JOB_STOPPED);
    return child->rare->schedule->paused ? OMISSION(SCHEDULE_PAUSED) : OMISSION(NOT_OMITTED);
}

/* Why the overlap policy allows no further run at present, if that is so. */
static Brood__ChildRare__Omission overlap_refusal(const struct child_record *child,
                                                  const Brood__Schedule *schedule)
{
    if (child_current_run(child) == NULL) return OMISSION(NOT_OMITTED);
    if (schedule->overlap == OVERLAP(SKIP)) return OMISSION(RUN_OPEN);
    return child_queued_run(child) != NULL ? OMISSION(RUN_QUEUED) : OMISSION(NOT_OMITTED);
}

/* How long after its due time a run may start. `missed: skip` does not shorten the wait for the
 * previous run, which the overlap policy asks for. */
static uint64_t lateness_allowed_ms(const Brood__Schedule *schedule, bool is_queued)
{
    uint64_t limit_ms = (uint64_t)schedule->missed_deadline_ms;
    bool is_strict = schedule->missed == BROOD__MISSED__POLICY__SKIP && !is_queued;
    return is_strict ? MIN(limit_ms, LATENESS_TOLERATED_MS) : limit_ms;
}

/* The overlap policy must allow it. */
static void begin(struct state *state, struct child_record *next, const Brood__Schedule *schedule,
                  uint64_t due_at_ms)
{
    bool replaces = schedule->overlap == OVERLAP(REPLACE) && child_current_run(next) != NULL;
    Brood__Run *run = run_begin(state, next, due_at_ms);
    if (due_at_ms != 0)
        MESSAGE_SET(run, start_by_at,
                    due_at_ms + lateness_allowed_ms(schedule, next->node != NULL));
    if (replaces) run_replace(state, next, "it was replaced by the next run");
}

/* ---------------------------------------------------------------- due times */

static void handle_older(struct state *state, struct child_record *next,
                         const Brood__AdvanceSchedules__Item *item)
{
    struct omission omission = {suspension_of(next), item->older_first_at, item->older_last_at,
                                item->older_count};
    if (item->older_first_at <= next->rare->schedule->unknown_until_at)
        omission.cause = OMISSION(RECOVERED);
    if (omission.cause == OMISSION(NOT_OMITTED)) omission.cause = OMISSION(NEXT_DUE);
    run_omit(state, next, &omission);
}

/* Whether this due time already has a run. Possible only after rewind_to_present. */
static bool has_run(const struct child_record *child, uint64_t due_at_ms)
{
    EACH_REPEATED (const Brood__Run, run, child->rare, runs)
        if (run->due_at == due_at_ms && run->due_count == 0) return true;
    return false;
}

static Brood__ChildRare__Omission find_omission(const struct state *state,
                                                const struct child_record *child,
                                                const Brood__Schedule *schedule, uint64_t due_at_ms)
{
    if (due_at_ms <= child->rare->schedule->unknown_until_at) return OMISSION(RECOVERED);
    if (has_run(child, due_at_ms)) return OMISSION(RAN_EARLY);
    if (suspension_of(child) != OMISSION(NOT_OMITTED)) return suspension_of(child);
    if (state->stamp_ms > due_at_ms + lateness_allowed_ms(schedule, false))
        return OMISSION(PAST_DEADLINE);
    return overlap_refusal(child, schedule);
}

static void handle_newest(struct state *state, struct child_record *next, uint64_t due_at_ms)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    Brood__ChildRare__Omission cause = find_omission(state, next, spec->schedule, due_at_ms);
    if (cause == OMISSION(NOT_OMITTED)) begin(state, next, spec->schedule, due_at_ms);
    else omit_one(state, next, due_at_ms, cause);
}

static void mark_handled(Brood__ScheduleRecord *record, uint64_t due_at_ms)
{
    record->last_due_at = due_at_ms;
    record->handled_until_at = due_at_ms;
}

/* No success is expected of a suspended job, or while a run is within the time that its spec
 * allows. The agent ends the run after that. */
static bool expects_success(const struct child_record *child)
{
    if (suspension_of(child) != OMISSION(NOT_OMITTED)) return false;
    if (child->state != BROOD__CHILD_STATE__RUNNING) return true;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(child));
    return spec->time_limit_ms == 0;
}

void schedule_advance(struct state *state, const struct child_record *child,
                      const Brood__AdvanceSchedules__Item *item)
{
    struct child_record *next = child_copy(child);
    Brood__ScheduleRecord *record = next->rare->schedule;
    if (item->older_count > 0) {
        handle_older(state, next, item);
        mark_handled(record, item->older_last_at);
    }
    if (item->due_at != 0) {
        handle_newest(state, next, item->due_at);
        mark_handled(record, item->due_at);
    }
    record->version = state->index;
    record->next_due_at = item->next_due_at;
    record->utc_offset_s = item->utc_offset_s;
    string_set(&record->error, item->error);
    record->retry_at = item->error != NULL ? state->stamp_ms + ERROR_RETRY_MS : 0;
    /* If the due times span more time than the job has had, the clock has jumped over them. */
    uint64_t had_ms = state->steady_ms - MAX(next->rare->succeeded_steady_ms, next->spec_ms);
    uint64_t older = item->older_last_at - item->older_first_at <= had_ms ? item->older_count : 0;
    if (expects_success(next)) record->unmet += older + (item->due_at != 0);
    child_store(state, next, item->older_count > 0 || item->due_at != 0 ? "due" : "schedule");
}

/* -------------------------------------------------------------------- specs */

void schedule_set_idle(const struct state *state, struct child_record *next)
{
    g_assert(next->node == NULL);
    child_set_idle(next, ON_NOT_DUE);
    shared_string_set(&next->reason, "waiting for its next due time");
    next->rare->ended_at_ms = MAX(state->steady_ms, 1); /* so that it is not placed */
}

void schedule_reset(struct state *state, struct child_record *next)
{
    Brood__ScheduleRecord *record = next->rare->schedule;
    if (record != NULL && record->next_due_at != 0 && record->next_due_at <= state->stamp_ms) {
        omit_one(state, next, record->next_due_at, OMISSION(SCHEDULE_CHANGED));
        mark_handled(record, record->next_due_at);
    }
    if (!next->spec->scheduled) {
        g_clear_pointer(&next->rare->schedule, message_free);
        return;
    }
    if (record == NULL)
        record = next->rare->schedule = message_new(&brood__schedule_record__descriptor);
    record->version = state->index;
    record->handled_until_at = MAX(record->handled_until_at, state->stamp_ms);
    record->next_due_at = record->retry_at = 0;
    string_set(&record->error, NULL);
}

static bool have_same_due_times(const Brood__Schedule *a, const Brood__Schedule *b)
{
    if (a == NULL || b == NULL) return a == b;
    return g_strcmp0(a->cron, b->cron) == 0 && a->every_ms == b->every_ms &&
           g_strcmp0(a->time_zone, b->time_zone) == 0;
}

void schedule_follow_spec(struct state *state, struct child_record *next,
                          const Brood__ChildSpec *before, const Brood__ChildSpec *after)
{
    if (next->spec->scheduled != (next->rare->schedule != NULL) ||
        !have_same_due_times(before->schedule, after->schedule))
        schedule_reset(state, next);
}

/* ----------------------------------------------------------------- requests */

static bool check_trigger(const struct child_record *child, struct fault *fault)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    if (child->desired == BROOD__DESIRED__DESIRED_STOPPED) {
        fault_set(fault, FAULT_CONFLICT, "", "'%s' is stopped", child->name);
        return fault_advise(fault, ADVICE_START_FIRST, child->name, NULL);
    }
    Brood__ChildRare__Omission refusal = overlap_refusal(child, spec->schedule);
    if (refusal == OMISSION(NOT_OMITTED)) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "'%s' was not triggered: %s", child->name,
                     omission_reason(refusal));
}

bool check_schedule_request(const struct child_record *child, Brood__ChildRequest__Kind kind,
                            struct fault *fault)
{
    bool needs_schedule =
        kind == REQUEST(TRIGGER) || kind == REQUEST(PAUSE) || kind == REQUEST(RESUME);
    if (!child->spec->scheduled) {
        if (!needs_schedule) return true;
        fault_set(fault, FAULT_CONFLICT, "", "'%s' has no schedule", child->name);
        if (kind != REQUEST(TRIGGER)) return false;
        return fault_advise(fault, ADVICE_START, child->name, NULL);
    }
    if (kind == REQUEST(RESTART)) {
        fault_set(fault, FAULT_CONFLICT, "", "'%s' has a schedule", child->name);
        return fault_advise(fault, ADVICE_TRIGGER, child->name, NULL);
    }
    return kind != REQUEST(TRIGGER) || check_trigger(child, fault);
}

const char *schedule_trigger(struct state *state, struct child_record *next)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    begin(state, next, spec->schedule, 0);
    return "trigger";
}

const char *schedule_pause(struct child_record *next)
{
    if (next->rare->schedule->paused) return NULL;
    next->rare->schedule->paused = true;
    return "pause";
}

/* Makes the leader compute due times from the present again. The runs of later due times stay in
 * the child's records, where has_run finds them. */
static void rewind_to_present(struct state *state, struct child_record *next)
{
    Brood__ScheduleRecord *record = next->rare->schedule;
    record->unknown_until_at = MIN(record->unknown_until_at, state->stamp_ms);
    if (record->handled_until_at <= state->stamp_ms) return;
    record->handled_until_at = state->stamp_ms;
    record->discarded_due_at = MIN(record->discarded_due_at, state->stamp_ms);
    record->last_due_at = 0;
    record->unmet = 0; /* it includes due times of the wrong clock */
    schedule_reset(state, next);
}

const char *schedule_resume(struct state *state, struct child_record *next)
{
    /* Ending a pause is routine, and does not confirm that the leader's clock is correct. */
    if (next->rare->schedule->paused) next->rare->schedule->paused = false;
    else if (schedule_is_ahead(next, state->stamp_ms)) rewind_to_present(state, next);
    else return NULL;
    return "resume";
}

void schedules_follow_clock(struct state *state)
{
    g_autoptr(GPtrArray) children = children_collect(walk_scheduled(state));
    EACH_POINTER (const struct child_record, child, children) {
        const Brood__ScheduleRecord *record = child->rare->schedule;
        bool may_repeat = MAX(record->discarded_due_at, record->unknown_until_at) > state->stamp_ms;
        if (may_repeat || !schedule_is_ahead(child, state->stamp_ms)) continue;
        struct child_record *next = child_copy(child);
        rewind_to_present(state, next);
        child_store(state, next, "schedule");
    }
}

/* ----------------------------------------------------------------- recovery */

void schedules_begin_era(struct state *state)
{
    g_autoptr(GPtrArray) children = children_collect(walk_scheduled(state));
    for (guint i = 0; i < children->len; i++) {
        struct child_record *next = child_copy(children->pdata[i]);
        Brood__ScheduleRecord *record = next->rare->schedule;
        record->unknown_until_at = MAX(record->unknown_until_at, state->stamp_ms);
        runs_cancel_waiting(state, next, omission_reason(OMISSION(RECOVERED)));
        child_store(state, next, "schedule");
    }
}
