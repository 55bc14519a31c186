#include "lib/model/human.h"
#include "tests/unit/cli/suites.h"
#include <glib.h>
#include <inttypes.h>

START_TEST(durations_have_units_and_may_be_joined)
{
    static const struct {
        const char *text;
        int64_t ms;
    } cases[] = {
        {"0", 0},
        {"5", 5000},
        {"500ms", 500},
        {"5s", 5000},
        {"1.5s", 1500},
        {"5m", 300000},
        {"1h30m", 5400000},
        {"2d", 172800000},
        {"1m500ms", 60500},
        {"0.5h", 1800000},
        {"1d1h1m1s1ms", 90061001},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        int64_t ms = -1;
        ck_assert_msg(human_parse_duration(cases[i].text, &ms), "'%s' was refused", cases[i].text);
        ck_assert_msg(ms == cases[i].ms, "'%s' is %" PRId64, cases[i].text, ms);
    }
}
END_TEST

START_TEST(malformed_durations_are_refused)
{
    static const char *const cases[] = {"",      "s",      "-5s",  "5x",
                                        "5 s",   "5s5s",   "1m1h", "1e3s",
                                        "inf",   "0x5s",   "5ss",  ".5s",
                                        "1..5s", "99999d", "1h30", "+5s",
                                        "5S",    "nan",    "5,0s", "999999999999999999999s"};
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        int64_t ms = -7;
        ck_assert_msg(!human_parse_duration(cases[i], &ms), "'%s' was taken", cases[i]);
        ck_assert_int_eq(ms, -7);
    }
}
END_TEST

START_TEST(sizes_have_units)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } cases[] = {{"0", 0},
                 {"1024", 1024},
                 {"64KiB", 65536},
                 {"10MiB", 10485760},
                 {"1GiB", 1073741824},
                 {"1K", 1024},
                 {"1KB", 1000},
                 {"1.5MB", 1500000},
                 {"7B", 7}};
    static const char *const bad[] = {"", "KiB", "-1", "1kib", "1 KiB", "1K1", "99999999999GiB"};
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        uint64_t bytes = 1;
        ck_assert_msg(human_parse_size(cases[i].text, &bytes), "'%s' was refused", cases[i].text);
        ck_assert_uint_eq(bytes, cases[i].bytes);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        uint64_t bytes = 0;
        ck_assert_msg(!human_parse_size(bad[i], &bytes), "'%s' was taken", bad[i]);
    }
}
END_TEST

START_TEST(durations_show_their_two_largest_units)
{
    static const struct {
        int64_t ms;
        const char *text;
    } cases[] = {{-5, "0s"},        {0, "0s"},          {999, "0s"},        {42000, "42s"},
                 {310000, "5m10s"}, {5400000, "1h30m"}, {273600000, "3d4h"}};
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        g_autofree char *text = human_format_duration(cases[i].ms);
        ck_assert_str_eq(text, cases[i].text);
    }
}
END_TEST

START_TEST(times_of_the_api_are_read)
{
    int64_t at_ms = 0;
    ck_assert(human_parse_time("1970-01-01T00:00:01.500Z", &at_ms));
    ck_assert_int_eq(at_ms, 1500);
    ck_assert(human_parse_time("2026-01-31T12:00:00.000Z", &at_ms));
    ck_assert_int_eq(at_ms, 1769860800000);
    ck_assert(!human_parse_time("yesterday", &at_ms));
    ck_assert(!human_parse_time("", &at_ms));
}
END_TEST

Suite *human_suite(void)
{
    Suite *suite = suite_create("human");
    TCase *all = tcase_create("all");
    tcase_add_test(all, durations_have_units_and_may_be_joined);
    tcase_add_test(all, malformed_durations_are_refused);
    tcase_add_test(all, sizes_have_units);
    tcase_add_test(all, durations_show_their_two_largest_units);
    tcase_add_test(all, times_of_the_api_are_read);
    suite_add_tcase(suite, all);
    return suite;
}
