/* cron.h — cron expressions and their due times in a time zone. Pure; any thread.
 *
 * An expression is five fields (minute, hour, day of the month, month, day of the week), or one of
 * @yearly, @annually, @monthly, @weekly, @daily, @midnight and @hourly. A field is a list of `*`,
 * values and ranges; `*` and ranges may have a step. Months and days of the week may be given by
 * their first three letters, and Sunday is 0 or 7. Expressions that other schedulers read in
 * different ways are refused. */
#ifndef BROOD_MODEL_SCHEDULE_CRON_H
#define BROOD_MODEL_SCHEDULE_CRON_H

#include <glib.h>
#include <stdint.h>

#include "lib/model/fault.h"

enum cron_field { CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

/* A parsed expression. A plain value that owns nothing. */
struct cron {
    uint64_t values[CRON_FIELDS]; /* bit N is set if the field matches N; Sunday is bit 0 */
    bool follows_real_time;       /* the hour is `*`, with or without a step; see cron_next_ms */
};

/* Parses `text`. On failure, returns false with a FAULT_INVALID for the JSON Pointer `pointer`,
 * whose detail offers an unambiguous form where there is one. `fault` may be NULL. The result
 * depends on the text alone, so the state machine may call this. */
bool cron_parse(const char *text, struct cron *cron, const char *pointer, struct fault *fault);

/* Returns an expression for `cron`, in numbers. The caller frees it with g_free. */
char *cron_format(const struct cron *cron);

/* Returns the first due time that is later than `after_ms`, or 0 if there is none before the year
 * 10000. Both are milliseconds since the Unix epoch. The due times of an expression are a fixed
 * set, which does not depend on `after_ms`. When the clock of `zone` changes:
 *  - a time in fixed hours is due once: at the end of the gap if the clock skips it, and at its
 *    first occurrence if the clock repeats it;
 *  - an expression that follows real time is due whenever the clock shows a matching time: twice in
 *    a repeated hour, and not at all in a skipped one.
 * `cron` must come from cron_parse. `zone` is borrowed; time_zone_load in lib/base/time_zone.h
 * provides one. Time zone data may differ between servers, so the state machine must not call this.
 */
uint64_t cron_next_ms(const struct cron *cron, GTimeZone *zone, uint64_t after_ms);

/* The same for a schedule that has an interval instead of an expression: the first multiple of
 * `every_ms`, which must be positive, that is later than `after_ms`. */
uint64_t interval_next_ms(uint64_t every_ms, uint64_t after_ms);

#endif
