#include "http/core/request_input.h"

#include "http/core/response.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"

#include <string.h>

/* ------------------------------------------------------------------ parameters */

bool request_flag(struct request *request, const char *name, bool *value)
{
    struct fault fault;
    if (target_flag(&request->target, name, value, &fault)) return true;
    return response_fault(request, &fault);
}

bool request_number(struct request *request, const char *name, uint64_t min, uint64_t max,
                    uint64_t *value)
{
    struct fault fault;
    if (target_number(&request->target, name, min, max, value, &fault)) return true;
    return response_fault(request, &fault);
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

/* ------------------------------------------------------------------ the body */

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

static size_t body_limit(const struct route *route, const char *type)
{
    size_t limit = route->body_max != 0 ? route->body_max : LIMIT_BODY_BYTES;
    /* YAML takes several times the memory and time of JSON, and even a reader may send it. */
    return is_yaml(type) ? MIN(limit, LIMIT_BODY_BYTES) : limit;
}

bool request_check_body_headers(struct request *request, struct fault *fault)
{
    const char *length = request_header(request, "Content-Length");
    const char *type = request_header(request, "Content-Type");
    bool has_body = request_header(request, "Transfer-Encoding") != NULL ||
                    (length != NULL && strspn(length, "0") != strlen(length));

    request->upload.max_bytes = body_limit(request->route, type);
    if (!has_body || request->route->receive != NULL) return true;
    if (length != NULL && g_ascii_strtoull(length, NULL, 10) > request->upload.max_bytes) {
        return fault_set(fault, FAULT_TOO_LARGE, "",
                         "the request body exceeds the limit of %zu bytes",
                         request->upload.max_bytes);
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
    g_autoptr(cJSON) body = NULL;
    if (is_empty) body = cJSON_CreateObject();
    else body = request_parse_body(request);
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
                             GArray *diagnostics)
{
    const char *text = request->body == NULL ? "" : request->body->str;
    const char *type = request_header(request, "Content-Type");
    cJSON *body = document_read(text, request->body == NULL ? 0 : request->body->len, is_yaml(type),
                                shape, diagnostics);
    if (body == NULL && type != NULL && is_type(type, CURL_DEFAULT_TYPE) && *text != '{') {
        struct fault *fault = &g_array_index(diagnostics, struct diagnostic, 0).fault;
        g_strlcat(fault->detail, "; for YAML, send 'Content-Type: application/yaml'",
                  sizeof fault->detail);
    }
    return body;
}

bool request_read_spec(struct request *request, const ProtobufCMessageDescriptor *type,
                       diagnostics_check *check, void *data)
{
    g_autoptr(GArray) diagnostics = diagnostics_new();
    g_autoptr(cJSON) body =
        request_read_document(request, &(struct reader_shape){.messages = {type}}, diagnostics);
    if (body == NULL) return response_diagnostics(request, diagnostics);
    if (diagnostics_find(diagnostics, body, check, data)) return true;
    return response_diagnostics(request, diagnostics);
}

bool request_check_empty(struct request *request)
{
    if (request->body == NULL) return true;
    g_autoptr(cJSON) body = request_parse_body(request);
    if (body == NULL) return false;
    if (cJSON_IsObject(body) && body->child == NULL) return true;
    return response_problem(request, FAULT_INVALID, "", "this request does not accept a body");
}
