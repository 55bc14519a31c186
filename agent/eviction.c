#include "agent/eviction.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/base/resources.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/parameters.h"
#include <string.h>

/* The request that has woken a worker may take this long to reach it. Without this protection, two
 * keys could displace each other for ever. */
#define FIRST_REQUEST_MS 2000
#define LEASE_MS 1000
/* Between two looks at the memory, which also lets stopped workers return theirs. */
#define MEMORY_REVIEW_MS 250
/* The memory is short below a tenth of the total, or below this on a large machine. */
#define MEMORY_RESERVE_BYTES (UINT64_C(512) << 20)
#define MEMORY_SHARE 16 /* one in this many unused workers gives way at each look */

/* Of a worker that has had a request. */
struct requests {
    uint64_t epoch;
    uint64_t leased_until_ms;
};

struct eviction {
    const struct manager *manager;
    const struct states *states;
    struct eviction_hooks hooks;
    GHashTable *requests; /* name → struct requests */
    struct deadline memory_review;
    bool reviews_memory; /* that deadline is set */
};

/* ------------------------------------------------------------------ requests */

/* Creates the entry if necessary. Returns NULL if the child is not a worker of this node. */
static struct requests *add_request(struct eviction *eviction, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(eviction->manager, name);
    if (assignment == NULL || assignment->key == NULL) return NULL;
    struct requests *requests = g_hash_table_lookup(eviction->requests, name);
    if (requests == NULL) {
        requests = g_new0(struct requests, 1);
        g_hash_table_insert(eviction->requests, g_strdup(name), requests);
    }
    requests->epoch = assignment->epoch;
    return requests;
}

void eviction_record_request(struct eviction *eviction, const char *name)
{
    add_request(eviction, name);
}

void eviction_record_lease(struct eviction *eviction, const char *name)
{
    struct requests *requests = add_request(eviction, name);
    if (requests != NULL) requests->leased_until_ms = clock_boot_ms() + LEASE_MS;
}

void eviction_forget(struct eviction *eviction, const char *name)
{
    g_hash_table_remove(eviction->requests, name);
}

/* ------------------------------------------------------------------ the order */

/* Fills `unused`, which borrows the name, if the child is a worker that may give way now. */
static bool describe_unused(struct eviction *eviction, const Brood__Assignment *assignment,
                            Brood__UnusedWorkers__Worker *unused)
{
    if (assignment == NULL || assignment->key == NULL) return false;
    if (spec_on_demand(assignment->spec)->idle_ms == 0) return false;
    const char *name = assignment->spec->name;
    uint64_t since_ms = eviction->hooks.unused_since_ms(name, eviction->hooks.data);
    if (since_ms == UINT64_MAX) return false;
    enum alarm_progress alarm = states_alarm_progress(eviction->states, name);
    if (alarm == ALARM_DUE) return false;

    uint64_t now_ms = clock_boot_ms();
    uint64_t unused_ms = now_ms - MIN(now_ms, since_ms);
    const struct requests *requests = g_hash_table_lookup(eviction->requests, name);
    bool was_requested = requests != NULL && requests->epoch == assignment->epoch;
    if (was_requested && now_ms < requests->leased_until_ms) return false;
    if (!was_requested && alarm == ALARM_NONE && unused_ms < FIRST_REQUEST_MS) return false;
    brood__unused_workers__worker__init(unused);
    unused->name = (char *)name;
    MESSAGE_SET(unused, epoch, assignment->epoch);
    MESSAGE_SET(unused, unused_ms, unused_ms);
    MESSAGE_SET(unused, only_alarm, !was_requested && alarm == ALARM_HANDLED);
    return true;
}

static int compare_unused(const void *a, const void *b)
{
    const Brood__UnusedWorkers__Worker *left = a, *right = b;
    if (left->only_alarm != right->only_alarm) return left->only_alarm ? -1 : 1;
    return (left->unused_ms < right->unused_ms) - (left->unused_ms > right->unused_ms);
}

