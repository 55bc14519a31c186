#include "http/forward/forward.h"

#include "http/core/admission.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/decimal.h"
#include "lib/base/origin.h"
#include "lib/base/threads/resolver.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"

#include <string.h>

#define TERM_HEADER "X-Brood-Term" /* the term in which the receiver was the leader */
#define LEADER_MS 1500             /* an election is over by then, unless there is no quorum */
#define LEADER_POLL_MS 20         /* at most; more often at first, since most elections are short */
#define CATCH_UP_MS 10000         /* for a follower that cannot forward a read */
#define RELAY_BYTES (256u * 1024) /* of a streamed body that may wait for the leader */

struct forwarded {
    GPtrArray *headers; /* of the response, as they come: "Name: value" */
    uint64_t leader_id; /* to whom it was sent */
    GByteArray *unsent; /* of a body that is streamed; otherwise NULL */
};

static const char *const request_headers[] = {
    "Accept",        "Content-Type",        "If-Match",        "If-None-Match", "Idempotency-Key",
    "Authorization", CLIENT_CLUSTER_HEADER, CLIENT_ERA_HEADER,
};
static const char *const response_headers[] = {
    "Content-Type",
    "ETag",
    "Cache-Control",
    "Retry-After",
    "Allow",
    "X-Brood-Index",
    "X-Brood-Leader",
    "X-Brood-Last-Contact-Ms",
    "X-Request-Id",
    "WWW-Authenticate",
    "X-Brood-Original-Index",
};

static bool is_relayed(const char *line)
{
    size_t size = strcspn(line, ":");
    for (size_t i = 0; i < G_N_ELEMENTS(response_headers); i++) {
        if (strlen(response_headers[i]) == size &&
            g_ascii_strncasecmp(line, response_headers[i], size) == 0) {
            return true;
        }
    }
    return false;
}

static void on_header(const char *line, void *data)
{
    struct forwarded *forwarded = ((struct request *)data)->data;
    if (forwarded != NULL && strchr(line, ':') != NULL && is_relayed(line))
        g_ptr_array_add(forwarded->headers, g_strdup(line));
}

/* `text` is zero-terminated, and is copied. */
static struct MHD_Response *relayed_response_new(struct request *request, const char *text,
                                                 size_t size)
{
    char *copy = g_memdup2(text, size + 1);
    request->response.text = copy;
    request_hold_response(request, size);
    return MHD_create_response_from_buffer_with_free_callback(size, copy, g_free);
}

static void relay_response(struct request *request, const struct call_response *received)
{
    struct share_client *client = request->ticket.step.client;
    if (request->method == HTTP_GET && client != NULL &&
        !share_has_capacity(client, SHARE_RESPONSE_BYTES)) {
        admission_refuse(request, "unread responses");
        return;
    }
    struct forwarded *forwarded = request->data;
    struct MHD_Response *response = relayed_response_new(request, received->body, received->size);

    EACH_POINTER (char, name, forwarded->headers) {
        char *value = strchr(name, ':');
        *value++ = '\0';
        g_strstrip(value);
        MHD_add_response_header(response, name, *value == '\0' ? " " : value);
    }
    response_send(request, received->status, response);
}

static void free_forwarded(void *data)
{
    struct forwarded *forwarded = data;
    g_ptr_array_free(forwarded->headers, TRUE);
    if (forwarded->unsent != NULL) g_byte_array_unref(forwarded->unsent);
    g_free(forwarded);
}

static bool streams_body(const struct request *request)
{
    return request->data_free == free_forwarded &&
           ((const struct forwarded *)request->data)->unsent != NULL;
}

/* Waits out an election instead of failing the request. Only for a request that has not been sent,
 * or is safe to repeat. Agents do not wait: their time is short, and they try another server. */
