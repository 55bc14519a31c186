#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "tests/unit/lib/base/suites.h"

#include <errno.h>

START_TEST(an_error_has_one_code_and_no_error_has_none)
{
    g_autoptr(GError) error = NULL;
    ck_assert(!error_is(error, ERROR_FAILED));
    ck_assert(!error_set(NULL, ERROR_STALE, "ignored"));
    ck_assert(!error_set(&error, ERROR_STALE, "epoch %d", 3));
    ck_assert_str_eq(error->message, "epoch 3");
    ck_assert(error_is(error, ERROR_STALE) && !error_is(error, ERROR_FAILED));
}
END_TEST

START_TEST(a_missing_file_has_the_same_code_from_glib_and_from_errno)
{
    g_autoptr(GError) theirs = NULL;
    g_autoptr(GError) ours = NULL;
    char *text;
    ck_assert(!g_file_get_contents("/proc/no such file", &text, NULL, &theirs));
    errno = ENOENT;
    fail_errno(&ours, "read", "/proc/no such file");
    ck_assert(error_is(theirs, ERROR_NOT_FOUND) && error_is(ours, ERROR_NOT_FOUND));
}
END_TEST

TCase *error_tests(void)
{
    TCase *tests = tcase_create("error");
    tcase_add_test(tests, an_error_has_one_code_and_no_error_has_none);
    tcase_add_test(tests, a_missing_file_has_the_same_code_from_glib_and_from_errno);
    return tests;
}
