#include "lib/client/call.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <curl/curl.h>
#include <string.h>

#define STREAMED_PROBLEM_BYTES_MAX (1024 * 1024)
#define RETRY_AFTER_MAX_S 60

struct call {
    struct call_request request; /* its pointers to text are not used after sending */
    struct call_response response;
    GString *problem_body; /* of a streaming request that failed; otherwise NULL */
    bool has_index;
    uint64_t retry_after_s;
    char server[];
};

/* ---------------------------------------------------------------- problem documents */

struct call_problem call_problem_read(const cJSON *document)
{
    return (struct call_problem){
        .code = json_string(document, "code"),
        .detail = json_string_or(document, "detail", json_string(document, "title")),
        .field = json_string(document, "field"),
        .outcome = json_string(document, "outcome"),
        .retryable = json_true(document, "retryable"),
    };
}

bool call_failed_with(const struct call_response *response, enum fault_code code)
{
    return g_strcmp0(response->problem.code, fault_code_name(code)) == 0;
}

/* ---------------------------------------------------------------- receiving */

/* Returns NULL if the line is another header. `name` includes the colon. */
static const char *header_value(const char *line, const char *name)
{
    size_t size = strlen(name);
    if (g_ascii_strncasecmp(line, name, size) != 0) return NULL;
    return line + size + strspn(line + size, " ");
}

static void on_header(struct client_call *handle, const char *line, void *data)
{
    struct call *call = data;
    struct call_response *response = &call->response;
    const char *value;
    if ((value = header_value(line, "X-Brood-Index:")) != NULL) {
        response->index = g_ascii_strtoull(value, NULL, 10);
        call->has_index = true;
        response->begun = client_call_status(handle) < 400;
    } else if ((value = header_value(line, "X-Brood-Original-Index:")) != NULL) {
        response->original_index = g_ascii_strtoull(value, NULL, 10);
    } else if ((value = header_value(line, "Retry-After:")) != NULL) {
        call->retry_after_s = g_ascii_strtoull(value, NULL, 10);
    } else if ((value = header_value(line, "Date:")) != NULL) {
        int64_t date_s = curl_getdate(value, NULL);
        if (date_s > 0) response->clock_skew_ms = clock_skew_ms((uint64_t)date_s * 1000);
    } else if ((value = header_value(line, "X-Brood-Leader:")) != NULL) {
        response->leaderless = *value == '\0';
    } else if ((value = header_value(line, "X-Brood-Last-Contact-Ms:")) != NULL) {
        response->last_contact_ms = g_ascii_strtoull(value, NULL, 10);
    }
    /* Last, because the callback may cancel the call, which frees it. */
    if (call->request.on_header != NULL) call->request.on_header(line, call->request.data);
}

static bool is_foreign(const struct call *call)
{
    return call->request.requires_server && !call->has_index;
}

static bool on_body(struct client_call *handle, const char *bytes, size_t size, void *data)
{
    struct call *call = data;
    if (is_foreign(call)) return true;
    if (client_call_status(handle) < 300) {
        call->request.on_body(bytes, size, call->request.data);
        return true;
    }
    if (call->problem_body == NULL) call->problem_body = g_string_new(NULL);
    if (call->problem_body->len + size < STREAMED_PROBLEM_BYTES_MAX)
        g_string_append_len(call->problem_body, bytes, (gssize)size);
    return true;
}

/* Sets response->message if `type` is given. Returns NULL, or an error text for g_free. */
static char *decode(struct call_response *response, const ProtobufCMessageDescriptor *type)
{
    if (response->problem.detail != NULL) return g_strdup(response->problem.detail);
    if (type != NULL ? response->status != 200 : response->status >= 300)
        return g_strdup_printf("unexpected HTTP status %u", response->status);
    if (type == NULL) return NULL;
    struct fault fault;
    response->message = json_decode_tolerant(type, response->body, response->size, &fault);
    if (response->message != NULL) return NULL;
    return g_strdup_printf("invalid response: %s%s%s", fault.field,
                           fault.field[0] != '\0' ? ": " : "", fault.detail);
}

