#include "agent/lease/decide/vouch_log.h"
#include <glib.h>
#include <string.h>

static bool is_recent(uint64_t vouched_ms, const struct lease *lease, uint64_t now_ms)
{
    return now_ms < vouched_ms + lease->duration_ms + lease->kill_budget_ms;
}

bool vouch_log_request(struct vouch_log *log, const struct lease *lease, unsigned straggler,
                       uint64_t now_ms)
{
    if (lease_may_vouch(lease, now_ms)) {
        log->any_ms = now_ms;
        return true;
    }
    if (straggler == 0 || straggler >= STRAGGLER_TAGS || now_ms >= lease->end_ms) return false;
    if (log->revoked[straggler]) return false;
    size_t i = 0;
    while (i < log->count && log->tags[i] != straggler)
        i++;
    if (i == log->count) {
        /* Otherwise a compromised node could block any failover at any time. */
        if (!is_recent(log->any_ms, lease, now_ms)) return false;
        log->tags[log->count++] = straggler;
    }
    log->vouched_ms[i] = now_ms;
    return true;
}

void vouch_log_set_revoked(struct vouch_log *log, const uint32_t *tags, size_t count)
{
    memset(log->revoked, 0, sizeof log->revoked);
    for (size_t i = 0; i < count; i++)
        log->revoked[tags[i] % STRAGGLER_TAGS] = true;
}

void vouch_log_expire(struct vouch_log *log, const struct lease *lease, uint64_t now_ms)
{
    for (size_t i = log->count; i-- > 0;) {
        if (is_recent(log->vouched_ms[i], lease, now_ms)) continue;
        /* The straggler may hold earlier parameters with a longer lease, so the vouch still counts.
         */
        log->any_ms = MAX(log->any_ms, log->vouched_ms[i]);
        log->count--;
        log->tags[i] = log->tags[log->count];
        log->vouched_ms[i] = log->vouched_ms[log->count];
    }
}
