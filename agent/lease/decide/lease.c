#include "agent/lease/decide/lease.h"
#include "agent/helpers/warden/protocol.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/limits.h"
#include <glib.h>

#define PINGS_MIN 5
#define STALL_MAX_MS 1500 /* also the longest round trip at which a node can connect */

void lease_set_parameters(struct lease *lease, const Brood__LeaseParameters *parameters)
{
    *lease = (struct lease){
        .parameters_version = parameters->version,
        .lease_ms = (uint64_t)parameters->lease_ms,
        .kill_budget_ms = (uint64_t)parameters->kill_budget_ms,
        .renew_ms = (uint64_t)parameters->renew_ms,
        .duration_ms = (uint64_t)lease_parameters_duration_ms(parameters),
        .max_outage_ms = (uint64_t)parameters->max_outage_ms,
    };
}

void lease_set_witness(struct lease *lease)
{
    lease->renew_ms = CLAMP(lease->lease_ms / 20, 1, lease->renew_ms);
}

void lease_granted(struct lease *lease, uint64_t sent_ms, uint64_t duration_ms)
{
    lease->granted_ms = MAX(lease->granted_ms, sent_ms);
    lease->end_ms = MAX(lease->end_ms, sent_ms + duration_ms);
}

static uint64_t outage_end_ms(const struct lease *lease)
{
    return lease->granted_ms + lease->max_outage_ms;
}

bool lease_vouched(struct lease *lease, uint64_t sent_ms, uint64_t now_ms)
{
    uint64_t end_ms = MIN(sent_ms + lease->duration_ms, outage_end_ms(lease));
    if (sent_ms == 0 || now_ms >= lease->end_ms || end_ms <= lease->end_ms) return false;
    lease->end_ms = end_ms;
    return true;
}

uint64_t lease_renew_at_ms(const struct lease *lease, uint64_t phase)
{
    uint64_t due_ms = lease->granted_ms + lease->renew_ms;
    return due_ms - (due_ms - phase % lease->renew_ms) % lease->renew_ms;
}

struct lease_limits lease_limits(const struct lease *lease)
{
    uint64_t hedge_ms = MAX(lease->lease_ms / 20, 50);
    return (struct lease_limits){.hedge_ms = hedge_ms,
                                 .stall_ms = MIN(4 * hedge_ms, STALL_MAX_MS),
                                 .busy_ms = 4 * hedge_ms,
                                 .timeout_ms = LEASE_REQUESTS_MAX * hedge_ms};
}

uint64_t lease_retry_ms(const struct lease *lease, uint64_t wait_ms)
{
    return MIN(wait_ms, MAX(lease->lease_ms / 50, 50)); /* find a new leader soon */
}

uint64_t lease_overdue_ms(const struct lease *lease)
{
    return lease->renew_ms + lease->lease_ms / 6;
}

uint64_t lease_needs_witnesses_at_ms(const struct lease *lease)
{
    if (lease->end_ms == 0 || lease->end_ms >= outage_end_ms(lease)) return UINT64_MAX;
    return lease->end_ms - MIN(lease->end_ms, lease->duration_ms) + lease_overdue_ms(lease);
}

bool lease_may_vouch(const struct lease *lease, uint64_t now_ms)
{
    return now_ms < lease->end_ms && now_ms >= lease->granted_ms + lease_overdue_ms(lease);
}

bool lease_may_start(const struct lease *lease, uint64_t now_ms, bool ends_with_lease)
{
    uint64_t margin = lease->kill_budget_ms;
    uint64_t stopping =
        warden_kill_margin_ms(lease->lease_ms) + warden_stop_grace_ms(lease->lease_ms);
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
