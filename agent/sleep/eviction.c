#include "agent/sleep/eviction.h"
#include "agent/sleep/decide/use_order.h"
#include "agent/sleep/wakefulness.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/base/resources.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/machine.h"
#include "lib/model/spec/parameters.h"

/* The request that has woken a worker may take this long to reach it. Without this protection, two
 * keys could displace each other for ever. */
#define FIRST_REQUEST_MS 2000
/* A worker is asked to give way at most this often. The leader repeats its request for as long, and
 * must learn from a repetition that the worker has declined. */
#define ASK_AGAIN_MS 1000
/* The workers that keep a service's other keys out are looked up at most this often. */
#define NAME_AGAIN_MS 500
/* Between two looks at the memory, which also lets stopped workers return theirs. */
#define MEMORY_REVIEW_MS 250
#define MEMORY_SHARE 16 /* one in this many workers gives way at each look */

/* Of a worker that has had a request. */
struct requests {
    uint64_t epoch;
    uint64_t protected_until_ms;
    enum { DEMAND_UNKNOWN, DEMAND_COMEBACK, DEMAND_REQUEST } demand; /* the strongest so far */
};

struct eviction {
    const struct manager *manager;
    struct eviction_hooks hooks;
    GHashTable *requests; /* name → struct requests */
    GHashTable *named;    /* set of the services whose holders were named before `name_ms` */
    uint64_t name_ms;
    struct use_order *order;
    bool has_adopted;   /* `order` has the workers that an earlier agent started */
    const char *cgroup; /* of all children, or NULL; interned */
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
    if (requests->epoch != assignment->epoch)
        *requests = (struct requests){.epoch = assignment->epoch};
    return requests;
}

void eviction_record_request(struct eviction *eviction, const char *name)
{
    struct requests *requests = add_request(eviction, name);
    if (requests != NULL) requests->demand = DEMAND_REQUEST;
}

void eviction_record_comeback(struct eviction *eviction, const char *name)
{
    struct requests *requests = add_request(eviction, name);
    if (requests != NULL) requests->demand = MAX(requests->demand, DEMAND_COMEBACK);
}

void eviction_protect(struct eviction *eviction, const char *name, uint64_t duration_ms)
{
    struct requests *requests = add_request(eviction, name);
    if (requests == NULL) return;
    requests->protected_until_ms = MAX(requests->protected_until_ms, clock_boot_ms() + duration_ms);
}

void eviction_forget(struct eviction *eviction, const char *name)
{
    g_hash_table_remove(eviction->requests, name);
    use_order_remove(eviction->order, name);
}

/* ------------------------------------------------------------------ the order */

void eviction_track(struct eviction *eviction, const Brood__Assignment *assignment)
{
    if (assignment == NULL || assignment->key == NULL) return;
    const Brood__ChildSpec *spec = assignment->spec;
    use_order_add(eviction->order, spec->service, spec->name, assignment->epoch);
}

/* See struct use_query. */
static bool examine(struct last_use *use, void *data)
{
    struct eviction *eviction = data;
    const Brood__Assignment *assignment = manager_assignment(eviction->manager, use->name);
    if (assignment == NULL || assignment->key == NULL) return false;
    if (spec_on_demand(assignment->spec)->idle_ms == 0) return false;
    use->since_ms = manager_unused_since_ms(eviction->manager, use->name, clock_boot_ms());
    if (use->since_ms == UINT64_MAX) {
        eviction->hooks.hurry(use->name, eviction->hooks.data);
        return false;
    }
    enum alarm_progress alarm = eviction->hooks.alarm_progress(use->name, eviction->hooks.data);
    if (alarm == ALARM_DUE) return false;

    uint64_t now_ms = clock_boot_ms();
    const struct requests *requests = g_hash_table_lookup(eviction->requests, use->name);
    if (requests != NULL && requests->epoch == assignment->epoch) {
        use->only_alarm = requests->demand == DEMAND_COMEBACK;
        return now_ms >= requests->protected_until_ms;
    }
    use->only_alarm = alarm == ALARM_HANDLED;
    return use->only_alarm || use->since_ms + FIRST_REQUEST_MS <= now_ms;
}

static struct use_order *complete_order(struct eviction *eviction)
{
    if (eviction->has_adopted) return eviction->order;
    eviction->has_adopted = true;
    EACH_LOCAL_CHILD (view, eviction->manager)
        eviction_track(eviction, view->assignment);
    return eviction->order;
}

