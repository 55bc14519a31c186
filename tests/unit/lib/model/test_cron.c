/* test_cron.c — cron expressions and their due times. The rows are the cases in which Debian's
 * cron, systemd, Nomad, cron-parser and croner differ. */
#include "lib/base/time_zone.h"
#include "lib/model/schedule/cron.h"
#include "tests/unit/lib/model/model_test.h"

static struct cron parsed(const char *text)
{
    struct cron cron;
    struct fault fault = {0};
    ck_assert_msg(cron_parse(text, &cron, "/cron", &fault), "%s: %s", text, fault.detail);
    return cron;
}

START_TEST(expressions_are_parsed)
{
    static const struct {
        const char *text, *formatted;
    } rows[] = {
        {" 05\t4  * * * ", "5 4 * * *"},
        {"0 0 * * */2", "0 0 * * 0,2,4,6"},
        {"0 0 * * MON-FRI/2", "0 0 * * 1,3,5"},
        {"0 0 * * 7", "0 0 * * 0"},
        {"0 0 * * 5-7", "0 0 * * 0,5-6"},
        {"0 0 * * 1-7", "0 0 * * *"},
        {"0 0 * * FRI-SUN", "0 0 * * 0,5-6"},
        {"0 0 * * sun-sun", "0 0 * * 0"},
        {"0 0 * * Sun-Tue", "0 0 * * 0-2"},
        {"0 0 */10 jan,OCT-dec *", "0 0 1,11,21,31 1,10-12 *"},
        {"10-40/20 * * * *", "10,30 * * * *"},
        {"*/60 */24 * */12 */7", "0 */24 * 1 0"},
        {"*/45 */5 * * *", "0,45 */5 * * *"},
        {"0,15,30,45 0-23 * * *", "*/15 0-23 * * *"},
        {"0 */12,5 * * *", "0 0,5,12 * * *"},
        {"0 0 30,31 2,4 *", "0 0 30-31 2,4 *"},
        {"@yearly", "0 0 1 1 *"},
        {"@annually", "0 0 1 1 *"},
        {"@monthly", "0 0 1 * *"},
        {"@weekly", "0 0 * * 0"},
        {"@daily", "0 0 * * *"},
        {"@midnight", "0 0 * * *"},
        {" @hourly ", "0 * * * *"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        struct cron cron = parsed(rows[i].text);
        g_autofree char *formatted = cron_format(&cron);
        ck_assert_str_eq(formatted, rows[i].formatted);
    }
}
END_TEST

START_TEST(ambiguous_and_invalid_expressions_are_refused_with_advice)
{
    g_autofree char *too_long = g_strnfill(513, '0');
    const struct {
        const char *text, *advice;
    } rows[] = {
        {"0 0 13 * 5", "'0 0 13 * *' and '0 0 * * 5'"},
        {"0 0 */2 * 1", "'0 0 */2 * *' and '0 0 * * 1'"},
        {"0 0 1-31/2 * 1", "two jobs"},
        {"0 0 13 * */2", "two jobs"},
        {"0 0 1-31 * 1", "two jobs"},
        {"0 0 * * SAT-MON", "write '0-1,6'"},
        {"0 0 * * 5-0", "write '0,5-6'"},
        {"0 22-2 * * *", "write '0-2,22-23'"},
        {"0 0 1 nov-feb/2 *", "write '1,11'"},
        {"5/15 * * * *", "write '5-59/15'"},
        {"*/90 * * * *", "write '0', or use an interval"},
        {"*/61 * * * *", "write '0'"},
        {"*/0 * * * *", "a step of 0"},
        {"0 0 31 2 *", "never due"},
        {"0 0 31 4,jun *", "never due"},
        {"0 0 L * *", "'28-31'"},
        {"0 0 15W * *", "test the date"},
        {"0 0 * * 5L", "run every week"},
        {"0 0 * * 5#2", "run every week"},
        {"0~30 * * * *", "choose a fixed value"},
        {"0 0 ? * 1", "write '*'"},
        {"0 0 0 * * *", "leave out the seconds or the year"},
        {"0 0 * *", "not 4"},
        {"", "not 0"},
        {"60 * * * *", "the minute '60' is not valid"},
        {"4294967296 * * * *", "from 0 to 59"},
        {"0 0 0 * *", "from 1 to 31"},
        {"0 0 * * 8", "from 0 to 7"},
        {"0 0 * * monday", "three letters"},
        {"0 0 * mon *", "the month 'mon'"},
        {"1,,2 * * * *", "the minute ''"},
        {"1- * * * *", "the minute '1-'"},
        {"@reboot", "omit the schedule"},
        {"@every 5m", "use an interval"},
        {"@daily 5", "expected @yearly"},
        {"0 0 * * *\n", "one line"},
        {too_long, "at most 512"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(rows); i++) {
        struct cron cron;
        struct fault fault = {0};
        ck_assert_msg(!cron_parse(rows[i].text, &cron, "/cron", &fault), "%s", rows[i].text);
        expect_fault(
            &fault,
            &(struct refusal){.text = rows[i].text, .field = "/cron", .sentence = rows[i].advice});
    }
}
END_TEST

static uint64_t time_ms(const char *text)
{
    g_autoptr(GDateTime) time = g_date_time_new_from_iso8601(text, NULL);
    ck_assert_msg(time != NULL, "%s", text);
    return (uint64_t)g_date_time_to_unix(time) * 1000;
}

#define BERLIN "Europe/Berlin"
#define LORD_HOWE "Australia/Lord_Howe"

static const struct {
    const char *text, *zone, *after;
    const char *due; /* the following due times, as the zone's clock shows them */
} due_rows[] = {
    {"0 0 31 * *", "UTC", "2027-01-31T00:00:00Z", "2027-03-31 00:00+0000, 2027-05-31 00:00+0000"},
    {"0 0 29 2 *", BERLIN, "2097-01-01T00:00:00Z", "2104-02-29 00:00+0100"},
    {"0 9 * * fri-sun", BERLIN, "2027-01-02T12:00:00Z",
     "2027-01-03 09:00+0100, 2027-01-08 09:00+0100"},
    {"0 20 * * *", "America/New_York", "1970-01-01T00:00:00Z", "1969-12-31 20:00-0500"},
    /* 02:00 to 03:00 is skipped. */
    {"30 2 * * *", BERLIN, "2027-03-27T12:00:00Z", "2027-03-28 03:00+0200, 2027-03-29 02:30+0200"},
    {"*/30 2 * * *", BERLIN, "2027-03-27T12:00:00Z",
     "2027-03-28 03:00+0200, 2027-03-29 02:00+0200"},
    {"0,30 1-3 * * *", BERLIN, "2027-03-28T01:00:00+01",
     "2027-03-28 01:30+0100, 2027-03-28 03:00+0200, 2027-03-28 03:30+0200"},
    {"30 * * * *", BERLIN, "2027-03-28T01:00:00+01",
     "2027-03-28 01:30+0100, 2027-03-28 03:30+0200"},
    {"30 2 28 3 *", BERLIN, "2026-04-01T00:00:00Z", "2027-03-28 03:00+0200"},
    /* 02:00 to 03:00 is repeated. */
    {"30 2 * * *", BERLIN, "2027-10-30T12:00:00Z", "2027-10-31 02:30+0200, 2027-11-01 02:30+0100"},
    {"30 2 * * *", BERLIN, "2027-10-31T02:10:00+01", "2027-11-01 02:30+0100"},
    {"*/30 * * * *", BERLIN, "2027-10-31T02:00:00+02",
     "2027-10-31 02:30+0200, 2027-10-31 02:00+0100, 2027-10-31 02:30+0100, 2027-10-31 03:00+0100"},
    {"30 * * * *", BERLIN, "2027-10-31T02:00:00+02",
     "2027-10-31 02:30+0200, 2027-10-31 02:30+0100"},
    {"*/30 2 * * *", BERLIN, "2027-10-30T12:00:00Z",
     "2027-10-31 02:00+0200, 2027-10-31 02:30+0200, 2027-11-01 02:00+0100"},
    {"0,30 1-3 * * *", BERLIN, "2027-10-31T01:30:00+02",
     "2027-10-31 02:00+0200, 2027-10-31 02:30+0200, 2027-10-31 03:00+0100"},
    /* Changes by half an hour, at midnight, and by a whole day. */
    {"15 2 * * *", LORD_HOWE, "2027-10-02T00:00:00Z", "2027-10-03 02:30+1100"},
    {"45 2 * * *", LORD_HOWE, "2027-10-02T00:00:00Z", "2027-10-03 02:45+1100"},
    {"45 1 * * *", LORD_HOWE, "2027-04-03T00:00:00Z",
     "2027-04-04 01:45+1100, 2027-04-05 01:45+1030"},
    {"0 0 * * *", "America/Santiago", "2027-09-04T12:00:00Z",
     "2027-09-05 01:00-0300, 2027-09-06 00:00-0300"},
    {"0 12 * * *", "Pacific/Apia", "2011-12-29T12:00:00-10",
     "2011-12-31 00:00+1400, 2011-12-31 12:00+1400"},
};

START_TEST(due_times_follow_the_calendar_and_the_clock)
{
    struct cron cron = parsed(due_rows[_i].text);
    g_autoptr(GTimeZone) zone = time_zone_load(due_rows[_i].zone, NULL);
    ck_assert_msg(zone != NULL, "tzdata is not installed");
    g_auto(GStrv) expected = g_strsplit(due_rows[_i].due, ", ", -1);
    uint64_t due_ms = time_ms(due_rows[_i].after);
    for (char **time = expected; *time != NULL; time++) {
        due_ms = cron_next_ms(&cron, zone, due_ms);
        g_autoptr(GDateTime) utc = g_date_time_new_from_unix_utc((int64_t)(due_ms / 1000));
        g_autoptr(GDateTime) local = g_date_time_to_timezone(utc, zone);
        g_autofree char *shown = g_date_time_format(local, "%F %R%z");
        ck_assert_str_eq(shown, *time);
        ck_assert_uint_eq(due_ms % 60000, 0);
        ck_assert_uint_eq(cron_next_ms(&cron, zone, due_ms - 1), due_ms);
    }
}
END_TEST

START_TEST(nothing_is_due_after_the_year_9999)
{
    struct cron cron = parsed("@yearly");
    g_autoptr(GTimeZone) zone = time_zone_load(NULL, NULL);
    ck_assert_uint_eq(cron_next_ms(&cron, zone, time_ms("9999-01-01T00:00:00Z")), 0);
    ck_assert_uint_eq(cron_next_ms(&cron, zone, UINT64_MAX), 0);
}
END_TEST

START_TEST(only_zones_of_the_database_are_loaded)
{
    static const char *const names[] = {"Mars/Olympus",   "Europe",    "UTC+2",
                                        "+02:00",         "Z",         "localtime",
                                        "/etc/localtime", "Etc/../UTC"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autoptr(GError) error = NULL;
        ck_assert_msg(time_zone_load(names[i], &error) == NULL, "%s", names[i]);
        ck_assert_ptr_nonnull(strstr(error->message, names[i]));
    }
}
END_TEST

Suite *cron_suite(void)
{
    Suite *suite = suite_create("cron");
    TCase *cases = tcase_create("cron");
    tcase_add_test(cases, expressions_are_parsed);
    tcase_add_test(cases, ambiguous_and_invalid_expressions_are_refused_with_advice);
    tcase_add_loop_test(cases, due_times_follow_the_calendar_and_the_clock, 0,
                        G_N_ELEMENTS(due_rows));
    tcase_add_test(cases, nothing_is_due_after_the_year_9999);
    tcase_add_test(cases, only_zones_of_the_database_are_loaded);
    suite_add_tcase(suite, cases);
    return suite;
}
