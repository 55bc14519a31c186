/* calendar_event.c — converts systemd's calendar events to cron expressions. */
#include "cli/import/schedule.h"

static const char *const shorthands[][2] = {
    {"minutely", "*:*"},       {"hourly", "*:0"},          {"daily", "0:0"},
    {"weekly", "Mon"},         {"monthly", "*-1"},         {"quarterly", "1/3-1"},
    {"semiannually", "1,7-1"}, {"semi-annually", "1,7-1"}, {"yearly", "1-1"},
    {"annually", "1-1"},
};

/* The parsers of components return a set of values, which is empty after an error. */

/* `*`, or a list of values and ranges with optional steps, such as "1,5..9/2,20/5". */
static uint64_t parse_numbers(struct import *import, const char *text, int min, int max)
{
    if (strcmp(text, "*") == 0) text = text_format(import, "%d..%d", min, max);
    uint64_t values = 0;
    JSON_EACH (item, text_split(import, text, ",")) {
        const char **parts = text_match(import, item->valuestring,
                                        "^(\\d{1,4})(?:\\.\\.(\\d{1,4}))?(?:/(\\d{1,4}))?$");
        if (parts == NULL) return 0;
        bool has_step = *parts[3] != '\0';
        int first = (int)text_integer(parts[1], 10);
        int last = first;
        if (*parts[2] != '\0') last = (int)text_integer(parts[2], 10);
        else if (has_step) last = max;
        int step = has_step ? (int)text_integer(parts[3], 10) : 1;
        if (first < min || last > max || first > last || step == 0) return 0;
        for (int value = first; value <= last; value += step)
            values |= UINT64_C(1) << value;
    }
    return values;
}

/* From 1 for Monday to 7 for Sunday; 0 for any other word. */
static unsigned parse_weekday(const char *name)
{
    static const char *const names[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                        "Friday", "Saturday", "Sunday"};
    for (unsigned i = 0; i < G_N_ELEMENTS(names); i++)
        if (g_ascii_strncasecmp(name, names[i], strlen(name) == 3 ? 3 : SIZE_MAX) == 0)
            return i + 1;
    return 0;
}

static uint64_t parse_weekdays(struct import *import, const char *text)
{
    uint64_t values = 0;
    JSON_EACH (item, text_split(import, text, ",")) {
        const char **parts =
            text_match(import, item->valuestring, "^(\\w+)(?:(?:\\.\\.|-)(\\w+))?$");
        if (parts == NULL) return 0;
        unsigned first = parse_weekday(parts[1]);
        unsigned last = *parts[2] != '\0' ? parse_weekday(parts[2]) : first;
        if (first == 0 || first > last) return 0;
        for (unsigned day = first; day <= last; day++)
            values |= UINT64_C(1) << day % 7;
    }
    return values;
}

static const char *or_else(const char *part, const char *otherwise)
{
    return *part != '\0' ? part : otherwise;
}

const char *calendar_event_parse(struct import *import, const char *text,
                                 struct calendar_event *event)
{
    enum { WEEKDAYS = 1, YEAR, MONTH, DAY, HOUR, MINUTE, SECOND, ZONE };
    static const char pattern[] = "^(?:([A-Za-z][A-Za-z,.-]*) +)?"
                                  "(?:(?:([\\d*,./]+)-)?([\\d*,./]+)-([\\d*,./]+) +)?"
                                  "(?:([\\d*,./]+):([\\d*,./]+)(?::([\\d*,./]+))? +)?"
                                  "(?:([A-Za-z]\\S*) )?$";
    size_t length = strcspn(text, " ");
    for (size_t i = 0; i < G_N_ELEMENTS(shorthands); i++) {
        if (strlen(shorthands[i][0]) != length ||
            g_ascii_strncasecmp(text, shorthands[i][0], length) != 0)
            continue;
        text = text_format(import, "%s%s", shorthands[i][1], text + length);
        break;
    }
    if (strchr(text, '~') != NULL) return "a cron expression cannot count from the end of a month";
    const char **parts = text_match(import, text_format(import, "%s ", text), pattern);
    if (parts == NULL) return "the syntax is not supported";
    if (strcmp(or_else(parts[YEAR], "*"), "*") != 0)
        return "a cron expression cannot specify a year";

    *event = (struct calendar_event){
        .cron.values = {[CRON_MINUTE] = parse_numbers(import, or_else(parts[MINUTE], "0"), 0, 59),
                        [CRON_HOUR] = parse_numbers(import, or_else(parts[HOUR], "0"), 0, 23),
                        [CRON_DAY] = parse_numbers(import, or_else(parts[DAY], "*"), 1, 31),
                        [CRON_MONTH] = parse_numbers(import, or_else(parts[MONTH], "*"), 1, 12),
                        [CRON_WEEKDAY] =
                            parse_weekdays(import, or_else(parts[WEEKDAYS], "Mon-Sun"))},
        .cron.follows_real_time = strcmp(parts[HOUR], "*") == 0,
        .seconds = parse_numbers(import, or_else(parts[SECOND], "0"), 0, 59),
        .zone = g_ascii_strcasecmp(parts[ZONE], "UTC") == 0 ? "UTC" : or_else(parts[ZONE], NULL),
    };
    bool is_valid = event->seconds != 0;
    for (int i = 0; i < CRON_FIELDS; i++)
        is_valid = is_valid && event->cron.values[i] != 0;
    if (!is_valid) return "the syntax is not supported";
    if (cron_parse(text_keep(import, cron_format(&event->cron)), &(struct cron){0}, "", NULL))
        return NULL;
    return *parts[WEEKDAYS] != '\0'
               ? "a cron expression cannot require both a day of the week and a day of the month"
               : "the date does not exist";
}

bool calendar_event_merge(struct calendar_event *event, const struct calendar_event *other)
{
    struct cron merged = event->cron;
    unsigned differences = 0;
    for (int i = 0; i < CRON_FIELDS; i++) {
        differences += merged.values[i] != other->cron.values[i];
        merged.values[i] |= other->cron.values[i];
    }
    merged.follows_real_time |= other->cron.follows_real_time;
    if (differences > 1 || event->seconds != other->seconds ||
        g_strcmp0(event->zone, other->zone) != 0)
        return false;
    event->cron = merged;
    return true;
}

unsigned calendar_event_interval(const struct calendar_event *event)
{
    g_autofree char *expression = cron_format(&event->cron);
    if (strcmp(expression, "* * * * *") != 0) return 0;
    for (unsigned step = 1; step < 60; step++) {
        uint64_t seconds = 0;
        for (unsigned second = 0; second < 60; second += step)
            seconds |= UINT64_C(1) << second;
        if (60 % step == 0 && seconds == event->seconds) return step;
    }
    return 0;
}