static const char *explain_foreign_status(unsigned status)
{
    switch (status) {
    case 413: return "the request is too large for a proxy (in nginx, see client_max_body_size)";
    case 502: return "a proxy got no response from a brood server";
    case 504: return "a proxy stopped waiting for the response (in nginx, proxy_read_timeout)";
    default: return "check the URL and any proxy";
    }
}

/* Returns the error text, for g_free. */
static char *reject_foreign(struct call_response *response)
{
    unsigned status = response->status;
    if (status < 400 || status == 404) response->status = 0;
    response->body = "";
    response->size = 0;
    return g_strdup_printf("the response from %s is not from a brood server (status %u): %s",
                           response->server, status, explain_foreign_status(status));
}

/* The random part keeps clients that were refused together from returning together. */
static uint64_t choose_retry_after_ms(const struct call *call)
{
    int32_t least_ms = 1000 * (int32_t)CLAMP(call->retry_after_s, 1, RETRY_AFTER_MAX_S);
    return (uint64_t)g_random_int_range(least_ms, least_ms + least_ms / 2);
}

static void on_done(const struct client_response *raw, void *data)
{
    struct call *call = data;
    struct call_response *response = &call->response;
    response->outcome = raw->outcome;
    response->untrusted = raw->untrusted;
    response->status = raw->status;
    response->body = call->problem_body != NULL ? call->problem_body->str : raw->body;
    response->size = call->problem_body != NULL ? call->problem_body->len : raw->size;
    response->foreign = raw->outcome == CLIENT_RESPONDED && is_foreign(call);
    g_autofree char *error = NULL;
    if (response->foreign) error = reject_foreign(response);
    g_autoptr(cJSON) problem =
        response->status >= 400 ? cJSON_ParseWithLength(response->body, response->size) : NULL;
    response->problem = call_problem_read(problem);
    if (call_failed_with(response, FAULT_OVERLOADED))
        response->retry_after_ms = choose_retry_after_ms(call);
    if (raw->outcome != CLIENT_RESPONDED) error = g_strdup(raw->error);
    else if (!response->foreign) error = decode(response, call->request.response_type);
    response->error = error;

    call->request.done(response, call->request.data);

    message_free(response->message);
    if (call->problem_body != NULL) g_string_free(call->problem_body, TRUE);
    g_free(call);
}

/* ---------------------------------------------------------------- sending */

static ssize_t read_body(char *out, size_t size_max, void *data)
{
    const struct call *call = data;
    return call->request.read_body(out, size_max, call->request.data);
}

struct client_call *call_send(struct client *client, const struct call_request *request)
{
    g_assert((request->message != NULL) + (request->body != NULL) + (request->file != NULL) <= 1);
    g_assert(request->done != NULL);
    size_t server_size = strlen(request->server) + 1;
    struct call *call = g_malloc0(sizeof *call + server_size);
    call->request = *request;
    call->response.server = memcpy(call->server, request->server, server_size);

    g_autofree char *url =
        strstr(request->server, "://") != NULL
            ? g_strconcat(request->server, request->path, NULL)
            : g_strconcat(client_scheme(client), "://", request->server, request->path, NULL);
    size_t size = request->body_size;
    g_autofree char *encoded = NULL;
    if (request->message != NULL) encoded = json_encode_text(request->message, &size);
    const struct client_request raw = {
        .method = request->method,
        .url = url,
        .headers = request->headers,
        .body = encoded != NULL ? encoded : request->body,
        .body_size = size,
        .file = request->file,
        .connect_timeout_ms = request->connect_timeout_ms,
        .timeout_ms = request->timeout_ms,
        .body_size_max = request->body_size_max,
        .is_paced = request->is_paced,
        .data = call,
        .on_header = on_header,
        .on_body = request->on_body != NULL ? on_body : NULL,
        .read_body = request->read_body != NULL ? read_body : NULL,
        .done = on_done,
    };
    return client_send(client, &raw);
}
