#include "http/core/response.h"

#include "http/core/thread_state.h"
#include "lib/base/decimal.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "raft_fsm/views/application_views.h"

#include <stdarg.h>
#include <string.h>

/* ------------------------------------------------------------------ headers */

#define ETAG_SIZE (DECIMAL_SIZE + 2)

static void format_etag(char text[ETAG_SIZE], uint64_t index)
{
    text[0] = '"';
    char *end = decimal_put(text + 1, index);
    end[0] = '"';
    end[1] = '\0';
}

static void add_number(struct MHD_Response *response, const char *name, uint64_t number)
{
    char text[DECIMAL_SIZE];
    decimal_put(text, number);
    MHD_add_response_header(response, name, text);
}

void response_add_headers(struct request *request, struct MHD_Response *response)
{
    if (request->response.shown_index == 0)
        request->response.shown_index = request_state_index(request);
    const struct server_status *status = http_thread_status(request->thread);
    add_number(response, "X-Brood-Index", request->response.shown_index);
    if (request->response.original_index != 0)
        add_number(response, "X-Brood-Original-Index", request->response.original_index);
    /* libmicrohttpd refuses an empty value; a space is read as one. */
    MHD_add_response_header(response, "X-Brood-Leader",
                            status->leader_http[0] == '\0' ? " " : status->leader_http);
    add_number(response, "X-Brood-Last-Contact-Ms",
               request->read.confirmed ? 0 : MIN(status->last_contact_ms, (uint64_t)INT64_MAX));
    MHD_add_response_header(response, "X-Request-Id", request->id);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    if (request->response.etag != 0) {
        char etag[ETAG_SIZE];
        format_etag(etag, request->response.etag);
        MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, etag);
    }
}

/* Does the If-None-Match of a read name what would be shown? */
static bool is_known(const struct request *request)
{
    char etag[ETAG_SIZE];

    if (request->response.etag == 0 || request->method != HTTP_GET) return false;
    if (request->response.outruns_etag) return false;
    const char *known = request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH);
    if (known == NULL) return false;
    format_etag(etag, request->response.etag);
    return strcmp(known, "*") == 0 || strstr(known, etag) != NULL;
}

/* Takes ownership of `text`. */
static char *indent_if_pretty(const struct request *request, char *text)
{
    if (!request->pretty) return text;
    g_autofree char *compact = text;
    return json_text_indent(compact, strlen(compact), &(size_t){0});
}

void response_send(struct request *request, unsigned status, struct MHD_Response *response)
{
    g_assert(request->response.handle == NULL);
    if (request->caller.denial != NULL && !request->response.streaming) {
        g_autofree struct fault *denial = g_steal_pointer(&request->caller.denial);
        MHD_destroy_response(response);
        request->caller.admitted = false;
        request->response.etag = 0;
        response_fault(request, denial);
        return;
    }
    request_dequeue(request);
    request->response.status = status;
    request->response.handle = response;
    if (request->batch.carrier == NULL) {
        request_resume(request);
        return;
    }
    /* The other members must not wait for this response to be sent, because it waits for them. */
    request_hold_response(request, 0);
    request->batch.carrier->batch.on_member_response(request->batch.carrier);
}

static void finish(struct request *request, unsigned status, const char *type,
                   struct MHD_Response *response)
{
    if (type != NULL) MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE || status == MHD_HTTP_TOO_MANY_REQUESTS)
        MHD_add_response_header(response, MHD_HTTP_HEADER_RETRY_AFTER, "1");
    if (status == MHD_HTTP_UNAUTHORIZED)
        MHD_add_response_header(response, MHD_HTTP_HEADER_WWW_AUTHENTICATE,
                                "Bearer realm=\"brood\"");
    response_add_headers(request, response);
    response_send(request, status, response);
}

static enum MHD_Result copy_header(void *response, enum MHD_ValueKind kind, const char *name,
                                   const char *value)
{
    (void)kind;
    MHD_add_response_header(response, name, value);
    return MHD_YES;
}

void response_omit_stream(struct request *request)
{
    struct MHD_Response *empty =
        MHD_create_response_from_buffer(0, (void *)"", MHD_RESPMEM_PERSISTENT);
    MHD_get_response_headers(request->response.handle, copy_header, empty);
    MHD_destroy_response(request->response.handle);
    request->response.handle = empty;
    request->response.streaming = false;
}

