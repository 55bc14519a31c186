#include "http/request.h"
#include "lib/base/message.h"
#include "raft_fsm/commands/directory_rights.h"
#include "raft_fsm/commands/permissions.h"

#include "http/auth/sender.h"
#include "http/batch_sender.h"
#include "http/forward.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/response.h"
#include "http/waiting.h"
#include "lib/httpd/connections.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/selection.h"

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
    request->waiter.data = request;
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

const char *request_header(const struct request *request, const char *name)
{
    if (request->item != NULL) return batch_item_header(request->item, name);
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

const char *request_parameter(const struct request *request, const char *name)
{
    return target_parameter(&request->target, name);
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

/* The default type of curl -d, treated as JSON for convenience. A cross-site form cannot exploit
 * that: its Origin is refused. */
#define CURL_DEFAULT_TYPE "application/x-www-form-urlencoded"

static bool is_type(const char *header, const char *type)
{
    size_t size = strcspn(header, "; \t");
    return size == strlen(type) && g_ascii_strncasecmp(header, type, size) == 0;
}

/* RFC 9512 lists the other two as deprecated names that are still in use. */
static bool is_yaml(const char *type)
{
    return type != NULL && (is_type(type, "application/yaml") ||
                            is_type(type, "application/x-yaml") || is_type(type, "text/yaml"));
}

static bool check_body_headers(struct request *request, struct fault *fault)
{
    const char *length = request_header(request, "Content-Length");
    const char *type = request_header(request, "Content-Type");
    bool has_body = request_header(request, "Transfer-Encoding") != NULL ||
                    (length != NULL && strspn(length, "0") != strlen(length));

    if (!has_body || request->route == NULL || request->route->receive != NULL) return true;
    if (length != NULL && g_ascii_strtoull(length, NULL, 10) > request->body_max) {
        return fault_set(fault, FAULT_TOO_LARGE, "",
                         "the request body exceeds the limit of %zu bytes", request->body_max);
    }
    if (request->route->takes_bytes) return true;
    if (type != NULL && request->method == HTTP_PATCH &&
        is_type(type, "application/merge-patch+json"))
        return true;
    if (type != NULL && !is_type(type, "application/json") && !is_type(type, CURL_DEFAULT_TYPE) &&
        !(request->route->takes_yaml && is_yaml(type))) {
        return fault_set(fault, FAULT_UNSUPPORTED, "",
                         "the content type must be application/json (or application/yaml for a "
                         "manifest or spec), not '%s'",
                         type);
    }
    return true;
}

/* Finds the route; also reports every fault that can be detected from the headers. */
static bool find_route(struct request *request, const char *method, struct fault *fault,
                       char allow[64])
{
    request->method = http_method_from_name(method);
    request->head = strcmp(method, "HEAD") == 0;
    if (!sender_check(request, fault)) return false;
    if (!target_parse(request->parsed, &request->target, fault)) return false;
    switch (routes_find(request->method, &request->target, &request->route, request->arguments,
                        allow)) {
    case ROUTE_UNKNOWN:
        return fault_set(fault, FAULT_NOT_FOUND, "", "route '%.100s' not found; " ROUTES_ADVICE,
                         request->raw);
    case ROUTE_WRONG_METHOD:
        return fault_set(fault, FAULT_NOT_ALLOWED, "", "%s is not allowed here; use %s", method,
                         allow);
    case ROUTE_FOUND: break;
    }
    request->body_max = request->route->body_max != 0 ? request->route->body_max : LIMIT_BODY_BYTES;
    /* YAML takes several times the memory and time of JSON, and even a reader may send it. */
    if (is_yaml(request_header(request, "Content-Type")))
        request->body_max = MIN(request->body_max, LIMIT_BODY_BYTES);
    if (!check_body_headers(request, fault)) return false;
    if (!target_check_known(&request->target, routes_common_parameters(request->route),
                            request->route->parameters, fault)) {
        return false;
    }
    return target_flag(&request->target, "pretty", &request->pretty, fault);
}

static void refuse(struct request *request, const struct fault *fault)
{
    request->refused = true;
    response_fault(request, fault);
}

static void examine(struct request *request, const char *method)
{
    struct fault fault = {.code = FAULT_NONE};
    char allow[64] = "";

    set_id(request);
    if (find_route(request, method, &fault, allow)) {
        gate_enter(request);
    } else {
        gate_refuse(request, &fault);
        if (allow[0] != '\0')
            MHD_add_response_header(request->response, MHD_HTTP_HEADER_ALLOW, allow);
    }
}

static void open_sink(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    if (request->route->receive != NULL && !request->route->receive(request, &fault))
        refuse(request, &fault);
}

/* ------------------------------------------------------------------ body and handler */

static void receive_body(struct request *request, const char *bytes, size_t size)
{
    struct fault fault = {.code = FAULT_NONE};

    if (request->refused) {
        request->body_dropped += size;
        return;
    }
    if (request->sink != NULL) {
        request->sink(request, bytes, size);
        return;
    }
    if ((request->body == NULL ? 0 : request->body->len) + size > request->body_max) {
        fault_set(&fault, FAULT_TOO_LARGE, "", "the request body exceeds the limit of %zu bytes",
                  request->body_max);
        refuse(request, &fault);
        return;
    }
    if (request->body == NULL) request->body = g_string_sized_new(size);
    g_string_append_len(request->body, bytes, (gssize)size);
}

bool request_read_idempotency_key(struct request *request, struct fault *fault)
{
    const char *key =
        request->method == HTTP_POST ? request_header(request, "Idempotency-Key") : NULL;
    const char *taken = request->forwarded ? request_header(request, FORWARD_TAKEN_HEADER) : NULL;

    if (key == NULL) return true;
    if (*key == '\0' || strlen(key) > LIMIT_IDEMPOTENCY_KEY_BYTES || !g_str_is_ascii(key)) {
        return fault_set(fault, FAULT_INVALID, "",
                         "Idempotency-Key must be 1 to %d ASCII characters",
                         LIMIT_IDEMPOTENCY_KEY_BYTES);
    }
    if (taken != NULL) request->taken_revision = g_ascii_strtoull(taken, NULL, 10);
    else if (request->idempotency_key == NULL) /* else it waited here for the next leader */
        request->taken_revision = request_revision(request);
    request->idempotency_key = key;
    return true;
}

/* False after responding with a problem. */
static bool admit_write(struct request *request)
{
    if (!request_flag(request, "dry_run", &request->dry_run)) return false;
    if (!request_flag(request, "redirect", &request->redirect)) return false;
    /* The key comes first: a client that is still connected after `taken_revision` was read has not
     * repeated the request at any earlier revision. */
    struct fault fault = {.code = FAULT_NONE};
    if (!request_read_idempotency_key(request, &fault)) return response_fault(request, &fault);
    if (!connections_is_disconnected(request->connection)) return true;
    /* This server or the network may have stalled for so long that the client gave up, repeated the
     * write elsewhere, and has undone it since. */
    return response_problem(request, FAULT_UNAVAILABLE, "",
                            "the request was not executed: the client closed the connection before "
                            "the request was read");
}

void request_dispatch(struct request *request)
{
    const struct route *route = request->route;
    request->begun = true;
    request->caller.audited = false; /* an earlier attempt to forward it may have failed */
    if (request->method != HTTP_GET && !gate_check_again(request)) return; /* a body takes time */
    if (request->thread->closing) {
        response_problem(request, FAULT_UNAVAILABLE, "", "the server is stopping");
    } else if (route->where == HERE && route->interest == NULL) {
        route->handle(request);
    } else if (request->method == HTTP_GET) {
        reading_begin(request);
    } else if (admit_write(request)) {
        if (!forward_unless_leader(request)) route->handle(request);
    }
}

static enum MHD_Result queue(struct request *request)
{
    if (request->head && request->streaming) response_omit_stream(request);
    bool has_text = request->response_text != NULL && *request->response_text != '\0';
    if (has_text && !request->head)
        tls_connection_begin_response(connections_find(request->connection)->tls);
    enum MHD_Result queued =
        MHD_queue_response(request->connection, request->status, request->response);
    MHD_destroy_response(request->response);
    request->response = NULL;
    request->response_text = NULL;
    request->begun = true;
    return queued;
}

/* Before the body has arrived: can the refusal be sent without reading the body? */
static bool refuse_at_once(const struct request *request)
{
    const char *length = request_header(request, "Content-Length");
    return request->refused &&
           (request_header(request, "Expect") != NULL ||
            (length != NULL && g_ascii_strtoull(length, NULL, 10) > BODY_DROPPED_MAX));
}

static void set_suspended(struct request *request, bool suspended, bool lingers)
{
    struct http_thread *thread = request->thread;
    thread->suspended_count = thread->suspended_count - request->suspended + suspended;
    thread->lingering_count = thread->lingering_count - request->lingers + lingers;
    request->suspended = suspended;
    request->lingers = lingers;
}

static bool may_linger(const struct request *request)
{
    return http_driver_may_linger(request->thread->driver) &&
           http_thread_now_ms(request->thread) < request->linger_until_ms;
}

enum MHD_Result request_handle(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *upload,
                               size_t *upload_size, void **state)
{
    struct request *request = *state;
    (void)cls, (void)connection, (void)url, (void)version;

    if (request->status == MHD_HTTP_SWITCHING_PROTOCOLS) return MHD_NO; /* the session is over */
    if (!request->examined) { /* the headers are complete */
        if (request->id[0] == '\0') examine(request, method);
        if (request->response == NULL) admission_enter(request);
        request->refused = request->response != NULL;
        request->examined = request->refused || request->caller.admitted;
        if (!request->examined) request_suspend(request); /* this call comes again */
        else if (!request->refused) open_sink(request);
        return refuse_at_once(request) ? queue(request) : MHD_YES;
    }
    if (request->sink != NULL && !request->begun && request->thread->closing)
        return MHD_NO; /* no response can be sent in the middle of a body */
    if (*upload_size > 0) {
        receive_body(request, upload, *upload_size);
        *upload_size = 0;
        return request->body_dropped > BODY_DROPPED_MAX ? MHD_NO : MHD_YES;
    }
    if (request->sink != NULL && !request->begun) {
        request->begun = true;
        request->sink(request, NULL, 0);
    }
    if (!request->begun && !request->refused) {
        request->begun = true;
        admission_run(request, request_dispatch);
    }
    if (request->response != NULL) return queue(request);
    if (may_linger(request)) set_suspended(request, true, true);
    else request_suspend(request);
    return MHD_YES;
}

/* ------------------------------------------------------------------ members of a batch */

struct request *request_new_member(struct request *carrier, const struct batch_item *item)
{
    struct request *request = add_request(carrier->thread, item->target, carrier->connection);
    request->carrier = carrier;
    request->item = item;
    request->suspended = true; /* until it is freed */
    if (*item->body != '\0') request->body = g_string_new(item->body);
    return request;
}

static bool check_member(struct request *request, struct fault *fault)
{
    char allow[64] = "";
    if (!find_route(request, request->item->start, fault, allow)) return false;
    /* Unless it is marked as forwarded, it would have the rights of the carrier's sender. */
    if (request->forwarded && batch_accepts(request)) return true;
    return fault_set(fault, FAULT_INVALID, "", "this request is not allowed in a batch");
}

void request_start_member(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    set_id(request);
    if (check_member(request, &fault)) gate_enter(request);
    else gate_refuse(request, &fault);
    if (request->response == NULL) admission_enter(request);
    if (request->response != NULL || request->caller.denial != NULL) return;
    if (!request->caller.admitted) { /* the follower sends it again */
        request_stop_waiting(request);
        response_problem(request, FAULT_NO_LEADER, "", "the leader does not know the token yet");
        return;
    }
    request->begun = true;
    admission_run(request, request_dispatch);
}

/* ------------------------------------------------------------------ for handlers */

bool request_flag(struct request *request, const char *name, bool *value)
{
    struct fault fault;
    return target_flag(&request->target, name, value, &fault) || response_fault(request, &fault);
}

bool request_number(struct request *request, const char *name, uint64_t min, uint64_t max,
                    uint64_t *value)
{
    struct fault fault;
    return target_number(&request->target, name, min, max, value, &fault) ||
           response_fault(request, &fault);
}

bool request_time(struct request *request, const char *name, uint64_t *at_ms)
{
    const char *text = request_parameter(request, name);
    int64_t parsed_ms;
    if (text == NULL) return true;
    g_autofree char *field = g_strconcat("/", name, NULL);
    if (!human_parse_time(text, &parsed_ms))
        return response_problem(request, FAULT_INVALID, field,
                                "query parameter '%s' must be a time such as 2026-01-31T12:00:00Z",
                                name);
    *at_ms = (uint64_t)MAX(parsed_ms, 0);
    return true;
}

void request_set_data(struct request *request, void *data, GDestroyNotify data_free)
{
    g_assert(request->data == NULL && data != NULL && data_free != NULL);
    request->data = data;
    request->data_free = data_free;
}

void request_clear_data(struct request *request)
{
    g_clear_pointer(&request->data, request->data_free);
    request->data_free = NULL;
}

void request_set_name(struct request *request, const char *name)
{
    g_assert(request->owned_name == NULL);
    request->arguments[0] = request->owned_name = g_strdup(name);
}

typedef ProtobufCMessage *(*decoder)(const ProtobufCMessageDescriptor *type, const char *text,
                                     size_t size, struct fault *fault);

static void *decode_by(decoder decode, struct request *request,
                       const ProtobufCMessageDescriptor *type)
{
    struct fault fault = {.code = FAULT_NONE};
    void *message = decode(type, request->body == NULL ? "" : request->body->str,
                           request->body == NULL ? 0 : request->body->len, &fault);
    if (message == NULL) response_fault(request, &fault);
    return message;
}

void *request_decode(struct request *request, const ProtobufCMessageDescriptor *type)
{
    return decode_by(json_decode_text, request, type);
}

void *request_decode_tolerant(struct request *request, const ProtobufCMessageDescriptor *type)
{
    return decode_by(json_decode_tolerant, request, type);
}

void *request_decode_patch(struct request *request, const ProtobufCMessageDescriptor *type,
                           cJSON **fields)
{
    bool is_empty = request->body == NULL || request->body->len == 0;
    g_autoptr(cJSON) body = is_empty ? cJSON_CreateObject() : request_parse_body(request);
    if (body == NULL) return NULL;
    struct fault fault = {.code = FAULT_NONE};
    message_autofree ProtobufCMessage *patch = json_decode(type, body, "", &fault);
    if (patch == NULL) {
        response_fault(request, &fault);
        return NULL;
    }
    JSON_EACH (field, body) {
        if (!cJSON_IsNull(field)) continue;
        g_autofree char *path = g_strconcat("/", field->string, NULL);
        response_problem(request, FAULT_INVALID, path,
                         "'%s' must not be null; omit it to leave it unchanged", field->string);
        return NULL;
    }
    if (fields != NULL) *fields = g_steal_pointer(&body);
    return g_steal_pointer(&patch);
}

cJSON *request_parse_body(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    cJSON *body = json_parse(request->body == NULL ? "" : request->body->str,
                             request->body == NULL ? 0 : request->body->len, &fault);
    if (body == NULL) response_fault(request, &fault);
    return body;
}

cJSON *request_read_document(struct request *request, const struct reader_shape *shape,
                             GArray *mistakes)
{
    const char *text = request->body == NULL ? "" : request->body->str;
    const char *type = request_header(request, "Content-Type");
    cJSON *body = document_read(text, request->body == NULL ? 0 : request->body->len, is_yaml(type),
                                shape, mistakes);
    if (body == NULL && type != NULL && is_type(type, CURL_DEFAULT_TYPE) && *text != '{') {
        struct fault *fault = &g_array_index(mistakes, struct mistake, 0).fault;
        g_strlcat(fault->detail, "; for YAML, send 'Content-Type: application/yaml'",
                  sizeof fault->detail);
    }
    return body;
}

bool request_read_spec(struct request *request, const ProtobufCMessageDescriptor *type,
                       mistakes_check *check, void *data)
{
    g_autoptr(GArray) mistakes = mistakes_new();
    g_autoptr(cJSON) body =
        request_read_document(request, &(struct reader_shape){.messages = {type}}, mistakes);
    return (body != NULL && mistakes_find(mistakes, body, check, data)) ||
           response_mistakes(request, mistakes);
}

uint64_t request_age_ms(const struct request *request)
{
    return (uv_hrtime() - request->started_ns) / 1000000;
}

bool request_check_empty(struct request *request)
{
    if (request->body == NULL) return true;
    g_autoptr(cJSON) body = request_parse_body(request);
    if (body == NULL) return false;
    return (cJSON_IsObject(body) && body->child == NULL) ||
           response_problem(request, FAULT_INVALID, "", "this request does not accept a body");
}

const struct state *request_read_lock_again(struct request *request)
{
    const struct state *state = shared_state_read(request->thread->plane->state);
    gate_watch(request, state);
    return state;
}

const struct state *request_read_lock(struct request *request)
{
    const struct state *state = request_read_lock_again(request);
    request->shown_index = state_revision(state);
    return state;
}

void request_read_unlock(struct request *request)
{
    shared_state_done(request->thread->plane->state);
}

uint64_t request_revision(struct request *request)
{
    uint64_t revision = state_revision(request_read_lock(request));
    request_read_unlock(request);
    return revision;
}

/* ------------------------------------------------------------------ responding */

void request_respond(struct request *request, unsigned status, struct MHD_Response *response)
{
    g_assert(request->response == NULL);
    if (request->caller.denial != NULL && !request->streaming) {
        g_autofree struct fault *denial = g_steal_pointer(&request->caller.denial);
        MHD_destroy_response(response);
        request->caller.admitted = false;
        request->etag = 0;
        response_fault(request, denial);
        return;
    }
    admission_cancel(request);
    request->status = status;
    request->response = response;
    if (request->carrier == NULL) {
        request_resume(request);
        return;
    }
    /* The other members must not wait for this response to be sent, because it waits for them. */
    admission_hold_response(request, 0);
    request->carrier->on_member_response(request->carrier);
}

void request_upgrade(struct request *request)
{
    g_assert(request->cancel != NULL);
    request->status = MHD_HTTP_SWITCHING_PROTOCOLS;
    request->streaming = true;
    request_suspend(request);
}

void request_suspend(struct request *request)
{
    if (request->suspended && !request->lingers) return;
    set_suspended(request, true, false);
    MHD_suspend_connection(request->connection);
}

void request_resume(struct request *request)
{
    if (!request->suspended || request->carrier != NULL) return;
    if (!request->lingers) MHD_resume_connection(request->connection);
    set_suspended(request, false, false);
    http_driver_wake(request->thread->driver);
}

/* ------------------------------------------------------------------ waiting */

static void call_woken(struct request *request)
{
    void (*woken)(struct request *, enum wake_reason) = request->woken;
    request->woken = NULL;
    woken(request, request->wake_reason);
}

/* Whether the request's further steps go through the queue. Those of a message are cheap, and a
 * stream does its work in its reader. */
static bool has_costly_steps(const struct request *request)
{
    if (!request->begun || !request->caller.admitted || request->status != 0) return false;
    return !request->route->delivers && !route_can_follow(request->route);
}

void request_wake(struct request *request, enum wake_reason reason)
{
    request->wake_reason = reason;
    if (has_costly_steps(request)) admission_run(request, call_woken);
    else call_woken(request);
}

void request_wait(struct request *request,
                  void (*woken)(struct request *request, enum wake_reason reason))
{
    g_assert(woken != NULL);
    /* The new wait replaces one that has fired but is still queued. */
    if (!request->streaming && request->ticket.run == call_woken) admission_cancel(request);
    request->woken = woken;
    request->waited = true;
    waiters_add(request->thread->waiters, &request->waiter);
    http_thread_arm_waiters(request->thread);
}

static void free_operation(struct pending_operation *pending)
{
    apply_result_clear(&pending->operation.result);
    g_free(pending);
}

static void call_finished(struct request *request)
{
    struct pending_operation *pending = g_steal_pointer(&request->pending);
    pending->finished(request, &pending->operation);
    free_operation(pending);
}

void request_finish_operation(struct pending_operation *pending)
{
    struct request *request = pending->request;
    pending->is_back = true;
    if (request == NULL) free_operation(pending);
    else if (has_costly_steps(request)) admission_run(request, call_finished);
    else call_finished(request);
}

/* In the control plane's loop. */
static void operation_done(struct operation *operation)
{
    struct pending_operation *pending = (struct pending_operation *)operation;
    struct http_thread *thread = pending->thread;

    g_mutex_lock(&thread->mutex);
    if (thread->closed) {
        g_mutex_unlock(&thread->mutex);
        free_operation(pending);
        return;
    }
    pending->next = NULL;
    if (thread->done_last != NULL) {
        thread->done_last->next = pending;
    } else {
        thread->done_first = pending;
        uv_async_send(&thread->async);
    }
    thread->done_last = pending;
    g_mutex_unlock(&thread->mutex);
}

struct operation *request_start_operation(struct request *request, operation_finished finished)
{
    struct pending_operation *pending = g_new0(struct pending_operation, 1);

    g_assert(request->pending == NULL);
    pending->operation.done = operation_done;
    pending->thread = request->thread;
    pending->request = request;
    pending->finished = finished;
    request->pending = pending;
    return &pending->operation;
}

void request_barrier(struct request *request, operation_finished finished)
{
    struct operation *operation = request_start_operation(request, finished);
    request->linger_until_ms = http_thread_now_ms(request->thread) + HTTP_LINGER_MS;
    proposals_barrier(request->thread->plane->proposals, operation);
}

void request_renew(struct request *request, const char *node, const Brood__LeaseRequest *renewal,
                   operation_finished finished)
{
    proposals_renew(request->thread->plane->proposals, request_start_operation(request, finished),
                    node, renewal);
}

/* ------------------------------------------------------------------ writes */

/* "17" with its quotes, or 17. */
static bool parse_etag(const char *text, uint64_t *index)
{
    g_autofree char *bare = g_strstrip(g_strdup(text));
    char *digits = bare;
    size_t size = strlen(bare);

    if (size >= 2 && bare[0] == '"' && bare[size - 1] == '"') {
        bare[size - 1] = '\0';
        digits++;
    }
    return strlen(digits) <= 19 &&
           g_ascii_string_to_unsigned(digits, 10, 0, UINT64_MAX, index, NULL);
}

bool request_condition(struct request *request, Brood__Condition **condition)
{
    const char *match = request_header(request, MHD_HTTP_HEADER_IF_MATCH);
    const char *none_match = request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH);
    Brood__Condition *storage = &request->condition;
    uint64_t index = 0;

    *condition = NULL;
    brood__condition__init(storage);
    if (none_match != NULL) {
        if (strcmp(none_match, "*") != 0) {
            return response_problem(request, FAULT_INVALID, "",
                                    "If-None-Match on a write must be '*' (create only)");
        }
        storage->has_absent = storage->absent = true;
        *condition = storage;
    }
    if (match == NULL) return true;
    if (strcmp(match, "*") == 0) {
        storage->has_present = storage->present = true;
    } else if (parse_etag(match, &index)) {
        MESSAGE_SET(storage, modify_index, index);
    } else {
        return response_problem(request, FAULT_INVALID, "",
                                "If-Match must be '*' or one ETag of the object, such as \"17\"");
    }
    *condition = storage;
    return true;
}

static void finish_write(struct request *request, struct apply_result *result)
{
    request->shown_index = result->revision;
    request->original_index = result->original_revision;
    if (result->fault.code == FAULT_NONE) request->written(request, result);
    else response_refusal(request, result);
}

static void on_applied(struct request *request, struct operation *operation)
{
    enum fault_code code = operation->result.fault.code;
    admission_hold(request, SHARE_WRITES, 0);
    gate_audit(request, code == FAULT_NONE ? "done" : fault_code_name(code),
               operation->result.revision);
    finish_write(request, &operation->result);
}

/* False after responding with a problem. */
static bool may_write(struct request *request, const Brood__Command *command)
{
    struct fault fault;
    if (token_allows_all(request->caller.rules, BROOD__RULE__RIGHT__ADMIN)) return true;
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool allowed = request->dry_run ? access_dry_run(state, command, &fault)
                                    : access_command(state, command, &fault);
    shared_state_done(request->thread->plane->state);
    return allowed || gate_refuse(request, &fault);
}

/* A server that has not reported its keys yet may have one. */
static bool check_keys_reported(const struct state *state, uint64_t own_id, struct fault *fault)
{
    const Brood__ServerRecord *unknown = state_server_with_unknown_keys(state, own_id);
    return unknown == NULL ||
           fault_set(fault, FAULT_UNAVAILABLE, "",
                     "cannot store secrets yet: the leader has no secrets key, and "
                     "server %" G_GUINT64_FORMAT " has not yet reported whether it has one",
                     unknown->id);
}

/* Seals the command's secrets. Without a key they stay plain, and may then enter the log only if
 * the cluster has no key either. False after responding with a problem. */
static bool seal_secrets(struct request *request, Brood__Command *command)
{
    const struct http_options *options = &request->thread->server->options;
    struct fault fault;
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; i < count; i++)
        secret_keys_seal(options->secret_keys, specs[i]);
    if (!secrets_any_plain(specs, count)) return true;
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool allowed = state_check_sealed(state, specs, count, &fault) &&
                   check_keys_reported(state, options->server_id, &fault);
    shared_state_done(request->thread->plane->state);
    return allowed || response_fault(request, &fault);
}

