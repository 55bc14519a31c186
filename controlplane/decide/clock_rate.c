#include "controlplane/decide/clock_rate.h"

#define TOLERANCE 0.01
#define ROUNDING_MS 2
#define PERIOD_MIN_MS 10000
#define PERIOD_MAX_MS 120000 /* a period is extended while its bounds allow both conclusions */
#define PERIODS 3 /* a clock that steps, as in a migrated virtual machine, affects only one */

void clock_rate_record(struct clock_rate *rate, struct clock_sample sample)
{
    const struct clock_sample first = rate->first;
    if (first.stamp_ms == 0) rate->first = sample;
    if (first.stamp_ms == 0 || sample.stamp_ms < first.stamp_ms + PERIOD_MIN_MS) return;
    double period_ms = (double)(sample.stamp_ms - first.stamp_ms);
    double gain_ms = (double)sample.received_ms - (double)first.received_ms - period_ms;
    double least = (gain_ms - (double)sample.round_trip_ms - ROUNDING_MS) / period_ms;
    double most = (gain_ms + (double)first.round_trip_ms + ROUNDING_MS) / period_ms;
    double deviation = least > TOLERANCE ? least : most < -TOLERANCE ? most : 0;
    bool is_within = least >= -TOLERANCE && most <= TOLERANCE;
    if (deviation == 0 && !is_within && period_ms < PERIOD_MAX_MS) return;
    bool continues = deviation * rate->deviation > 0;
    *rate = (struct clock_rate){
        .first = sample, .periods = continues ? rate->periods + 1 : 1, .deviation = deviation};
}

double clock_rate_deviation(const struct clock_rate *rate)
{
    return rate->periods >= PERIODS ? rate->deviation : 0;
}
