/* json_time.c — milliseconds since 1970 ↔ RFC 3339 in UTC, without the C library's time zones and
 * locks. */
#include "lib/base/utc.h"
#include "lib/model/json/json_internal.h"
#include <glib.h>

#define DAY_MS 86400000ull
#define LAST_MS 253402300799999ull /* 9999-12-31T23:59:59.999Z, where RFC 3339 ends */
#define JULIAN_1970 719163         /* 1970-01-01 as GDate counts days */

void json_format_time(uint64_t at_ms, char text[25])
{
    utc_format(MIN(at_ms, LAST_MS), text);
}

/* Reads `count` digits and then the character `after` (NUL: none is required), and moves on. */
static bool parse_digits(const char **text, int count, char after, unsigned *value)
{
    *value = 0;
    for (int i = 0; i < count; i++, (*text)++) {
        if (!g_ascii_isdigit(**text)) return false;
        *value = *value * 10 + (unsigned)(**text - '0');
    }
    if (after == '\0') return true;
    return *(*text)++ == after;
}

static bool parse_milliseconds(const char **text, unsigned *ms)
{
    *ms = 0;
    if (**text != '.') return true;
    (*text)++;
    if (!g_ascii_isdigit(**text)) return false;
    for (unsigned weight = 100; g_ascii_isdigit(**text); weight /= 10, (*text)++)
        *ms += weight * (unsigned)(**text - '0');
    return true;
}

static bool parse_offset(const char **text, int64_t *offset_minutes)
{
    char sign = *(*text)++;
    *offset_minutes = 0;
    if (sign == 'Z' || sign == 'z') return **text == '\0';
    unsigned hours, minutes;
    if (sign != '+' && sign != '-') return false;
    if (!parse_digits(text, 2, ':', &hours) || !parse_digits(text, 2, '\0', &minutes)) return false;
    if (hours > 23 || minutes > 59 || **text != '\0') return false;
    *offset_minutes = (int64_t)(hours * 60 + minutes);
    if (sign == '-') *offset_minutes = -*offset_minutes;
    return true;
}

bool json_parse_time(const char *text, uint64_t *at_ms)
{
    unsigned year, month, day, hour, minute, second, ms;
    int64_t offset_minutes;
    if (!parse_digits(&text, 4, '-', &year) || !parse_digits(&text, 2, '-', &month) ||
        !parse_digits(&text, 2, '\0', &day)) {
        return false;
    }
    if (*text != 'T' && *text != 't') return false;
    text++;
    if (!parse_digits(&text, 2, ':', &hour) || !parse_digits(&text, 2, ':', &minute) ||
        !parse_digits(&text, 2, '\0', &second) || !parse_milliseconds(&text, &ms) ||
        !parse_offset(&text, &offset_minutes)) {
        return false;
    }
    if (!g_date_valid_dmy((GDateDay)day, (GDateMonth)month, (GDateYear)year)) return false;
    if (hour > 23 || minute > 59 || second > 60) return false; /* 60: a leap second */
    GDate date = {0};
    g_date_set_dmy(&date, (GDateDay)day, (GDateMonth)month, (GDateYear)year);
    int64_t days = (int64_t)g_date_get_julian(&date) - JULIAN_1970;
    int64_t minutes = days * 1440 + hour * 60 + minute - offset_minutes;
    int64_t total = minutes * 60000 + (int64_t)second * 1000 + ms;
    if (total < 0 || total > (int64_t)LAST_MS) return false;
    *at_ms = (uint64_t)total;
    return true;
}