static void confine_directories(struct request *request, Brood__Command *command)
{
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; i < count; i++) {
        if (specs[i]->n_directories == 0) continue;
        const struct state *state = shared_state_read(request->thread->plane->state);
        directories_confine(state, request->caller.rules, specs[i]);
        shared_state_done(request->thread->plane->state);
    }
}

static void try_write(struct request *request, const Brood__Command *command)
{
    struct apply_result result = {0};
    bool of_servers = command->kind_case == BROOD__COMMAND__KIND_ADD_SERVER ||
                      command->kind_case == BROOD__COMMAND__KIND_REMOVE_SERVER;
    shared_state_try(request->thread->plane->state, command, &result);
    if (of_servers && result.fault.code == FAULT_NONE) {
        proposals_try_membership(request->thread->plane->proposals,
                                 request_start_operation(request, on_applied), command);
    } else {
        finish_write(request, &result);
    }
    apply_result_clear(&result);
}

static unsigned write_units(const Brood__Command *command)
{
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_PUT_CHILD:
    case BROOD__COMMAND__KIND_CHILD_REQUEST:
    case BROOD__COMMAND__KIND_WORKER_REQUEST:
    case BROOD__COMMAND__KIND_PUT_MEMBER:
    case BROOD__COMMAND__KIND_PUT_NAME:
    case BROOD__COMMAND__KIND_DELETE_NAME: return 1;
    default: return SHARE_BULK_WRITE;
    }
}

