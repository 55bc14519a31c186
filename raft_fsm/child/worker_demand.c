#include "raft_fsm/child/worker_demand.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/restarts.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"

#define CHILD(state) BROOD__CHILD_STATE__##state

/* Long enough for a waiting request to renew it, however short `idle` is. */
#define DEMAND_MIN_MS 3000
/* The longest delay is below the default timeout of a call, so that the first call after a repair
 * succeeds. */
#define RETRY_MAX_MS 4000
/* Well below WORKER_SETTLE_MS, so that a program near either limit does not seem to have changed.
 */
#define AT_ONCE_MS 1000
/* After this many crashes in a row, requests stop waiting for the next start. */
#define START_ATTEMPTS 3
/* A worker may exit just as its alarm becomes due. */
#define ALARM_OVERDUE_MS 5000
/* A worker leaves the queue for a place after this time without a request. */
#define QUEUED_DEMAND_MS 30000

/* ----------------------------------------------------------------- requests */

/* `idle: 0` keeps only workers that serve awake for ever. */
static uint64_t demand_ms(const struct child_record *worker)
{
    static const Brood__OnDemand defaults = BROOD__ON_DEMAND__INIT;
    if (worker->rare->awaits_place) return QUEUED_DEMAND_MS;
    message_autofree Brood__ChildSpec *spec = spec_unpack(worker->spec);
    bool has_idle = spec->on_demand != NULL && spec->on_demand->idle_ms > 0;
    int64_t idle_ms = has_idle ? spec->on_demand->idle_ms : defaults.idle_ms;
    return (uint64_t)MAX(idle_ms, DEMAND_MIN_MS);
}

/* The additional third covers the requests that follow, which then need no write. */
static uint64_t extension_ms(const struct child_record *worker)
{
    uint64_t duration_ms = demand_ms(worker);
    return duration_ms + duration_ms / 3;
}

static void extend_demand(const struct state *state, struct child_record *next)
{
    uint64_t until_ms = state->steady_ms + extension_ms(next);
    next->rare->wanted_until_ms = MAX(next->rare->wanted_until_ms, until_ms);
}

uint64_t worker_awaited_until_ms(const struct child_record *worker)
{
    uint64_t until_ms = worker->rare->wanted_until_ms, extension = extension_ms(worker);
    return until_ms - MIN(until_ms, extension);
}

void worker_await_start(const struct state *state, struct child_record *next)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    uint64_t until_ms = state->steady_ms + extension_ms(next);
    if (next->spec->has_readiness) until_ms += (uint64_t)spec_ready_timeout_ms(spec);
    next->rare->wanted_until_ms = MAX(next->rare->wanted_until_ms, until_ms);
}

static bool waits_too_long(const struct child_record *worker, uint64_t now_ms)
{
    return worker->node == NULL && worker->state == CHILD(BACKOFF) &&
           worker->rare->not_before_ms > now_ms + RETRY_MAX_MS;
}

bool worker_needs_request(const struct child_record *worker, uint64_t now_ms)
{
    if (worker->rare->stopped_by_supervisor) return false;
    if (worker->rare->woken_for_trial || worker->state == CHILD(FAILED)) return true;
    if (trial_hides_ports(worker)) return true;
    if (worker->rare->woken_for_alarm && worker->rare->awaits_place) return true;
    if (worker_is_sound(worker, now_ms)) return false;
    /* It cannot retire in this state, and is assumed to be wanted when it leaves it. */
    if (worker->state == CHILD(UNKNOWN)) return false;
    return waits_too_long(worker, now_ms) ||
           worker->rare->wanted_until_ms < now_ms + demand_ms(worker);
}

