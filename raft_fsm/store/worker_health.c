#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/worker_places.h"

/* How long a worker that kept crashing must run to count as recovered. */
#define RECOVERY_MS 10000
#define NEW_KEY_FAILURES_MIN 3
#define CRASHED_KEYS_MIN 3

uint32_t spec_fingerprint(const struct spec *spec)
{
    return (uint32_t)spec_digest(spec) | 1;
}

bool worker_has_served_for(const struct child_record *worker, uint64_t duration_ms, uint64_t now_ms)
{
    return child_serves(worker) && worker->started_steady_ms + duration_ms <= now_ms;
}

static bool has_failed_before(const struct child_record *worker)
{
    return worker->rare->worker_failure != NULL || worker->rare->streak > 0;
}

bool worker_is_sound(const struct child_record *worker, uint64_t now_ms)
{
    if (child_is_on_probation(worker, now_ms))
        return worker_has_served_for(worker, RECOVERY_MS, now_ms);
    if (has_failed_before(worker) && !worker->spec->has_readiness)
        return worker_has_served_for(worker, WORKER_SETTLE_MS, now_ms);
    return child_serves(worker);
}

bool worker_is_failing(const struct child_record *worker, uint64_t now_ms)
{
    if (child_is_on_probation(worker, now_ms)) return !worker_is_sound(worker, now_ms);
    if (child_serves(worker)) return false;
    bool is_exhausted = worker->state == BROOD__CHILD_STATE__BACKOFF && worker->rare->exhausted > 0;
    return worker->state == BROOD__CHILD_STATE__FAILED || is_exhausted ||
           worker->rare->worker_failure != NULL || child_is_unplaced(worker);
}

bool worker_is_healthy(const struct child_record *worker, uint64_t now_ms)
{
    if (worker_is_sound(worker, now_ms)) return true;
    return worker->rare->worked_spec != 0 && !has_failed_before(worker) &&
           !worker_is_failing(worker, now_ms);
}

const char *worker_failure_text(const struct child_record *worker)
{
    if (child_serves(worker)) return "it keeps crashing";
    if (worker->rare->awaits_place && worker->node == NULL) /* its reason describes the queue */
        return worker->rare->worker_failure ?: "its last start failed";
    if (worker->state != BROOD__CHILD_STATE__STARTING && worker->reason[0] != '\0')
        return worker->reason;
    if (worker->rare->restore_error != NULL) return worker->rare->restore_error;
    if (worker->assigned->last_failure != NULL) return worker->assigned->last_failure;
    if (worker->rare->worker_failure != NULL) return worker->rare->worker_failure;
    return "it did not become ready while it was requested";
}

/* Whether the node where the worker ran last may only be restarting. */
static bool expects_its_node(const struct state *state, const struct child_record *worker)
{
    const char *bound = child_bound_node(worker);
    const char *name = bound != NULL ? bound : worker->previous_node;
    const struct node_record *node = name != NULL ? state_node(state, name) : NULL;
    if (node == NULL || node->draining) return false;
    return node->leaving || node->state == BROOD__NODE_STATE__NODE_LEFT ||
           node->state == BROOD__NODE_STATE__NODE_SILENT;
}

static bool has_no_place(const struct state *state, const struct child_record *worker,
                         uint64_t now_ms)
{
    if (worker->node != NULL)
        return child_awaits_data(worker) ||
               state_node(state, worker->node)->state == BROOD__NODE_STATE__NODE_LOST;
    if (!worker->no_node_fits) return false;
    if (expects_its_node(state, worker) && now_ms < worker->since_ms + OUTCOME_GRACE_MS)
        return false;
    /* The record is outdated from the moment that a place appears until the leader assigns it. */
    g_auto(fit_scope) fit = fit_open(state, worker, worker);
    return fit_find(&fit, NULL, NULL) == NULL;
}

Brood__Verdict__Outcome worker_start_outcome(const struct state *state,
                                             const struct child_record *worker, uint64_t since,
                                             uint64_t now_ms, struct fault *fault)
{
    if (child_serves(worker) || worker->desired != BROOD__DESIRED__DESIRED_RUNNING)
        return OUTCOME(PENDING);
    if (worker->rare->awaits_place && !worker->rare->is_awaited &&
        !service_check_saturation(state, worker->spec->service, fault))
        return OUTCOME(BLOCKED);
    if (has_no_place(state, worker, now_ms)) {
        fault_set(fault, FAULT_UNAVAILABLE, "", "the worker cannot start: %s", worker->reason);
        return OUTCOME(UNPLACED);
    }
    /* No request starts it again, so none has to wait for that. */
    bool needs_operator =
        worker->rare->stopped_by_supervisor && worker->state == BROOD__CHILD_STATE__FAILED;
    if (!needs_operator && worker->rare->start_failed_index <= since) return OUTCOME(PENDING);
    fault_set(fault, needs_operator ? FAULT_CONFLICT : FAULT_UNAVAILABLE, "",
              "the worker has failed: %s", worker_failure_text(worker));
    return OUTCOME(FAILED);
}

