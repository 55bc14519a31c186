/* The exit code of a job. */
#include "cli/wait/job.h"
#include "tests/unit/cli/suites.h"

static int exit_code_of(const char *state, const char *last_exit, const char *before)
{
    g_autofree char *text =
        g_strdup_printf("{\"state\":\"%s\",\"last_exit\":%s}", state, last_exit);
    cJSON *child = cJSON_Parse(text);
    int code = job_exit_code(child, before);
    cJSON_Delete(child);
    return code;
}

START_TEST(a_job_s_exit_code_is_that_of_its_last_run)
{
    static const char exited[] = "{\"code\":7,\"signal\":null,\"at\":\"2026-12-21T08:00:00.000Z\"}";
    static const char killed[] =
        "{\"code\":null,\"signal\":\"SIGKILL\",\"at\":\"2026-12-21T08:00:00.000Z\"}";
    static const char well[] = "{\"code\":0,\"signal\":null,\"at\":\"2026-12-21T08:00:00.000Z\"}";
    ck_assert_int_eq(exit_code_of("failed", exited, NULL), 7);
    ck_assert_int_eq(exit_code_of("completed", exited, "2026-12-20T08:00:00.000Z"), 7);
    ck_assert_int_eq(exit_code_of("failed", exited, "2026-12-21T08:00:00.000Z"), -1);
    ck_assert_int_eq(exit_code_of("failed", "null", NULL), -1);
    ck_assert_int_eq(exit_code_of("failed", killed, NULL), 128 + 9);
    ck_assert_int_eq(exit_code_of("completed", well, NULL), 0);
    ck_assert_int_eq(exit_code_of("failed", well, NULL), EXIT_FAILED);
    ck_assert_int_eq(exit_code_of("stopped", well, NULL), EXIT_CONFLICT);
    ck_assert_int_eq(exit_code_of("stopped", exited, NULL), 7);
}
END_TEST

Suite *job_suite(void)
{
    Suite *suite = suite_create("job");
    TCase *all = tcase_create("all");
    tcase_add_test(all, a_job_s_exit_code_is_that_of_its_last_run);
    suite_add_tcase(suite, all);
    return suite;
}
