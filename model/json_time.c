/* json_time.c — milliseconds since 1970 ↔ RFC 3339 in UTC, without the C library's time zones and
 * locks. */
#include "model/json_internal.h"
#include <glib.h>

#define DAY_MS 86400000ull
#define LAST_MS                                                                                    \
    253402300799999ull /* 9999-12-31T23:59:59.999Z: what follows has no RFC 3339 form              \
                        */

static void put_digits(char *text, unsigned value, int count)
{
    for (int i = count - 1; i >= 0; i--) {
        text[i] = (char)('0' + value % 10);
        value /= 10;
    }
}

/* The civil calendar counts years from March, so that the leap day comes last; 400 years have
 * 146097 days. */
static void date_of_day(uint64_t days, unsigned *year, unsigned *month, unsigned *day)
{
    uint64_t shifted = days + 719468; /* days since 0000-03-01 */
    unsigned era = (unsigned)(shifted / 146097);
    unsigned day_of_era = (unsigned)(shifted % 146097);
    unsigned year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    unsigned day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    unsigned march_month = (5 * day_of_year + 2) / 153;
    *day = day_of_year - (153 * march_month + 2) / 5 + 1;
    *month = march_month < 10 ? march_month + 3 : march_month - 9;
    *year = year_of_era + era * 400 + (*month <= 2 ? 1 : 0);
}

static int64_t day_of_date(unsigned year, unsigned month, unsigned day)
{
    unsigned march_year = month <= 2 ? year - 1 : year;
    unsigned era = march_year / 400;
    unsigned year_of_era = march_year - era * 400;
    unsigned day_of_year = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1;
    unsigned day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    return (int64_t)era * 146097 + (int64_t)day_of_era - 719468;
}

void json_format_time(uint64_t at_ms, char text[25])
{
    at_ms = MIN(at_ms, LAST_MS);
    unsigned year, month, day;
    date_of_day(at_ms / DAY_MS, &year, &month, &day);
    unsigned ms = (unsigned)(at_ms % DAY_MS);
    memcpy(text, "0000-00-00T00:00:00.000Z", 25);
    put_digits(text, year, 4);
    put_digits(text + 5, month, 2);
    put_digits(text + 8, day, 2);
    put_digits(text + 11, ms / 3600000, 2);
    put_digits(text + 14, ms / 60000 % 60, 2);
    put_digits(text + 17, ms / 1000 % 60, 2);
    put_digits(text + 20, ms % 1000, 3);
}

/* Reads `count` digits and then the character `after` (NUL: none is asked for), and moves on. */
static bool take_digits(const char **text, int count, char after, unsigned *value)
{
    *value = 0;
    for (int i = 0; i < count; i++, (*text)++) {
        if (!g_ascii_isdigit(**text)) return false;
        *value = *value * 10 + (unsigned)(**text - '0');
    }
    if (after == '\0') return true;
    return *(*text)++ == after;
}

static bool take_fraction(const char **text, unsigned *ms)
{
    *ms = 0;
    if (**text != '.') return true;
    (*text)++;
    if (!g_ascii_isdigit(**text)) return false;
    for (unsigned weight = 100; g_ascii_isdigit(**text); weight /= 10, (*text)++)
        *ms += weight * (unsigned)(**text - '0');
    return true;
}

static bool take_offset(const char **text, int64_t *offset_minutes)
{
    char sign = *(*text)++;
    *offset_minutes = 0;
    if (sign == 'Z' || sign == 'z') return **text == '\0';
    unsigned hours, minutes;
    if (sign != '+' && sign != '-') return false;
    if (!take_digits(text, 2, ':', &hours) || !take_digits(text, 2, '\0', &minutes)) return false;
    if (hours > 23 || minutes > 59 || **text != '\0') return false;
    *offset_minutes = (int64_t)(hours * 60 + minutes);
    if (sign == '-') *offset_minutes = -*offset_minutes;
    return true;
}

static bool date_exists(unsigned year, unsigned month, unsigned day)
{
    static const unsigned char days[12] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    if (month < 1 || month > 12 || day < 1) return false;
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return day <= days[month - 1] || (leap && month == 2 && day == 29);
}

bool json_parse_time(const char *text, uint64_t *at_ms)
{
    unsigned year, month, day, hour, minute, second, ms;
    int64_t offset_minutes;
    if (!take_digits(&text, 4, '-', &year) || !take_digits(&text, 2, '-', &month) ||
        !take_digits(&text, 2, '\0', &day)) {
        return false;
    }
    if (*text != 'T' && *text != 't') return false;
    text++;
    if (!take_digits(&text, 2, ':', &hour) || !take_digits(&text, 2, ':', &minute) ||
        !take_digits(&text, 2, '\0', &second) || !take_fraction(&text, &ms) ||
        !take_offset(&text, &offset_minutes)) {
        return false;
    }
    if (year < 1 || !date_exists(year, month, day)) return false;
    if (hour > 23 || minute > 59 || second > 60) return false; /* 60: a leap second */
    int64_t minutes = day_of_date(year, month, day) * 1440 + hour * 60 + minute - offset_minutes;
    int64_t total = minutes * 60000 + (int64_t)second * 1000 + ms;
    if (total < 0 || total > (int64_t)LAST_MS) return false;
    *at_ms = (uint64_t)total;
    return true;
}
