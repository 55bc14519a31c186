#include "agent/messages/deliveries.h"
#include "lib/base/each.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <inttypes.h>
#include <string.h>

#define REFUSED_RETRY_MS 100 /* while the channel takes no lines */
#define REVIEW_MS 10000      /* because the time of day may be stepped */

/* A line that has yet to be answered. */
struct delivery {
    struct deliveries *deliveries;
    struct channel_call *call;
    uint64_t id;
    GList link;
};

static struct channel_origin origin_of(const struct deliveries *deliveries,
                                       const struct line_context *context, uint64_t id)
{
    struct channel_origin origin = {
        .epoch = context->epoch, .id = id, .incarnation = context->incarnation};
    g_strlcpy(origin.name, deliveries->name, sizeof origin.name);
    return origin;
}

/* ------------------------------------------------------------------ results */

bool deliveries_expect_results(struct deliveries *deliveries, const GArray *lines,
                               const struct line_context *context)
{
    bool has_deadline = false;
    EACH_ELEMENT (const struct channel_line, line, lines) {
        has_deadline |= line->deletes_key;
        if (line->role != LINE_SEND || line->id == 0) continue;
        struct channel_origin origin = origin_of(deliveries, context, line->id);
        if (awaited_calls_add(state_writer_awaited(deliveries->writer), line, context->now_ms))
            channel_expect_result(deliveries->channels, &origin);
        has_deadline |= line->has_timeout;
    }
    return has_deadline;
}

/* Ends the wait for a stored call. Unless `key` is NULL, writes a result, even if the call is not
 * known to be awaited: the process may have made it under an earlier agent. */
static void end_wait(struct deliveries *deliveries, const struct channel_origin *origin,
                     const char *key, const char *value)
{
    if (!awaited_calls_remove(state_writer_awaited(deliveries->writer), origin->id, LINE_SEND))
        channel_expect_result(deliveries->channels, origin);
    channel_return(deliveries->channels, origin, key,
                   (struct json_text){value, value != NULL ? strlen(value) : 0});
}

/* Whether it is the response to a call that the current process has made. */
static bool is_for_process(const Brood__InboxMessage *message, const struct line_context *context)
{
    const Brood__ReplyAddress *address = message->reply_address;
    return message->kind != INBOX_KIND(CALL) && address != NULL &&
           address->epoch == context->epoch && address->incarnation == context->incarnation;
}

/* Returns false if it must wait. */
static bool deliver_result(struct deliveries *deliveries, const Brood__InboxMessage *result,
                           const struct line_context *context)
{
    /* The process that awaits it may be about to be adopted. */
    if (context->incarnation == 0) return false;
    if (!is_for_process(result, context)) return true;
    if (channel_is_congested(deliveries->channels, deliveries->name)) return false;
    struct channel_origin origin = origin_of(deliveries, context, result->reply_address->id);
    if (result->failure != NULL) end_wait(deliveries, &origin, "error", result->failure);
    else end_wait(deliveries, &origin, "body", result->body);
    return true;
}

/* Returns the next deadline. */
static uint64_t follow_deadlines(struct deliveries *deliveries, const struct line_context *context)
{
    for (;;) {
        uint64_t id = 0;
        uint64_t deadline_ms =
            awaited_calls_deadline_ms(state_writer_awaited(deliveries->writer), &id);
        if (deadline_ms > context->now_ms) return deadline_ms;
        g_autofree char *failure =
            inbox_describe_failure(fault_code_name(FAULT_TIMEOUT),
                                   "no reply has arrived in time; the call may still take effect",
                                   DELIVERED_UNKNOWN, (struct json_text){0});
        struct channel_origin origin = origin_of(deliveries, context, id);
        end_wait(deliveries, &origin, "error", failure);
    }
}

/* ------------------------------------------------------------------ messages */

static void append_member(GString *text, const char *name, const char *value)
{
    if (value == NULL) return;
    g_autoptr(cJSON) string = cJSON_CreateString(value);
    g_autofree char *json = cJSON_PrintUnformatted(string);
    g_string_append_printf(text, ",\"%s\":%s", name, json);
}

