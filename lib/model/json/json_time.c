/* json_time.c — milliseconds since 1970 ↔ RFC 3339 in UTC, without the C library's time zones and
 * locks. */
#include "lib/base/utc.h"
#include "lib/model/json/json_internal.h"
#include <glib.h>

#define LAST_MS 253402300799999ull /* 9999-12-31T23:59:59.999Z, where RFC 3339 ends */
#define JULIAN_1970 719163         /* 1970-01-01 as GDate counts days */

void json_format_time(uint64_t at_ms, char text[25])
{
    utc_format(MIN(at_ms, LAST_MS), text);
}

/* Whether `text` begins with `form`, in which '0' stands for any digit. Ignores case. */
static bool has_form(const char *text, const char *form)
{
    for (; *form != '\0'; text++, form++)
        if (*form == '0' ? !g_ascii_isdigit(*text) : g_ascii_toupper(*text) != *form) return false;
    return true;
}

static int two_digits(const char *text)
{
    return (text[0] - '0') * 10 + (text[1] - '0');
}

static bool parse_offset(const char *text, int *minutes)
{
    *minutes = 0;
    if (has_form(text, "Z")) return text[1] == '\0';
    if (!has_form(text, "+00:00") && !has_form(text, "-00:00")) return false;
    *minutes = (two_digits(text + 1) * 60 + two_digits(text + 4)) * (*text == '-' ? -1 : 1);
    return two_digits(text + 1) <= 23 && two_digits(text + 4) <= 59 && text[6] == '\0';
}

bool json_parse_time(const char *text, uint64_t *at_ms)
{
    static const char form[] = "0000-00-00T00:00:00";
    if (!has_form(text, form)) return false;
    int year = two_digits(text) * 100 + two_digits(text + 2), month = two_digits(text + 5);
    int day = two_digits(text + 8), hour = two_digits(text + 11), minute = two_digits(text + 14);
    int second = two_digits(text + 17), ms = 0, offset_minutes;
    text += strlen(form);
    if (has_form(text, ".0"))
        for (int weight = 100; g_ascii_isdigit(*++text); weight /= 10)
            ms += weight * (*text - '0');
    if (!parse_offset(text, &offset_minutes)) return false;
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
