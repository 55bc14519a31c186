#include "agent/messages/decide/open_calls.h"
#include "lib/base/each.h"
#include <string.h>

GArray *open_calls_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct open_call));
}

struct open_call *open_calls_find(const GArray *calls, uint64_t id)
{
    EACH_ELEMENT (struct open_call, call, calls)
        if (call->id == id) return call;
    return NULL;
}

const struct open_call *open_calls_find_key(const GArray *calls, const char *receipt_id)
{
    EACH_ELEMENT (const struct open_call, call, calls)
        if (memcmp(call->receipt_id, receipt_id, RECEIPT_KEY_SIZE) == 0) return call;
    return NULL;
}

const struct open_call *open_calls_find_message(const GArray *calls, struct message_id message)
{
    EACH_ELEMENT (const struct open_call, call, calls)
        if (call->message.index == message.index && call->message.number == message.number)
            return call;
    return NULL;
}

bool open_calls_have(const GArray *calls, enum open_kind kind)
{
    EACH_ELEMENT (const struct open_call, call, calls)
        if (call->kind == kind) return true;
    return false;
}

void open_calls_remove(GArray *calls, const struct open_call *call)
{
    g_array_remove_index_fast(calls, (guint)(call - &g_array_index(calls, struct open_call, 0)));
}
