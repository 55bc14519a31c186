#include "http/handling/request_flow.h"

#include "http/auth/auth.h"
#include "http/auth/sender.h"
#include "http/core/admission.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/batch_sender.h"
#include "http/forward/forward.h"
#include "http/handling/reading.h"
#include "http/handling/request_write.h"
#include "lib/httpd/connections.h"
#include "raft_fsm/views/selection.h"

#include <string.h>

/* A body that is too large is read to its end and dropped, so that the client receives the response
 * rather than a reset; but not for ever. */
#define BODY_DROPPED_MAX ((size_t)32 * 1024 * 1024)

/* ------------------------------------------------------------------ opening */

/* A request is too large for glibc's per-thread cache, and such an allocation also empties its
 * lists of small blocks. So each thread keeps one; all have room for at least a usual target. */
#define USUAL_TARGET_BYTES 96
static GPrivate spare_request = G_PRIVATE_INIT(g_free);

static struct request *request_new(size_t target_size)
{
    struct request *spare = g_private_get(&spare_request);
    if (spare == NULL || target_size > USUAL_TARGET_BYTES)
        return g_malloc0(sizeof *spare + 2 * MAX(target_size, USUAL_TARGET_BYTES));
    g_private_set(&spare_request, NULL);
    return memset(spare, 0, sizeof *spare);
}

static struct request *add_request(struct http_thread *thread, const char *uri,
                                   struct MHD_Connection *connection)
{
    size_t size = strlen(uri) + 1;
    struct request *request = request_new(size);

    request->thread = thread;
    request->connection = connection;
    request->started_ns = uv_hrtime();
    request->raw = request->parsed + size;
    memcpy(request->parsed, uri, size);
    memcpy(request->raw, uri, size);
    request->wait.waiter.data = request;
    request->dispatch = request_dispatch;
    request->next = thread->requests;
    if (request->next != NULL) request->next->previous = request;
    thread->requests = request;
    return request;
}

void *request_open(void *cls, const char *uri, struct MHD_Connection *connection)
{
    struct http_thread *thread = cls;
    struct request *request = add_request(thread, uri, connection);
    struct http_connection *known = connections_find(connection);
    known->request = request;
    known->is_provisional = true;
    thread->open_count++;
    return request;
}

static void set_id(struct request *request)
{
    static const char digits[] = "0123456789abcdef";
    struct http_thread *thread = request->thread;
    const char *given = request_header(request, "X-Request-Id");
    char *out = request->id;

    if (given != NULL && *given != '\0' && strlen(given) < sizeof request->id &&
        strspn(given, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "._-") == strlen(given)) {
        g_strlcpy(request->id, given, sizeof request->id);
        return;
    }
    memcpy(out, thread->request_prefix, thread->request_prefix_size);
    out += thread->request_prefix_size;
    thread->request_count++;
    for (int shift = 36; shift >= 0; shift -= 4)
        *out++ = digits[(thread->request_count >> shift) & 15];
    *out = '\0';
}

/* Finds the route; also reports every fault that can be detected from the headers. */
static bool find_route(struct request *request, const char *method, struct fault *fault,
                       char allow[64])
{
    const struct route_list *routes = request->thread->server->routes;
    request->method = http_method_from_name(method);
    request->head = strcmp(method, "HEAD") == 0;
    if (!sender_check(request, fault)) return false;
    if (!target_parse(request->parsed, &request->target, fault)) return false;
    switch (routes_find(routes, request->method, &request->target, &request->route,
                        request->arguments, allow)) {
    case ROUTE_UNKNOWN:
        return route_advice_not_found(routes, &request->target, request->raw, fault);
    case ROUTE_WRONG_METHOD:
        return route_advice_not_allowed(routes, &request->target, method, allow, fault);
    case ROUTE_FOUND: request->goal = request->route->goal; break;
    }
    if (!request_check_body_headers(request, fault)) return false;
    if (!target_check_known(&request->target, routes_common_parameters(request->route),
                            request->route->parameters, fault)) {
        return false;
    }
    return target_flag(&request->target, "pretty", &request->pretty, fault);
}

