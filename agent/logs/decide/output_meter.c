#include "agent/logs/decide/output_meter.h"
#include <glib.h>

#define BYTES_PER_LINE 64
#define BYTES_PER_READ 128

void output_meter_charge(struct output_meter *meter, const char *bytes, size_t size,
                         uint64_t now_ms)
{
    if (meter->bytes_per_second == 0) return;
    uint64_t cost = size + BYTES_PER_READ;
    for (size_t i = 0; i < size; i++)
        if (bytes[i] == '\n') cost += BYTES_PER_LINE;
    meter->paid_until_us =
        MAX(meter->paid_until_us, now_ms * 1000) + cost * G_USEC_PER_SEC / meter->bytes_per_second;
}

bool output_meter_allows(const struct output_meter *meter, uint64_t now_ms)
{
    return meter->paid_until_us <= (now_ms + OUTPUT_METER_BURST_MS) * 1000;
}