static bool matches(const Brood__ChildSpec *spec, const Brood__UnusedQuery *query)
{
    if (query == NULL) return true;
    if (query->service != NULL) return g_strcmp0(spec->service, query->service) == 0;
    return spec->limits != NULL && spec->limits->memory_bytes > 0;
}

/* The Brood__UnusedWorkers__Worker that match the query (NULL: all), the first to give way first.
 * Their names are borrowed until the manager's next step. The caller unrefs the array. */
static GArray *collect_unused(struct eviction *eviction, const Brood__UnusedQuery *query)
{
    GArray *workers = g_array_new(FALSE, FALSE, sizeof(Brood__UnusedWorkers__Worker));
    EACH_LOCAL_CHILD (view, eviction->manager) {
        Brood__UnusedWorkers__Worker unused;
        if (view->spec != NULL && matches(view->spec, query) &&
            describe_unused(eviction, view->assignment, &unused))
            g_array_append_val(workers, unused);
    }
    g_array_sort(workers, compare_unused);
    return workers;
}

/* ------------------------------------------------------------------ for the leader */

char *eviction_list_unused(struct eviction *eviction, struct json_text text)
{
    struct fault fault;
    message_autofree Brood__UnusedQuery *query = (void *)json_decode_tolerant(
        &brood__unused_query__descriptor, text.text, text.size, &fault);
    Brood__UnusedWorkers response = BROOD__UNUSED_WORKERS__INIT;
    if (query == NULL) return json_encode_text(&response.base, NULL);
    g_autoptr(GArray) workers = collect_unused(eviction, query);
    Brood__UnusedWorkers__Worker *listed[LIMIT_UNUSED_WORKERS];
    response.workers = listed;
    response.n_workers = MIN(workers->len, MIN(query->count, LIMIT_UNUSED_WORKERS));
    for (size_t i = 0; i < response.n_workers; i++)
        listed[i] = &g_array_index(workers, Brood__UnusedWorkers__Worker, i);
    return json_encode_text(&response.base, NULL);
}

bool eviction_evict(struct eviction *eviction, const char *name, uint64_t epoch)
{
    Brood__UnusedWorkers__Worker unused;
    if (!describe_unused(eviction, manager_assignment(eviction->manager, name), &unused) ||
        unused.epoch != epoch)
        return false;
    return eviction->hooks.begin_sleep(name, eviction->hooks.data);
}

/* ------------------------------------------------------------------ memory */

void eviction_review_memory(struct eviction *eviction)
{
    if (eviction->reviews_memory) return;
    eviction->reviews_memory = true;
    deadline_set(&eviction->memory_review, clock_boot_ms() + MEMORY_REVIEW_MS);
}

static void review_memory(void *data)
{
    struct eviction *eviction = data;
    eviction->reviews_memory = false;
    struct supply memory = resources_measure_memory();
    if (memory.free >= MIN(memory.total / 10, MEMORY_RESERVE_BYTES)) return;
    g_autoptr(GArray) workers = collect_unused(eviction, NULL);
    if (workers->len == 0) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    for (guint i = 0; i <= workers->len / MEMORY_SHARE; i++)
        g_ptr_array_add(names,
                        g_strdup(g_array_index(workers, Brood__UnusedWorkers__Worker, i).name));
    g_message("unused workers give way, because memory is short count=%u", names->len);
    EACH_POINTER (const char, name, names)
        eviction->hooks.begin_sleep(name, eviction->hooks.data);
    eviction_review_memory(eviction);
}

/* ------------------------------------------------------------------ opening and closing */

struct eviction *eviction_open(uv_loop_t *loop, const struct manager *manager,
                               const struct states *states, const struct eviction_hooks *hooks)
{
    struct eviction *eviction = g_new(struct eviction, 1);
    *eviction = (struct eviction){.manager = manager, .states = states, .hooks = *hooks};
    eviction->requests = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    deadline_open(&eviction->memory_review, loop, review_memory, eviction);
    return eviction;
}

void eviction_close(struct eviction *eviction)
{
    if (eviction == NULL) return;
    g_hash_table_unref(eviction->requests);
    deadline_close_and_free(&eviction->memory_review);
}
