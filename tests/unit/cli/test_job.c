/* The exit code of a job. */
#include "cli/wait/job.h"
#include "tests/unit/cli/suites.h"

static int exit_code_of(const char *state, const char *exit)
{
    g_autofree char *text = g_strdup_printf("{\"state\":\"%s\",\"exit\":%s}", state, exit);
    g_autoptr(cJSON) run = cJSON_Parse(text);
    return job_exit_code(run);
}

START_TEST(only_a_run_that_has_succeeded_exits_with_0)
{
    static const char exited[] = "{\"code\":7,\"signal\":null}";
    static const char killed[] = "{\"code\":null,\"signal\":\"SIGKILL\"}";
    static const char well[] = "{\"code\":0,\"signal\":null}";
    ck_assert_int_eq(exit_code_of("failed", exited), 7);
    ck_assert_int_eq(exit_code_of("succeeded", exited), 7);
    ck_assert_int_eq(exit_code_of("pending", exited), -1);
    ck_assert_int_eq(exit_code_of("running", "null"), -1);
    ck_assert_int_eq(exit_code_of("failed", "null"), EXIT_FAILED);
    ck_assert_int_eq(exit_code_of("failed", killed), 128 + 9);
    ck_assert_int_eq(exit_code_of("succeeded", well), 0);
    ck_assert_int_eq(exit_code_of("failed", well), EXIT_FAILED);
    ck_assert_int_eq(exit_code_of("stopped", well), EXIT_CONFLICT);
    ck_assert_int_eq(exit_code_of("stopped", exited), 7);
}
END_TEST

Suite *job_suite(void)
{
    Suite *suite = suite_create("job");
    TCase *all = tcase_create("all");
    tcase_add_test(all, only_a_run_that_has_succeeded_exits_with_0);
    suite_add_tcase(suite, all);
    return suite;
}
