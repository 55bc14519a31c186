#include "agent/decide/lease.h"
#include "model/limits.h"

#define PINGS_MIN 5

void lease_configure(struct lease *lease, uint64_t now_ms, uint64_t lease_ms,
                     uint64_t kill_budget_ms)
{
    lease->lease_ms = lease_ms;
    lease->kill_budget_ms = kill_budget_ms;
    lease->renew_at_ms = now_ms;
    lease->sent_ms = lease->second_ms = 0;
}

void lease_recall(struct lease *lease, uint64_t end_ms, uint64_t lease_ms)
{
    if (end_ms > lease->end_ms) lease->end_ms = end_ms;
    if (lease->lease_ms == 0) lease->lease_ms = lease_ms;
}

void lease_sent(struct lease *lease, uint64_t now_ms)
{
    lease->sent_ms = now_ms;
    lease->second_ms = 0;
}

uint64_t lease_second_at_ms(const struct lease *lease)
{
    return lease->sent_ms + lease_try_ms(lease) / 2;
}

void lease_second_sent(struct lease *lease, uint64_t now_ms)
{
    lease->second_ms = now_ms;
}

void lease_second_granted(struct lease *lease, uint64_t now_ms, uint64_t lease_ms,
                          uint64_t kill_budget_ms)
{
    lease->sent_ms = lease->second_ms;
    lease_granted(lease, now_ms, lease_ms, kill_budget_ms);
}

void lease_granted(struct lease *lease, uint64_t now_ms, uint64_t lease_ms, uint64_t kill_budget_ms)
{
    uint64_t end_ms = lease->sent_ms + lease_ms;
    lease->lease_ms = lease_ms;
    lease->kill_budget_ms = kill_budget_ms;
    if (end_ms > lease->end_ms) lease->end_ms = end_ms;
    lease->renew_at_ms = lease->sent_ms + lease_ms / 5;
    if (lease->renew_at_ms < now_ms) lease->renew_at_ms = now_ms;
    lease->sent_ms = lease->second_ms = 0;
}

void lease_keep_phase(struct lease *lease, uint64_t phase)
{
    uint64_t period_ms = lease->lease_ms / 5;
    if (period_ms > 0) lease->renew_at_ms -= (lease->renew_at_ms - phase % period_ms) % period_ms;
}

void lease_failed(struct lease *lease, uint64_t now_ms, uint64_t wait_ms)
{
    uint64_t most_ms = lease->lease_ms / 50; /* find a new leader soon after its election */
    if (most_ms < 50) most_ms = 50;
    lease->renew_at_ms = now_ms + (wait_ms < most_ms ? wait_ms : most_ms);
    lease->sent_ms = lease->second_ms = 0;
}

uint64_t lease_try_ms(const struct lease *lease)
{
    uint64_t try_ms = lease->lease_ms / 10;
    return try_ms > 100 ? try_ms : 100;
}

uint64_t lease_renew_at_ms(const struct lease *lease)
{
    return lease->sent_ms != 0 ? UINT64_MAX : lease->renew_at_ms;
}

bool lease_may_start(const struct lease *lease, uint64_t now_ms, bool ends_with_lease)
{
    uint64_t margin = lease->kill_budget_ms;
    uint64_t stopping = lease->lease_ms / 10 + lease->lease_ms / 4;
    if (ends_with_lease && stopping > margin) margin = stopping;
    return lease->end_ms > now_ms && lease->end_ms - now_ms > margin;
}

uint64_t pulse_ping(struct pulse *pulse, uint64_t now_ms)
{
    if (pulse->pinged_ms == 0) pulse->pinged_ms = now_ms;
    pulse->pings += 1;
    return now_ms - pulse->pinged_ms;
}

void pulse_pong(struct pulse *pulse)
{
    pulse->pinged_ms = 0;
    pulse->pings = 0;
}

bool pulse_has_stopped(const struct pulse *pulse, uint64_t now_ms)
{
    return pulse->pinged_ms != 0 && pulse->pings > PINGS_MIN &&
           now_ms - pulse->pinged_ms >= LIMIT_AGENT_HANGS_MS;
}
