#include "http/agents/call_retry.h"

#define GRACE_MS 250 /* for an agent to report its children's timeouts */
#define CALL_PAUSE_MIN_MS 2
#define CALL_PAUSE_MAX_MS 250
/* One call's wake-ups back off, because the worker may exit each time without reading the call. */
#define WAKE_PAUSE_MIN_MS 20u
#define WAKE_PAUSE_MAX_MS 1000u
#define WAKES_MAX 4

/* ---- delivering a message */

struct call_retry call_retry_start(uint64_t now_ms, uint64_t timeout_ms)
{
    return (struct call_retry){
        .started_ms = now_ms, .end_ms = now_ms + timeout_ms, .next_ms = UINT64_MAX};
}

void call_retry_begin_attempt(struct call_retry *retry)
{
    retry->next_ms = UINT64_MAX;
}

bool call_retry_schedule(struct call_retry *retry, uint64_t now_ms)
{
    if (now_ms >= retry->end_ms) return false;
    uint64_t age_ms = now_ms - retry->started_ms;
    uint64_t pause_ms = CLAMP(age_ms / 2, CALL_PAUSE_MIN_MS, CALL_PAUSE_MAX_MS);
    uint64_t next_ms = MIN(now_ms + pause_ms, retry->end_ms);
    retry->next_ms = MIN(retry->next_ms, next_ms);
    return true;
}

bool call_retry_is_scheduled(const struct call_retry *retry)
{
    return retry->next_ms != UINT64_MAX;
}

enum call_step call_retry_step(const struct call_retry *retry, enum call_progress progress,
                               uint64_t now_ms)
{
    if (progress == CALL_UNTRIED) return CALL_SEND;
    if (progress == CALL_SENT) return now_ms < retry->end_ms + GRACE_MS ? CALL_WAIT : CALL_FAIL;
    return now_ms < retry->end_ms ? CALL_SEND : CALL_FAIL;
}

enum call_step call_retry_step_for_child(const struct child_record *child, bool has_leader)
{
    switch (child->state) {
    case BROOD__CHILD_STATE__FAILED:
    case BROOD__CHILD_STATE__COMPLETED:
    case BROOD__CHILD_STATE__SCHEDULED: return CALL_FAIL;
    case BROOD__CHILD_STATE__STOPPED:
        if (child->desired == BROOD__DESIRED__DESIRED_STOPPED) return CALL_FAIL;
        break;
    case BROOD__CHILD_STATE__UNKNOWN:
        /* On a silent node the message would probably get an unknown outcome. Without a leader the
         * record cannot change, so waiting would not help. */
        if (has_leader) return CALL_WAIT;
        break;
    default: break;
    }
    return child->node != NULL ? CALL_SEND : CALL_WAIT;
}

bool call_retry_maybe_delivered(enum frame_kind result)
{
    return result >= FRAME_DONE;
}

bool call_retry_may_repeat(enum frame_kind result)
{
    /* A closed channel is usually the first sign of an exit. */
    return result == FRAME_NOT_READY || result == FRAME_NO_CHANNEL ||
           result == FRAME_STATE_UNAVAILABLE || result == FRAME_IN_PROGRESS || result == FRAME_HELD;
}

uint64_t call_retry_due_ms(const struct call_retry *retry)
{
    return MIN(retry->next_ms, retry->end_ms + GRACE_MS);
}

uint64_t call_retry_catch_up_end_ms(const struct call_retry *retry, uint64_t now_ms)
{
    return (now_ms + retry->end_ms) / 2;
}

uint32_t call_retry_remaining_ms(const struct call_retry *retry, uint64_t now_ms)
{
    return now_ms < retry->end_ms ? (uint32_t)(retry->end_ms - now_ms) : 1;
}

/* ---- waking a worker */

bool wake_retry_is_due(const struct wake_retry *retry, uint64_t now_ms)
{
    return now_ms >= retry->next_ms;
}

bool wake_retry_is_futile(const struct wake_retry *retry, bool is_asleep)
{
    return is_asleep && retry->wakes >= WAKES_MAX;
}

void wake_retry_record_sent(struct wake_retry *retry, bool is_asleep, uint64_t now_ms)
{
    retry->was_asleep = is_asleep;
    retry->pause_ms = CLAMP(2 * retry->pause_ms, WAKE_PAUSE_MIN_MS, WAKE_PAUSE_MAX_MS);
    retry->next_ms = now_ms + retry->pause_ms;
}

bool wake_retry_record_response(struct wake_retry *retry, unsigned status, uint64_t retry_after_ms,
                                uint64_t now_ms)
{
    if (retry->was_asleep && status / 100 == 2) retry->wakes++;
    if (retry_after_ms == 0) return status / 100 != 4;
    retry->pause_ms = retry_after_ms;
    retry->next_ms = now_ms + retry_after_ms;
    return true;
}
