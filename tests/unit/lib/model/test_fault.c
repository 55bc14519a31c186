/* test_fault.c — codes, statuses, and texts that are too long. */
#include "tests/unit/lib/model/model_test.h"

START_TEST(every_code_has_a_name_and_a_status)
{
    for (int code = FAULT_NONE + 1; code < FAULT_CODES; code++) {
        ck_assert_ptr_nonnull(fault_code_name((enum fault_code)code));
        ck_assert_uint_ge(fault_http_status((enum fault_code)code), 400);
        ck_assert_uint_lt(fault_http_status((enum fault_code)code), 600);
        for (int other = FAULT_NONE + 1; other < code; other++) {
            ck_assert_str_ne(fault_code_name((enum fault_code)code),
                             fault_code_name((enum fault_code)other));
        }
    }
    ck_assert_str_eq(fault_code_name(FAULT_UNKNOWN_OUTCOME), "unknown_outcome");
    ck_assert_uint_eq(fault_http_status(FAULT_GONE), 410);
    ck_assert_uint_eq(fault_http_status(FAULT_LIMIT), 409);
}
END_TEST

START_TEST(only_transient_faults_are_retryable)
{
    ck_assert(fault_retryable(FAULT_NO_LEADER));
    ck_assert(fault_retryable(FAULT_THROTTLED));
    ck_assert(fault_retryable(FAULT_UNAVAILABLE));
    ck_assert(!fault_retryable(FAULT_INVALID));
    ck_assert(!fault_retryable(FAULT_NOT_FOUND));
    ck_assert(!fault_retryable(FAULT_EXISTS));
}
END_TEST

START_TEST(fault_set_returns_false_and_accepts_null)
{
    struct fault fault = {.code = FAULT_NONE};
    ck_assert(!fault_set(&fault, FAULT_EXISTS, "/name", "'%s' is taken", "web"));
    ck_assert_int_eq(fault.code, FAULT_EXISTS);
    ck_assert_str_eq(fault.field, "/name");
    ck_assert_str_eq(fault.detail, "'web' is taken");
    ck_assert(!fault_set(NULL, FAULT_EXISTS, "/name", "'%s' is taken", "web"));
}
END_TEST

START_TEST(a_fault_may_quote_itself)
{
    struct fault fault = {.code = FAULT_NONE};
    fault_set(&fault, FAULT_INVALID, "/name", "inner");
    fault_set(&fault, FAULT_INVALID, fault.field, "outer: %s", fault.detail);
    ck_assert_str_eq(fault.field, "/name");
    ck_assert_str_eq(fault.detail, "outer: inner");
}
END_TEST

START_TEST(a_long_text_is_cut_between_characters)
{
    struct fault fault = {.code = FAULT_NONE};
    for (size_t lead = 0; lead < 4; lead++) {
        GString *text = g_string_new(NULL);
        for (size_t i = 0; i < lead; i++)
            g_string_append_c(text, 'a');
        while (text->len < 2000)
            g_string_append(text, "\xe2\x82\xac");
        fault_set(&fault, FAULT_INVALID, text->str, "%s", text->str);
        ck_assert(g_utf8_validate(fault.field, -1, NULL));
        ck_assert(g_utf8_validate(fault.detail, -1, NULL));
        ck_assert_uint_gt(strlen(fault.detail), 400);
        ck_assert(g_str_has_prefix(text->str, fault.detail));
        g_string_free(text, TRUE);
    }
}
END_TEST

START_TEST(bytes_that_are_no_characters_are_replaced)
{
    struct fault fault = {.code = FAULT_NONE};
    fault_set(&fault, FAULT_INVALID, "/\xff\xfe",
              "a\x80"
              "b\xc3(c\xed\xa0\x80");
    ck_assert_str_eq(fault.field, "/??");
    ck_assert_str_eq(fault.detail, "a?b?(c???");
}
END_TEST

Suite *fault_suite(void)
{
    Suite *suite = suite_create("fault");
    TCase *cases = tcase_create("fault");
    tcase_add_test(cases, every_code_has_a_name_and_a_status);
    tcase_add_test(cases, only_transient_faults_are_retryable);
    tcase_add_test(cases, fault_set_returns_false_and_accepts_null);
    tcase_add_test(cases, a_fault_may_quote_itself);
    tcase_add_test(cases, a_long_text_is_cut_between_characters);
    tcase_add_test(cases, bytes_that_are_no_characters_are_replaced);
    suite_add_tcase(suite, cases);
    return suite;
}
