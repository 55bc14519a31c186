#include "lib/model/human.h"
#include "lib/model/json/json_internal.h"
#include <glib.h>
#include <inttypes.h>
#include <math.h>
#include <string.h>

#define SECOND_MS 1000.0
#define DURATION_MAX_MS (10.0 * 366 * 24 * 3600 * SECOND_MS)
#define SIZE_MAX_BYTES 9007199254740992.0 /* what JSON's numbers carry exactly */

struct unit {
    const char *name;
    double factor;
};

static const struct unit durations[] = {
    {"ms", 1},
    {"s", SECOND_MS},
    {"m", 60 * SECOND_MS},
    {"h", 3600 * SECOND_MS},
    {"d", 24 * 3600 * SECOND_MS},
};

static const struct unit sizes[] = {
    {"B", 1},
    {"K", 1024.0},
    {"KiB", 1024.0},
    {"KB", 1000.0},
    {"M", 1024.0 * 1024},
    {"MiB", 1024.0 * 1024},
    {"MB", 1e6},
    {"G", 1024.0 * 1024 * 1024},
    {"GiB", 1024.0 * 1024 * 1024},
    {"GB", 1e9},
};

/* Consumes a plain decimal number: no sign, exponent, "inf" or hexadecimal. */
static bool parse_number(const char **text, double *value)
{
    size_t length = strspn(*text, "0123456789.");
    if (length == 0 || length > 20) return false;
    g_autofree char *digits = g_strndup(*text, length);
    char *end = NULL;
    *value = g_ascii_strtod(digits, &end);
    *text += length;
    return *end == '\0' && g_ascii_isdigit(digits[0]);
}

static bool parse_unit(const char **text, const struct unit *units, size_t count, double *factor)
{
    size_t length = strcspn(*text, "0123456789.");
    for (size_t i = 0; i < count; i++) {
        if (strlen(units[i].name) == length && strncmp(*text, units[i].name, length) == 0) {
            *text += length;
            *factor = units[i].factor;
            return true;
        }
    }
    return false;
}

bool human_parse_duration(const char *text, int64_t *ms)
{
    double sum = 0, above = INFINITY;
    do {
        double value = 0, factor = SECOND_MS;
        if (!parse_number(&text, &value)) return false;
        bool alone = *text == '\0' && isinf(above);
        if (!alone) {
            if (!parse_unit(&text, durations, G_N_ELEMENTS(durations), &factor)) return false;
        }
        if (factor >= above) return false; /* "1m1h", "5s5s" */
        above = factor;
        sum += value * factor;
    } while (*text != '\0');
    if (!(sum <= DURATION_MAX_MS)) return false;
    *ms = (int64_t)llround(sum);
    return true;
}

bool human_parse_size(const char *text, uint64_t *bytes)
{
    double value = 0, factor = 1;
    if (!parse_number(&text, &value)) return false;
    if (*text != '\0') {
        if (!parse_unit(&text, sizes, G_N_ELEMENTS(sizes), &factor)) return false;
    }
    if (*text != '\0' || !(value * factor <= SIZE_MAX_BYTES)) return false;
    *bytes = (uint64_t)llround(value * factor);
    return true;
}

char *human_format_duration(int64_t ms)
{
    int64_t s = MAX(ms, 0) / 1000;
    int64_t m = s / 60, h = m / 60, d = h / 24;
    if (d > 0) return g_strdup_printf("%" PRId64 "d%" PRId64 "h", d, h % 24);
    if (h > 0) return g_strdup_printf("%" PRId64 "h%" PRId64 "m", h, m % 60);
    if (m > 0) return g_strdup_printf("%" PRId64 "m%" PRId64 "s", m, s % 60);
    return g_strdup_printf("%" PRId64 "s", s);
}

bool human_parse_time(const char *text, int64_t *at_ms)
{
    uint64_t parsed;
    if (!json_parse_time(text, &parsed)) return false;
    *at_ms = (int64_t)parsed;
    return true;
}
