/* What answers of the API mean: exit codes, and whether a wait is over. */
#include "cli/exit_code.h"
#include "cli/job.h"
#include "cli/wait.h"
#include "tests/unit/cli/suites.h"

START_TEST(exit_codes_follow_the_problem_s_code)
{
    static const struct {
        const char *code;
        unsigned status;
        enum exit_code exit_code;
    } cases[] = {
        {NULL, 200, EXIT_DONE},
        {NULL, 201, EXIT_DONE},
        {"invalid", 400, EXIT_FAILED},
        {"unauthorized", 401, EXIT_DENIED},
        {"forbidden", 403, EXIT_DENIED},
        {"not_found", 404, EXIT_NOT_FOUND},
        {"not_allowed", 405, EXIT_FAILED},
        {"exists", 409, EXIT_CONFLICT},
        {"conflict", 409, EXIT_CONFLICT},
        {"limit", 409, EXIT_CONFLICT},
        {"gone", 410, EXIT_FAILED},
        {"precondition", 412, EXIT_CONFLICT},
        {"too_large", 413, EXIT_FAILED},
        {"throttled", 429, EXIT_FAILED},
        {"internal", 500, EXIT_FAILED},
        {"no_leader", 503, EXIT_NO_SERVER},
        {"unavailable", 503, EXIT_NO_SERVER},
        {"unknown_outcome", 504, EXIT_FAILED},
        {"timeout", 504, EXIT_TIMED_OUT},
        {"a_later_code", 409, EXIT_CONFLICT},
        {NULL, 404, EXIT_NOT_FOUND},
        {NULL, 502, EXIT_FAILED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        enum exit_code exit_code = exit_code_of_problem(cases[i].code, cases[i].status);
        ck_assert_msg(exit_code == cases[i].exit_code, "%s %u: %d",
                      cases[i].code == NULL ? "-" : cases[i].code, cases[i].status, (int)exit_code);
    }
}
END_TEST

START_TEST(only_the_lack_of_a_leader_is_asked_of_another_server)
{
    ck_assert(problem_is_of_server("no_leader", 503));
    ck_assert(problem_is_of_server("unavailable", 503));
    ck_assert(problem_is_of_server(NULL, 503));
    ck_assert(!problem_is_of_server("conflict", 409));
    ck_assert(!problem_is_of_server(NULL, 404));
}
END_TEST

static enum wait_verdict judge(const char *state, const char *desired, enum wait_goal goal)
{
    cJSON *child = cJSON_CreateObject();
    cJSON_AddStringToObject(child, "state", state);
    cJSON_AddStringToObject(child, "desired", desired);
    enum wait_verdict verdict = wait_judge(child, goal);
    cJSON_Delete(child);
    return verdict;
}

START_TEST(running_is_waited_for_until_it_is_out_of_reach)
{
    ck_assert_int_eq(judge("pending", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("starting", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("stopping", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("backoff", "running", WAIT_RUNNING), WAIT_ON);
    cJSON *spent = cJSON_Parse("{\"state\":\"backoff\",\"node\":null,\"failure\":\"crash\"}");
    ck_assert_int_eq(wait_judge(spent, WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(spent, WAIT_MOVED), WAIT_ON);
    cJSON_Delete(spent);
    ck_assert_int_eq(judge("lost", "running", WAIT_RUNNING), WAIT_ON);
    ck_assert_int_eq(judge("running", "running", WAIT_RUNNING), WAIT_REACHED);
    ck_assert_int_eq(judge("completed", "running", WAIT_RUNNING), WAIT_REACHED);
    ck_assert_int_eq(judge("failed", "running", WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(judge("stopped", "stopped", WAIT_RUNNING), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(NULL, WAIT_RUNNING), WAIT_NEVER);
}
END_TEST

START_TEST(one_that_is_asked_for_its_state_is_not_yet_where_it_will_be)
{
    cJSON *child = cJSON_Parse("{\"state\":\"running\",\"desired\":\"running\",\"node\":\"n1\"}");
    cJSON *handoff = cJSON_AddStringToObject(child, "handoff", "asked");
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_ON);
    cJSON_SetValuestring(handoff, "exported");
    ck_assert_int_eq(wait_judge(child, WAIT_RUNNING), WAIT_REACHED);
    cJSON_Delete(child);
}
END_TEST

START_TEST(stopped_is_waited_for_while_it_is_wanted)
{
    ck_assert_int_eq(judge("stopping", "stopped", WAIT_STOPPED), WAIT_ON);
    ck_assert_int_eq(judge("unknown", "stopped", WAIT_STOPPED), WAIT_ON);
    ck_assert_int_eq(judge("stopped", "stopped", WAIT_STOPPED), WAIT_REACHED);
    ck_assert_int_eq(judge("completed", "stopped", WAIT_STOPPED), WAIT_REACHED);
    ck_assert_int_eq(judge("running", "running", WAIT_STOPPED), WAIT_NEVER);
    ck_assert_int_eq(wait_judge(NULL, WAIT_STOPPED), WAIT_NEVER);
}
END_TEST

START_TEST(removed_is_when_there_is_none)
{
    ck_assert_int_eq(judge("stopping", "stopped", WAIT_REMOVED), WAIT_ON);
    ck_assert_int_eq(wait_judge(NULL, WAIT_REMOVED), WAIT_REACHED);
}
END_TEST

static enum wait_own own_time(const char *state, unsigned fence, uint64_t *first_token)
{
    g_autofree char *text =
        g_strdup_printf("{\"state\":\"%s\",\"fence\":%u,\"pid\":9}", state, fence);
    cJSON *child = cJSON_Parse(text);
    enum wait_own own = wait_own_time(child, first_token);
    cJSON_Delete(child);
    return own;
}

START_TEST(a_stop_and_the_first_start_after_it_are_on_the_child_s_own_time)
{
    uint64_t first_token = 0;
    ck_assert_int_eq(own_time("running", 1, &first_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("stopping", 1, &first_token), WAIT_OWN_STOP);
    ck_assert_int_eq(own_time("pending", 1, &first_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("starting", 2, &first_token), WAIT_OWN_START);
    /* It was not ready in time. */
    ck_assert_int_eq(own_time("stopping", 2, &first_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("starting", 3, &first_token), WAIT_OWN_NONE);
    ck_assert_int_eq(own_time("stopping", 3, &first_token), WAIT_OWN_NONE);
}
END_TEST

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

Suite *answers_suite(void)
{
    Suite *suite = suite_create("answers");
    TCase *all = tcase_create("all");
    tcase_add_test(all, exit_codes_follow_the_problem_s_code);
    tcase_add_test(all, only_the_lack_of_a_leader_is_asked_of_another_server);
    tcase_add_test(all, running_is_waited_for_until_it_is_out_of_reach);
    tcase_add_test(all, one_that_is_asked_for_its_state_is_not_yet_where_it_will_be);
    tcase_add_test(all, stopped_is_waited_for_while_it_is_wanted);
    tcase_add_test(all, a_stop_and_the_first_start_after_it_are_on_the_child_s_own_time);
    tcase_add_test(all, a_job_s_exit_code_is_that_of_its_last_run);
    tcase_add_test(all, removed_is_when_there_is_none);
    suite_add_tcase(suite, all);
    return suite;
}
