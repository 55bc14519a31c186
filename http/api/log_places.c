#include "http/api/log_places.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/step_records.h"

#include <string.h>

/* For a sleeper too, the string belongs to the state: key_as_child only shares it. */
static const char *node_of_child(const struct child_record *child)
{
    if (child == NULL) return NULL;
    return child->node != NULL ? child->node : child->previous_node;
}

static const char *node_of_event(const struct event *event)
{
    return event->node != NULL ? event->node : event->previous_node;
}

static bool is_about(const struct event *event, const char *name)
{
    return event->topic == BROOD__EVENT__TOPIC__CHILD && strcmp(event->name, name) == 0;
}

const char *log_place_of(const struct state *state, const char *name, uint64_t epoch)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && (epoch == 0 || epoch == child->epoch)) return node_of_child(child);
    for (size_t i = 0; child != NULL && i < child->rare->n_runs; i++)
        if (child->rare->runs[i]->epoch == epoch) return child->rare->runs[i]->node;
    g_autoptr(GPtrArray) events = state_child_events(state, name);
    for (guint end = events->len; end > 0; end--) {
        const struct event *event = events->pdata[end - 1];
        if (event->epoch == epoch && node_of_event(event) != NULL) return node_of_event(event);
    }
    return node_of_child(child);
}

uint64_t log_first_epoch(const struct state *state, const struct child_record *child)
{
    if (!child->is_worker) return child->create_index;
    const struct workload *service = state_workload(state, child->spec->service);
    return MAX(child->create_index, service != NULL ? service->create_index : child->epoch);
}

struct log_process log_previous_process(const struct state *state, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && child->incarnation > 0) {
        if (child->node == NULL || child->state == BROOD__CHILD_STATE__BACKOFF)
            return (struct log_process){child->epoch, child->incarnation};
        if (child->incarnation > 1)
            return (struct log_process){child->epoch, child->incarnation - 1};
    }
    g_autoptr(GPtrArray) events = state_child_events(state, name);
    for (guint end = events->len; end > 0; end--) {
        const struct event *event = events->pdata[end - 1];
        if (event->incarnation > 0 &&
            (child == NULL ||
             (event->epoch >= log_first_epoch(state, child) && event->epoch < child->epoch)))
            return (struct log_process){event->epoch, 0};
    }
    return (struct log_process){0};
}

enum log_next log_place_next(const struct state *state, const char *name, uint64_t created,
                             uint64_t epoch, struct log_place *next)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    const struct events *ring = state_events(state);
    bool same = child != NULL && log_first_epoch(state, child) == created;

    if (same && child->epoch <= epoch) return LOG_NEXT_NONE; /* as nearly always */
    /* The command that creates a key may also begin its first epoch. */
    for (uint64_t position = events_after(ring, MAX(MAX(created, 1) - 1, epoch));
         position < events_end_position(ring); position++) {
        const struct event *event = events_at(ring, position);
        if (!is_about(event, name)) continue;
        if (event->epoch > epoch && event->incarnation > 0 && node_of_event(event) != NULL) {
            *next = (struct log_place){event->epoch, node_of_event(event)};
            return LOG_NEXT_EPOCH;
        }
        if (event->state < 0) return LOG_NEXT_REMOVED;
    }
    if (!same) return LOG_NEXT_REMOVED; /* and the event has gone from the ring */
    if (child->incarnation == 0 || node_of_child(child) == NULL) return LOG_NEXT_NONE;
    *next = (struct log_place){child->epoch, node_of_child(child)};
    return LOG_NEXT_EPOCH;
}

/* ------------------------------------------------------------------ sleeping keys */

/* Lines are dated by the clock of their node. */
#define CLOCK_SKEW_MS 60000

static void add_last_keys(GPtrArray *found, const struct state *state, const char *service,
                          enum key_index index, struct sleeper_range range)
{
    size_t examined = 0;
    EACH_KEY (key, walk_last_keys(state, service, index)) {
        if (examined == range.limit || key->modify_index <= range.after_epoch) return;
        if (state_date_of(state, key->used_ms) + CLOCK_SKEW_MS < range.since_ms) return;
        examined++;
        bool is_also_healthy = index == KEYS_FAILING && key_failure(key) == NULL;
        if (key->epoch > range.after_epoch && !is_also_healthy) g_ptr_array_add(found, (void *)key);
    }
}

static int compare_by_use(const void *first, const void *second)
{
    const struct key_record *const *left = first, *const *right = second;
    return ((*left)->used_ms < (*right)->used_ms) - ((*left)->used_ms > (*right)->used_ms);
}

