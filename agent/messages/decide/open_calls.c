#include "agent/messages/decide/open_calls.h"
#include "lib/base/each.h"
#include <string.h>

/* How long after its timeout an unanswered call holds back a repeat. */
#define LATE_REPLY_MS 60000

GArray *open_calls_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct open_call));
}

static const struct open_call *find_key(const GArray *calls, const char *receipt_id)
{
    EACH_ELEMENT (const struct open_call, call, calls)
        if (memcmp(call->receipt_id, receipt_id, RECEIPT_KEY_SIZE) == 0) return call;
    return NULL;
}

bool open_calls_hold_back(const GArray *calls, const char *receipt_id, uint64_t now_ms)
{
    const struct open_call *call = find_key(calls, receipt_id);
    return call != NULL && now_ms < call->overdue_ms;
}

bool open_calls_make_room(GArray *calls, uint64_t now_ms)
{
    for (guint i = calls->len; i > 0 && calls->len >= OPEN_CALLS_MAX; i--)
        if (g_array_index(calls, struct open_call, i - 1).overdue_ms <= now_ms)
            g_array_remove_index_fast(calls, i - 1);
    return calls->len < OPEN_CALLS_MAX;
}

void open_calls_add(GArray *calls, uint64_t id, const char *receipt_id, uint64_t end_ms)
{
    const struct open_call *overdue = find_key(calls, receipt_id);
    if (overdue != NULL) open_calls_remove(calls, overdue);
    struct open_call call = {.id = id, .overdue_ms = end_ms + LATE_REPLY_MS};
    g_strlcpy(call.receipt_id, receipt_id, sizeof call.receipt_id);
    g_array_append_val(calls, call);
}

struct open_call *open_calls_find(const GArray *calls, uint64_t id)
{
    EACH_ELEMENT (struct open_call, call, calls)
        if (call->id == id) return call;
    return NULL;
}

void open_calls_remove(GArray *calls, const struct open_call *call)
{
    g_array_remove_index_fast(calls, (guint)(call - &g_array_index(calls, struct open_call, 0)));
}
