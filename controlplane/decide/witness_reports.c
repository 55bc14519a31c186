#include "controlplane/decide/witness_reports.h"
#include <glib.h>

struct stragglers stragglers_of(const Brood__LeaseRequest *request)
{
    struct stragglers stragglers = {.any = request->n_stragglers > 0};
    for (size_t i = 0; i < request->n_stragglers; i++) {
        unsigned tag = request->stragglers[i] % STRAGGLER_TAGS;
        stragglers.bits[tag / 8] |= (uint8_t)(1u << tag % 8);
    }
    return stragglers;
}

bool stragglers_include(const struct stragglers *stragglers, const char *node)
{
    if (node == NULL) return stragglers->any;
    unsigned tag = straggler_tag(node);
    return (stragglers->bits[tag / 8] & 1u << tag % 8) != 0;
}

/* The least time that passes on one clock while `duration_ms` pass on another. */
static uint64_t clock_drift_min_ms(uint64_t duration_ms)
{
    return duration_ms - duration_ms / 50;
}

uint64_t clock_drift_max_ms(uint64_t duration_ms)
{
    return duration_ms + duration_ms / 50;
}

struct quiet_period quiet_period_of(const Brood__WitnessReport *report, uint64_t now_ms)
{
    /* The report was made after the stamp and before now. Each end of the period is counted from
     * the one of these that makes it shorter. */
    uint64_t stamp_ms = MIN(report->stamp_ms, now_ms);
    return (struct quiet_period){
        .from_ms = now_ms - MIN(clock_drift_min_ms(report->since_vouch_ms), now_ms),
        .to_ms = stamp_ms + MIN(clock_drift_min_ms(report->since_stamp_ms), now_ms - stamp_ms),
    };
}

bool quiet_periods_prove_gap(const struct quiet_period *periods, size_t size, uint64_t expired_ms,
                             uint64_t gap_ms)
{
    for (size_t i = 0; i < size; i++) {
        uint64_t end_ms = periods[i].to_ms;
        if (end_ms < expired_ms) continue;
        size_t quiet = 0;
        for (size_t j = 0; j < size; j++)
            quiet += periods[j].from_ms + gap_ms <= end_ms && end_ms <= periods[j].to_ms;
        if (quiet >= witness_report_quorum(size)) return true;
    }
    return size == 0;
}