void request_write(struct request *request, Brood__Command *command, write_done done)
{
    g_assert(request->route->where == ON_LEADER && request->route->right != RIGHT_READ);
    request->written = done;
    Brood__Caller caller = gate_caller(request);
    Brood__Command own = *command;
    command = &own;
    command->caller = &caller;
    confine_directories(request, command);
    if (!wait_check(request) || !may_write(request, command)) return;
    /* Each token has its own keys: it cannot use another token's key, or receive that token's
     * response. */
    g_autofree char *key = caller.token != NULL && request->idempotency_key != NULL
                               ? g_strconcat(caller.token, "/", request->idempotency_key, NULL)
                               : g_strdup(request->idempotency_key);
    command->idempotency_key = key;
    command->has_received_revision = request->idempotency_key != NULL;
    command->received_revision = request->taken_revision;
    if (!seal_secrets(request, command)) return;
    if (request->dry_run) {
        try_write(request, command);
    } else {
        admission_hold(request, SHARE_WRITES, write_units(command));
        proposals_submit(request->thread->plane->proposals,
                         request_start_operation(request, on_applied), command);
    }
}

/* ------------------------------------------------------------------ ending */

void request_cancel_call(struct request *request)
{
    if (request->call != NULL) client_cancel(g_steal_pointer(&request->call));
}

