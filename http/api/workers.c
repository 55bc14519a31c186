/* workers.c — /v1/services/{name}/workers/{key}: wake, call and delete a worker by its key. */
#include "http/api/workers.h"
#include "http/api/handlers.h"
#include "http/api/messages.h"
#include "http/forward.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "http/waiting.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/workers.h"

/* A wake-up is idempotent, so it is repeated if the leader does not respond within this time. */
#define WAKE_MS 2000
/* One call's wake-ups back off, because the worker may exit each time without reading the call. */
#define PAUSE_MIN_MS 20u
#define PAUSE_MAX_MS 1000u
#define WAKES_MAX 4 /* for one call; any further wake-up raises a problem */

/* ------------------------------------------------------------------ on the leader */

/* From here on, the request is about the child. */
static void name_worker(struct request *request)
{
    g_autofree char *name = worker_name(request->arguments[0], request->arguments[1]);
    request_set_name(request, name);
}

static void put_done(struct request *request, struct apply_result *result)
{
    bool is_async = request->number != 0;
    name_worker(request);
    if (!request->dry_run && !is_async) wait_for_name(request);
    else response_put_action(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, result);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    name_worker(request);
    wait_for_removal(request, result);
}

static void submit(struct request *request, bool removes, write_done done)
{
    if (!request_check_empty(request) || !wait_check(request)) return;
    Brood__WorkerRequest worker = BROOD__WORKER_REQUEST__INIT;
    worker.service = (char *)request->arguments[0];
    worker.key = (char *)request->arguments[1];
    if (removes) worker.kind = BROOD__WORKER_REQUEST__KIND__REMOVE;
    bool undelivered = false;
    if (!request_flag(request, "undelivered", &undelivered)) return;
    worker.has_undelivered = worker.undelivered = undelivered;
    Brood__Command *command = COMMAND(WORKER_REQUEST, .worker_request = &worker);
    /* Requests for a running worker, and those beyond a limit, are too frequent for the log. */
    struct apply_result tried;
    state_try(request_read_lock(request), command, &tried);
    request_read_unlock(request);
    if (tried.changed || removes) request_write(request, command, done);
    else if (tried.fault.code != FAULT_NONE) response_refusal(request, &tried);
    else done(request, &tried);
    apply_result_clear(&tried);
}

void workers_put(struct request *request)
{
    bool is_async = false;
    if (!request_flag(request, "async", &is_async)) return;
    request->number = is_async;
    submit(request, false, put_done);
}

void workers_delete(struct request *request)
{
    submit(request, true, delete_done);
}

/* ------------------------------------------------------------------ calls, on any server */

struct waking {
    struct request *request;
    char *name, *path;
    struct client_call *call;   /* the PUT in progress, or NULL */
    struct fault refusal;       /* by the leader */
    unsigned wakes;             /* PUTs that have succeeded */
    uint64_t sent_ms, pause_ms; /* the time of the last PUT, and from then until the next */
};

static void waking_free(void *data)
{
    struct waking *waking = data;
    if (waking->call != NULL) client_cancel(g_steal_pointer(&waking->call));
    g_free(waking->name);
    g_free(waking->path);
    g_free(waking);
}

/* After a success the worker's record changes, and after a server error the delivery tries again by
 * itself. */
static void wake_done(struct call_response *response, void *data)
{
    struct waking *waking = data;
    if (g_steal_pointer(&waking->call) == NULL) return;
    waking->wakes += response->status / 100 == 2;
    if (response->status / 100 != 4) return;
    for (enum fault_code code = FAULT_INVALID; code < FAULT_CODES; code++)
        if (call_failed_with(response, code))
            fault_set(&waking->refusal, code, "", "%s", response->error);
    if (waking->refusal.code != FAULT_NONE) messages_retry(waking->request);
}

static bool wake(struct request *request, const struct child_record *child, void *data,
                 struct fault *fault)
{
    struct waking *waking = data;
    if (child != NULL && child->state == BROOD__CHILD_STATE__FAILED)
        return fault_set(fault, FAULT_CONFLICT, "", "the worker has failed: %s", child->reason);
    if (child != NULL) return true;
    if (waking->refusal.code != FAULT_NONE) {
        *fault = waking->refusal;
        return false;
    }
    uint64_t now_ms = http_thread_now_ms(request->thread);
    if (waking->call != NULL || now_ms < waking->sent_ms + waking->pause_ms) return true;
    g_autofree char *path =
        g_strconcat(waking->path, waking->wakes >= WAKES_MAX ? "&undelivered" : "", NULL);
    waking->call = forward_side_request(request, (struct call_request){.method = "PUT",
                                                                       .path = path,
                                                                       .timeout_ms = WAKE_MS,
                                                                       .data = waking,
                                                                       .done = wake_done});
    if (waking->call == NULL) return true; /* there is no leader */
    waking->sent_ms = now_ms;
    waking->pause_ms = CLAMP(2 * waking->pause_ms, PAUSE_MIN_MS, PAUSE_MAX_MS);
    return true;
}

void workers_deliver(struct request *request, bool call, const char *service, const char *key)
{
    struct fault fault;
    g_autofree char *name = worker_name(service, key);
    const struct state *state = request_read_lock(request);
    const struct service_record *record = state_service(state, service);
    bool is_valid =
        name_check(service, "/name", &fault) && worker_key_check(key, &fault) &&
        worker_check_name(state, name, key, &fault) &&
        (record == NULL || record->spec->channel || state_child(state, name) != NULL ||
         fault_set(&fault, FAULT_CONFLICT, "", "the service '%s' has no channel", service));
    request_read_unlock(request);
    if (!is_valid) {
        response_fault(request, &fault);
        return;
    }
    g_autofree char *escaped = g_uri_escape_string(key, NULL, false);
    struct waking *waking = g_new0(struct waking, 1);
    waking->request = request;
    waking->name = g_steal_pointer(&name);
    waking->path = g_strconcat("/v1/services/", service, "/workers/", escaped, "?async", NULL);
    messages_deliver(
        request, call,
        &(struct message_target){
            .name = waking->name, .wake = wake, .data = waking, .free_data = waking_free});
}

void workers_call(struct request *request)
{
    if (request_flag(request, "stale", &request->stale))
        workers_deliver(request, true, request->arguments[0], request->arguments[1]);
}