/* ------------------------------------------------------------------ bodies */

void response_empty(struct request *request, unsigned status)
{
    finish(request, status, NULL,
           MHD_create_response_from_buffer(0, (void *)"", MHD_RESPMEM_PERSISTENT));
}

void response_text(struct request *request, unsigned status, const char *type, char *text)
{
    size_t size = strlen(text);
    request_hold_response(request, size);
    request->response.text = text;
    finish(request, status, type,
           MHD_create_response_from_buffer_with_free_callback(size, text, g_free));
}

void response_shared_json(struct request *request, GBytes *body)
{
    size_t size;
    const void *text = g_bytes_get_data(body, &size);
    request_hold_response(request, size);
    finish(request, MHD_HTTP_OK, "application/json",
           MHD_create_response_from_buffer_with_free_callback_cls(
               size, (void *)text, (GDestroyNotify)g_bytes_unref, g_bytes_ref(body)));
}

void response_json(struct request *request, unsigned status, char *text)
{
    if (is_known(request)) {
        g_free(text);
        response_empty(request, MHD_HTTP_NOT_MODIFIED);
        return;
    }
    text = indent_if_pretty(request, text);
    if (status != MHD_HTTP_OK || !request->read.has_index) {
        response_text(request, status, "application/json", text);
        return;
    }
    g_autoptr(GBytes) body = g_bytes_new_take(text, strlen(text));
    sharing_offer(request, body);
    response_shared_json(request, body);
}

void response_message(struct request *request, unsigned status, const ProtobufCMessage *message)
{
    response_json(request, status, json_encode_text(message, NULL));
}

void response_child(struct request *request, unsigned status, struct child_view view,
                    child_renderer *render)
{
    g_assert(view.child != NULL);
    bool cached;
    char *text = (char *)render(&view, &cached);
    request->response.etag = view.child->modify_index;
    /* A save, a message, or a release that keeps the spec, must not fail If-Match. */
    request->response.outruns_etag =
        view.child->files != NULL || view.child->inbox != NULL || child_view_outruns_record(&view);
    if (cached && !request->pretty &&
        !is_known(request)) { /* sent from the record, without a copy */
        request->response.text = text;
        finish(request, status, "application/json",
               MHD_create_response_from_buffer_with_free_callback_cls(
                   strlen(text), text, (GDestroyNotify)child_unref, g_steal_pointer(&view.child)));
    } else {
        response_json(request, status, cached ? g_strdup(text) : text);
    }
    child_view_clear(&view);
}

void response_action(struct request *request, unsigned status, const char *action)
{
    Brood__ActionResponse response = BROOD__ACTION_RESPONSE__INIT;
    response.name = (char *)request->arguments[0];
    response.action = (char *)action;
    response_message(request, status, &response.base);
}

const char *response_put_action_name(const struct apply_result *result)
{
    if (result->created) return "create";
    return result->changed ? "update" : "none";
}

void response_put_action(struct request *request, unsigned status,
                         const struct apply_result *result)
{
    response_action(request, status, response_put_action_name(result));
}

void response_no_content(struct request *request)
{
    response_empty(request, MHD_HTTP_NO_CONTENT);
}

void response_accepted(struct request *request, struct apply_result *result)
{
    (void)result;
    response_empty(request, MHD_HTTP_ACCEPTED);
}

void response_written(struct request *request, struct apply_result *result)
{
    (void)result;
    response_empty(request, MHD_HTTP_NO_CONTENT);
}

void response_deleted(struct request *request, struct apply_result *result)
{
    if (request->dry_run) response_action(request, MHD_HTTP_OK, "delete");
    else response_written(request, result);
}

void response_stream(struct request *request, const char *type, size_t block_size,
                     MHD_ContentReaderCallback reader)
{
    request->response.streaming = request->waited = true;
    request->ticket.reader = reader;
    struct MHD_Response *response = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, block_size, request_read_stream, request, NULL);
    /* Otherwise nginx holds the stream back until a buffer is full. */
    MHD_add_response_header(response, "X-Accel-Buffering", "no");
    finish(request, MHD_HTTP_OK, type, response);
}

