#include "agent/messages/child_call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <inttypes.h>
#include <string.h>

#define RESPONSE_MARGIN_MS 3000 /* so that the server's own, more precise timeout arrives first */
#define STRING_MAX_BYTES 256    /* keeps the URL short; the server validates names and keys */

/* Copies a string member of the line, if it is present, into the query. */
static bool copy_string(GString *query, struct json_text line, const char *name,
                        struct fault *fault)
{
    struct json_text text;
    if (!json_text_member(line, name, &text)) return true;
    g_autoptr(cJSON) value = json_parse(text.text, text.size, fault);
    const char *string = cJSON_GetStringValue(value);
    if (string == NULL || strlen(string) > STRING_MAX_BYTES)
        return fault_set(fault, FAULT_INVALID, "", "'%s' must be a short string", name);
    g_string_append_printf(query, "&%s=", name);
    g_string_append_uri_escaped(query, string, NULL, FALSE);
    return true;
}

bool child_call_read(struct child_call *call, const struct channel_origin *from,
                     struct json_text line, struct fault *fault)
{
    struct json_text to, body;
    if (!json_text_member(line, "to", &to) || !json_text_member(line, "body", &body))
        return fault_set(fault, FAULT_INVALID, "", "'to' and 'body' are required");
    call->body = g_strndup(body.text, body.size);
    GString *query = g_string_new(NULL);
    g_string_printf(query, "epoch=%" PRIu64 "&from=", from->epoch);
    g_string_append_uri_escaped(query, from->name, NULL, FALSE);
    bool is_valid = copy_string(query, line, "to", fault) && copy_string(query, line, "key", fault);
    call->query = g_string_free(query, FALSE);
    return is_valid;
}

void child_call_clear(struct child_call *call)
{
    g_free(call->idempotency_key);
    g_free(call->query);
    g_free(call->body);
}

static enum delivered delivered_of(const struct call_response *response)
{
    if (response->problem.code == NULL)
        return response->outcome == CLIENT_UNREACHABLE ? DELIVERED_NO : DELIVERED_UNKNOWN;
    struct json_text value;
    if (json_text_member((struct json_text){response->body, response->size}, "delivered", &value)) {
        if (g_str_has_prefix(value.text, "\"yes\"")) return DELIVERED_YES;
        return g_str_has_prefix(value.text, "\"no\"") ? DELIVERED_NO : DELIVERED_UNKNOWN;
    }
    bool was_refused = response->status < 500 || response->status == 503; /* before any attempt */
    return was_refused ? DELIVERED_NO : DELIVERED_UNKNOWN;
}

static void on_response(struct call_response *response, void *data)
{
    const struct child_call *call = data;
    if (response->outcome == CLIENT_CANCELLED) return;
    size_t size;
    g_autofree char *body = json_text_compact(response->body, response->size, &size);
    if (response->error == NULL) {
        call->done(&(struct child_call_result){.body = body}, call->data);
        return;
    }
    struct child_call_result result = {.code = response->problem.code,
                                       .detail = response->error,
                                       .delivered = delivered_of(response),
                                       .retry_after_ms = response->retry_after_ms};
    bool is_undelivered = result.delivered == DELIVERED_NO;
    if (result.code != NULL)
        json_text_member((struct json_text){body, size}, "error", &result.error);
    else result.code = fault_code_name(is_undelivered ? FAULT_UNAVAILABLE : FAULT_UNKNOWN_OUTCOME);
    /* An outcome is about the callee, and every server would return the same. */
    result.is_of_server =
        is_undelivered && (response->status == 0 || response->retry_after_ms > 0 ||
                           (response->status == 503 && response->problem.outcome == NULL));
    call->done(&result, call->data);
}

/* The first attempt goes to the server that sent the assignments, which surely knows the caller. */
void child_call_attempt(struct child_call *call, const struct child_caller *caller,
                        child_call_done *done, void *data)
{
    call->done = done;
    call->data = data;
    g_auto(GStrv) servers = session_urls(caller->session, "");
    g_autoptr(GString) path = g_string_new(NULL);
    g_string_printf(path, "/v1/agents/%s/call?%s&timeout_ms=%" PRIu64, caller->node, call->query,
                    call->timeout_ms);
    g_autofree char *cluster =
        g_strconcat(CLIENT_CLUSTER_HEADER ": ", session_cluster_id(caller->session), NULL);
    g_autofree char *key = NULL;
    if (call->idempotency_key != NULL)
        key = g_strconcat("Idempotency-Key: ", call->idempotency_key, NULL);
    const struct call_request request = {
        .method = "POST",
        .server = servers[call->attempts++ % g_strv_length(servers)],
        .path = path->str,
        .headers = (const char *[]){"Content-Type: application/json", cluster, key, NULL},
        .body = call->body,
        .body_size = strlen(call->body),
        .timeout_ms = call->timeout_ms + RESPONSE_MARGIN_MS,
        .is_paced = true,
        .data = call,
        .done = on_response,
    };
    client_set_era(caller->client, session_era_id(caller->session));
    call_send(caller->client, &request);
}

char *child_call_describe_failure(const struct child_call_result *result)
{
    return inbox_describe_failure(result->code, result->detail, result->delivered, result->error);
}
