/* utc.h — formats a point in time. Pure, libc only, and async-signal-safe, which gmtime_r is not.
 */
#ifndef BROOD_BASE_UTC_H
#define BROOD_BASE_UTC_H

#include <stdint.h>
#include <string.h>

#define UTC_SIZE 25 /* with the terminating zero byte */

static inline void utc_put_digits(char *text, uint64_t value, int count)
{
    for (; count-- > 0; value /= 10)
        text[count] = (char)('0' + value % 10);
}

/* The days from 1970-01-01 to the first day of `year`. */
static inline uint64_t utc_days_before(uint64_t year)
{
    uint64_t past = year - 1;
    return 365 * past + past / 4 - past / 100 + past / 400 - 719162;
}

/* RFC 3339 with milliseconds, such as "2026-01-31T12:00:00.000Z". `at_ms` counts from 1970 and is
 * before the year 10000. */
static inline void utc_format(uint64_t at_ms, char text[UTC_SIZE])
{
    uint64_t day = at_ms / 86400000, ms = at_ms % 86400000;
    uint64_t year = 1970 + day / 366, month = 0;
    while (utc_days_before(year + 1) <= day)
        year++;
    day -= utc_days_before(year);
    uint64_t february = 28 + utc_days_before(year + 1) - utc_days_before(year) - 365;
    const uint64_t lengths[] = {31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    while (day >= lengths[month])
        day -= lengths[month++];
    memcpy(text, "0000-00-00T00:00:00.000Z", UTC_SIZE);
    utc_put_digits(text, year, 4);
    utc_put_digits(text + 5, month + 1, 2);
    utc_put_digits(text + 8, day + 1, 2);
    utc_put_digits(text + 11, ms / 3600000, 2);
    utc_put_digits(text + 14, ms / 60000 % 60, 2);
    utc_put_digits(text + 17, ms / 1000 % 60, 2);
    utc_put_digits(text + 20, ms % 1000, 3);
}

#endif
