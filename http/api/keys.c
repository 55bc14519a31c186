/* keys.c — lists and looks up the keys of an on-demand service, without waking their workers. */
#include "raft_fsm/store/keys.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/removed_workloads.h"

/* The scope is checked again, because the service may have been created since auth_enter checked
 * it. */
static bool check_service(const struct request *request, const struct state *state,
                          struct fault *fault)
{
    const char *name = request->arguments[0];
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL) return state_no_workload(state, name, fault);
    if (workload->wanted->count != COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has no keys: its count is not 'on_demand'", name);
    return access_service(request->caller.rules, (Brood__Rule__Right)request->route->right,
                          workload, fault);
}

struct child_record *keys_find(const struct request *request, const struct state *state,
                               struct fault *fault)
{
    const char *service = request->arguments[0], *key = request->arguments[1];
    if (!key_check_requested(key, fault)) return NULL;
    if (!check_service(request, state, fault)) return NULL;
    g_autofree char *name = key_name(service, key);
    g_autoptr(child_scope) worker = state_child_or_sleeper(state, name);
    if (worker != NULL && !worker->removing && g_strcmp0(child_key(worker), key) == 0)
        return g_steal_pointer(&worker);
    fault_set(fault, FAULT_NOT_FOUND, "", "key '%s/%s' not found", service, key);
    return NULL;
}

void keys_get(struct request *request)
{
    struct fault fault;
    char *text = NULL;
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) worker = keys_find(request, state, &fault);
    if (worker != NULL) text = render_worker(state, worker);
    request_read_unlock(request);
    if (text == NULL) response_fault(request, &fault);
    else response_json(request, MHD_HTTP_OK, text);
}

/* Keys per hold of the read lock. */
#define BATCH_KEYS 200
/* Keys per request, however few of them match. */
#define SEARCHED_KEYS_MAX 200000

/* Returns false if the page is full. */
static bool add_batch(struct list *list, const struct state *state, const GPtrArray *workers,
                      const char *part)
{
    EACH_POINTER (const struct child_record, worker, workers) {
        if (worker->removing || child_key(worker) == NULL) continue;
        if (!key_name_contains(worker->name, part)) continue;
        if (!list_has_capacity(list)) return false;
        list_add(list, worker->name, render_worker(state, worker));
    }
    return true;
}

/* Returns the next kept keys of a removed service, or NULL if there is no such service. Advances
 * `list->after` as state_service_search does. */
static GPtrArray *read_removed(const struct request *request, const struct state *state,
                               struct list *list)
{
    GPtrArray *workers = state_removed_page(state, request->caller.rules, BROOD__RULE__RIGHT__READ,
                                            request->arguments[0], list->after, BATCH_KEYS);
    const struct child_record *last = NULL;
    if (workers != NULL && workers->len == BATCH_KEYS) last = workers->pdata[BATCH_KEYS - 1];
    list_advance(list, last != NULL ? last->name : NULL);
    return workers;
}

static bool list_next(struct request *request)
{
    struct fault fault;
    struct list *list = request->data;
    const char *part = request_parameter(request, "q") ?: "";
    bool may_be_removed = false;
    if (!request_flag(request, "removed", &may_be_removed)) return false;
    const struct state *state = request_read_lock_again(request);
    g_autoptr(GPtrArray) workers = NULL;
    if (check_service(request, state, &fault))
        workers =
            state_service_search(state, request->arguments[0], part, &list->after, BATCH_KEYS);
    else if (may_be_removed) workers = read_removed(request, state, list);
    bool has_room = workers != NULL && add_batch(list, state, workers, part);
    request_read_unlock(request);
    if (workers == NULL) response_fault(request, &fault);
    if (!has_room || list->after == NULL) return false;
    list->examined += BATCH_KEYS;
    if (list->examined < SEARCHED_KEYS_MAX) return true;
    list_end_early(list);
    return false;
}

void keys_list(struct request *request)
{
    list_run(request, list_next);
}
