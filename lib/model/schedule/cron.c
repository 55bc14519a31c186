/* cron.c — parses and formats cron expressions. */
#include "lib/model/schedule/cron.h"
#include <string.h>

#define MAX_LENGTH 512
#define BIT(number) (UINT64_C(1) << (number))

static const struct field {
    const char *name;
    unsigned first, last;
    const char *names; /* three letters for each value, beginning with `first` */
} fields[CRON_FIELDS] = {
    [CRON_MINUTE] = {"minute", 0, 59, ""},
    [CRON_HOUR] = {"hour", 0, 23, ""},
    [CRON_DAY] = {"day of the month", 1, 31, ""},
    [CRON_MONTH] = {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
    [CRON_WEEKDAY] = {"day of the week", 0, 6, "sunmontuewedthufrisat"},
};

/* Formatting */

static uint64_t values_between(unsigned first, unsigned last, unsigned step)
{
    uint64_t values = 0;
    for (unsigned value = first; value <= last; value += step)
        values |= BIT(value);
    return values;
}

static void append_list(GString *text, uint64_t values)
{
    const char *separator = "";
    for (unsigned first = 0; values >> first != 0; first++) {
        if (!(values & BIT(first))) continue;
        unsigned last = first;
        while (values & BIT(last + 1))
            last++;
        g_string_append_printf(text, "%s%u", separator, first);
        if (last > first) g_string_append_printf(text, "-%u", last);
        separator = ",";
        first = last;
    }
}

/* Returns the step with which `*` yields exactly `values`, or 0 if there is none. */
static unsigned step_of(const struct field *field, uint64_t values)
{
    for (unsigned step = 1; step <= field->last - field->first + 1; step++)
        if (values == values_between(field->first, field->last, step)) return step;
    return 0;
}

char *cron_format(const struct cron *cron)
{
    GString *text = g_string_new(NULL);
    for (enum cron_field i = 0; i < CRON_FIELDS; i++) {
        unsigned step = step_of(&fields[i], cron->values[i]);
        /* In the hour, `*` has a meaning of its own. Elsewhere, "0,45" is clearer than a step. */
        bool star = i == CRON_HOUR ? cron->follows_real_time
                                   : step == 1 || (i == CRON_MINUTE && step > 0 && step < 60 &&
                                                   60 % step == 0);
        if (i > 0) g_string_append_c(text, ' ');
        if (!star) append_list(text, cron->values[i]);
        else if (step == 1) g_string_append_c(text, '*');
        else g_string_append_printf(text, "*/%u", step);
    }
    return g_string_free(text, false);
}

/* Parsing */

struct parser {
    enum cron_field index;
    const char *item; /* the element of the field's list that is being read */
    const char *at;   /* the position in `item` */
    const char *pointer;
    struct fault *fault;
};

G_GNUC_PRINTF(2, 3) static bool refuse(const struct parser *parser, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *reason = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    return fault_set(parser->fault, FAULT_INVALID, parser->pointer, "the %s '%.40s' %s",
                     fields[parser->index].name, parser->item, reason);
}

/* Explains an item that does not follow the grammar. Many are extensions of other schedulers. */
static bool refuse_syntax(const struct parser *parser)
{
    const struct field *field = &fields[parser->index];
    bool is_day = parser->index == CRON_DAY, is_weekday = parser->index == CRON_WEEKDAY;
    char next = g_ascii_toupper(*parser->at);
    if (next == '?') return refuse(parser, "is not supported; write '*'");
    if (next == '~' || strcmp(parser->item, "H") == 0)
        return refuse(parser,
                      "requests a random value, which is not supported; choose a fixed value");
    if (is_day && (next == 'L' || next == 'W'))
        return refuse(parser, "is not supported; list the possible days, such as '28-31', and test "
                              "the date in the command");
    if (is_weekday && (next == 'L' || next == '#'))
        return refuse(parser, "is not supported; run every week, and test the date in the command");
    return refuse(parser, "is not valid; expected '*', a number from %u to %u%s, or a range",
                  field->first, field->last + is_weekday,
                  field->names[0] != '\0' ? ", a name of three letters" : "");
}

static bool skip(struct parser *parser, char character)
{
    if (*parser->at != character) return false;
    parser->at++;
    return true;
}

/* Numbers that are too large for any field are read as 1000. */
static bool read_number(struct parser *parser, unsigned *number)
{
    if (!g_ascii_isdigit(*parser->at)) return false;
    for (*number = 0; g_ascii_isdigit(*parser->at); parser->at++)
        *number = MIN(*number * 10 + (unsigned)(*parser->at - '0'), 1000);
    return true;
}

static bool read_value(struct parser *parser, unsigned *value)
{
    const struct field *field = &fields[parser->index];
    for (unsigned i = 0; field->names[3 * i] != '\0'; i++) {
        if (g_ascii_strncasecmp(parser->at, &field->names[3 * i], 3) != 0) continue;
        parser->at += 3;
        *value = field->first + i;
        return true;
    }
    unsigned last = field->last + (parser->index == CRON_WEEKDAY); /* 7 is Sunday, too */
    return read_number(parser, value) && *value >= field->first && *value <= last;
}

/* The values of a range, which continues at the start of the field if it passes the end. */
static uint64_t values_of_range(const struct field *field, unsigned first, unsigned last,
                                unsigned step)
{
    unsigned count = field->last - field->first + 1;
    uint64_t values = 0;
    for (unsigned value = first; value <= last + (last < first ? count : 0); value += step)
        values |= BIT(field->first + (value - field->first) % count);
    return values;
}

/* Adds the values of one element of a list: `*`, a value or a range, with an optional step. */
static bool parse_item(struct parser *parser, uint64_t *values)
{
    const struct field *field = &fields[parser->index];
    unsigned first = field->first, last = field->last, step = 1;
    bool is_single = false;
    if (!skip(parser, '*')) {
        if (!read_value(parser, &first)) return refuse_syntax(parser);
        last = first;
        is_single = !skip(parser, '-');
        bool ends_on_sunday = g_ascii_strncasecmp(parser->at, "sun", 3) == 0;
        if (!is_single) {
            if (!read_value(parser, &last)) return refuse_syntax(parser);
        }
        if (ends_on_sunday && first > 0) last = 7;
    }
    bool has_step = skip(parser, '/');
    if (has_step) {
        if (!read_number(parser, &step)) return refuse_syntax(parser);
    }
    if (*parser->at != '\0') return refuse_syntax(parser);

    if (step == 0) return refuse(parser, "has a step of 0");
    if (step > field->last - field->first + 1)
        return refuse(parser,
                      "has a step larger than the field's range, so only %u would match; write "
                      "'%u', or use an interval instead of a cron expression",
                      first, first);
    if (has_step && is_single)
        return refuse(parser, "has a step without a range; write '%u-%u/%u'", first,
                      MAX(first, field->last), step);
    uint64_t range = values_of_range(field, first, last, step);
    if (last < first) {
        g_autoptr(GString) list = g_string_new(NULL);
        append_list(list, range);
        return refuse(parser, "is a range that wraps around; write '%s'", list->str);
    }
    *values |= range;
    return true;
}

/* Splits `text` in place at blanks. Returns the number of words, of which the first CRON_FIELDS are
 * stored. */
static unsigned split_words(char *text, char *words[CRON_FIELDS])
{
    unsigned count = 0;
    char *rest;
    for (char *word = strtok_r(text, " \t", &rest); word; word = strtok_r(NULL, " \t", &rest))
        if (count++ < CRON_FIELDS) words[count - 1] = word;
    return count;
}

static bool parse_nickname(const char *word, struct cron *cron, const char *pointer,
                           struct fault *fault)
{
    static const struct {
        const char *name, *expression;
    } nicknames[] = {
        {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"},
        {"@weekly", "0 0 * * 0"}, {"@daily", "0 0 * * *"},    {"@midnight", "0 0 * * *"},
        {"@hourly", "0 * * * *"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(nicknames); i++)
        if (strcmp(word, nicknames[i].name) == 0)
            return cron_parse(nicknames[i].expression, cron, pointer, fault);
    const char *advice = "expected @yearly, @monthly, @weekly, @daily or @hourly";
    if (strcmp(word, "@reboot") == 0) advice = "to run a job once, omit the schedule";
    if (g_str_has_prefix(word, "@every")) advice = "use an interval instead of a cron expression";
    return fault_set(fault, FAULT_INVALID, pointer, "invalid schedule '%.40s'; %s", word, advice);
}

static bool has_a_date(const struct cron *cron)
{
    for (GDateMonth month = G_DATE_JANUARY; month <= G_DATE_DECEMBER; month++) {
        uint64_t days = values_between(1, g_date_get_days_in_month(month, 2000), 1); /* leap year */
        if ((cron->values[CRON_MONTH] & BIT(month)) && (cron->values[CRON_DAY] & days)) return true;
    }
    return false;
}

static bool check_days(const struct cron *cron, char *const words[CRON_FIELDS], const char *pointer,
                       struct fault *fault)
{
    if (strcmp(words[CRON_DAY], "*") != 0 && strcmp(words[CRON_WEEKDAY], "*") != 0)
        return fault_set(
            fault, FAULT_INVALID, pointer,
            "ambiguous schedule: it restricts both the day of the month and the day of the week. "
            "To run when either matches, use two jobs, '%s %s %s %s *' and '%s %s * %s %s'. To run "
            "only when both match, use one of these schedules and test the date in the command",
            words[CRON_MINUTE], words[CRON_HOUR], words[CRON_DAY], words[CRON_MONTH],
            words[CRON_MINUTE], words[CRON_HOUR], words[CRON_MONTH], words[CRON_WEEKDAY]);
    if (!has_a_date(cron))
        return fault_set(fault, FAULT_INVALID, pointer,
                         "the schedule is never due: month '%s' has no day '%s'", words[CRON_MONTH],
                         words[CRON_DAY]);
    return true;
}

bool cron_parse(const char *text, struct cron *cron, const char *pointer, struct fault *fault)
{
    if (strlen(text) > MAX_LENGTH)
        return fault_set(fault, FAULT_INVALID, pointer,
                         "a cron expression must have at most %d characters", MAX_LENGTH);
    for (const char *at = text; *at != '\0'; at++)
        if (!g_ascii_isprint(*at) && *at != '\t')
            return fault_set(fault, FAULT_INVALID, pointer,
                             "a cron expression must be one line of ASCII characters");
    g_autofree char *copy = g_strstrip(g_strdup(text));
    if (copy[0] == '@') return parse_nickname(copy, cron, pointer, fault);

    char *words[CRON_FIELDS];
    unsigned count = split_words(copy, words);
    if (count != CRON_FIELDS)
        return fault_set(fault, FAULT_INVALID, pointer,
                         "a cron expression must have 5 fields (minute, hour, day of the month, "
                         "month, day of the week), not %u%s",
                         count,
                         count > CRON_FIELDS ? "; leave out the seconds or the year, or use an "
                                               "interval instead of a cron expression"
                                             : "");
    *cron = (struct cron){
        .follows_real_time = words[CRON_HOUR][0] == '*' && strchr(words[CRON_HOUR], ',') == NULL,
    };
    for (enum cron_field i = 0; i < CRON_FIELDS; i++) {
        g_auto(GStrv) items = g_strsplit(words[i], ",", -1);
        for (char **item = items; *item != NULL; item++) {
            struct parser parser = {i, *item, *item, pointer, fault};
            if (!parse_item(&parser, &cron->values[i])) return false;
        }
    }
    return check_days(cron, words, pointer, fault);
}
