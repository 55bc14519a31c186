#include "agent/messages/decide/line_changes.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"

#define NAMED_CALLS_MAX (4 * OPEN_CALLS_MAX) /* in one line; each costs a search */
#define NAME_BYTES_MAX 1024 /* of `to` and `key`, with escapes; the servers check the rest */
/* No name has it. Unlike the other control characters, it takes one byte in a report. */
#define INVALID_CHARACTER '\x7f'

static bool is_reply(const struct channel_line *line)
{
    return line->role == LINE_REPLY || line->role == LINE_LATE_REPLY;
}

static bool has_change(const struct channel_line *line)
{
    return line->state.size > 0 || line->has_alarm || line->deletes_key || line->role == LINE_SEND;
}

static bool is_short_string(struct json_text value)
{
    return value.text[0] == '"' && value.size <= NAME_BYTES_MAX;
}

static bool is_valid_send(const struct channel_line *send)
{
    struct json_text to, key;
    if (send->has_timeout && send->timeout_ms == 0) return false;
    if (send->body.size == 0 || !json_text_member(send->whole, "to", &to)) return false;
    return is_short_string(to) &&
           (!json_text_member(send->whole, "key", &key) || is_short_string(key));
}

char *line_changes_read_name(const struct channel_line *line, const char *member)
{
    struct json_text text, plain;
    if (!json_text_member(line->whole, member, &text) || !is_short_string(text)) return NULL;
    if (json_text_plain_string(text, &plain) && plain.size <= INBOX_NAME_BYTES)
        return g_strndup(plain.text, plain.size);
    struct fault fault;
    g_autoptr(cJSON) parsed = json_parse(text.text, text.size, &fault);
    if (parsed == NULL || strlen(parsed->valuestring) > INBOX_NAME_BYTES)
        return g_strnfill(1, INVALID_CHARACTER);
    char *name = g_strdup(parsed->valuestring);
    for (char *at = name; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) *at = INVALID_CHARACTER;
    return name;
}

Brood__InboxOperation *line_changes_read_send(const struct channel_line *send, uint64_t epoch,
                                              uint32_t incarnation)
{
    Brood__InboxOperation *operation = message_new(&brood__inbox_operation__descriptor);
    operation->kind = INBOX_OPERATION(SEND);
    operation->to = line_changes_read_name(send, "to");
    operation->key = line_changes_read_name(send, "key");
    operation->body = g_strndup(send->body.text, send->body.size);
    if (send->id == 0) return operation;
    operation->reply_address = message_new(&brood__reply_address__descriptor);
    operation->reply_address->epoch = epoch;
    operation->reply_address->incarnation = incarnation;
    operation->reply_address->id = send->id;
    return operation;
}

/* ------------------------------------------------------------------ examining a line */

static void add_call(struct line_changes *changes, const GArray *open_calls, uint64_t id)
{
    changes->has_unknown_call |=
        channel_id_is_idempotent(id) && open_calls_find(open_calls, id) == NULL;
}

static void add_reply(struct line_changes *changes, const struct channel_line *reply,
                      const GArray *open_calls)
{
    const struct open_call *call = open_calls_find(open_calls, reply->id);
    add_call(changes, open_calls, reply->id);
    changes->answers_call |=
        call != NULL ? call->kind == OPEN_KEYED_CALL : reply->role == LINE_REPLY;
    if (call == NULL || call->kind != OPEN_MESSAGE) return;
    changes->answers_message = true;
    if (!reply->too_large) changes->message_bytes += reply->body.size + reply->error.size;
}

static void add_stored_values(struct line_changes *changes, const struct channel_line *line)
{
    changes->is_invalid |= line->is_invalid;
    if (!has_change(line)) return;
    changes->has_effects = true;
    changes->is_too_large |= line->too_large;
    changes->is_invalid |= line->role == LINE_SEND && !is_valid_send(line);
    changes->sends |= line->role == LINE_SEND;
    if (line->role == LINE_SEND) changes->message_bytes += line->whole.size;
    changes->deletes_key |= line->deletes_key;
    if (line->state.size > 0) changes->state = line->state;
    if (line->has_alarm) changes->alarm_at_ms = line->alarm_at_ms;
    changes->has_alarm |= line->has_alarm;
}

/* A reply is taken to store only its own call. A call that has its own idempotency key can safely
 * be made again. */
static bool may_involve_other_calls(const struct channel_line *line)
{
    if (line->role == LINE_CALL) return !line->has_idempotency_key || has_change(line);
    return line->role == LINE_WRITE || (!is_reply(line) && has_change(line));
}

