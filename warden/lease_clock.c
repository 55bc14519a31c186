#include "warden/lease_clock.h"

enum lease_clock_change lease_clock_extend(struct lease_clock *lease, uint64_t now_ms,
                                           uint64_t end_ms, uint64_t lease_ms)
{
    if (lease_ms == 0 || lease_ms > LEASE_CLOCK_MAX_MS) return LEASE_CLOCK_REFUSED;
    enum lease_clock_change change = LEASE_CLOCK_EXTENDED;
    if (end_ms > now_ms && end_ms - now_ms > lease_ms) {
        end_ms = now_ms + lease_ms;
        change = LEASE_CLOCK_SHORTENED;
    }
    if (end_ms <= lease->end_ms) return LEASE_CLOCK_SAME;
    lease->end_ms = end_ms;
    lease->lease_ms = lease_ms;
    return change;
}

static uint64_t before(uint64_t time_ms, uint64_t margin_ms)
{
    return time_ms > margin_ms ? time_ms - margin_ms : 0;
}

uint64_t lease_clock_kill_ms(const struct lease_clock *lease)
{
    return before(lease->end_ms, lease->lease_ms / 10);
}

uint64_t lease_clock_guard_ms(const struct lease_clock *lease)
{
    return before(lease->end_ms, lease->lease_ms / 20);
}

uint64_t lease_clock_stop_ms(const struct lease_clock *lease, int64_t shutdown_ms)
{
    uint64_t grace_ms = lease->lease_ms / 4;
    if (shutdown_ms >= 0 && (uint64_t)shutdown_ms < grace_ms) grace_ms = (uint64_t)shutdown_ms;
    return before(lease_clock_kill_ms(lease), grace_ms);
}

bool lease_clock_allows(const struct lease_clock *lease, uint64_t now_ms, int64_t shutdown_ms)
{
    return now_ms < lease_clock_stop_ms(lease, shutdown_ms);
}
