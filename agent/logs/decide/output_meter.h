/* output_meter.h — a token bucket that bounds what one stream of a child's output costs the agent.
 * Each line and each read counts as some further bytes, because they cost more than bytes do. Pure.
 * Times are milliseconds of any monotonic clock. */
#ifndef BROOD_AGENT_LOGS_DECIDE_OUTPUT_METER_H
#define BROOD_AGENT_LOGS_DECIDE_OUTPUT_METER_H

#include <stddef.h>
#include <stdint.h>

#define OUTPUT_METER_BURST_MS 4000   /* a stream may be this far ahead of its rate */
#define OUTPUT_METER_READ_BYTES 4096 /* at most in one read, which could consist of empty lines */

struct output_meter {
    uint64_t bytes_per_second; /* 0: there is no limit */
    uint64_t paid_until_us;    /* initially 0 */
};

/* Records one read. */
void output_meter_charge(struct output_meter *meter, const char *bytes, size_t size,
                         uint64_t now_ms);
/* Whether the stream may be read now. */
bool output_meter_allows(const struct output_meter *meter, uint64_t now_ms);

#endif
