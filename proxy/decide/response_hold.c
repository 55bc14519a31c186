#include "proxy/decide/response_hold.h"

struct response_hold *response_hold_new(void)
{
    struct response_hold *hold = g_new(struct response_hold, 1);
    *hold = (struct response_hold){.state = HOLD_EMPTY, .collected = g_string_new(NULL)};
    return hold;
}

void response_hold_free(struct response_hold *hold)
{
    g_string_free(hold->collected, true);
    if (hold->piece != NULL) g_string_free(hold->piece, true);
    g_free(hold);
}

bool response_hold_is_full(const struct response_hold *hold)
{
    return hold->collected->len >= HOLD_PIECE_BYTES;
}

bool response_hold_is_saving(const struct response_hold *hold)
{
    return hold->state == HOLD_SAVING || hold->state == HOLD_SAVING_END;
}

bool response_hold_advance(struct response_hold *hold, enum hold_rest rest, uint64_t now_ms,
                           uint64_t *wait_ms)
{
    static const uint64_t patience_ms[] = {[REST_STREAM] = 0,
                                           [REST_UNSIZED] = HOLD_UNSIZED_MS,
                                           [REST_SIZED] = HOLD_SIZED_MS,
                                           [REST_NONE] = 0};
    *wait_ms = 0;
    if (hold->state == HOLD_EMPTY && (hold->collected->len > 0 || rest == REST_NONE)) {
        hold->state = HOLD_COLLECTING;
        hold->since_ms = now_ms;
    }
    if (hold->state != HOLD_COLLECTING) return false;
    uint64_t due_ms = hold->since_ms + patience_ms[rest];
    if (now_ms < due_ms && !response_hold_is_full(hold)) {
        *wait_ms = due_ms - now_ms;
        return false;
    }
    hold->state = rest == REST_NONE ? HOLD_SAVING_END : HOLD_SAVING;
    hold->piece = hold->collected;
    hold->collected = g_string_new(NULL);
    return true;
}

void response_hold_release(struct response_hold *hold, GString *output)
{
    g_assert(response_hold_is_saving(hold));
    g_string_append_len(output, hold->piece->str, (gssize)hold->piece->len);
    g_string_free(g_steal_pointer(&hold->piece), true);
    hold->state = hold->state == HOLD_SAVING_END ? HOLD_FINISHED : HOLD_EMPTY;
}