struct line_changes line_changes_of(const GArray *lines, const GArray *open_calls)
{
    struct line_changes changes = {0};
    size_t named_count = 0;
    EACH_ELEMENT (const struct channel_line, line, lines) {
        if (line->role == LINE_MALFORMED)
            return (struct line_changes){.is_too_large = line->too_large, .is_invalid = true};
        if (line->role == LINE_OTHER) continue;
        add_stored_values(&changes, line);
        if (is_reply(line)) add_reply(&changes, line, open_calls);
        changes.is_handoff |= line->role == LINE_HANDOFF;
        changes.serves |= line->role == LINE_CALL || line->role == LINE_SEND;
        changes.involves_all_calls |= may_involve_other_calls(line);
        changes.names_calls |= line->calls.size > 0;
        uint64_t id;
        for (struct json_text calls = line->calls; channel_calls_next(&calls, &id);) {
            if (++named_count > NAMED_CALLS_MAX) return (struct line_changes){.is_invalid = true};
            add_call(&changes, open_calls, id);
        }
        changes.has_effects |= line->role == LINE_CALL && !line->has_idempotency_key;
    }
    changes.serves |= changes.answers_call || changes.deletes_key;
    changes.involves_all_calls &= !changes.names_calls;
    return changes;
}

/* ------------------------------------------------------------------ open calls */

static void find_involved(const struct line_changes *changes, const GArray *lines,
                          GArray *open_calls)
{
    EACH_ELEMENT (struct open_call, call, open_calls)
        call->is_involved = changes->involves_all_calls;
    EACH_ELEMENT (const struct channel_line, line, lines) {
        if (line->role == LINE_OTHER) continue;
        uint64_t id;
        for (struct json_text calls = line->calls; channel_calls_next(&calls, &id);) {
            struct open_call *call = open_calls_find(open_calls, id);
            if (call != NULL) call->is_involved = true;
        }
    }
}

static struct call_receipt receipt_of(const struct channel_line *reply)
{
    if (reply->too_large)
        return (struct call_receipt){.kind = reply->error.size > 0 ? RECEIPT_NO_ERROR
                                                                   : RECEIPT_NO_REPLY};
    if (reply->error.size > 0) return (struct call_receipt){RECEIPT_ERROR, reply->error};
    return (struct call_receipt){RECEIPT_REPLY, reply->body};
}

static Brood__InboxOperation *operation_of(const struct channel_line *reply, struct message_id id)
{
    static const char large_error[] =
        "{\"code\":\"too_large\",\"detail\":\"the error exceeds 8 KiB\"}";
    if (reply->error.size == 0) {
        Brood__InboxOperation *finish = mail_operation_new(INBOX_OPERATION(FINISH), id);
        if (reply->too_large) return finish;
        finish->body =
            reply->body.size > 0 ? g_strndup(reply->body.text, reply->body.size) : g_strdup("null");
        return finish;
    }
    bool is_transient = channel_error_is_transient(reply->error);
    Brood__InboxOperation *operation =
        mail_operation_new(is_transient ? INBOX_OPERATION(FAIL) : INBOX_OPERATION(REFUSE), id);
    operation->error =
        reply->too_large ? g_strdup(large_error) : g_strndup(reply->error.text, reply->error.size);
    return operation;
}

static void consume_part(struct consumed *consumed, struct open_call *call, uint32_t date_s)
{
    if (call->is_begun) return;
    call->is_begun = true;
    if (call->kind == OPEN_ALARM) consumed->alarm = ALARM_BEGUN;
    if (call->kind == OPEN_KEYED_CALL)
        receipt_lines_append(consumed->receipts, call->receipt_id, date_s,
                             (struct call_receipt){.kind = RECEIPT_BEGUN});
    if (call->kind == OPEN_MESSAGE)
        g_ptr_array_add(consumed->operations,
                        mail_operation_new(INBOX_OPERATION(BEGIN), call->message));
}

static void consume_reply(struct consumed *consumed, struct open_call *call,
                          const struct channel_line *reply, uint32_t date_s)
{
    /* A repeat must not suggest that such a call has had no effect, or may yet succeed. */
    bool is_transient = channel_error_is_transient(reply->error);
    bool is_partial = reply->error.size > 0 &&
                      (call->is_begun || call->is_involved || (is_transient && has_change(reply)));
    /* The receipt is renewed, because its ten minutes count from the reply. */
    if (call->kind == OPEN_KEYED_CALL) call->is_begun = false;
    if (is_partial) consume_part(consumed, call, date_s);
    if (call->kind == OPEN_MESSAGE)
        g_ptr_array_add(consumed->operations, operation_of(reply, call->message));
    else if (call->kind == OPEN_ALARM && reply->error.size == 0) consumed->alarm = ALARM_FINISHED;
    else if (call->kind == OPEN_KEYED_CALL && !is_partial && !is_transient)
        receipt_lines_append(consumed->receipts, call->receipt_id, date_s, receipt_of(reply));
}

struct consumed line_changes_consume(const struct line_changes *changes, const GArray *lines,
                                     GArray *open_calls, uint32_t date_s)
{
    struct consumed consumed = {g_string_new(NULL), g_ptr_array_new(), ALARM_UNTOUCHED};
    find_involved(changes, lines, open_calls);
    EACH_ELEMENT (const struct channel_line, line, lines) {
        struct open_call *call = is_reply(line) ? open_calls_find(open_calls, line->id) : NULL;
        if (call == NULL) continue;
        consume_reply(&consumed, call, line, date_s);
        open_calls_remove(open_calls, call);
    }
    EACH_ELEMENT (struct open_call, call, open_calls)
        if (call->is_involved) consume_part(&consumed, call, date_s);
    return consumed;
}