Brood__Verdict__Outcome key_start_outcome(const struct state *state, const char *name,
                                          uint64_t since, uint64_t now_ms, struct fault *fault)
{
    const struct child_record *worker = state_child(state, name);
    if (worker != NULL && worker->is_worker)
        return worker_start_outcome(state, worker, since, now_ms, fault);
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper == NULL || key_failure(sleeper) == NULL || sleeper->modify_index <= since)
        return OUTCOME(PENDING);
    fault_set(fault, FAULT_UNAVAILABLE, "", "the worker has failed: %s", key_failure(sleeper));
    return OUTCOME(FAILED);
}

bool child_is_left_to_sleep(const struct child_record *child)
{
    return child->assigned->sleep_by_ms != 0 && !child->assigned->sleep_overdue;
}

static bool matches_spec(uint32_t worked, uint32_t wanted)
{
    return worked != 0 && (wanted == 0 || worked == wanted);
}

static bool has_working_sleeper(struct record_walk sleepers, uint32_t spec)
{
    unsigned examined = 0;
    EACH_KEY (key, sleepers) {
        if (matches_spec(key->worked_spec, spec)) return true;
        examined += 1;
        if (examined == SLEEPERS_EXAMINED_MAX) break;
    }
    return false;
}

bool service_has_working_key(const struct state *state, const char *service, uint32_t spec)
{
    EACH_CHILD (worker, walk_replicas(state, service, NULL)) {
        uint32_t worked = worker_is_sound(worker, state_steady_ms(state))
                              ? spec_fingerprint(child_assigned_spec(worker))
                              : worker->rare->worked_spec;
        if (!worker->removing && !child_is_temporary_key(worker) && matches_spec(worked, spec))
            return true;
    }
    return has_working_sleeper(walk_last_keys(state, service, KEYS_HEALTHY), spec) ||
           has_working_sleeper(walk_last_keys(state, service, KEYS_FAILING), spec);
}

static const struct key_record *first_key(struct record_walk sleepers)
{
    return sleepers.next(&sleepers);
}

const struct key_record *service_total_failure(const struct state *state, const char *service,
                                               uint64_t now_ms)
{
    const struct key_record *last = first_key(walk_last_keys(state, service, KEYS_FAILING));
    if (last == NULL || key_failure(last) == NULL) return NULL;
    if (first_key(walk_last_keys(state, service, KEYS_HEALTHY)) != NULL) return NULL;
    EACH_CHILD (worker, walk_replicas(state, service, NULL))
        if (child_serves(worker) || worker_is_healthy(worker, now_ms)) return NULL;
    return last;
}

const struct key_record *service_recent_failure(const struct state *state, const char *service,
                                                uint64_t now_ms)
{
    unsigned examined = 0, failures = 0;
    EACH_KEY (key, walk_last_keys(state, service, KEYS_FAILING)) {
        if (examined == SLEEPERS_EXAMINED_MAX || key->used_ms + RECENT_MS <= now_ms) break;
        examined += 1;
        if (key_failure(key) == NULL) continue;
        failures += 1;
        if (key->worked_spec != 0 || failures == NEW_KEY_FAILURES_MIN) return key;
    }
    return NULL;
}

const struct key_record *service_recent_crashes(const struct state *state, const char *service,
                                                uint64_t now_ms)
{
    unsigned examined = 0, crashes = 0;
    EACH_KEY (key, walk_last_keys(state, service, KEYS_FAILING)) {
        if (examined == SLEEPERS_EXAMINED_MAX || key->used_ms + RECENT_MS <= now_ms) break;
        examined += 1;
        if (key->rare->failed_ms != 0) crashes += 1;
        if (crashes == CRASHED_KEYS_MIN) return key;
    }
    return NULL;
}

const Brood__FailingChild *service_failed_trial(const struct state *state, const char *service)
{
    const struct workload *record = state_service(state, service);
    const struct rollout *release = state_rollout(state, record->spec_index);
    if (release == NULL || release->head->state != BROOD__ROLLOUT__STATE__FAILED ||
        record->ran_well ||
        service_has_working_key(state, service, spec_fingerprint(record->wanted->spec)))
        return NULL;
    g_autofree char *trial = key_name(service, TEMPORARY_KEY);
    EACH_REPEATED (const Brood__FailingChild, failure, release->head, failing)
        if (strcmp(failure->name, trial) == 0 || strcmp(failure->name, service) == 0)
            return failure;
    return NULL;
}