static bool wait_for_leader(struct request *request)
{
    uint64_t now_ms = http_thread_now_ms(request->thread);

    if (request->forwarded || request->route->right == RIGHT_AGENT) return false;
    if (request->phase == REQUEST_RECEIVING || streams_body(request)) return false; /* not kept */
    if (request->wait.leader_by_ms == 0) request->wait.leader_by_ms = now_ms + LEADER_MS;
    if (now_ms >= request->wait.leader_by_ms) return false;
    request_clear_data(request);
    uint64_t waited_ms = now_ms + LEADER_MS - request->wait.leader_by_ms;
    request_wait_until(request, now_ms + CLAMP(waited_ms / 8, 1, LEADER_POLL_MS),
                       request->dispatch);
    return true;
}

static bool is_repeatable(const struct request *request)
{
    return request->method == HTTP_GET || request->route->is_repeatable;
}

static void on_not_executed(struct request *request, const char *error)
{
    if (wait_for_leader(request)) return;
    response_problem(request, FAULT_NO_LEADER, "", "the leader cannot be reached: %s", error);
}

static void on_no_response(struct request *request, const char *error)
{
    if (is_repeatable(request)) {
        if (wait_for_leader(request)) return;
        response_problem(request, FAULT_UNAVAILABLE, "", "the leader did not respond: %s", error);
    } else {
        response_problem(
            request, FAULT_UNKNOWN_OUTCOME, "",
            "the leader did not respond, so the request may or may not have taken effect: %s",
            error);
    }
}

static void forward_done(struct call_response *received, void *data)
{
    struct request *request = data;

    if (request->wait.call == NULL) return; /* the request has ended before */
    request->wait.call = NULL;
    switch (received->outcome) {
    case CLIENT_RESPONDED:
        /* With no_leader the receiver has done nothing, so any request may be repeated. */
        if (call_failed_with(received, FAULT_NO_LEADER) && wait_for_leader(request)) break;
        relay_response(request, received);
        break;
    case CLIENT_UNREACHABLE: on_not_executed(request, received->error); break;
    case CLIENT_BROKEN:
    case CLIENT_CANCELLED: on_no_response(request, received->error); break;
    }
}

static bool says_no_leader(const char *body)
{
    g_autoptr(cJSON) problem = cJSON_Parse(body);
    return g_strcmp0(call_problem_read(problem).code, fault_code_name(FAULT_NO_LEADER)) == 0;
}

static void relay_item(struct request *request, const struct batch_item *item)
{
    guint64 status = 0;
    if (!g_ascii_string_to_unsigned(item->start, 10, 200, 599, &status, NULL)) {
        on_no_response(request, "invalid status");
        return;
    }
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE && says_no_leader(item->body)) {
        if (wait_for_leader(request)) return;
    }
    struct MHD_Response *response = relayed_response_new(request, item->body, strlen(item->body));
    EACH_IN (const struct batch_header, header, item->headers, item->header_count)
        if (is_relayed(header->name))
            MHD_add_response_header(response, header->name, header->value);
    response_send(request, (unsigned)status, response);
}

static void on_batch_done(struct request *request, const struct batch_item *item,
                          const struct call_response *whole)
{
    bool is_refused = whole->status / 100 == 4 || call_failed_with(whole, FAULT_UNAVAILABLE);
    if (item != NULL) relay_item(request, item);
    else if (whole->outcome == CLIENT_UNREACHABLE || is_refused)
        on_not_executed(request, whole->error);
    else on_no_response(request, whole->error != NULL ? whole->error : "invalid batch");
}

static bool may_wake_key(const struct request *request)
{
    return request->method == HTTP_POST && request->route->scope == SCOPE_CHILD &&
           key_name_key(request->arguments[0]) != NULL;
}

