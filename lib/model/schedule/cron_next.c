/* cron_next.c — finds the next due time of a cron expression or an interval.
 *
 * Times in this file are seconds. A "local" time is what the zone's clock shows, counted as if it
 * were UTC. An "interval" is GLib's number for a period in which the zone's offset is constant;
 * later periods have larger numbers. */
#include "lib/model/schedule/cron.h"

#define DAY_S 86400
#define EPOCH_DAY 719163            /* 1970-01-01 as a Julian day of GDate */
#define END_S INT64_C(253402300800) /* 10000-01-01 */

static bool matches(const struct cron *cron, enum cron_field field, unsigned value)
{
    return cron->values[field] >> value & 1;
}

static bool matches_day(const struct cron *cron, uint32_t julian_day)
{
    GDate date = {0};
    g_date_set_julian(&date, julian_day);
    return matches(cron, CRON_WEEKDAY, g_date_get_weekday(&date) % 7) &&
           matches(cron, CRON_MONTH, g_date_get_month(&date)) &&
           matches(cron, CRON_DAY, g_date_get_day(&date));
}

/* Returns the first matching local time that is not before `local`. The parser ensures that there
 * is one; at worst it is a 29 February, eight years later. */
static int64_t first_match(const struct cron *cron, int64_t local)
{
    int64_t minutes = (local + (int64_t)EPOCH_DAY * DAY_S + 59) / 60;
    unsigned minute = (unsigned)(minutes % 1440);
    for (uint32_t day = (uint32_t)(minutes / 1440);; day++, minute = 0) {
        if (!matches_day(cron, day)) continue;
        for (; minute < 1440; minute++)
            if (matches(cron, CRON_HOUR, minute / 60) && matches(cron, CRON_MINUTE, minute % 60))
                return ((int64_t)day - EPOCH_DAY) * DAY_S + minute * 60;
    }
}

static int interval_at(GTimeZone *zone, int64_t time)
{
    return g_time_zone_find_interval(zone, G_TIME_TYPE_UNIVERSAL, time);
}

/* Returns the first time after `interval`, which is known to lie between `low` and `high`. GLib has
 * no function for it. */
static int64_t interval_end(GTimeZone *zone, int interval, int64_t low, int64_t high)
{
    while (low < high) {
        int64_t middle = low + (high - low) / 2;
        if (interval_at(zone, middle) > interval) high = middle;
        else low = middle + 1;
    }
    return low;
}

/* Did the clock, which shows `local` during `interval`, show it before it was set back? */
static bool is_repeated(GTimeZone *zone, int interval, int64_t local)
{
    return interval > 0 &&
           interval_at(zone, local - g_time_zone_get_offset(zone, interval - 1)) < interval;
}

uint64_t cron_next_ms(const struct cron *cron, GTimeZone *zone, uint64_t after_ms)
{
    int64_t from = (int64_t)(after_ms / 1000) + 1;
    int interval = interval_at(zone, from - 1);
    while (from < END_S) {
        int32_t offset = g_time_zone_get_offset(zone, interval);
        int64_t local = first_match(cron, from + offset), due = local - offset;
        if (interval_at(zone, due) > interval) {
            /* The offset changes first. Search again from there, unless the match is skipped. */
            from = due = interval_end(zone, interval, from, due);
            interval = interval_at(zone, from);
            bool is_skipped = local < from + g_time_zone_get_offset(zone, interval);
            if (!is_skipped || cron->follows_real_time) continue;
        } else if (!cron->follows_real_time && is_repeated(zone, interval, local)) {
            from = due + 1;
            continue;
        }
        return due < END_S ? (uint64_t)due * 1000 : 0;
    }
    return 0;
}

uint64_t interval_next_ms(uint64_t every_ms, uint64_t after_ms)
{
    return after_ms - after_ms % every_ms + every_ms;
}