void worker_delay_retry(const struct state *state, struct child_record *next, uint64_t failed_ms)
{
    if (next->rare->worker_failure == NULL || next->state != CHILD(PENDING)) return;
    next->rare->worker_retries += 1;
    uint64_t delay_ms = child_restart_delay_ms(next, 0, next->rare->worker_retries);
    uint64_t at_ms = failed_ms + MIN(delay_ms, RETRY_MAX_MS);
    if (at_ms <= state->steady_ms) return;
    child_transition(next, ON_DELAYED);
    shared_string_set(&next->reason, next->rare->worker_failure);
    child_set_restart_time(state, next, at_ms);
}

void worker_record_request(struct state *state, struct child_record *next)
{
    extend_demand(state, next);
    next->rare->woken_for_trial = false;
    if (trial_hides_ports(next)) trial_keep(next);
    if (next->rare->woken_for_alarm && next->rare->awaits_place)
        next->rare->woken_index = state->index; /* it joins the end of the other queue */
    next->rare->woken_for_alarm = false;
    if (next->state == CHILD(FAILED) && !next->rare->stopped_by_supervisor) {
        uint64_t failed_ms = next->rare->ended_at_ms;
        string_set(&next->rare->worker_failure, next->reason);
        child_make_pending(state, next);
        worker_delay_retry(state, next, failed_ms);
    } else if (waits_too_long(next, state->steady_ms)) {
        child_set_restart_time(state, next, state->steady_ms + RETRY_MAX_MS);
    }
}

/* ------------------------------------------------------------------- health */

static void record_success(const struct child_record *old, struct child_record *next)
{
    next->rare->worked_spec = spec_fingerprint(child_assigned_spec(old));
    next->rare->worker_retries = 0;
    string_set(&next->rare->worker_failure, NULL);
}

/* A process that is stopped while it serves has worked, however briefly it ran, unless a rollout
 * has doubts about it. */
static bool has_worked(const struct state *state, const struct child_record *old,
                       const struct child_record *next)
{
    uint64_t now_ms = state->steady_ms;
    if (!child_serves(old) || worker_is_failing(old, now_ms)) return false;
    if (worker_has_served_for(old, WORKER_SETTLE_MS, now_ms)) return true;
    if (child_falls_asleep(next)) return true;
    const struct step *step = state_step(state, old->name);
    bool is_doubted = step != NULL && step->state != STEP(WAITING) && !step->counts;
    return next->state == CHILD(STOPPING) && worker_is_sound(old, now_ms) && !is_doubted;
}

/* The servers do not see the requests that a serving worker gets, so they assume one at the moment
 * of an interruption. Repeated crashes are the exception, or they would keep it awake for ever. */
static bool is_assumed_wanted(const struct child_record *old, const struct child_record *next,
                              uint64_t now_ms)
{
    if (old == NULL || child_is_asleep(old) || old->generation != next->generation) return true;
    if (old->state == CHILD(UNKNOWN) || old->want_down) return true;
    if (old->rare->awaits_place != next->rare->awaits_place) return true;
    if (old->assigned->awaits_admission && next->pid != 0) return true;
    if (child_new_failures(old, next) > 0)
        return old->rare->failed_ms == 0 || old->rare->failed_ms + RECENT_MS < now_ms;
    return worker_is_sound(old, now_ms) && !child_serves(next);
}

/* Whether the worker failed only with a revision that is now being rolled back. */
static bool is_rescued(const struct state *state, const struct child_record *worker)
{
    const struct change *change = state_change(state, worker->spec->service);
    uint32_t worked = worker->rare->worked_spec;
    return change != NULL && rollout_is_rollback(change->rollout) &&
           worker->rare->worker_failure == NULL && worked != 0 &&
           worked != spec_fingerprint(worker->spec);
}

/* Whether this change shows that waiting for the worker is futile. A crash or two may be bad luck,
 * but a readiness timeout has already taken as long as the spec allows. */
