/* keys_copy.c — the leader sends itself the request for each single key, with the caller's
 * credentials. So every key passes the same checks as if it were copied alone. */
#include "http/api/objects/keys_copy.h"
#include "http/auth/auth.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/removed_workloads.h"

#define BATCH_KEYS 100
#define BATCH_MS 5000     /* no further key is begun after that, so that the client sees progress */
#define PARALLEL_KEYS 3   /* below a caller's share of the transfers */
#define PAUSE_MS 200      /* before a key is tried again that the server was too busy for */
#define OVERLOAD_MS 60000 /* for how long that is done */

struct item {
    struct batch *batch;
    char *key;
    struct client_call *call; /* in ITEM_SENT */
    enum { ITEM_WAITING, ITEM_SENT, ITEM_POSTPONED, ITEM_DONE } state;
    uint64_t retry_ms; /* in ITEM_POSTPONED */
};

struct batch {
    struct request *request;
    char *query; /* what each key's request gets besides `from` */
    uint64_t begun_ms;
    bool has_more; /* keys after these */
    size_t count;
    struct item items[BATCH_KEYS];
    Brood__KeysCopied *outcome;
};

static void batch_free(void *data)
{
    struct batch *batch = data;
    EACH_IN (struct item, item, batch->items, batch->count) {
        if (item->call != NULL) client_cancel(g_steal_pointer(&item->call));
        g_free(item->key);
    }
    message_free(batch->outcome);
    g_free(batch->query);
    g_free(batch);
}

static void record_refusal(struct item *item, const char *code, const char *detail)
{
    Brood__KeysCopied__Refusal *refusal = message_new(&brood__keys_copied__refusal__descriptor);
    refusal->key = g_strdup(item->key);
    refusal->code = g_strdup(code);
    refusal->detail = g_strdup(detail);
    MESSAGE_APPEND(item->batch->outcome, refused, refusal);
}

static void advance(struct request *request);

static void on_copied(struct call_response *response, void *data)
{
    struct item *item = data;
    if (g_steal_pointer(&item->call) == NULL) return; /* it was cancelled */
    struct request *request = item->batch->request;
    if (request->wait.woken == NULL) return; /* it has been aborted */
    uint64_t now_ms = http_thread_now_ms(request->thread);
    item->state = ITEM_DONE;
    if (response->error == NULL) {
        item->batch->outcome->copied += 1;
    } else if (response->retry_after_ms != 0 && now_ms < item->batch->begun_ms + OVERLOAD_MS) {
        item->state = ITEM_POSTPONED;
        item->retry_ms = now_ms + PAUSE_MS;
    } else {
        record_refusal(item, response->problem.code ?: fault_code_name(FAULT_UNKNOWN_OUTCOME),
                       response->error);
    }
    request_stop_waiting(request);
    advance(request);
}

static char *escaped_name(const char *service, const char *key)
{
    g_autofree char *name = key_name(service, key);
    return g_uri_escape_string(name, NULL, false);
}

static void send_item(struct item *item)
{
    struct request *request = item->batch->request;
    g_autofree char *target = escaped_name(request->arguments[0], item->key);
    g_autofree char *source = escaped_name(request_parameter(request, "from"), item->key);
    g_autofree char *path =
        g_strconcat("/v1/children/", target, "/files?from=", source, item->batch->query, NULL);
    item->call = forward_side_request(request, (struct call_request){.method = "PUT",
                                                                     .path = path,
                                                                     .timeout_ms = LIMIT_FETCH_MS,
                                                                     .data = item,
                                                                     .done = on_copied});
    item->state = item->call != NULL ? ITEM_SENT : ITEM_DONE;
    if (item->call == NULL)
        record_refusal(item, fault_code_name(FAULT_NO_LEADER), "no leader is known");
}

/* The keys are begun in order, so those that are still waiting follow all others. */
static void respond(struct request *request)
{
    struct batch *batch = request->data;
    size_t done = 0;
    while (done < batch->count && batch->items[done].state == ITEM_DONE)
        done++;
    if (done < batch->count || batch->has_more)
        batch->outcome->next_cursor = g_strdup(batch->items[done - 1].key);
    response_message(request, MHD_HTTP_OK, &batch->outcome->base);
}