void request_stop_waiting(struct request *request)
{
    waiters_remove(request->thread->waiters, &request->waiter);
    request->woken = NULL;
    if (!request->streaming) admission_cancel(request);
    struct pending_operation *pending = g_steal_pointer(&request->pending);
    if (pending != NULL && pending->is_back) free_operation(pending);
    else if (pending != NULL) pending->request = NULL;
    request_cancel_call(request);
    batch_leave(request);
    if (request->cancel != NULL) {
        void (*cancel)(struct request *) = request->cancel;
        request->cancel = NULL;
        cancel(request);
    }
}

void request_abort(struct request *request)
{
    /* A pending write may yet be applied, and one that waits for its child already was. */
    bool begun = request->pending != NULL || request->call != NULL || request->woken != NULL ||
                 request->cancel != NULL || request->outgoing_batch != NULL ||
                 request->on_member_response != NULL;
    bool unknown = begun && request->begun && request->method != HTTP_GET &&
                   (!request->route->delivers || request->maybe_delivered > 0);

    request_stop_waiting(request);
    if (request->streaming) {
        request_resume(request);
    } else if (request->suspended && request->response == NULL) {
        response_problem(
            request, unknown ? FAULT_UNKNOWN_OUTCOME : FAULT_UNAVAILABLE, "",
            unknown ? "the server is stopping; the request may or may not have taken effect"
                    : "the server is stopping");
    }
}