static uint64_t longest_ms(const struct request *request)
{
    uint64_t wait_ms = 0, timeout_ms = 0;
    uint64_t base_ms = FORWARD_MS + (may_wake_key(request) ? FORWARD_WAKE_MS : 0);
    const char *until = request_parameter(request, "wait");
    if (request->route->receive != NULL)
        return FORWARD_MS + LIMIT_FETCH_MS + (until != NULL ? LIMIT_WAIT_MS : 0);
    if (request->method != HTTP_GET && until == NULL && !route_always_waits(request->route))
        return base_ms;
    if (until != NULL && request_parameter(request, "timeout_ms") == NULL)
        return base_ms + LIMIT_WAIT_MS; /* a stop takes as long as the child may */
    target_number(&request->target, "wait_ms", 0, UINT64_MAX / 4, &wait_ms, NULL);
    target_number(&request->target, "timeout_ms", 0, UINT64_MAX / 4, &timeout_ms, NULL);
    if (wait_ms == 0) wait_ms = 30000; /* the default of both */
    wait_ms = MIN(wait_ms, LIMIT_WAIT_MS);
    timeout_ms = MIN(timeout_ms, LIMIT_WAIT_MS);
    return base_ms + MAX(wait_ms + wait_ms / 16, timeout_ms);
}

bool forward_has_other_leader(struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);
    return status->leader_http[0] != '\0' && status->leader_id != 0 &&
           status->leader_id != request->thread->server->options.server_id;
}

static void add_number(GPtrArray *headers, const char *name, uint64_t number)
{
    char text[DECIMAL_SIZE];
    decimal_put(text, number);
    g_ptr_array_add(headers, g_strconcat(name, ": ", text, NULL));
}

/* "Name: value", and NULL at the end. */
static GPtrArray *headers_for_leader(struct request *request, bool as_server)
{
    GPtrArray *headers = g_ptr_array_new_with_free_func(g_free);
    as_server |= request->caller.by_local_token;
    struct tls_identity sender = request->certificate;
    if (as_server) {
        sender = (struct tls_identity){.role = TLS_SERVER};
        g_snprintf(sender.name, sizeof sender.name, "%" G_GUINT64_FORMAT,
                   request->thread->server->options.server_id);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(request_headers); i++) {
        const char *value = request_header(request, request_headers[i]);
        if (strcmp(request_headers[i], "Authorization") == 0)
            value = as_server ? NULL : request->caller.authorization;
        if (value == NULL) continue;
        /* The leader trusts this connection's headers, so a client must not add a line. */
        g_ptr_array_add(
            headers, g_strdelimit(g_strconcat(request_headers[i], ": ", value, NULL), "\r\n", ' '));
    }
    g_ptr_array_add(headers, g_strconcat("X-Request-Id: ", request->id, NULL));
    g_ptr_array_add(headers, g_strconcat(FORWARD_FROM_HEADER ": ", request->caller.from, NULL));
    add_number(headers, "X-Brood-Forwarded", request->thread->server->options.server_id);
    add_number(headers, TERM_HEADER, http_thread_status(request->thread)->term);
    add_number(headers, FORWARD_WAITED_HEADER, request_age_ms(request));
    if (request->write.idempotency_key != NULL)
        add_number(headers, FORWARD_TAKEN_HEADER, request->write.taken_index);
    if (sender.role != TLS_NOBODY) {
        g_autofree char *certificate = tls_identity_format(&sender);
        g_ptr_array_add(headers, g_strconcat(FORWARD_CERTIFICATE_HEADER ": ", certificate, NULL));
    }
    g_ptr_array_add(headers, NULL);
    return headers;
}

/* `headers` are those of headers_for_leader. They are changed, and the item borrows them. */
static void add_headers(struct batch_item *item, GPtrArray *headers)
{
    for (char **line = (char **)headers->pdata; *line != NULL; line++) {
        char *separator = strstr(*line, ": ");
        *separator = '\0';
        batch_item_add_header(item, *line, separator + strlen(": "));
    }
    batch_item_add_header(item, ORIGIN_PROGRAM_HEADER, "1");
}

static void send_in_batch(struct request *request)
{
    struct batch_item item = {.start = http_method_name(request->method),
                              .target = request->raw,
                              .body = request->body != NULL ? request->body->str : ""};
    g_autoptr(GPtrArray) headers = headers_for_leader(request, false);
    add_headers(&item, headers);
    request->waited = true;
    request->caller.audited = true; /* by the leader */
    batch_send(request, &item, on_batch_done);
}