static void advance(struct request *request)
{
    struct batch *batch = request->data;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    if (request->disconnected) {
        response_problem(request, FAULT_UNKNOWN_OUTCOME, "", "the client has left");
        return;
    }
    size_t open = 0;
    EACH_IN (struct item, item, batch->items, batch->count) {
        bool may_begin = open < PARALLEL_KEYS && now_ms < batch->begun_ms + BATCH_MS;
        if (item->state == ITEM_WAITING && !may_begin) break;
        if (item->state == ITEM_WAITING ||
            (item->state == ITEM_POSTPONED && now_ms >= item->retry_ms))
            send_item(item);
        open += item->state != ITEM_DONE;
    }
    if (open == 0) respond(request);
    else request_pause(request, PAUSE_MS, advance);
}

/* References to the next keys of the source; NULL with a fault. */
static GPtrArray *find_keys(const struct request *request, const struct state *state,
                            Brood__KeysCopied *outcome, struct fault *fault)
{
    const Brood__Rule__Right right = BROOD__RULE__RIGHT__OPERATE;
    const char *source = request_parameter(request, "from");
    const char *cursor = request_parameter(request, "cursor");
    g_autofree char *after = cursor != NULL ? key_name(source, cursor) : NULL;
    const struct workload *service = state_service(state, source);
    if (service != NULL && service->wanted->count == COUNT_ON_DEMAND) {
        if (!access_service(request->caller.rules, right, service, fault)) return NULL;
        outcome->source_runs = !service->stopped;
        return state_service_page(state, source, after, BATCH_KEYS);
    }
    GPtrArray *keys =
        state_removed_page(state, request->caller.rules, right, source, after, BATCH_KEYS);
    if (keys == NULL)
        fault_set(fault, FAULT_NOT_FOUND, "/from",
                  "'%s' is not an on-demand service, and no keys are kept under that name; to copy "
                  "to one key, name it as '%s/KEY'",
                  source, request->arguments[0]);
    return keys;
}

/* Returns false after responding with a problem. */
static bool read_query(struct request *request, char **query)
{
    static const char *const parameters[] = {"version", "parameters", "wait"};
    static const char *const headers[] = {"If-Match", "If-None-Match", "Idempotency-Key"};
    for (size_t i = 0; i < G_N_ELEMENTS(parameters); i++) {
        g_autofree char *field = g_strconcat("/", parameters[i], NULL);
        if (request_parameter(request, parameters[i]) != NULL)
            return response_problem(request, FAULT_INVALID, field,
                                    "'%s' applies only to a single child or key", parameters[i]);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(headers); i++)
        if (request_header(request, headers[i]) != NULL)
            return response_problem(request, FAULT_INVALID, "",
                                    "%s applies only to a single child or key", headers[i]);
    if (g_str_equal(request_parameter(request, "from"), request->arguments[0]))
        return response_problem(request, FAULT_INVALID, "/from",
                                "a service cannot be copied to itself");
    bool replaces = false, abandons_data = false;
    if (!request_flag(request, "replace", &replaces)) return false;
    if (!request_flag(request, "abandon_data", &abandons_data)) return false;
    *query = g_strconcat(replaces ? "&replace" : "", abandons_data ? "&abandon_data" : "",
                         request->dry_run ? "&dry_run" : "", NULL);
    return true;
}

bool keys_copy_is_meant(struct request *request)
{
    const struct workload *service =
        state_service(request_read_lock(request), request->arguments[0]);
    bool has_keys = service != NULL && service->wanted->count == COUNT_ON_DEMAND;
    request_read_unlock(request);
    return has_keys && request_parameter(request, "from") != NULL;
}

void keys_copy(struct request *request)
{
    struct batch *batch = g_new0(struct batch, 1);
    batch->request = request;
    batch->outcome = message_new(&brood__keys_copied__descriptor);
    batch->begun_ms = http_thread_now_ms(request->thread);
    request_set_data(request, batch, batch_free);
    if (!read_query(request, &batch->query)) return;
    struct fault fault;
    g_autoptr(GPtrArray) keys =
        find_keys(request, request_read_lock(request), batch->outcome, &fault);
    request_read_unlock(request);
    if (keys == NULL) {
        auth_refuse(request, &fault);
        return;
    }
    EACH_POINTER (const struct child_record, key, keys)
        if (key->is_worker)
            batch->items[batch->count++] =
                (struct item){batch, g_strdup(key_name_key(key->name)),
                              .state = key->removing ? ITEM_DONE : ITEM_WAITING};
    batch->has_more = keys->len == BATCH_KEYS && batch->count > 0;
    advance(request);
}