/* ------------------------------------------------------------------ for the leader */

static void name_holders(struct eviction *eviction, const char *service)
{
    if (clock_boot_ms() >= eviction->name_ms) {
        eviction->name_ms = clock_boot_ms() + NAME_AGAIN_MS;
        g_hash_table_remove_all(eviction->named);
    }
    if (g_hash_table_add(eviction->named, g_strdup(service)))
        wakefulness_name_holders(eviction->manager, service, eviction->hooks.name_holder,
                                 eviction->hooks.data);
}

char *eviction_list_unused(struct eviction *eviction, struct json_text text)
{
    struct fault fault;
    message_autofree Brood__UnusedQuery *query = (void *)json_decode_tolerant(
        &brood__unused_query__descriptor, text.text, text.size, &fault);
    Brood__UnusedWorkers response = BROOD__UNUSED_WORKERS__INIT;
    if (query == NULL) return json_encode_text(&response.base, NULL);
    if (query->is_refusing && query->service != NULL) name_holders(eviction, query->service);
    uint64_t now_ms = clock_boot_ms();
    struct use_query search = {query->service, MIN(query->count, LIMIT_UNUSED_WORKERS), now_ms,
                               examine, eviction};
    g_autoptr(GArray) uses = use_order_find(complete_order(eviction), &search);
    Brood__UnusedWorkers__Worker workers[LIMIT_UNUSED_WORKERS], *listed[LIMIT_UNUSED_WORKERS];
    response.workers = listed;
    EACH_ELEMENT (const struct last_use, use, uses) {
        Brood__UnusedWorkers__Worker *worker = &workers[response.n_workers];
        brood__unused_workers__worker__init(worker);
        worker->name = (char *)use->name;
        MESSAGE_SET(worker, epoch, manager_assignment(eviction->manager, use->name)->epoch);
        MESSAGE_SET(worker, unused_ms, now_ms - MIN(now_ms, use->since_ms));
        MESSAGE_SET(worker, only_alarm, use->only_alarm);
        listed[response.n_workers++] = worker;
    }
    return json_encode_text(&response.base, NULL);
}

bool eviction_evict(struct eviction *eviction, const char *name, uint64_t epoch)
{
    const Brood__Assignment *assignment = manager_assignment(eviction->manager, name);
    if (assignment == NULL || assignment->epoch != epoch) return false;
    if (manager_falls_asleep(eviction->manager, name)) return true;
    if (!examine(&(struct last_use){.name = name}, eviction)) return false;
    eviction_protect(eviction, name, ASK_AGAIN_MS);
    return eviction->hooks.begin_sleep(name, eviction->hooks.data);
}

/* ------------------------------------------------------------------ memory */

void eviction_set_cgroup(struct eviction *eviction, const char *cgroup)
{
    eviction->cgroup = g_intern_string(cgroup);
}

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
    struct supply memory = resources_measure_memory(eviction->cgroup);
    if (memory.free >= machine_memory_margin(memory.total)) return;
    struct use_order *order = complete_order(eviction);
    struct use_query search = {NULL, use_order_count(order) / MEMORY_SHARE + 1, clock_boot_ms(),
                               examine, eviction};
    g_autoptr(GArray) uses = use_order_find(order, &search);
    if (uses->len == 0) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_ELEMENT (const struct last_use, use, uses)
        g_ptr_array_add(names, g_strdup(use->name));
    g_message("unused workers give way, because memory is short count=%u", names->len);
    EACH_POINTER (const char, name, names)
        eviction->hooks.begin_sleep(name, eviction->hooks.data);
    eviction_review_memory(eviction);
}

/* ------------------------------------------------------------------ opening and closing */

struct eviction *eviction_open(uv_loop_t *loop, const struct manager *manager,
                               const struct eviction_hooks *hooks)
{
    struct eviction *eviction = g_new(struct eviction, 1);
    *eviction = (struct eviction){.manager = manager, .hooks = *hooks};
    eviction->requests = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    eviction->named = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    eviction->order = use_order_new();
    deadline_open(&eviction->memory_review, loop, review_memory, eviction);
    return eviction;
}

void eviction_close(struct eviction *eviction)
{
    if (eviction == NULL) return;
    g_hash_table_unref(eviction->requests);
    g_hash_table_unref(eviction->named);
    use_order_free(eviction->order);
    deadline_close_and_free(&eviction->memory_review);
}
