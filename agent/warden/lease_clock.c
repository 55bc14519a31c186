#include "agent/warden/lease_clock.h"

enum fence_move fence_move(struct fence *fence, uint64_t now_ms, uint64_t end_ms, uint64_t lease_ms)
{
    if (lease_ms == 0 || lease_ms > FENCE_LEASE_MAX_MS) return FENCE_REFUSED;
    enum fence_move move = FENCE_MOVED;
    if (end_ms > now_ms && end_ms - now_ms > lease_ms) {
        end_ms = now_ms + lease_ms;
        move = FENCE_SHORTENED;
    }
    if (end_ms <= fence->end_ms) return FENCE_SAME;
    fence->end_ms = end_ms;
    fence->lease_ms = lease_ms;
    return move;
}

static uint64_t before(uint64_t time_ms, uint64_t margin_ms)
{
    return time_ms > margin_ms ? time_ms - margin_ms : 0;
}

uint64_t fence_kill_ms(const struct fence *fence)
{
    return before(fence->end_ms, fence->lease_ms / 10);
}

uint64_t fence_guard_ms(const struct fence *fence)
{
    return before(fence->end_ms, fence->lease_ms / 20);
}

uint64_t fence_stop_ms(const struct fence *fence, int64_t shutdown_ms)
{
    uint64_t grace_ms = fence->lease_ms / 4;
    if (shutdown_ms >= 0 && (uint64_t)shutdown_ms < grace_ms) grace_ms = (uint64_t)shutdown_ms;
    return before(fence_kill_ms(fence), grace_ms);
}

bool fence_allows(const struct fence *fence, uint64_t now_ms, int64_t shutdown_ms)
{
    return now_ms < fence_stop_ms(fence, shutdown_ms);
}
