#include "raft_fsm/store/worker_places.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/worker_health.h"
#include <string.h>

/* Workers that hold no place may exceed max_running by its own value, or by this many. */
#define LEAVERS_MIN 8u

/* ------------------------------------------------------------------ indexes */

static int compare_arrivals(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return compare_unsigned(left->rare->woken_index, right->rare->woken_index)
               ?: strcmp(left->name, right->name);
}

/* 0 if it has no alarm. */
static uint64_t alarm_date(const struct child_record *worker)
{
    uint64_t due_ms = worker_due_ms(worker->stored, worker->inbox);
    if (due_ms == 0) return 0;
    return due_ms + (child_serves(worker) ? ALARM_HANDLING_MS : 0);
}

static int compare_alarms(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return compare_unsigned(alarm_date(left), alarm_date(right)) ?: strcmp(left->name, right->name);
}

void worker_places_init(struct worker_places *places)
{
    *places = (struct worker_places){.requested = g_tree_new(compare_arrivals),
                                     .alarms = g_tree_new(compare_arrivals),
                                     .awaited = g_tree_new(compare_arrivals),
                                     .failing = g_tree_new(compare_arrivals),
                                     .unready = g_tree_new(compare_arrivals),
                                     .with_alarm = g_tree_new(compare_alarms)};
}

void worker_places_clear(struct worker_places *places)
{
    g_tree_unref(places->requested);
    g_tree_unref(places->alarms);
    g_tree_unref(places->awaited);
    g_tree_unref(places->failing);
    g_tree_unref(places->unready);
    g_tree_unref(places->with_alarm);
}

bool worker_is_leaving(const struct child_record *worker)
{
    if (worker->desired == BROOD__DESIRED__DESIRED_STOPPED) return true;
    return child_falls_asleep(worker) && worker->want_down;
}

bool worker_holds_place(const struct child_record *worker)
{
    return !worker->rare->awaits_place && !worker_is_leaving(worker) &&
           worker->state != BROOD__CHILD_STATE__UNKNOWN;
}

static void index_worker(GTree *index, const struct child_record *worker, bool one_more)
{
    if (one_more) g_tree_insert(index, (void *)worker, NULL);
    else g_tree_remove(index, worker);
}

void worker_places_count(struct worker_places *places, const struct child_record *worker,
                         bool one_more)
{
    uint32_t step = one_more ? 1 : (uint32_t)-1;
    bool is_alarm = worker->rare->woken_for_alarm;
    if (alarm_date(worker) != 0) index_worker(places->with_alarm, worker, one_more);
    if (worker->rare->is_awaited) {
        index_worker(places->awaited, worker, one_more);
        return;
    }
    if (worker->rare->awaits_place) {
        index_worker(is_alarm ? places->alarms : places->requested, worker, one_more);
        if (is_alarm) places->starting_alarms += step;
        return;
    }
    if (!worker_holds_place(worker)) {
        /* One that is out of contact may stay so for ever, and must not hold up the others. */
        if (worker->state != BROOD__CHILD_STATE__UNKNOWN) places->leavers += step;
        return;
    }
    places->holders += step;
    if (worker->assigned->n_awaits > 0 || worker->assigned->refused_by != NULL)
        places->lenders += step;
    /* Time only ends a failure, so the time 0 gives a superset that depends on the record alone. */
    bool is_failing = worker_is_failing(worker, 0);
    if (is_failing) index_worker(places->failing, worker, one_more);
    else if (is_alarm && !child_serves(worker)) places->starting_alarms += step;
    if (worker->state == BROOD__CHILD_STATE__STARTING ||
        worker->state == BROOD__CHILD_STATE__BACKOFF)
        index_worker(places->unready, worker, one_more);
}

uint32_t worker_places_waiting(const struct worker_places *places)
{
    return (uint32_t)(g_tree_nnodes(places->requested) + g_tree_nnodes(places->alarms) +
                      g_tree_nnodes(places->awaited));
}

void keys_count_awaited(struct state *state, const struct child_record *child, bool one_more)
{
    EACH_REPEATED (const char, name, child->assigned, awaits)
        names_count(state->keys->awaited, name, one_more);
    if (child->assigned->refused_by != NULL)
        names_count(state->keys->awaited, child->assigned->refused_by, one_more);
}

bool state_is_awaited(const struct state *state, const char *name)
{
    return g_tree_lookup(state->keys->awaited, name) != NULL;
}

void keys_index_crowded(struct state *state, struct key_table *table)
{
    const struct worker_places *places = &table->places;
    bool is_crowded = worker_places_waiting(places) > 0 || places->holders > table->max_running;
    if (is_crowded) g_tree_insert(state->keys->crowded, table->head->workload, table);
    else g_tree_remove(state->keys->crowded, table->head->workload);
}

GPtrArray *state_crowded_services(const struct state *state)
{
    GPtrArray *services = g_ptr_array_new();
    EACH_TREE_KEY (const char, service, state->keys->crowded)
        g_ptr_array_add(services, (char *)service);
    return services;
}

bool state_has_crowded_service(const struct state *state)
{
    return g_tree_nnodes(state->keys->crowded) > 0;
}

const struct worker_places *service_places(const struct state *state, const char *service)
{
    return &state_key_table(state, service)->places;
}