void forward_side_write(struct request *request, const char *target, batch_done *done)
{
    struct batch_item item = {.start = "PUT", .target = target, .body = ""};
    g_autoptr(GPtrArray) headers =
        headers_for_leader(request, request->route->right == RIGHT_AGENT);
    add_headers(&item, headers);
    batch_send(request, &item, done);
}

/* After a response, the rest of the body is dropped, so that the client can receive it. */
static void relay_chunk(struct request *request, const char *bytes, size_t size)
{
    struct forwarded *forwarded = request->data;
    if (request->wait.call == NULL) return;
    if (size > 0) g_byte_array_append(forwarded->unsent, (const guint8 *)bytes, (guint)size);
    if (size > 0 && forwarded->unsent->len >= RELAY_BYTES) request_suspend(request);
    client_resume(request->wait.call);
}

static ssize_t read_unsent(char *out, size_t size_max, void *data)
{
    struct request *request = data;
    GByteArray *unsent = ((struct forwarded *)request->data)->unsent;
    bool has_ended = request->phase == REQUEST_HANDLING;
    size_t size = MIN(size_max, unsent->len);
    if (size == 0) return has_ended ? 0 : -1;
    memcpy(out, unsent->data, size);
    g_byte_array_remove_range(unsent, 0, (guint)size);
    if (!has_ended && unsent->len < RELAY_BYTES / 2) request_resume(request);
    return (ssize_t)size;
}

static void send_to_leader(struct request *request, const char *leader)
{
    bool is_streamed = request->phase == REQUEST_RECEIVING;
    bool comes_in_bursts = request->route->right == RIGHT_AGENT || request->route->wakes_worker;
    struct forwarded *forwarded = g_new0(struct forwarded, 1);
    g_autoptr(GPtrArray) headers = headers_for_leader(request, false);

    forwarded->headers = g_ptr_array_new_with_free_func(g_free);
    forwarded->leader_id = http_thread_status(request->thread)->leader_id;
    if (is_streamed) {
        forwarded->unsent = g_byte_array_new();
        request->upload.sink = relay_chunk;
    }
    request_set_data(request, forwarded, free_forwarded);
    request->waited = true;
    request->caller.audited = true; /* by the leader */
    request->wait.call = call_send(request->thread->client,
                                   &(struct call_request){
                                       .method = http_method_name(request->method),
                                       .server = leader,
                                       .path = request->raw,
                                       .headers = (const char *const *)headers->pdata,
                                       .body = request->body == NULL ? NULL : request->body->str,
                                       .body_size = request->body == NULL ? 0 : request->body->len,
                                       .read_body = is_streamed ? read_unsent : NULL,
                                       .timeout_ms = longest_ms(request),
                                       .is_paced = comes_in_bursts,
                                       .data = request,
                                       .on_header = on_header,
                                       .done = forward_done,
                                   });
}

bool forward_verify_token(struct request *request, uint64_t timeout_ms,
                          void (*done)(struct call_response *response, void *request))
{
    const struct server_status *status = http_thread_status(request->thread);
    if (!forward_has_other_leader(request)) return false;
    g_autoptr(GPtrArray) headers = headers_for_leader(request, false);
    const struct call_request call = {.method = "GET",
                                      .server = status->leader_http,
                                      .path = "/v1/tokens/self",
                                      .headers = (const char *const *)headers->pdata,
                                      .timeout_ms = timeout_ms,
                                      .data = request,
                                      .done = done};
    request->wait.call = call_send(request->thread->client, &call);
    return true;
}

struct client_call *forward_side_request(struct request *request, struct call_request call)
{
    g_autoptr(GPtrArray) headers = headers_for_leader(request, false);
    call.server = http_thread_status(request->thread)->leader_http;
    call.headers = (const char *const *)headers->pdata;
    if (call.server[0] == '\0') return NULL;
    return call_send(request->thread->client, &call);
}

/* Any server may lead next, and the name server may fail together with the present leader. */
static void resolve_servers(struct http_thread *thread)
{
    g_auto(GStrv) servers = state_server_addresses(shared_state_read(thread->plane->state));
    shared_state_done(thread->plane->state);
    for (size_t i = 0; servers[i] != NULL; i++)
        resolver_prefetch(servers[i]);
}