static bool fails_to_start(const struct child_record *old, const struct child_record *next,
                           uint64_t now_ms)
{
    if (next->state == CHILD(FAILED)) return old->state != CHILD(FAILED);
    if (next->failure == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT &&
        old->failure != next->failure)
        return true;
    return child_new_failures(old, next) > 0 && next->rare->streak >= START_ATTEMPTS &&
           !worker_has_served_for(old, AT_ONCE_MS, now_ms);
}

void worker_track(const struct state *state, const struct child_record *old,
                  struct child_record *next)
{
    if (old != NULL && has_worked(state, old, next)) {
        record_success(old, next);
        next->rare->exits_at_once &=
            !worker_has_served_for(old, WORKER_SETTLE_MS, state->steady_ms);
    }
    /* That the previous build has worked says nothing about the one in the new parameters. */
    if (next->epoch < next->rare->parameters_index) next->rare->worked_spec = 0;
    if (old != NULL && fails_to_start(old, next, state->steady_ms))
        next->rare->start_failed_index = state->index;
    /* A new spec clears the failures of a child, but the key is not known to work until it serves.
     */
    if (old != NULL && !old->removing && old->generation != next->generation &&
        worker_is_failing(old, state->steady_ms) && !is_rescued(state, old))
        string_set(&next->rare->worker_failure, worker_failure_text(old));
    /* The queue has a period of its own, which must not change worker_awaited_until_ms. */
    if (old != NULL && old->rare->awaits_place != next->rare->awaits_place)
        next->rare->wanted_until_ms = worker_awaited_until_ms(old) + extension_ms(next);
    if (child_is_asleep(next)) {
        next->rare->wanted_until_ms = 0;
        next->rare->woken_for_trial = false;
    } else if (is_assumed_wanted(old, next, state->steady_ms)) {
        extend_demand(state, next);
    }
}

static bool is_watched(const struct step *step)
{
    return step != NULL && (step->state == STEP(STARTING) || step->state == STEP(WATCHING));
}

/* A worker in its first run has no habits yet, so the key that fell asleep last is consulted too.
 */
static bool usually_exits_at_once(const struct state *state, const struct child_record *worker)
{
    if (worker->rare->exits_at_once) return true;
    struct record_walk sleepers = walk_last_keys(state, worker->spec->service, KEYS_HEALTHY);
    const struct key_record *last = sleepers.next(&sleepers);
    return last != NULL && last->exits_at_once;
}

void worker_apply_exit(struct state *state, const struct child_record *old,
                       struct child_record *next, const Brood__ChildStatus *status)
{
    bool was_never_ready = old->spec->has_readiness && old->reported_state != CHILD(RUNNING);
    /* Nothing says yet whether the program of a new service is meant to keep running. */
    bool may_be_brief =
        child_is_temporary_key(old) && !service_has_working_key(state, old->spec->service, 0);
    bool is_early = was_never_ready || (status->ran_ms < AT_ONCE_MS && !may_be_brief);
    const struct step *step = state_step(state, old->name);
    bool is_usual = usually_exits_at_once(state, old);
    bool has_untried_parameters = old->rare->parameters_index != 0 && old->rare->worked_spec == 0;
    bool is_tried = (is_watched(step) && (step->disrupts || step->wakes)) || has_untried_parameters;
    if (is_early && is_tried && !is_usual) {
        child_give_up(state, next, "it exited successfully, but is expected to keep running");
        return;
    }
    uint64_t alarm_at_ms = next->stored != NULL ? next->stored->alarm_at_ms : 0;
    if (alarm_at_ms != 0 && alarm_at_ms + ALARM_OVERDUE_MS < state->stamp_ms)
        child_record_incident(state, next, "it exited without replying to its overdue alarm");
    record_success(old, next);
    /* A revision on trial must not set the standard by which it is evaluated. */
    const struct change *change = state_change(state, old->spec->service);
    bool is_on_trial = change != NULL && spec_equal(revision_spec(change->to), old->spec);
    if (is_usual || !is_on_trial)
        next->rare->exits_at_once = was_never_ready || status->ran_ms < WORKER_SETTLE_MS;
    worker_fall_asleep(next);
}