/* -------------------------------------------------------------- max_running */

/* The limit on holders that applies to an awaited worker. Beyond twice max_running, only one worker
 * at a time is added, and only when no other could finish its work. */
static uint32_t limit_with_loans(const struct key_table *table)
{
    const struct worker_places *places = &table->places;
    uint32_t limit = table->max_running + MIN(places->lenders, table->max_running);
    if (places->lenders < places->holders) return limit;
    return CLAMP(places->holders + 1, limit, 2 * table->max_running + CHAIN_PLACES);
}

/* Processes that are slow to stop must not pile up without a bound. */
static bool has_too_many_workers(const struct key_table *table, uint32_t limit)
{
    uint32_t leavers_max = MAX(table->max_running, LEAVERS_MIN);
    return table->places.holders + table->places.leavers >= limit + leavers_max;
}

/* How many more children the service's supervisor may have. */
static uint32_t supervisor_room(const struct state *state, const char *service)
{
    const struct supervisor_slot *slot =
        state_supervisor_slot(state, state_service(state, service)->wanted->spec->application);
    if (slot == NULL) return LIMIT_CHILDREN;
    const Brood__ApplicationSettings *spec = slot->record->spec;
    uint32_t limit = supervisor_is_coupled(spec) ? LIMIT_COUPLED_CHILDREN : LIMIT_CHILDREN;
    if (spec->has_max_children) limit = MIN(limit, spec->max_children);
    return limit - (uint32_t)MIN(limit, supervisor_load(slot));
}

bool service_has_free_place(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    return table->places.holders < table->max_running &&
           !has_too_many_workers(table, table->max_running) && supervisor_room(state, service) > 0;
}

bool service_has_place_to_lend(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    uint32_t limit = limit_with_loans(table);
    return table->places.holders < limit && !has_too_many_workers(table, limit) &&
           supervisor_room(state, service) > 0;
}

uint32_t service_place_shortage(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    uint32_t wanted = table->places.holders, waiting = worker_places_waiting(&table->places);
    bool only_awaited_wait = waiting == (uint32_t)g_tree_nnodes(table->places.awaited);
    uint32_t limit = only_awaited_wait ? limit_with_loans(table) : table->max_running;
    if (!has_too_many_workers(table, limit)) wanted += waiting;
    uint32_t room = table->places.holders + table->places.leavers + supervisor_room(state, service);
    return wanted - MIN(wanted, MIN(room, limit));
}

const struct child_record *worker_places_first(GTree *index)
{
    GTreeNode *first = g_tree_node_first(index);
    return first != NULL ? g_tree_node_key(first) : NULL;
}

const struct child_record *service_first_requested(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    return table != NULL ? worker_places_first(table->places.requested) : NULL;
}

bool service_is_saturated(const struct state *state, const char *service)
{
    const struct child_record *first = service_first_requested(state, service);
    return first != NULL &&
           first->rare->woken_index <= state_key_table(state, service)->head->stalled_index;
}

/* Only agents know the cause for each worker, so this names those that the spec allows. */
static const char *explain_staying(const struct workload *service)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    const Brood__OnDemand *policy = spec_on_demand(spec);
    if (policy->idle_ms == 0) return "no worker gives way, because on_demand.idle is 0";
    if (policy->busy != NULL && spec_hands_off(spec))
        return "every worker is in use, is kept by its busy check or does not complete a hand-off";
    if (policy->busy != NULL) return "every worker is in use or is kept by its busy check";
    if (spec_hands_off(spec)) return "every worker is in use or does not complete a hand-off";
    return "every worker is in use";
}

char *service_explain_saturation(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    const struct workload *record = state_service(state, service);
    if (table->places.holders < limit_with_loans(table) && supervisor_room(state, service) == 0)
        return g_strdup_printf("the application '%s' has reached its limit on children, and %s",
                               record->wanted->spec->application, explain_staying(record));
    return g_strdup_printf("the service '%s' has reached its on_demand.max_running of %u, and %s",
                           service, table->max_running, explain_staying(record));
}

bool service_check_saturation(const struct state *state, const char *service, struct fault *fault)
{
    if (!service_is_saturated(state, service)) return true;
    g_autofree char *cause = service_explain_saturation(state, service);
    return fault_set(fault, FAULT_THROTTLED, "", "%s; " SATURATION_ADVICE, cause);
}

/* ------------------------------------------------------------------- alarms */

struct pending_alarm service_first_alarm(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    struct pending_alarm first = {0};
    const struct child_record *awake = worker_places_first(table->places.with_alarm);
    if (awake != NULL) first = (struct pending_alarm){awake->name, alarm_date(awake)};
    const struct key_record *sleepers[] = {key_table_first(table, KEYS_WITH_ALARM),
                                           key_table_first(table, KEYS_WITH_POSTPONED_ALARM)};
    for (size_t i = 0; i < G_N_ELEMENTS(sleepers); i++) {
        if (sleepers[i] == NULL) continue;
        const struct stored_state *stored = key_table_stored(table, sleepers[i]);
        uint64_t due_ms = worker_due_ms(stored, sleepers[i]->inbox);
        if (due_ms != 0 && (first.worker == NULL || due_ms < first.at_ms))
            first = (struct pending_alarm){sleepers[i]->name, due_ms};
    }
    return first;
}
