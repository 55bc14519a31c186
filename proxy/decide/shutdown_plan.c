#include "proxy/decide/shutdown_plan.h"

static enum shutdown_phase next_phase(const struct shutdown_plan *plan,
                                      const struct shutdown_facts *facts, uint64_t now_ms)
{
    bool has_request = facts->oldest_ms != UINT64_MAX;
    bool has_slow_request = has_request && (facts->oldest_ms <= plan->signal_ms ||
                                            now_ms >= facts->oldest_ms + SHUTDOWN_SLOW_MS);
    bool is_idle = !has_request && !facts->has_connections;
    switch (plan->phase) {
    case SHUTDOWN_SERVING:
        if (now_ms >= plan->signal_ms + plan->limit_ms) return SHUTDOWN_CLOSING;
        /* The connections that have waited through a pause get their turn. */
        if (has_slow_request || (plan->since_ms != 0 && now_ms < plan->since_ms + SHUTDOWN_SLOW_MS))
            break;
        return facts->is_shared ? SHUTDOWN_PAUSED : SHUTDOWN_CLOSING;
    case SHUTDOWN_PAUSED:
        if (is_idle) return SHUTDOWN_DONE;
        if (now_ms >= plan->since_ms + SHUTDOWN_PAUSE_MS) return SHUTDOWN_SERVING;
        break;
    case SHUTDOWN_CLOSING:
        if (is_idle || now_ms >= plan->since_ms + SHUTDOWN_CLOSING_MS) return SHUTDOWN_DONE;
        break;
    case SHUTDOWN_DONE: break;
    }
    return plan->phase;
}

void shutdown_plan_advance(struct shutdown_plan *plan, const struct shutdown_facts *facts,
                           uint64_t now_ms)
{
    enum shutdown_phase next = next_phase(plan, facts, now_ms);
    if (next != plan->phase) plan->since_ms = now_ms;
    plan->phase = next;
}
