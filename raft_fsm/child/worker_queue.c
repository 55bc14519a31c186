#include "raft_fsm/child/worker_queue.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys_internal.h"

/* The requests that wait for a worker need this long to learn of its failure. */
#define FAILURE_SHOWN_MS 500
/* While others wait for a place, the requests for an unready worker are recorded this often. */
#define CLAIM_MS 1000
/* They get this long to notice the queue. */
#define CLAIM_NOTICE_MS 2000
/* Nobody waits for a worker that has had no such request for this long. */
#define ABANDONED_MS 3000

/* ---------------------------------------------------------- failing workers */

/* A key that failed the last time is failing from the moment it wakes. In a service that is always
 * full, it could never recover without one undisturbed attempt. */
static bool has_had_attempt(const struct child_record *worker)
{
    if (child_is_unplaced(worker)) return true;
    if (worker->epoch < worker->rare->woken_index) return false;
    bool is_starting = child_drift(worker) == DRIFT_STARTING || worker->assigned->awaits_admission;
    return !is_starting || worker->rare->streak > 0;
}

/* The failing worker that is to give way, or NULL. One without a process is preferred. */
static const struct child_record *find_failing(const struct state *state,
                                               const struct key_table *table, uint64_t now_ms)
{
    const struct child_record *found = NULL;
    EACH_TREE_KEY (const struct child_record, worker, table->places.failing) {
        if (!worker_is_failing(worker, now_ms) || worker->since_ms + FAILURE_SHOWN_MS > now_ms ||
            !worker_may_be_displaced(state, worker) || !has_had_attempt(worker))
            continue;
        if (worker->node == NULL) return worker;
        if (found == NULL) found = worker;
    }
    return found;
}

/* ---------------------------------------------------------- unready workers */

bool worker_needs_claim(const struct state *state, const struct child_record *worker,
                        uint64_t now_ms)
{
    const char *service = worker->spec->service;
    return service_first_requested(state, service) != NULL &&
           g_tree_lookup_node(service_places(state, service)->unready, worker) != NULL &&
           worker_awaited_until_ms(worker) + CLAIM_MS <= now_ms;
}

/* The unready worker that is to give way because nobody waits for it, or NULL. */
static const struct child_record *find_abandoned(const struct state *state,
                                                 const struct key_table *table, uint64_t now_ms)
{
    const struct child_record *first = worker_places_first(table->places.requested);
    if (first == NULL || first->since_ms + CLAIM_NOTICE_MS > now_ms) return NULL;
    EACH_TREE_KEY (const struct child_record, worker, table->places.unready)
        if (worker_unwanted_at_ms(worker) != 0 && !worker_is_kept_by_rollout(state, worker) &&
            worker_may_be_displaced(state, worker) &&
            worker_awaited_until_ms(worker) + ABANDONED_MS <= now_ms)
            return worker;
    return NULL;
}

static const struct child_record *find_dispensable(const struct state *state,
                                                   const struct key_table *table, uint64_t now_ms)
{
    const struct child_record *failing = find_failing(state, table, now_ms);
    return failing != NULL ? failing : find_abandoned(state, table, now_ms);
}

static bool displace_one(struct state *state, const struct key_table *table)
{
    const struct child_record *worker = find_dispensable(state, table, state->steady_ms);
    if (worker != NULL) worker_retire(state, worker);
    return worker != NULL;
}

/* ----------------------------------------------------------------- arrivals */

bool worker_lacks_place(const struct state *state, const char *name)
{
    const struct child_record *worker = state_child(state, name);
    return worker == NULL || (worker_is_leaving(worker) && !worker->rare->awaits_place);
}

bool worker_queue_check(const struct state *state, const char *service, const char *name,
                        struct fault *fault)
{
    const struct key_table *table = state_key_table(state, service);
    bool joins = worker_lacks_place(state, name);
    if (!joins && !state_child(state, name)->rare->awaits_place) return true;
    if (state_is_awaited(state, name)) return true;
    if (!service_check_saturation(state, service, fault)) return false;
    if (joins && g_tree_nnodes(table->places.requested) >= LIMIT_WAITING_WORKERS)
        return fault_set(fault, FAULT_THROTTLED, "",
                         "the service '%s' has reached its on_demand.max_running of %u, and %d "
                         "keys are waiting; raise the limit, or use fewer keys at once",
                         service, table->max_running, LIMIT_WAITING_WORKERS);
    return true;
}

static bool is_next_in_turn(const struct state *state, const struct key_table *table,
                            enum wake_cause cause)
{
    if (g_tree_nnodes(table->places.awaited) > 0) return false;
    if (g_tree_nnodes(table->places.requested) > 0) return false;
    if (cause == WAKE_FOR_ALARM && g_tree_nnodes(table->places.alarms) > 0) return false;
    return service_has_free_place(state, table->head->workload);
}

/* Alarms take about half of the places at most, so that a flood of them does not empty the cache.
 */
bool worker_queue_takes_alarm(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    return is_next_in_turn(state, table, WAKE_FOR_ALARM) ||
           table->places.starting_alarms < MAX(table->max_running / 2, 1);
}