/* ----------------------------------------------------------------- retiring */

/* A worker that `on_limit: stop_all` has stopped waits for an operator, like its siblings. */
static bool can_retire(const struct child_record *worker)
{
    return worker->desired == BROOD__DESIRED__DESIRED_RUNNING && !child_falls_asleep(worker) &&
           !worker->rare->stopped_by_supervisor && worker->state != CHILD(UNKNOWN);
}

/* A quick restart is often not reported as a state of its own. */
static bool has_crashed_unwanted(const struct child_record *worker)
{
    return worker->rare->has_probation_ms &&
           worker->rare->failed_ms >= worker->rare->wanted_until_ms;
}

uint64_t worker_unwanted_at_ms(const struct child_record *child)
{
    if (!child->is_worker || !can_retire(child) || child->want_down) return 0;
    if (child->rare->woken_for_trial) { /* it stays only until its health is known */
        if (child_serves(child)) return child->started_steady_ms + WORKER_SETTLE_MS;
        if (child_drift(child) == DRIFT_FAILING) return child->since_ms;
    }
    if (child->state == CHILD(STOPPING)) return 0;
    if (child->rare->awaits_place && child->rare->woken_for_alarm) return 0;
    if (child->rare->is_awaited) return 0;
    /* Nothing renews the demand of an alarm. The readiness timeout limits this first attempt. */
    bool has_alarm = worker_due_ms(child->stored, child->inbox) != 0;
    if (has_alarm && child->state == CHILD(STARTING) && child->rare->streak == 0 &&
        !child_is_unplaced(child))
        return 0;
    if (child_serves(child) && !has_crashed_unwanted(child)) return 0;
    return child->rare->wanted_until_ms;
}

/* A failed step is the evidence against a paused release, and is tried again when that resumes. */
static bool decides_release(const struct step *step)
{
    return step != NULL && step->counts && (is_watched(step) || step->state == STEP(FAILED));
}

bool worker_is_kept_by_rollout(const struct state *state, const struct child_record *worker)
{
    const struct step *step = state_step(state, worker->name);
    if (step == NULL || step->excused) return false;
    return is_watched(step) || decides_release(step) || worker->rare->woken_for_trial;
}

void worker_retire(struct state *state, const struct child_record *worker)
{
    if (worker->rare->awaits_place && worker->node == NULL) { /* it has not been tried */
        worker_put_to_sleep(state, worker, worker->rare->worker_failure);
        return;
    }
    bool works = child_serves(worker) && !worker_is_failing(worker, state->steady_ms);
    bool is_untried =
        worker->assigned->awaits_admission && !worker_is_failing(worker, state->steady_ms);
    g_autofree char *failure = works || is_untried ? NULL : g_strdup(worker_failure_text(worker));
    if (worker->node == NULL) {
        worker_put_to_sleep(state, worker, failure);
        return;
    }
    struct child_record *next = child_copy(worker);
    string_set(&next->rare->worker_failure, failure);
    next->rare->woken_for_trial = false;
    extend_demand(state, next); /* it may decline an idle stop */
    if (!child_serves(worker)) child_order_stop(state, next, failure ?: REASON_IDLE);
    else if (failure != NULL) child_plan_stop(state, next, STOP_FOR(STOP), failure);
    else child_plan_stop(state, next, STOP_FOR(IDLE), REASON_IDLE);
    child_stop_enter(state, next, child_stop(next)->phase, STOP_FOR(IDLE));
    child_store(state, next, "idle");
}

bool worker_may_be_displaced(const struct state *state, const struct child_record *worker)
{
    return can_retire(worker) && !decides_release(state_step(state, worker->name));
}

bool worker_has_given_way(const struct child_record *worker)
{
    return child_falls_asleep(worker) && worker->rare->worker_failure != NULL;
}
