#include "agent/messages/outbound.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include <inttypes.h>
#include <string.h>

#define RESPONSE_MARGIN_MS 3000 /* so that the server's own, more precise timeout arrives first */
#define RETRY_MS 100
#define STRING_MAX_BYTES 256 /* keeps the URL short; the server validates names and keys */

struct outbound {
    uv_loop_t *loop;
    const char *node;
    const struct session *session;
    struct channels *channels;
    struct states *states;
    struct client *client;
    GHashTable *relays; /* set of struct relay */
};

struct relay {
    struct outbound *outbound;
    struct channel_origin origin;
    GString *path; /* without the timeout */
    char *body;
    char *idempotency_header; /* or NULL */
    struct commit_wait commit;
    uint64_t end_ms;
    unsigned attempts;
    struct deadline retry;
};

static void relay_free(void *data)
{
    struct relay *relay = data;
    g_string_free(relay->path, TRUE);
    g_free(relay->body);
    g_free(relay->idempotency_header);
    commit_wait_cancel(&relay->commit);
    deadline_close_and_free(&relay->retry);
}

static void finish(struct relay *relay, const char *key, const char *value)
{
    size_t size;
    g_autofree char *line = json_text_compact(value, strlen(value), &size);
    channel_return(relay->outbound->channels, &relay->origin, key, (struct json_text){line, size});
    g_hash_table_remove(relay->outbound->relays, relay);
}

static void fail(struct relay *relay, const char *code, const char *detail, bool undelivered)
{
    cJSON *error = cJSON_CreateObject();
    cJSON_AddStringToObject(error, "code", code);
    cJSON_AddStringToObject(error, "detail", detail);
    cJSON_AddStringToObject(error, "delivered", undelivered ? "no" : "unknown");
    char *text = cJSON_PrintUnformatted(error);
    finish(relay, "error", text);
    cJSON_free(text);
    cJSON_Delete(error);
}

static bool is_undelivered(const struct call_response *response)
{
    struct json_text value;
    if (response->problem.code == NULL) return response->outcome == CLIENT_UNREACHABLE;
    if (json_text_member((struct json_text){response->body, response->size}, "delivered", &value))
        return g_str_has_prefix(value.text, "\"no\"");
    return response->status < 500 || response->status == 503; /* refused before any attempt */
}

static void on_response(struct call_response *response, void *data)
{
    struct relay *relay = data;
    if (response->outcome == CLIENT_CANCELLED) return;
    bool undelivered = is_undelivered(response);
    const char *code = response->problem.code;
    if (code == NULL)
        code = fault_code_name(undelivered ? FAULT_UNAVAILABLE : FAULT_UNKNOWN_OUTCOME);
    /* An outcome is about the callee, and every server would return the same. */
    bool is_of_server = response->status == 0 || response->retry_after_ms > 0 ||
                        (response->status == 503 && response->problem.outcome == NULL);
    bool try_another = undelivered && is_of_server;
    uint64_t retry_ms = clock_boot_ms() + MAX(response->retry_after_ms, RETRY_MS);
    if (response->error == NULL) finish(relay, "body", response->body);
    else if (try_another && retry_ms < relay->end_ms) deadline_set(&relay->retry, retry_ms);
    else fail(relay, code, response->error, undelivered);
}

/* The first attempt goes to the server that sent the assignments, which surely knows the caller. */
static void attempt(void *data)
{
    struct relay *relay = data;
    const struct outbound *outbound = relay->outbound;
    uint64_t now_ms = clock_boot_ms(),
             left_ms = relay->end_ms > now_ms ? relay->end_ms - now_ms : 1;
    g_auto(GStrv) servers = session_urls(outbound->session, "");
    g_autofree char *path = g_strdup_printf("%s&timeout_ms=%" PRIu64, relay->path->str, left_ms);
    g_autofree char *cluster =
        g_strconcat("X-Brood-Cluster: ", session_cluster_id(outbound->session), NULL);
    const struct call_request request = {
        .method = "POST",
        .server = servers[relay->attempts++ % g_strv_length(servers)],
        .path = path,
        .headers = (const char *[]){"Content-Type: application/json", cluster,
                                    relay->idempotency_header, NULL},
        .body = relay->body,
        .body_size = strlen(relay->body),
        .timeout_ms = left_ms + RESPONSE_MARGIN_MS,
        .data = relay,
        .done = on_response,
    };
    client_set_era(outbound->client, session_era_id(outbound->session));
    call_send(outbound->client, &request);
}

/* Copies a string member of the line, if it is present, into the query. */
static bool copy_string(struct relay *relay, struct json_text line, const char *name,
                        struct fault *fault)
{
    struct json_text text;
    if (!json_text_member(line, name, &text)) return true;
    cJSON *value = json_parse(text.text, text.size, fault);
    const char *string = cJSON_GetStringValue(value);
    bool good = string != NULL && strlen(string) <= STRING_MAX_BYTES;
    if (good) {
        g_string_append_printf(relay->path, "&%s=", name);
        g_string_append_uri_escaped(relay->path, string, NULL, FALSE);
    }
    cJSON_Delete(value);
    if (good) return true;
    return fault_set(fault, FAULT_INVALID, "", "'%s' must be a short string", name);
}

