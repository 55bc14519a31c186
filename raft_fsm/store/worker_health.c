#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/drift.h"

/* How long a worker that kept crashing must run to count as recovered. */
#define RECOVERY_MS 10000
#define NEW_KEY_FAILURES_MIN 3
#define CRASHED_KEYS_MIN 3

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
    return worker->rare->worked_revision != 0 && !has_failed_before(worker) &&
           !worker_is_failing(worker, now_ms);
}

bool child_is_left_to_sleep(const struct child_record *child)
{
    return child->assigned->sleep_by_ms != 0 && !child->assigned->sleep_overdue;
}

static bool matches_revision(uint64_t worked, uint64_t wanted)
{
    return worked != 0 && (wanted == 0 || worked == wanted);
}

static bool has_working_sleeper(struct record_walk sleepers, uint64_t revision)
{
    unsigned examined = 0;
    EACH_KEY (key, sleepers) {
        if (matches_revision(key->worked_revision, revision)) return true;
        examined += 1;
        if (examined == SLEEPERS_EXAMINED_MAX) break;
    }
    return false;
}

bool service_has_working_key(const struct state *state, const char *service, uint64_t revision)
{
    EACH_CHILD (worker, walk_replicas(state, service, NULL)) {
        uint64_t worked = worker_is_sound(worker, state_steady_ms(state))
                              ? child_assigned_revision(worker)
                              : worker->rare->worked_revision;
        if (!worker->removing && matches_revision(worked, revision)) return true;
    }
    return has_working_sleeper(walk_healthy_sleepers(state, service), revision) ||
           has_working_sleeper(walk_failing_sleepers(state, service), revision);
}

static const struct key_record *first_key(struct record_walk sleepers)
{
    return sleepers.next(&sleepers);
}

const struct key_record *service_total_failure(const struct state *state, const char *service,
                                               uint64_t now_ms)
{
    const struct key_record *last = first_key(walk_failing_sleepers(state, service));
    if (last == NULL || key_failure(last) == NULL) return NULL;
    if (first_key(walk_healthy_sleepers(state, service)) != NULL) return NULL;
    EACH_CHILD (worker, walk_replicas(state, service, NULL))
        if (child_serves(worker) || worker_is_healthy(worker, now_ms)) return NULL;
    return last;
}

const struct key_record *service_recent_failure(const struct state *state, const char *service,
                                                uint64_t now_ms)
{
    unsigned examined = 0, failures = 0;
    EACH_KEY (key, walk_failing_sleepers(state, service)) {
        if (examined == SLEEPERS_EXAMINED_MAX || key->used_ms + RECENT_MS <= now_ms) break;
        examined += 1;
        if (key_failure(key) == NULL) continue;
        failures += 1;
        if (key->worked_revision != 0 || failures == NEW_KEY_FAILURES_MIN) return key;
    }
    return NULL;
}

const struct key_record *service_recent_crashes(const struct state *state, const char *service,
                                                uint64_t now_ms)
{
    unsigned examined = 0, crashes = 0;
    EACH_KEY (key, walk_failing_sleepers(state, service)) {
        if (examined == SLEEPERS_EXAMINED_MAX || key->used_ms + RECENT_MS <= now_ms) break;
        examined += 1;
        if (key->rare->failed_ms != 0) crashes += 1;
        if (crashes == CRASHED_KEYS_MIN) return key;
    }
    return NULL;
}
