#include "http/core/target.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

static char buffer[4096];
static struct target target;
static struct fault fault;

static bool parse(const char *text)
{
    fault = (struct fault){.code = FAULT_NONE};
    g_strlcpy(buffer, text, sizeof buffer);
    return target_parse(buffer, &target, &fault);
}

START_TEST(a_target_is_split_into_segments_and_parameters)
{
    ck_assert(parse("/v1/children/a%2eb?stale&wait_ms=5&prefix=a+b%26"));
    ck_assert_uint_eq(target.segment_count, 3);
    ck_assert_str_eq(target.segments[2], "a.b");
    ck_assert_str_eq(target_parameter(&target, "stale"), "");
    ck_assert_str_eq(target_parameter(&target, "wait_ms"), "5");
    ck_assert_str_eq(target_parameter(&target, "prefix"), "a b&");
    ck_assert_ptr_null(target_parameter(&target, "index"));
}
END_TEST

START_TEST(the_root_has_no_segment)
{
    ck_assert(parse("/"));
    ck_assert_uint_eq(target.segment_count, 0);
    ck_assert(parse("/?stale"));
    ck_assert_uint_eq(target.parameter_count, 1);
}
END_TEST

static const struct {
    const char *text;
    enum fault_code code;
} bad_targets[] = {
    {"/v1/%zz", FAULT_INVALID},
    {"/v1/%", FAULT_INVALID},
    {"/v1/%4", FAULT_INVALID},
    {"/v1/%00", FAULT_INVALID},
    {"/v1/a%2fb", FAULT_INVALID},
    {"/v1/%ff%fe", FAULT_INVALID},
    {"/v1?a=%80", FAULT_INVALID},
    {"/v1?a=1&a=2", FAULT_INVALID},
    {"/v1?=1", FAULT_INVALID},
    {"http://x/v1", FAULT_INVALID},
    {"*", FAULT_INVALID},
    {"", FAULT_INVALID},
    {"/v1/children/", FAULT_NOT_FOUND},
    {"/1/2/3/4/5/6/7/8/9", FAULT_NOT_FOUND},
    {"/v1?1&2&3&4&5&6&7&8&9&a&b&c&d&e&f&g&h", FAULT_INVALID},
};

START_TEST(a_bad_target_is_refused)
{
    ck_assert_msg(!parse(bad_targets[_i].text), "'%s' was taken", bad_targets[_i].text);
    ck_assert_int_eq(fault.code, bad_targets[_i].code);
    ck_assert_str_ne(fault.detail, "");
}
END_TEST

START_TEST(flags_and_numbers_are_checked)
{
    uint64_t number = 7;
    bool flag = false;

    ck_assert(parse("/x?a&b=false&c=2&d=x&e=-1&f=18446744073709551616&g=11"));
    ck_assert(target_flag(&target, "a", &flag, &fault) && flag);
    ck_assert(target_flag(&target, "b", &flag, &fault) && !flag);
    ck_assert(!target_flag(&target, "c", &flag, &fault));
    ck_assert_str_eq(fault.field, "/c");
    ck_assert(target_number(&target, "c", 0, 9, &number, &fault) && number == 2);
    ck_assert(target_number(&target, "none", 0, 9, &number, &fault) && number == 2);
    ck_assert(!target_number(&target, "a", 0, 9, &number, &fault));
    ck_assert(!target_number(&target, "d", 0, 9, &number, &fault));
    ck_assert(!target_number(&target, "e", 0, 9, &number, &fault));
    ck_assert(!target_number(&target, "f", 0, UINT64_MAX, &number, &fault));
    ck_assert(!target_number(&target, "g", 1, 10, &number, &fault));
    ck_assert_str_eq(fault.detail, "query parameter 'g' must be an integer between 1 and 10");
}
END_TEST

START_TEST(an_unknown_parameter_is_refused_with_the_nearest)
{
    static const char *const common[] = {"stale", "index", NULL};
    static const char *const own[] = {"limit", NULL};

    ck_assert(parse("/x?stale&limit=1"));
    ck_assert(target_check_known(&target, common, own, &fault));
    ck_assert(parse("/x?limt=1"));
    ck_assert(!target_check_known(&target, common, own, &fault));
    ck_assert_ptr_nonnull(strstr(fault.detail, "did you mean 'limit'?"));
    ck_assert(parse("/x?zzzzzzzz"));
    ck_assert(!target_check_known(&target, common, own, &fault));
    ck_assert_ptr_null(strstr(fault.detail, "did you mean"));
}
END_TEST

START_TEST(patterns_match_whole_paths)
{
    const char *arguments[TARGET_ARGUMENTS] = {NULL};

    ck_assert(parse("/v1/children/web/logs"));
    ck_assert(target_matches(&target, "/v1/children/{name}/logs", arguments));
    ck_assert_str_eq(arguments[0], "web");
    ck_assert(!target_matches(&target, "/v1/children/{name}", arguments));
    ck_assert(!target_matches(&target, "/v1/children/{name}/logs/x", arguments));
    ck_assert(!target_matches(&target, "/v1/child/{name}/logs", arguments));
    ck_assert(parse("/v1//x"));
    ck_assert(!target_matches(&target, "/v1/{name}/x", arguments));
    ck_assert(parse("/"));
    ck_assert(target_matches(&target, "/", arguments));
}
END_TEST

START_TEST(a_cursor_round_trips_its_name)
{
    static const char *const names[] = {"a", "ab", "abc", "web-0", "x.y_z-9"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autofree char *cursor = cursor_encode(names[i]);
        g_autofree char *name = cursor_decode(cursor);
        ck_assert_str_eq(name, names[i]);
        ck_assert_ptr_null(strpbrk(cursor, "+/="));
    }
    ck_assert_ptr_null(cursor_decode(""));
    ck_assert_ptr_null(cursor_decode("!!!!"));
    ck_assert_ptr_null(cursor_decode("A"));
    ck_assert_ptr_null(cursor_decode("AAAA")); /* three NULs */
}
END_TEST

TCase *target_tests(void)
{
    TCase *tests = tcase_create("target");
    tcase_add_test(tests, a_target_is_split_into_segments_and_parameters);
    tcase_add_test(tests, the_root_has_no_segment);
    tcase_add_loop_test(tests, a_bad_target_is_refused, 0, G_N_ELEMENTS(bad_targets));
    tcase_add_test(tests, flags_and_numbers_are_checked);
    tcase_add_test(tests, an_unknown_parameter_is_refused_with_the_nearest);
    tcase_add_test(tests, patterns_match_whole_paths);
    tcase_add_test(tests, a_cursor_round_trips_its_name);
    return tests;
}