static void refuse(struct request *request, const struct fault *fault)
{
    request->upload.refused = true;
    response_fault(request, fault);
}

static void route_and_authenticate(struct request *request, const char *method)
{
    struct fault fault = {.code = FAULT_NONE};
    char allow[64] = "";

    set_id(request);
    if (find_route(request, method, &fault, allow)) {
        auth_enter(request);
    } else {
        auth_refuse(request, &fault);
        if (allow[0] != '\0')
            MHD_add_response_header(request->response.handle, MHD_HTTP_HEADER_ALLOW, allow);
    }
}

static void open_sink(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    if (request->route->receive == NULL) return;
    if (!request->route->receive(request, &fault)) refuse(request, &fault);
    else if (request->response.handle != NULL) request->upload.refused = true;
}

/* ------------------------------------------------------------------ body and handler */

static void receive_body(struct request *request, const char *bytes, size_t size)
{
    struct fault fault = {.code = FAULT_NONE};

    if (request->upload.refused) {
        request->upload.dropped_bytes += size;
        return;
    }
    if (request->upload.sink != NULL) {
        request->upload.sink(request, bytes, size);
        return;
    }
    if ((request->body == NULL ? 0 : request->body->len) + size > request->upload.max_bytes) {
        fault_set(&fault, FAULT_TOO_LARGE, "", "the request body exceeds the limit of %zu bytes",
                  request->upload.max_bytes);
        refuse(request, &fault);
        return;
    }
    if (request->body == NULL) request->body = g_string_sized_new(size);
    g_string_append_len(request->body, bytes, (gssize)size);
}

/* False after responding with a problem. */
static bool admit_write(struct request *request)
{
    if (!request_flag(request, "dry_run", &request->dry_run)) return false;
    if (!request_flag(request, "redirect", &request->redirect)) return false;
    /* The key comes first: a client that is still connected after `taken_index` was read has not
     * repeated the request at any earlier index. */
    struct fault fault = {.code = FAULT_NONE};
    if (!request_read_idempotency_key(request, &fault)) return response_fault(request, &fault);
    if (!connections_is_disconnected(request->connection)) return true;
    /* This server or the network may have stalled for so long that the client gave up, repeated the
     * write elsewhere, and has undone it since. */
    return response_problem(request, FAULT_UNAVAILABLE, "",
                            "the request was not executed: the client closed the connection before "
                            "the request was read");
}

/* Logs and the like must be readable without a quorum, so a failure is ignored. */
static void on_caught_up(struct request *request, struct operation *operation)
{
    (void)operation;
    request->route->handle(request);
}

/* The client may just have created through another server what it now asks for. */
static void handle_here(struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);
    bool follows = status->leader_id != 0 && !status->leads;
    if (request->route->right == RIGHT_READ && follows && !request->thread->read_probe.is_behind)
        request_barrier(request, on_caught_up);
    else request->route->handle(request);
}

void request_dispatch(struct request *request)
{
    const struct route *route = request->route;
    request->phase = REQUEST_HANDLING;
    request->caller.audited = false; /* an earlier attempt to forward it may have failed */
    if (request->method != HTTP_GET && !auth_check_again(request)) return; /* a body takes time */
    if (request->thread->closing) {
        response_problem(request, FAULT_UNAVAILABLE, "", "the server is stopping");
    } else if (route->where == HERE && route->interest == NULL) {
        handle_here(request);
    } else if (request->method == HTTP_GET) {
        reading_begin(request);
    } else if (admit_write(request)) {
        if (!forward_unless_leader(request)) route->handle(request);
    }
}

