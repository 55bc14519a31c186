#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/protocol.h"
#include "lib/model/limits.h"

#define WATCHDOG_MIN_S 5  /* a warden that has died must be replaced within the timeout */
#define WATCHDOG_MAX_S 30 /* a longer one would only prolong the overlap */

bool lease_clock_set(struct lease_clock *lease, uint64_t now_ms, uint64_t end_ms, uint64_t lease_ms)
{
    if (lease_ms == 0 || lease_ms > LEASE_CLOCK_MAX_MS ||
        end_ms <= warden_kill_margin_ms(lease_ms) ||
        end_ms > now_ms + LEASE_CLOCK_MAX_MS + LIMIT_MAINTENANCE_MS)
        return false;
    *lease = (struct lease_clock){.end_ms = end_ms, .lease_ms = lease_ms};
    return true;
}

static uint64_t before(uint64_t time_ms, uint64_t margin_ms)
{
    return time_ms > margin_ms ? time_ms - margin_ms : 0;
}

uint64_t lease_clock_kill_ms(const struct lease_clock *lease)
{
    return before(lease->end_ms, warden_kill_margin_ms(lease->lease_ms));
}

uint64_t lease_clock_unkillable_ms(const struct lease_clock *lease, uint64_t killed_ms)
{
    uint64_t dead_ms = killed_ms + warden_kill_margin_ms(lease->lease_ms);
    return dead_ms > lease->end_ms ? dead_ms : lease->end_ms;
}

uint64_t lease_clock_guard_ms(const struct lease_clock *lease)
{
    return before(lease->end_ms, warden_kill_margin_ms(lease->lease_ms) / 2);
}

uint64_t lease_clock_stop_ms(const struct lease_clock *lease, int64_t shutdown_ms)
{
    uint64_t grace_ms = warden_stop_grace_ms(lease->lease_ms);
    if (shutdown_ms >= 0 && (uint64_t)shutdown_ms < grace_ms) grace_ms = (uint64_t)shutdown_ms;
    return before(lease_clock_kill_ms(lease), grace_ms);
}

int lease_clock_watchdog_s(uint64_t lease_ms)
{
    uint64_t half_s = lease_ms / 2 / 1000;
    if (half_s < WATCHDOG_MIN_S) return WATCHDOG_MIN_S;
    return half_s > WATCHDOG_MAX_S ? WATCHDOG_MAX_S : (int)half_s;
}

bool lease_clock_allows(const struct lease_clock *lease, uint64_t now_ms, int64_t shutdown_ms)
{
    return now_ms < lease_clock_stop_ms(lease, shutdown_ms);
}
