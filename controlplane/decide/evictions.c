#include "controlplane/decide/evictions.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/worker_places.h"
#include <string.h>

/* Nodes list more workers than are needed, because they do not know which ones a rollout keeps. */
#define SPARE_CANDIDATES 16
#define REPEAT_MS 10 /* between two requests for the stop of one worker */
#define EXTRA_MAX 64 /* the workers of one service that are asked beyond the need */

struct candidate {
    char *name, *node;
    uint64_t epoch, unused_ms;
    bool only_alarm;
};

struct request {
    uint64_t epoch, chosen_ms;
    uint64_t asked_ms; /* the last time */
    bool has_consent;  /* since then */
};

/* The attempts to free a place for the first request in a service's queue. */
struct search {
    uint64_t woken_index; /* of the worker that it has requested */
    uint64_t began_ms;
    uint32_t refusals;
};

struct evictions {
    GArray *candidates;   /* of the present round */
    GHashTable *asked;    /* name of a key → struct request */
    GHashTable *searches; /* name of a service → struct search */
};

static void candidate_clear(void *data)
{
    struct candidate *candidate = data;
    g_free(candidate->name);
    g_free(candidate->node);
}

struct evictions *evictions_new(void)
{
    struct evictions *evictions = g_new(struct evictions, 1);
    evictions->candidates = g_array_new(FALSE, FALSE, sizeof(struct candidate));
    g_array_set_clear_func(evictions->candidates, candidate_clear);
    evictions->asked = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    evictions->searches = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return evictions;
}

void evictions_free(struct evictions *evictions)
{
    g_array_unref(evictions->candidates);
    g_hash_table_unref(evictions->asked);
    g_hash_table_unref(evictions->searches);
    g_free(evictions);
}

/* ------------------------------------------------------- stops in progress */

/* Forgets the requests that the state shows to have succeeded, and those that take too long. */
static void prune_requests(struct evictions *evictions, const struct state *state, uint64_t now_ms)
{
    GHashTableIter each;
    g_hash_table_iter_init(&each, evictions->asked);
    for (void *name, *value; g_hash_table_iter_next(&each, &name, &value);) {
        const struct request *request = value;
        const struct child_record *worker = state_child(state, name);
        bool is_late =
            request->chosen_ms + EVICTION_LIMIT_MS <= now_ms ||
            (!request->has_consent && request->asked_ms + EVICTION_PATIENCE_MS <= now_ms);
        if (worker == NULL || worker->node == NULL || worker->epoch != request->epoch ||
            !worker_holds_place(worker) || is_late)
            g_hash_table_iter_remove(&each);
    }
}

GPtrArray *evictions_take_repeats(struct evictions *evictions, const struct state *state,
                                  uint64_t now_ms)
{
    GPtrArray *workers = g_ptr_array_new();
    prune_requests(evictions, state, now_ms);
    EACH_HASH_KEY (const char, name, evictions->asked) {
        struct request *request = g_hash_table_lookup(evictions->asked, name);
        if (!request->has_consent || request->asked_ms + REPEAT_MS > now_ms) continue;
        request->has_consent = false;
        request->asked_ms = now_ms;
        g_ptr_array_add(workers, (void *)state_child(state, name));
    }
    return workers;
}

void evictions_record_consent(struct evictions *evictions, const char *name)
{
    struct request *request = g_hash_table_lookup(evictions->asked, name);
    if (request != NULL) request->has_consent = true;
}

void evictions_record_refusal(struct evictions *evictions, const char *name)
{
    if (!g_hash_table_remove(evictions->asked, name)) return;
    g_autofree char *service = key_name_service(name);
    struct search *search = g_hash_table_lookup(evictions->searches, service);
    if (search != NULL) search->refusals += 1;
}

static uint32_t count_asked(const struct evictions *evictions, const struct state *state,
                            const char *service)
{
    uint32_t count = 0;
    EACH_HASH_KEY (const char, name, evictions->asked)
        if (strcmp(state_child(state, name)->spec->service, service) == 0) count += 1;
    return count;
}

/* ----------------------------------------------------------------- searches */

/* Forgets the searches whose request is no longer the first. */
static void prune_searches(struct evictions *evictions, const struct state *state)
{
    GHashTableIter each;
    g_hash_table_iter_init(&each, evictions->searches);
    for (void *service, *value; g_hash_table_iter_next(&each, &service, &value);) {
        const struct search *search = value;
        const struct child_record *first = service_first_requested(state, service);
        if (first == NULL || first->rare->woken_index != search->woken_index)
            g_hash_table_iter_remove(&each);
    }
}

/* A search lasts only while there are workers to ask. Otherwise a long wait for workers in use
 * would end with the eviction of many. */
static void update_search(struct evictions *evictions, const struct state *state,
                          const char *service, uint64_t now_ms)
{
    const struct child_record *first = service_first_requested(state, service);
    if (first == NULL || count_asked(evictions, state, service) == 0) {
        g_hash_table_remove(evictions->searches, service);
    } else if (!g_hash_table_contains(evictions->searches, service)) {
        struct search search = {first->rare->woken_index, .began_ms = now_ms};
        g_hash_table_insert(evictions->searches, g_strdup(service),
                            g_memdup2(&search, sizeof search));
    }
}

/* How many workers are asked beyond the need. One after another, many that decline or hang would
 * use up WORKER_STALL_MS. With time alone the number grows late, because a slow worker may still
 * consent, and so may all the others. */