/* Without a leader there may be no quorum, and the one that has fallen silent would keep a read
 * waiting until its timeout. Agents have short timeouts of their own. */
static bool ends_without_leader(const struct request *request)
{
    return request->method == HTTP_GET && request->route->right != RIGHT_AGENT;
}

void forward_on_leader(struct http_thread *thread)
{
    uint64_t leader_id = http_thread_status(thread)->leader_id;

    resolve_servers(thread);
    for (struct request *request = thread->requests, *next = NULL; request != NULL;
         request = next) {
        bool sent = request->wait.call != NULL && request->data_free == free_forwarded;
        next = request->next;
        if (!sent || ((struct forwarded *)request->data)->leader_id == leader_id) continue;
        if (leader_id == 0 && !ends_without_leader(request)) continue;
        if (!is_repeatable(request) || streams_body(request)) {
            /* An agent repeats its request as soon as it has the error from forward_done. A
             * streamed body would stall until its long timeout. */
            if (request->route->right == RIGHT_AGENT || streams_body(request))
                client_cancel(request->wait.call);
            continue;
        }
        request_cancel_call(request);
        request_clear_data(request);
        request->wait.leader_by_ms = 0;
        request->dispatch(request);
    }
}

static void redirect(struct request *request, const char *leader)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(0, (void *)"", MHD_RESPMEM_PERSISTENT);
    g_autofree char *location =
        g_strdup_printf("%s://%s%s", client_scheme(request->thread->client), leader, request->raw);

    MHD_add_response_header(response, MHD_HTTP_HEADER_LOCATION, location);
    response_add_headers(request, response);
    response_send(request, MHD_HTTP_TEMPORARY_REDIRECT, response);
}

/* Was it forwarded in another term? TCP keeps what a follower sent to a leader that is cut off, and
 * delivers it when the network heals. By then nobody waits for it, and its sender may be dead. */
static bool is_late(const struct request *request)
{
    const char *term = request_header(request, TERM_HEADER);
    return request->forwarded && term != NULL &&
           g_ascii_strtoull(term, NULL, 10) != http_thread_status(request->thread)->term;
}

static void forward_to_leader(struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);

    if (!forward_has_other_leader(request) && !status->failed && wait_for_leader(request)) return;
    if (status->leader_http[0] == '\0' || status->leader_id == 0) {
        response_problem(request, FAULT_NO_LEADER, "",
                         status->failed ? "no leader is known, and this server has failed: %s"
                                        : "no leader is known at the moment%s",
                         status->failed ? status->failure : "");
    } else if (request->forwarded ||
               status->leader_id == request->thread->server->options.server_id) {
        response_problem(
            request, FAULT_NO_LEADER, "",
            "the leader is changing: this server is not the leader, or is not ready yet");
    } else if (request->redirect && !request->caller.proxied) {
        /* A proxy's client may be unable to reach the leader's own address. */
        redirect(request, status->leader_http);
    } else if (batch_accepts(request)) {
        send_in_batch(request);
    } else {
        send_to_leader(request, status->leader_http);
    }
}

void forward_unconfirmed_read(struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);
    request_clear_data(request);
    if (status->leads) {
        if (wait_for_leader(request)) return;
        response_problem(request, FAULT_NO_LEADER, "",
                         "no quorum has confirmed that this server is the leader");
    } else if (request->route->cannot_forward && forward_has_other_leader(request)) {
        if (!status->failed && request_age_ms(request) < CATCH_UP_MS) {
            request_pause(request, LEADER_POLL_MS, request->dispatch);
            return;
        }
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "this server has not caught up with the leader; try another server");
    } else {
        forward_to_leader(request);
    }
}

bool forward_unless_leader(struct request *request)
{
    if (!http_thread_status(request->thread)->leads) {
        forward_to_leader(request);
        return true;
    }
    if (!is_late(request)) return false;
    response_problem(request, FAULT_NO_LEADER, "",
                     "the leader changed after the request was forwarded");
    return true;
}