bool request_disconnected(void *data)
{
    struct request *request = data;
    if (!request->begun) return false;
    if (!request->suspended) return true;
    /* A stream or a proxied request ends. A blocking query gets the current state, because the
     * client may only have half-closed. A pending operation finishes by itself. */
    request->disconnected = true;
    if (request->status == MHD_HTTP_SWITCHING_PROTOCOLS) request_stop_waiting(request);
    if (request->streaming) {
        request_resume(request);
        return true;
    }
    if (admission_drop(request)) return true;
    if ((request->call != NULL && request->method == HTTP_GET) || request->cancel != NULL) {
        request_stop_waiting(request);
        response_problem(request, FAULT_UNAVAILABLE, "", "the client has disconnected");
    } else if (request->woken != NULL) {
        waiters_remove(request->thread->waiters, &request->waiter);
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
    set_suspended(request, false, false);
    thread->open_count--;
    tls_connection_end_response(connections_find(connection)->tls);
    request_free(request);
}

void request_free(struct request *request)
{
    struct http_thread *thread = request->thread;
    request_stop_waiting(request);
    if (request->status != 0) {
        metrics_count(&thread->metrics, request->route, request->status,
                      request->waited ? UINT64_MAX : (uv_hrtime() - request->started_ns) / 1000);
    }
    request_clear_data(request);
    if (request->response != NULL) MHD_destroy_response(request->response);
    if (request->body != NULL) g_string_free(request->body, TRUE);
    admission_leave(request);
    gate_leave(request);
    g_free(request->owned_name);
    selection_free(request->about);
    slices_clear(&request->slices);
    sharing_leave(request);
    if (request->next != NULL) request->next->previous = request->previous;
    if (request->previous != NULL) request->previous->next = request->next;
    else thread->requests = request->next;
    g_private_replace(&spare_request, request);
}