GPtrArray *log_recent_sleepers(const struct state *state, const struct selection *about,
                               const Brood__Token *token, struct sleeper_range range)
{
    GPtrArray *found = g_ptr_array_new();
    const struct key_record *named = state_sleeper(state, about->name);
    if (about->kind == SELECTS(CHILD) && named != NULL && named->epoch > range.after_epoch)
        g_ptr_array_add(found, (void *)named);
    if (about->kind != SELECTS(SERVICE) && about->kind != SELECTS(APPLICATION)) return found;
    EACH_SERVICE (service, state, NULL) {
        if (service->wanted->count != COUNT_ON_DEMAND || !selection_has_service(about, service))
            continue;
        if (!access_service(token, BROOD__RULE__RIGHT__READ, service, NULL)) continue;
        add_last_keys(found, state, service->name, KEYS_HEALTHY, range);
        add_last_keys(found, state, service->name, KEYS_FAILING, range);
    }
    g_ptr_array_sort(found, compare_by_use);
    if (found->len > range.limit) g_ptr_array_set_size(found, (int)range.limit);
    return found;
}

/* ------------------------------------------------------------------ rollouts */

uint64_t log_last_epoch_of(const struct rollout *rollout)
{
    return rollout->end_index != 0 ? rollout->end_index : UINT64_MAX;
}

static bool is_during(const struct rollout *rollout, uint64_t epoch)
{
    return epoch >= rollout->head->create_index && epoch <= log_last_epoch_of(rollout);
}

static void keep_latest(GHashTable *places, const char *name, struct log_place place)
{
    const struct log_place *known = g_hash_table_lookup(places, name);
    if (place.node != NULL && (known == NULL || known->epoch < place.epoch))
        g_hash_table_insert(places, (char *)name, g_memdup2(&place, sizeof place));
}

/* The set of children and surge replicas that the steps may have started. */
static GHashTable *started_names(const struct state *state, const struct rollout *rollout)
{
    GHashTable *names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GPtrArray) steps = rollout_describe_steps(state, rollout);
    EACH_POINTER (const Brood__RolloutStep, step, steps) {
        if (step->action == STEP_ACTION(DELETE)) continue;
        g_hash_table_add(names, g_strconcat(step->name, SURGE_SUFFIX, NULL));
        if (step->state != STEP(WAITING) && step->state != STEP(SKIPPED))
            g_hash_table_add(names, g_strdup(step->name));
    }
    return names;
}

static void add_place_of_child(GHashTable *places, const struct rollout *rollout,
                               const struct child_record *child)
{
    uint64_t last = log_last_epoch_of(rollout);
    if (child->create_index > last) return;
    if (is_during(rollout, child->epoch) && (child->incarnation > 0 || child->node == NULL))
        keep_latest(places, child->name, (struct log_place){child->epoch, node_of_child(child)});
    if (child->epoch <= last) return;
    for (size_t i = 0; i < child->rare->n_runs; i++) {
        const Brood__Run *run = child->rare->runs[i];
        if (is_during(rollout, run->epoch))
            keep_latest(places, child->name, (struct log_place){run->epoch, run->node});
    }
    /* The events no longer reach back, but most children stay on their node. */
    if (!g_hash_table_contains(places, child->name))
        keep_latest(places, child->name, (struct log_place){last, node_of_child(child)});
}

GHashTable *log_places_of_rollout(const struct state *state, const struct rollout *rollout,
                                  const Brood__Token *token)
{
    const Brood__Rollout *head = rollout->head;
    GHashTable *places = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, g_free);
    g_autoptr(GHashTable) names = started_names(state, rollout);
    for (size_t i = 0; i < head->n_failing; i++) {
        const Brood__FailingChild *failing = head->failing[i];
        if (failing->epoch > 0 && failing->epoch <= log_last_epoch_of(rollout))
            keep_latest(places, failing->name, (struct log_place){failing->epoch, failing->node});
    }
    const struct events *ring = state_events(state);
    for (uint64_t at = events_after(ring, head->create_index); at < events_end_position(ring);
         at++) {
        const struct event *event = events_at(ring, at);
        if (event->index > log_last_epoch_of(rollout)) break;
        if (event->topic == BROOD__EVENT__TOPIC__CHILD && event->incarnation > 0 &&
            is_during(rollout, event->epoch) && g_hash_table_contains(names, event->name) &&
            access_event(state, token, event))
            keep_latest(places, event->name,
                        (struct log_place){event->epoch, node_of_event(event)});
    }
    GHashTableIter each;
    g_hash_table_iter_init(&each, names);
    for (void *name; g_hash_table_iter_next(&each, &name, NULL);) {
        const struct child_record *child = state_child(state, name);
        if (child != NULL) add_place_of_child(places, rollout, child);
    }
    return places;
}