static enum MHD_Result queue_response(struct request *request)
{
    if (request->head && request->response.streaming) response_omit_stream(request);
    bool has_text = request->response.text != NULL && *request->response.text != '\0';
    if (has_text && !request->head)
        tls_connection_begin_response(connections_find(request->connection)->tls);
    enum MHD_Result queued =
        MHD_queue_response(request->connection, request->response.status, request->response.handle);
    MHD_destroy_response(request->response.handle);
    request->response.handle = NULL;
    request->response.text = NULL;
    request->phase = REQUEST_HANDLING;
    return queued;
}

/* Before the body has arrived: can the refusal be sent without reading the body? */
static bool may_refuse_before_body(const struct request *request)
{
    const char *length = request_header(request, "Content-Length");
    return request->upload.refused &&
           (request_header(request, "Expect") != NULL ||
            (length != NULL && g_ascii_strtoull(length, NULL, 10) > BODY_DROPPED_MAX));
}

static bool may_linger(const struct request *request)
{
    return http_driver_may_linger(request->thread->driver) &&
           http_thread_now_ms(request->thread) < request->suspension.linger_until_ms;
}

/* libmicrohttpd repeats this call if authentication has suspended the request. */
static enum MHD_Result handle_headers(struct request *request, const char *method)
{
    if (request->phase == REQUEST_NEW) {
        request->phase = REQUEST_AUTHENTICATING;
        route_and_authenticate(request, method);
    }
    if (request->response.handle == NULL) admission_enter(request);
    request->upload.refused = request->response.handle != NULL;
    if (!request->upload.refused && !request->caller.admitted) {
        request_suspend(request);
        return MHD_YES;
    }
    request->phase = REQUEST_RECEIVING;
    if (!request->upload.refused) open_sink(request);
    if (may_refuse_before_body(request)) return queue_response(request);
    return MHD_YES;
}

enum MHD_Result request_handle(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *upload,
                               size_t *upload_size, void **state)
{
    struct request *request = *state;
    (void)cls;
    (void)connection;
    (void)url;
    (void)version;

    if (request->response.status == MHD_HTTP_SWITCHING_PROTOCOLS)
        return MHD_NO; /* the session is over */
    if (request->phase < REQUEST_RECEIVING) return handle_headers(request, method);
    if (request->upload.sink != NULL && request->phase != REQUEST_HANDLING &&
        request->thread->closing)
        return MHD_NO; /* no response can be sent in the middle of a body */
    if (*upload_size > 0) {
        receive_body(request, upload, *upload_size);
        *upload_size = 0;
        return request->upload.dropped_bytes > BODY_DROPPED_MAX ? MHD_NO : MHD_YES;
    }
    if (request->upload.sink != NULL && request->phase != REQUEST_HANDLING) {
        request->phase = REQUEST_HANDLING;
        request->upload.sink(request, NULL, 0);
    }
    if (request->phase != REQUEST_HANDLING && !request->upload.refused) {
        request->phase = REQUEST_HANDLING;
        request_run(request, request_dispatch);
    }
    if (request->response.handle != NULL) return queue_response(request);
    if (may_linger(request)) request_set_suspended(request, true, true);
    else request_suspend(request);
    return MHD_YES;
}

/* ------------------------------------------------------------------ members of a batch */

struct request *request_new_member(struct request *carrier, const struct batch_item *item)
{
    struct request *request = add_request(carrier->thread, item->target, carrier->connection);
    request->batch.carrier = carrier;
    request->batch.item = item;
    request->suspension.active = true; /* until it is freed */
    if (*item->body != '\0') request->body = g_string_new(item->body);
    return request;
}

static bool check_member(struct request *request, struct fault *fault)
{
    char allow[64] = "";
    if (!find_route(request, request->batch.item->start, fault, allow)) return false;
    /* Unless it is marked as forwarded, it would have the rights of the carrier's sender. */
    if (request->forwarded && batch_accepts(request)) return true;
    return fault_set(fault, FAULT_INVALID, "", "this request is not allowed in a batch");
}

