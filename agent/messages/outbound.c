#include "agent/messages/outbound.h"
#include "agent/messages/child_call.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include <string.h>

#define RETRY_MS 100

struct outbound {
    struct child_caller caller;
    uv_loop_t *loop;
    struct channels *channels;
    struct states *states;
    GHashTable *relays; /* set of struct relay */
};

struct relay {
    struct outbound *outbound;
    struct channel_origin origin;
    struct child_call call;
    struct commit_wait commit;
    uint64_t end_ms;
    bool is_listed; /* see states_begin_read */
    struct deadline retry;
};

static void relay_free(void *data)
{
    struct relay *relay = data;
    child_call_clear(&relay->call);
    commit_wait_cancel(&relay->commit);
    deadline_close_and_free(&relay->retry);
}

static void finish(struct relay *relay, const char *key, const char *value)
{
    channel_return(relay->outbound->channels, &relay->origin, key,
                   (struct json_text){value, strlen(value)});
    if (relay->is_listed) states_end_read(relay->outbound->states, &relay->origin);
    g_hash_table_remove(relay->outbound->relays, relay);
}

static void fail(struct relay *relay, enum fault_code code, const char *detail,
                 enum delivered delivered)
{
    struct child_call_result result = {
        .code = fault_code_name(code), .detail = detail, .delivered = delivered};
    g_autofree char *error = child_call_describe_failure(&result);
    finish(relay, "error", error);
}

static void on_result(const struct child_call_result *result, void *data)
{
    struct relay *relay = data;
    uint64_t retry_ms = clock_boot_ms() + MAX(result->retry_after_ms, RETRY_MS);
    if (result->code == NULL) {
        finish(relay, "body", result->body);
    } else if (result->is_of_server && retry_ms < relay->end_ms) {
        deadline_set(&relay->retry, retry_ms);
    } else {
        g_autofree char *error = child_call_describe_failure(result);
        finish(relay, "error", error);
    }
}

static void attempt(void *data)
{
    struct relay *relay = data;
    uint64_t now_ms = clock_boot_ms();
    relay->call.timeout_ms = relay->end_ms > now_ms ? relay->end_ms - now_ms : 1;
    child_call_attempt(&relay->call, &relay->outbound->caller, on_result, relay);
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
    relay->call.idempotency_key =
        g_compute_checksum_for_string(G_CHECKSUM_SHA256, text.text, (gssize)text.size);
    return true;
}

static bool read_call(struct relay *relay, const struct channel_line *line, struct fault *fault)
{
    if (line->has_timeout && line->timeout_ms == 0)
        return fault_set(fault, FAULT_INVALID, "", "'timeout_ms' must be an integer from 1 to %d",
                         LIMIT_CALL_MS);
    relay->end_ms =
        clock_boot_ms() + (line->has_timeout ? line->timeout_ms : LIMIT_CALL_DEFAULT_MS);
    return child_call_read(&relay->call, &relay->origin, line->whole, fault) &&
           read_idempotency_key(relay, line->whole, fault);
}

static void on_committed(enum write_outcome outcome, void *data)
{
    struct relay *relay = data;
    /* By the timer, because the line may still be in the socket, for the next agent to repeat. */
    if (outcome == WRITE_COMMITTED) deadline_set(&relay->retry, 0);
    else fail(relay, FAULT_UNAVAILABLE, write_outcome_describe(outcome), DELIVERED_NO);
}

/* Like a reply, a call must not reveal a state that is not committed. */
static void await_commit(struct relay *relay, const struct channel_line *line)
{
    relay->is_listed = states_begin_read(relay->outbound->states, &relay->origin, line);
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
    *relay = (struct relay){.outbound = outbound, .origin = *origin};
    deadline_open(&relay->retry, outbound->loop, attempt, relay);
    g_hash_table_add(outbound->relays, relay);
    if (line->too_large)
        fault_set(&fault, FAULT_TOO_LARGE, "", "'body' exceeds the limit of %u bytes",
                  LIMIT_MESSAGE_BYTES);
    else if (busy)
        fault_set(&fault, FAULT_THROTTLED, "",
                  "the caller has too many calls in progress or unread lines");
    else if (read_call(relay, line, &fault)) await_commit(relay, line);
    if (fault.code != FAULT_NONE) fail(relay, fault.code, fault.detail, DELIVERED_NO);
}

struct outbound *outbound_open(uv_loop_t *loop, const char *node, struct tls_watch *tls,
                               const struct session *session, struct channels *channels,
                               struct states *states, GError **error)
{
    struct client *client = client_open(loop, error);
    if (client == NULL) return NULL;
    client_set_tls(client, tls);
    struct outbound *outbound = g_new(struct outbound, 1);
    *outbound = (struct outbound){
        .caller = {node, session, client}, .loop = loop, .channels = channels, .states = states};
    outbound->relays = g_hash_table_new_full(NULL, NULL, relay_free, NULL);
    channels_set_relay(channels, on_call, outbound);
    return outbound;
}

void outbound_close(struct outbound *outbound)
{
    if (outbound == NULL) return;
    client_close(outbound->caller.client, g_free, outbound);
    g_autoptr(GList) relays = g_hash_table_get_keys(outbound->relays);
    EACH_LINKED (struct relay, relay, relays)
        fail(relay, FAULT_UNKNOWN_OUTCOME, "the caller's agent stopped before the reply arrived",
             DELIVERED_UNKNOWN);
    g_hash_table_destroy(outbound->relays);
}
