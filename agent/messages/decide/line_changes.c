#include "agent/messages/decide/line_changes.h"
#include "lib/base/each.h"
#include <inttypes.h>

#define NAMED_CALLS_MAX (4 * OPEN_CALLS_MAX) /* in one line; each costs a search */
#define NAME_BYTES_MAX 1024 /* of `to` and `key`, with escapes; the servers check the rest */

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
    if (send->body.size == 0 || !json_text_member(send->whole, "to", &to)) return false;
    return is_short_string(to) &&
           (!json_text_member(send->whole, "key", &key) || is_short_string(key));
}

char *line_changes_message(const struct channel_line *send)
{
    GString *message = g_string_new("{");
    struct json_text value;
    if (send->id != 0) g_string_append_printf(message, "\"id\":%" PRIu64 ",", send->id);
    if (json_text_member(send->whole, "to", &value))
        g_string_append_printf(message, "\"to\":%.*s,", (int)value.size, value.text);
    if (json_text_member(send->whole, "key", &value))
        g_string_append_printf(message, "\"key\":%.*s,", (int)value.size, value.text);
    g_string_append_printf(message, "\"body\":%.*s}", (int)send->body.size, send->body.text);
    return g_string_free(message, FALSE);
}

/* ------------------------------------------------------------------ examining a line */

static void add_call(struct line_changes *changes, const GArray *open_calls, uint64_t id)
{
    if (!channel_id_is_idempotent(id)) return;
    if (open_calls_find(open_calls, id) != NULL) changes->has_known_call = true;
    else changes->has_unknown_call = true;
}

static void add_reply(struct line_changes *changes, const struct channel_line *reply,
                      const GArray *open_calls, uint64_t alarm_id)
{
    if (reply->id != 0 && reply->id == alarm_id) {
        changes->ends_alarm |= reply->error.size == 0;
        return;
    }
    add_call(changes, open_calls, reply->id);
    changes->answers_call |=
        reply->role == LINE_REPLY || open_calls_find(open_calls, reply->id) != NULL;
}

static void add_stored_values(struct line_changes *changes, const struct channel_line *line)
{
    changes->is_invalid |= line->is_invalid;
    if (!has_change(line)) return;
    changes->has_effects = true;
    changes->is_too_large |= line->too_large;
    changes->is_invalid |= line->role == LINE_SEND && !is_valid_send(line);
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

struct line_changes line_changes_of(const GArray *lines, const GArray *open_calls,
                                    uint64_t alarm_id)
{
    struct line_changes changes = {0};
    size_t named_count = 0;
    EACH_ELEMENT (const struct channel_line, line, lines) {
        if (line->role == LINE_MALFORMED)
            return (struct line_changes){.is_too_large = line->too_large, .is_invalid = true};
        if (line->role == LINE_OTHER) continue;
        add_stored_values(&changes, line);
        if (is_reply(line)) add_reply(&changes, line, open_calls, alarm_id);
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

/* ------------------------------------------------------------------ receipts */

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

GString *line_changes_end_calls(const struct line_changes *changes, const GArray *lines,
                                GArray *open_calls, uint32_t date_s)
{
    GString *receipts = g_string_new(NULL);
    find_involved(changes, lines, open_calls);
    EACH_ELEMENT (const struct channel_line, line, lines) {
        const struct open_call *call =
            is_reply(line) ? open_calls_find(open_calls, line->id) : NULL;
        if (call == NULL) continue;
        /* A repeat must not suggest that such a call has had no effect, or may yet succeed. */
        bool is_transient = channel_error_is_transient(line->error);
        bool is_partial = line->error.size > 0 && (call->is_begun || call->is_involved ||
                                                   (is_transient && has_change(line)));
        if (is_partial || !is_transient)
            receipt_lines_append(receipts, call->receipt_id, date_s,
                                 is_partial ? (struct call_receipt){.kind = RECEIPT_BEGUN}
                                            : receipt_of(line));
        open_calls_remove(open_calls, call);
    }
    EACH_ELEMENT (struct open_call, call, open_calls) {
        if (call->is_begun || !call->is_involved) continue;
        call->is_begun = true;
        receipt_lines_append(receipts, call->receipt_id, date_s,
                             (struct call_receipt){.kind = RECEIPT_BEGUN});
    }
    return receipts;
}