bool worker_queue_must_wait(struct state *state, const char *service, const char *name,
                            enum wake_cause cause)
{
    const struct key_table *table = state_key_table(state, service);
    if (state_is_awaited(state, name))
        return g_tree_nnodes(table->places.awaited) > 0 ||
               !service_has_place_to_lend(state, service);
    if (is_next_in_turn(state, table, cause)) return false;
    if (table->places.holders >= table->max_running) displace_one(state, table);
    return !is_next_in_turn(state, table, cause);
}

void worker_queue_add(struct state *state, const char *name, enum wake_cause cause, bool must_wait)
{
    if (cause == WAKE_FOR_REQUEST && !must_wait) return;
    struct child_record *next = child_copy(state_child(state, name));
    next->rare->awaits_place = must_wait;
    next->rare->woken_for_alarm = cause == WAKE_FOR_ALARM;
    next->rare->woken_index = state->index;
    child_store(state, next, NULL);
}

/* The leader does not examine a worker in the queue, so the reason of its last failure, such as a
 * lost node, would be shown however long ago it ceased to apply. */
static bool shows_queue_as_reason(const struct child_record *worker)
{
    return worker->state == BROOD__CHILD_STATE__PENDING ||
           worker->state == BROOD__CHILD_STATE__BACKOFF;
}

void worker_queue_track(const struct state *state, const struct child_record *old,
                        struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    if (old == NULL || child_is_asleep(old)) rare->woken_index = state->index;
    /* It may have been stopped, or its process may have been found after a recovery. */
    bool is_assigned = next->node != NULL && !child_stop_has_begun(next);
    if (!child_wants_to_run(next) || is_assigned) rare->awaits_place = false;
    bool is_awaited = rare->awaits_place && state_is_awaited(state, next->name);
    if (is_awaited && !rare->is_awaited) rare->woken_index = state->index;
    rare->is_awaited = is_awaited;
    if (rare->awaits_place && shows_queue_as_reason(next))
        shared_string_set(&next->reason, REASON_AWAITS_PLACE);
}

/* --------------------------------------------------------------- departures */

/* The last places go to the newest, so that one chain of calls ends before the next one grows. */
static const struct child_record *next_awaited(const struct key_table *table)
{
    GTree *queue = table->places.awaited;
    if (table->places.holders < 2 * table->max_running) return worker_places_first(queue);
    return g_tree_node_key(g_tree_node_last(queue));
}

/* The worker that gets a place now, or NULL. */
static const struct child_record *find_next(const struct state *state,
                                            const struct key_table *table)
{
    const char *service = table->head->workload;
    if (g_tree_nnodes(table->places.awaited) > 0)
        return service_has_place_to_lend(state, service) ? next_awaited(table) : NULL;
    if (!service_has_free_place(state, service)) return NULL;
    const struct child_record *requested = worker_places_first(table->places.requested);
    const struct child_record *due = worker_places_first(table->places.alarms);
    if (requested == NULL || due == NULL) return requested ?: due;
    bool has_messages = state_workload_inboxes(state, service) != NULL;
    return has_messages && table->head->has_admitted_request ? due : requested;
}

static bool admit_next(struct state *state, struct key_table *table)
{
    const struct child_record *first = find_next(state, table);
    if (first == NULL) return false;
    if (!first->rare->is_awaited) table->head->has_admitted_request = !first->rare->woken_for_alarm;
    table->head->admitted_ms = state->steady_ms;
    table->head->stalled_index = 0;
    struct child_record *next = child_copy(first);
    next->rare->awaits_place = false;
    if (next->state == BROOD__CHILD_STATE__PENDING) shared_string_set(&next->reason, "");
    else if (shows_queue_as_reason(next))
        shared_string_set(&next->reason, worker_failure_text(first));
    child_store(state, next, "state");
    return true;
}

void worker_queues_advance(struct state *state)
{
    if (!state_has_crowded_service(state)) return;
    g_autoptr(GPtrArray) services = state_crowded_services(state);
    EACH_POINTER (const char, service, services) {
        struct key_table *table = state_key_table(state, service);
        while (admit_next(state, table))
            continue;
    }
}

/* ------------------------------------------------------------------- timers */

static bool has_stalled(const struct state *state, const struct key_table *table, uint64_t now_ms)
{
    const struct child_record *first = worker_places_first(table->places.requested);
    if (first == NULL || service_is_saturated(state, table->head->workload)) return false;
    return MAX(first->since_ms, table->head->admitted_ms) + WORKER_STALL_MS <= now_ms;
}

bool worker_queue_is_due(const struct state *state, const char *service, uint64_t now_ms)
{
    const struct key_table *table = state_key_table(state, service);
    if (has_stalled(state, table, now_ms)) return true;
    return service_place_shortage(state, service) > 0 &&
           find_dispensable(state, table, now_ms) != NULL;
}

bool worker_queue_run_timer(struct state *state, const char *service)
{
    struct key_table *table = state_key_table(state, service);
    if (service_place_shortage(state, service) > 0 && displace_one(state, table)) return true;
    if (!has_stalled(state, table, state->steady_ms)) return false;
    table->head->stalled_index = state->index;
    return true;
}