/* ------------------------------------------------------------------ problems */

void response_problem_document(struct request *request, Brood__Problem problem)
{
    problem.request_id = request->id;
    const char *answer = request->maybe_delivered > 0 ? "\"unknown\"" : "\"no\"";
    Brood__JsonValue *delivered = JSON_VALUE(answer, strlen(answer));
    if (request->route != NULL && request->route->delivers && problem.delivered == NULL)
        problem.delivered = delivered;
    if (request->maybe_delivered > 0) problem.retryable = false;
    char *text = json_encode_text(&problem.base, NULL);
    response_text(request, problem.status, PROBLEM_CONTENT_TYPE, indent_if_pretty(request, text));
}

bool response_fault(struct request *request, const struct fault *fault)
{
    if (request->caller.on_fault != NULL) request->caller.on_fault(request, fault);
    response_problem_document(request, problem_from_fault(fault));
    return false;
}

bool response_diagnostics(struct request *request, const GArray *diagnostics)
{
    g_autoptr(cJSON) errors = cJSON_CreateArray();
    for (guint i = 0; i < diagnostics->len; i++)
        cJSON_AddItemToArray(errors,
                             diagnostic_to_json(&g_array_index(diagnostics, struct diagnostic, i)));
    g_autofree char *text = cJSON_PrintUnformatted(errors);
    Brood__Problem problem =
        problem_from_fault(&g_array_index(diagnostics, struct diagnostic, 0).fault);
    problem.errors = JSON_VALUE(text, strlen(text));
    response_problem_document(request, problem);
    return false;
}

bool response_problem(struct request *request, enum fault_code code, const char *field,
                      const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *detail = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    struct fault fault;
    fault_set(&fault, code, field, "%s", detail);
    return response_fault(request, &fault);
}

void response_count_throttled(struct request *request, const char *service)
{
    if (request->dry_run || service == NULL) return;
    const struct state *state = request_read_lock_again(request);
    refusal_counts_add(request->thread->server->refusal_counts, state, service, false,
                       shared_state_steady_ms(request->thread->plane->state));
    request_read_unlock(request);
}

void response_refusal(struct request *request, const struct apply_result *result)
{
    g_autofree char *text = NULL;
    Brood__Problem problem = problem_from_fault(&result->fault);
    Brood__JsonValue object = BROOD__JSON_VALUE__INIT;

    if (request->caller.on_fault != NULL) request->caller.on_fault(request, &result->fault);
    /* The state machine throttles requests only at the limits of an on-demand service. */
    if (result->fault.code == FAULT_THROTTLED)
        response_count_throttled(request, request->arguments[0]);
    if (result->child != NULL) {
        struct child_view view =
            child_view_acquire_whole(request_read_lock(request), result->child);
        request_read_unlock(request);
        text = render_child_text(&view);
        child_view_clear(&view);
        problem.child = &object;
        request->response.etag = result->child->modify_index;
    } else if (result->service != NULL) {
        message_autofree Brood__Service *service =
            workload_describe(request_read_lock(request), result->service);
        request_read_unlock(request);
        text = json_encode_text(&service->base, NULL);
        problem.service = &object;
        request->response.etag = result->service->modify_index;
    } else if (result->supervisor != NULL) {
        message_autofree Brood__Application *application = application_describe_written(
            request_read_lock(request), request->caller.rules, result->supervisor);
        request_read_unlock(request);
        text = json_encode_text(&application->base, NULL);
        problem.application = &object;
        request->response.etag = result->supervisor->modify_index;
    } else if (result->node != NULL) {
        text = render_node(request_read_lock(request), result->node, NULL, NULL, NULL, -1);
        request_read_unlock(request);
        problem.node = &object;
        request->response.etag = result->node->modify_index;
    } else if (result->name != NULL) {
        text = render_external_name(result->name);
        problem.name = &object;
        request->response.etag = result->name->modify_index;
    }
    request->response.shown_index = result->index; /* the reads above saw a newer one */
    object = *JSON_VALUE(text, text != NULL ? strlen(text) : 0);
    response_problem_document(request, problem);
}
