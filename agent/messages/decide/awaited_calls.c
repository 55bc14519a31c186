#include "agent/messages/decide/awaited_calls.h"
#include "agent/messages/decide/line_changes.h"
#include "lib/base/message.h"
#include <string.h>

#define CALLS_MAX 4096
/* Most calls that are not stored have ended by then, and so cost no write. */
#define READ_REPORT_MS 100

struct awaited_call {
    uint64_t id;
    enum line_role role;
    char *to, *key;
    uint64_t deadline_ms; /* UINT64_MAX: none, or the call is not stored */
    uint64_t report_ms;   /* UINT64_MAX: the servers have been told */
};

static void call_clear(void *data)
{
    struct awaited_call *call = data;
    g_free(call->to);
    g_free(call->key);
}

void awaited_calls_open(struct awaited_calls *awaited)
{
    *awaited = (struct awaited_calls){
        .calls = g_array_new(FALSE, FALSE, sizeof(struct awaited_call)), .report_ms = UINT64_MAX};
    g_array_set_clear_func(awaited->calls, call_clear);
}

void awaited_calls_close(struct awaited_calls *awaited)
{
    g_array_unref(awaited->calls);
}

static const struct awaited_call *find(const struct awaited_calls *awaited, uint64_t id)
{
    EACH_ELEMENT (const struct awaited_call, call, awaited->calls)
        if (call->id == id) return call;
    return NULL;
}

bool awaited_calls_add(struct awaited_calls *awaited, const struct channel_line *line,
                       uint64_t now_ms)
{
    if (awaited->calls->len >= CALLS_MAX || find(awaited, line->id) != NULL) return false;
    bool is_stored = line->role == LINE_SEND;
    struct awaited_call call = {
        .id = line->id,
        .role = line->role,
        .to = line_changes_read_name(line, "to"),
        .key = line_changes_read_name(line, "key"),
        .deadline_ms = is_stored && line->timeout_ms != 0 ? now_ms + line->timeout_ms : UINT64_MAX,
        .report_ms = is_stored ? now_ms : now_ms + READ_REPORT_MS};
    g_array_append_val(awaited->calls, call);
    awaited->has_changed = true;
    awaited->report_ms = MIN(awaited->report_ms, call.report_ms);
    return true;
}

void awaited_calls_repeat(struct awaited_calls *awaited)
{
    awaited->has_changed = true;
    awaited->report_ms = 0;
}

bool awaited_calls_remove(struct awaited_calls *awaited, uint64_t id, enum line_role role)
{
    const struct awaited_call *removed = find(awaited, id);
    if (removed == NULL || removed->role != role) return false;
    bool is_reported = removed->report_ms == UINT64_MAX;
    g_array_remove_index(awaited->calls,
                         (guint)(removed - &g_array_index(awaited->calls, struct awaited_call, 0)));
    if (is_reported || awaited->report_ms == 0) {
        awaited_calls_repeat(awaited);
        return true;
    }
    awaited->report_ms = UINT64_MAX;
    EACH_ELEMENT (const struct awaited_call, call, awaited->calls)
        awaited->report_ms = MIN(awaited->report_ms, call->report_ms);
    awaited->has_changed = awaited->report_ms != UINT64_MAX;
    return true;
}

void awaited_calls_clear(struct awaited_calls *awaited)
{
    if (awaited->calls->len > 0) awaited_calls_repeat(awaited);
    g_array_set_size(awaited->calls, 0);
}

void awaited_calls_give_up(struct awaited_calls *awaited)
{
    EACH_ELEMENT (struct awaited_call, call, awaited->calls)
        if (call->role == LINE_SEND) call->deadline_ms = 0;
    awaited_calls_repeat(awaited);
}

uint64_t awaited_calls_deadline_ms(const struct awaited_calls *awaited, uint64_t *id)
{
    uint64_t deadline_ms = UINT64_MAX;
    EACH_ELEMENT (const struct awaited_call, call, awaited->calls) {
        if (call->deadline_ms >= deadline_ms) continue;
        deadline_ms = call->deadline_ms;
        *id = call->id;
    }
    return deadline_ms;
}

static bool has_recipient(const Brood__AwaitedCalls *message, const struct awaited_call *call)
{
    EACH_REPEATED (const Brood__AwaitedCalls__Recipient, recipient, message, recipients)
        if (strcmp(recipient->to, call->to) == 0 && g_strcmp0(recipient->key, call->key) == 0)
            return true;
    return false;
}

Brood__AwaitedCalls *awaited_calls_take_change(struct awaited_calls *awaited)
{
    if (!awaited->has_changed) return NULL;
    awaited->has_changed = false;
    awaited->report_ms = UINT64_MAX;
    Brood__AwaitedCalls *message = message_new(&brood__awaited_calls__descriptor);
    EACH_ELEMENT (struct awaited_call, call, awaited->calls) {
        call->report_ms = UINT64_MAX;
        if (call->to == NULL || message->n_recipients == LIMIT_AWAITED_RECIPIENTS ||
            has_recipient(message, call))
            continue;
        Brood__AwaitedCalls__Recipient *recipient =
            message_new(&brood__awaited_calls__recipient__descriptor);
        recipient->to = g_strdup(call->to);
        recipient->key = g_strdup(call->key);
        MESSAGE_APPEND(message, recipients, recipient);
    }
    return message;
}
