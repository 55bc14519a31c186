/* The exit code for each problem. */
#include "cli/exit_code.h"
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
        {"overloaded", 429, EXIT_NO_SERVER},
        {"internal", 500, EXIT_FAILED},
        {"no_leader", 503, EXIT_NO_SERVER},
        {"unavailable", 503, EXIT_NO_SERVER},
        {"unknown_outcome", 504, EXIT_FAILED},
        {"timeout", 504, EXIT_TIMED_OUT},
        {"a_later_code", 409, EXIT_CONFLICT},
        {NULL, 404, EXIT_NOT_FOUND},
        {NULL, 502, EXIT_NO_SERVER},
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

Suite *exit_code_suite(void)
{
    Suite *suite = suite_create("exit_code");
    TCase *all = tcase_create("all");
    tcase_add_test(all, exit_codes_follow_the_problem_s_code);
    tcase_add_test(all, only_the_lack_of_a_leader_is_asked_of_another_server);
    suite_add_tcase(suite, all);
    return suite;
}