void request_start_member(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    set_id(request);
    if (check_member(request, &fault)) auth_enter(request);
    else auth_refuse(request, &fault);
    if (request->response.handle == NULL) admission_enter(request);
    if (request->response.handle != NULL || request->caller.denial != NULL) return;
    if (!request->caller.admitted) { /* the follower sends it again */
        request_stop_waiting(request);
        response_problem(request, FAULT_NO_LEADER, "", "the leader does not know the token yet");
        return;
    }
    request->phase = REQUEST_HANDLING;
    request_run(request, request_dispatch);
}

/* ------------------------------------------------------------------ ending */

void request_abort(struct request *request)
{
    /* A pending write may yet be applied, and one that waits for its child already was. */
    bool is_waiting = request->wait.operation != NULL || request->wait.call != NULL ||
                      request->wait.woken != NULL || request->wait.cancel != NULL ||
                      request->batch.outgoing != NULL || request->batch.on_member_response != NULL;
    bool unknown = is_waiting && request->phase == REQUEST_HANDLING &&
                   request->method != HTTP_GET &&
                   (!request->route->delivers || request->maybe_delivered > 0);

    request_stop_waiting(request);
    if (request->response.streaming) {
        request_resume(request);
    } else if (request->suspension.active && request->response.handle == NULL) {
        response_problem(
            request, unknown ? FAULT_UNKNOWN_OUTCOME : FAULT_UNAVAILABLE, "",
            unknown ? "the server is stopping; the request may or may not have taken effect"
                    : "the server is stopping");
    }
}

bool request_disconnected(void *data)
{
    struct request *request = data;
    if (request->phase != REQUEST_HANDLING) return false;
    if (!request->suspension.active) return true;
    /* A stream or a proxied request ends. A blocking query gets the current state, because the
     * client may only have half-closed. A pending operation finishes by itself. */
    request->disconnected = true;
    if (request->response.status == MHD_HTTP_SWITCHING_PROTOCOLS) request_stop_waiting(request);
    if (request->response.streaming) {
        request_resume(request);
        return true;
    }
    if (admission_drop(request)) return true;
    if ((request->wait.call != NULL && request->method == HTTP_GET) ||
        request->wait.cancel != NULL) {
        request_stop_waiting(request);
        response_problem(request, FAULT_UNAVAILABLE, "", "the client has disconnected");
    } else if (request->wait.woken != NULL) {
        waiters_remove(request->thread->waiters, &request->wait.waiter);
        request_wake(request, WAKE_TIME);
    }
    return true;
}

void request_completed(void *cls, struct MHD_Connection *connection, void **state,
                       enum MHD_RequestTerminationCode why)
{
    struct request *request = *state;
    struct http_thread *thread = cls;
    (void)why;

    if (request == NULL) return;
    *state = NULL;
    connections_find(connection)->request = NULL;
    request_set_suspended(request, false, false);
    thread->open_count--;
    tls_connection_end_response(connections_find(connection)->tls);
    request_free(request);
}

void request_free(struct request *request)
{
    struct http_thread *thread = request->thread;
    request_stop_waiting(request);
    if (request->response.status != 0) {
        request_counts_add(
            &thread->counts, thread->server->routes, request->route, request->response.status,
            request->waited ? UINT64_MAX : (uv_hrtime() - request->started_ns) / 1000);
    }
    request_clear_data(request);
    if (request->response.handle != NULL) MHD_destroy_response(request->response.handle);
    if (request->body != NULL) g_string_free(request->body, TRUE);
    request_release_share(request);
    auth_leave(request);
    g_free(request->owned_name);
    selection_free(request->about);
    slices_clear(&request->slices);
    sharing_leave(request);
    if (request->next != NULL) request->next->previous = request->previous;
    if (request->previous != NULL) request->previous->next = request->next;
    else thread->requests = request->next;
    g_private_replace(&spare_request, request);
}