static uint32_t count_extra(const struct evictions *evictions, const char *service, uint64_t now_ms)
{
    static const uint32_t steps[] = {0, 0, 0, 1, 4, 16, EXTRA_MAX, EXTRA_MAX};
    const struct search *search = g_hash_table_lookup(evictions->searches, service);
    if (search == NULL) return 0;
    uint64_t elapsed_ms = (now_ms - search->began_ms) % WORKER_STALL_MS;
    uint32_t for_time = steps[elapsed_ms * G_N_ELEMENTS(steps) / WORKER_STALL_MS];
    return MAX(for_time, MIN(search->refusals / 2, EXTRA_MAX));
}

/* How many more workers of the service have to be asked. */
static uint32_t count_missing(const struct evictions *evictions, const struct state *state,
                              const char *service, uint64_t now_ms)
{
    uint32_t wanted = service_place_shortage(state, service);
    if (wanted == 0) return 0;
    wanted += count_extra(evictions, service, now_ms);
    uint32_t asked = count_asked(evictions, state, service);
    return wanted - MIN(wanted, asked);
}

/* ---------------------------------------------------------------- questions */

static bool can_respond(const struct node_record *node)
{
    return node->state == BROOD__NODE_STATE__NODE_READY;
}

static void ask_for_places(const struct state *state, const char *service, uint32_t missing,
                           GArray *queries)
{
    const char *application = state_service(state, service)->wanted->spec->application;
    GHashTable *used = state_supervisor_counts(state, application).by_node;
    EACH_NODE (node, state, NULL) {
        if (!can_respond(node) || !g_hash_table_contains(used, node->name)) continue;
        struct unused_query query = {node, service,
                                     MIN(missing + SPARE_CANDIDATES, LIMIT_UNUSED_WORKERS),
                                     service_is_saturated(state, service)};
        g_array_append_val(queries, query);
    }
}

GArray *evictions_begin(struct evictions *evictions, const struct state *state, uint64_t now_ms)
{
    GArray *queries = g_array_new(FALSE, FALSE, sizeof(struct unused_query));
    g_array_set_size(evictions->candidates, 0);
    prune_requests(evictions, state, now_ms);
    prune_searches(evictions, state);
    g_autoptr(GPtrArray) services = state_crowded_services(state);
    EACH_POINTER (const char, service, services) {
        uint32_t missing = count_missing(evictions, state, service, now_ms);
        if (missing > 0) ask_for_places(state, service, missing, queries);
    }
    return queries;
}

void evictions_add_response(struct evictions *evictions, const char *node,
                            const Brood__UnusedWorkers *response)
{
    for (size_t i = 0; i < MIN(response->n_workers, LIMIT_UNUSED_WORKERS); i++) {
        const Brood__UnusedWorkers__Worker *worker = response->workers[i];
        if (worker->name == NULL) continue;
        struct candidate candidate = {g_strdup(worker->name), g_strdup(node), worker->epoch,
                                      worker->unused_ms, worker->only_alarm};
        g_array_append_val(evictions->candidates, candidate);
    }
}

bool evictions_has_candidates(const struct evictions *evictions)
{
    return evictions->candidates->len > 0;
}

/* ------------------------------------------------------------------ choices */

struct round {
    struct evictions *evictions;
    const struct state *state;
    uint64_t now_ms;
    GPtrArray *unused; /* child records that may give way, in the order in which they do */
    GPtrArray *chosen;
};

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *left = a, *right = b;
    if (left->only_alarm != right->only_alarm) return left->only_alarm ? -1 : 1;
    if (left->unused_ms != right->unused_ms) return left->unused_ms > right->unused_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

static void rank_candidates(struct round *round)
{
    GArray *candidates = round->evictions->candidates;
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    g_array_sort(candidates, compare_candidates);
    EACH_ELEMENT (const struct candidate, candidate, candidates) {
        const struct child_record *worker = state_child(round->state, candidate->name);
        if (worker == NULL || !worker->is_worker || !child_serves(worker) ||
            worker->epoch != candidate->epoch || strcmp(worker->node, candidate->node) != 0 ||
            worker_is_kept_by_rollout(round->state, worker))
            continue;
        if (g_hash_table_add(seen, (void *)worker)) g_ptr_array_add(round->unused, (void *)worker);
    }
}

static bool is_asked(const struct round *round, const struct child_record *worker)
{
    return g_hash_table_contains(round->evictions->asked, worker->name);
}

static void choose(struct round *round, const struct child_record *worker)
{
    struct request request = {worker->epoch, .chosen_ms = round->now_ms, .asked_ms = round->now_ms};
    g_hash_table_insert(round->evictions->asked, g_strdup(worker->name),
                        g_memdup2(&request, sizeof request));
    g_ptr_array_add(round->chosen, (void *)worker);
}

static void free_places(struct round *round, const char *service)
{
    uint32_t missing = count_missing(round->evictions, round->state, service, round->now_ms);
    EACH_POINTER (const struct child_record, worker, round->unused) {
        if (missing == 0) break;
        if (strcmp(worker->spec->service, service) != 0 || is_asked(round, worker)) continue;
        choose(round, worker);
        missing -= 1;
    }
    update_search(round->evictions, round->state, service, round->now_ms);
}

GPtrArray *evictions_choose(struct evictions *evictions, const struct state *state, uint64_t now_ms)
{
    g_autoptr(GPtrArray) unused = g_ptr_array_new();
    struct round round = {evictions, state, now_ms, unused, g_ptr_array_new()};
    prune_requests(evictions, state, now_ms);
    prune_searches(evictions, state);
    rank_candidates(&round);
    g_array_set_size(evictions->candidates, 0);
    g_autoptr(GPtrArray) services = state_crowded_services(state);
    EACH_POINTER (const char, service, services)
        free_places(&round, service);
    return round.chosen;
}
