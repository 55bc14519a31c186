#include "agent/life/decide/computing.h"
#include <glib.h>

#define PERIODS_PER_IDLE 4
#define PERIOD_MIN_MS 100
#define PERIOD_MAX_MS 60000
#define WATCH_MIN_MS 10

static uint64_t growth(uint64_t before, uint64_t after)
{
    return after - MIN(before, after);
}

/* On a loaded machine, each timer of an idle program waits too. Waiting is therefore not counted as
 * work, but is taken out of the period. A worker that has done little else has had no chance. */
bool computing_is_shown(const struct cpu_time *first, const struct cpu_time *second)
{
    uint64_t period_us = growth(first->at_us, second->at_us);
    uint64_t free_us = growth(growth(first->waited_us, second->waited_us), period_us);
    if (free_us * 100 < period_us * COMPUTING_PERCENT) return true;
    return growth(first->ran_us, second->ran_us) * 100 > free_us * COMPUTING_PERCENT;
}

void computing_record(struct computing *computing, const struct cpu_time *reading, bool is_judged,
                      uint64_t now_ms)
{
    const struct cpu_time *last = &computing->reading;
    computing->verdict = CPU_UNKNOWN;
    if (computing->has_reading) {
        computing->unexplained_us +=
            growth(last->ran_us, reading->ran_us) + growth(last->waited_us, reading->waited_us);
        if (is_judged)
            computing->verdict = computing_is_shown(last, reading) ? CPU_COMPUTES : CPU_RESTS;
    }
    if (computing->verdict == CPU_COMPUTES) computing->computed_ms = now_ms;
    if (computing->verdict == CPU_RESTS) computing->unexplained_us = 0;
    computing->has_reading = true;
    computing->reading = *reading;
    computing->read_ms = now_ms;
}

uint64_t computing_period_ms(uint64_t idle_ms)
{
    return CLAMP(idle_ms / PERIODS_PER_IDLE, PERIOD_MIN_MS, PERIOD_MAX_MS);
}

/* A newcomer waits meanwhile, so the time is in proportion to the work that could be lost. */
uint64_t computing_watch_ms(const struct computing *computing)
{
    uint64_t watch_ms = computing->unexplained_us / 1000 / 2;
    return watch_ms < WATCH_MIN_MS ? 0 : MIN(watch_ms, COMPUTING_WATCH_MS);
}