/* The line's `body`, and the members after it. */
static GString *describe(const Brood__InboxMessage *message, const struct line_context *context)
{
    GString *text = g_string_new(NULL);
    if (message->kind != INBOX_KIND(UNDELIVERED)) {
        g_string_append(text, message->body);
        append_member(text, "from", message->from);
        return text;
    }
    g_string_printf(text, "{\"body\":%s,\"error\":%s", message->body, message->failure);
    append_member(text, "to", message->to);
    append_member(text, "key", message->key);
    g_string_append_c(text, '}');
    if (is_for_process(message, context))
        g_string_append_printf(text, ",\"send_id\":%" PRIu64, message->reply_address->id);
    return text;
}

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    g_autofree struct delivery *delivery = data;
    struct deliveries *deliveries = delivery->deliveries;
    (void)line;
    g_queue_unlink(&deliveries->open, &delivery->link);
    deliveries->ended(delivery->id, outcome, deliveries->data);
}

/* A process that awaits a call gets its refusal as a message too, and not as a result, because it
 * must stay in the inbox until the reaction to it is committed. Returns false if it must wait. */
static bool deliver_message(struct deliveries *deliveries, const Brood__InboxMessage *message,
                            const struct line_context *context)
{
    bool is_awaited = is_for_process(message, context);
    if (channel_is_congested(deliveries->channels, deliveries->name)) return false;
    g_autoptr(GString) value = describe(message, context);
    g_autofree struct delivery *delivery = g_new0(struct delivery, 1);
    struct channel_request request = {
        .name = deliveries->name,
        .epoch = context->epoch,
        .type = message->kind == INBOX_KIND(UNDELIVERED) ? "undelivered" : "message",
        .key = "body",
        .value = {value->str, value->len},
        .sender = message->kind == INBOX_KIND(CALL) ? SENDER_CHILD : SENDER_AGENT,
        .control = is_awaited && message->failures == 0, /* a stop waits for its handler */
        .is_idempotent = true,
        .is_stored = true,
        .done = on_done,
        .data = delivery};
    enum channel_outcome refusal;
    delivery->call = channel_call(deliveries->channels, &request, &refusal);
    if (delivery->call == NULL) return false;
    delivery->deliveries = deliveries;
    delivery->id = channel_call_id(delivery->call);
    state_writer_begin_message(deliveries->writer, delivery->id,
                               (struct message_id){message->index, message->number});
    delivery->link.data = delivery;
    g_queue_push_tail_link(&deliveries->open, &g_steal_pointer(&delivery)->link);
    if (!is_awaited) return true;
    struct channel_origin origin = origin_of(deliveries, context, message->reply_address->id);
    end_wait(deliveries, &origin, NULL, NULL);
    return true;
}

uint64_t deliveries_follow(struct deliveries *deliveries, const struct line_context *context)
{
    uint64_t retry_date_ms, due_ms = UINT64_MAX;
    g_autoptr(GArray) ids = state_writer_next_messages(deliveries->writer, context, &retry_date_ms);
    EACH_ELEMENT (const struct message_id, id, ids) {
        const Brood__InboxMessage *message = mail_find(state_writer_mail(deliveries->writer), *id);
        bool is_result = message->kind == INBOX_KIND(RESULT);
        bool is_queued = is_result ? deliver_result(deliveries, message, context)
                                   : deliver_message(deliveries, message, context);
        if (!is_queued) due_ms = context->now_ms + REFUSED_RETRY_MS;
        else if (is_result) state_writer_end_result(deliveries->writer, *id, context);
    }
    if (retry_date_ms != UINT64_MAX) {
        uint64_t pause_ms = retry_date_ms - MIN(retry_date_ms, context->date_ms);
        due_ms = MIN(due_ms, context->now_ms + CLAMP(pause_ms, 1, REVIEW_MS));
    }
    uint64_t deadline_ms = follow_deadlines(deliveries, context);
    return MIN(due_ms, deadline_ms);
}

void deliveries_cancel(struct deliveries *deliveries)
{
    while (!g_queue_is_empty(&deliveries->open)) {
        g_autofree struct delivery *delivery = g_queue_pop_head_link(&deliveries->open)->data;
        channel_cancel(delivery->call);
    }
}