static bool read_idempotency_key(struct relay *relay, struct json_text line, struct fault *fault)
{
    struct json_text text;
    if (!json_text_member(line, "idempotency_key", &text)) return true;
    if (text.text[0] != '"' || text.size <= 2 || text.size - 2 > LIMIT_IDEMPOTENCY_KEY_BYTES)
        return fault_set(fault, FAULT_INVALID, "",
                         "'idempotency_key' must be a string of 1 to %d bytes",
                         LIMIT_IDEMPOTENCY_KEY_BYTES);
    /* Unlike the key, its digest is always valid in a header. */
    g_autofree char *digest =
        g_compute_checksum_for_string(G_CHECKSUM_SHA256, text.text, (gssize)text.size);
    relay->idempotency_header = g_strconcat("Idempotency-Key: ", digest, NULL);
    return true;
}

static bool read_call(struct relay *relay, const struct channel_line *line, struct fault *fault)
{
    struct json_text text;
    guint64 timeout_ms = LIMIT_CALL_DEFAULT_MS;
    if (json_text_member(line->whole, "timeout_ms", &text)) {
        g_autofree char *digits = g_strndup(text.text, text.size);
        if (!g_ascii_string_to_unsigned(digits, 10, 1, LIMIT_CALL_MS, &timeout_ms, NULL))
            return fault_set(fault, FAULT_INVALID, "",
                             "'timeout_ms' must be an integer from 1 to %d", LIMIT_CALL_MS);
    }
    if (line->body.size == 0 || !json_text_member(line->whole, "to", &text))
        return fault_set(fault, FAULT_INVALID, "", "'to' and 'body' are required");
    if (!read_idempotency_key(relay, line->whole, fault)) return false;
    relay->end_ms = clock_boot_ms() + timeout_ms;
    relay->body = g_strndup(line->body.text, line->body.size);
    g_string_printf(relay->path,
                    "/v1/agents/%s/call?epoch=%" PRIu64 "&from=", relay->outbound->node,
                    relay->origin.epoch);
    g_string_append_uri_escaped(relay->path, relay->origin.name, NULL, FALSE);
    return copy_string(relay, line->whole, "to", fault) &&
           copy_string(relay, line->whole, "key", fault);
}

static void on_committed(enum write_outcome outcome, void *data)
{
    struct relay *relay = data;
    /* By the timer, because the line may still be in the socket, for the next agent to repeat. */
    if (outcome == WRITE_COMMITTED) deadline_set(&relay->retry, 0);
    else fail(relay, fault_code_name(FAULT_UNAVAILABLE), write_outcome_describe(outcome), true);
}

/* Like a reply, a call must not reveal a state that is not committed. */
static void await_commit(struct relay *relay)
{
    relay->commit = (struct commit_wait){.done = on_committed, .data = relay, .times_out = true};
    enum write_outcome outcome =
        states_await_commit(relay->outbound->states, relay->origin.name, &relay->commit);
    if (outcome != WRITE_PENDING) on_committed(outcome, relay);
}

static void on_call(const struct channel_origin *origin, const struct channel_line *line, bool busy,
                    void *data)
{
    struct outbound *outbound = data;
    struct fault fault = {.code = FAULT_NONE};
    struct relay *relay = g_new(struct relay, 1);
    *relay = (struct relay){.outbound = outbound, .origin = *origin, .path = g_string_new(NULL)};
    deadline_open(&relay->retry, outbound->loop, attempt, relay);
    g_hash_table_add(outbound->relays, relay);
    if (line->too_large)
        fault_set(&fault, FAULT_TOO_LARGE, "", "'body' exceeds the limit of %u bytes",
                  LIMIT_MESSAGE_BYTES);
    else if (busy)
        fault_set(&fault, FAULT_THROTTLED, "",
                  "the caller has too many calls in progress or unread lines");
    else if (read_call(relay, line, &fault)) await_commit(relay);
    if (fault.code != FAULT_NONE) fail(relay, fault_code_name(fault.code), fault.detail, true);
}

struct outbound *outbound_open(uv_loop_t *loop, const struct agent_options *options,
                               const struct session *session, struct channels *channels,
                               struct states *states, GError **error)
{
    struct client *client = client_open(loop, error);
    if (client == NULL) return NULL;
    client_set_tls(client, options->tls);
    struct outbound *outbound = g_new(struct outbound, 1);
    *outbound = (struct outbound){.loop = loop,
                                  .node = options->name,
                                  .session = session,
                                  .channels = channels,
                                  .states = states,
                                  .client = client};
    outbound->relays = g_hash_table_new_full(NULL, NULL, relay_free, NULL);
    channels_set_relay(channels, on_call, outbound);
    return outbound;
}

void outbound_close(struct outbound *outbound)
{
    if (outbound == NULL) return;
    client_close(outbound->client, g_free, outbound);
    g_autoptr(GList) relays = g_hash_table_get_keys(outbound->relays);
    for (GList *item = relays; item != NULL; item = item->next)
        fail(item->data, fault_code_name(FAULT_UNKNOWN_OUTCOME),
             "the caller's agent stopped before the reply arrived", false);
    g_hash_table_destroy(outbound->relays);
}
