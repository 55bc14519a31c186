#include "agent/life/decide/child_exit.h"
#include "lib/base/message.h"
#include "lib/model/restart_policy.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <signal.h>

static const struct child_exit ends[] = {
    {.known = true, .started = true, .code = 0},
    {.known = true, .started = true, .code = 3}, /* listed as success */
    {.known = true, .started = true, .code = 1},
    {.known = true, .started = true, .code = -1, .signal = SIGKILL},
    {.known = false},                             /* nobody saw how */
    {.known = true, .started = false, .code = 0}, /* never executed */
};

enum verdict { RESTARTED, COMPLETED, FAILED };

static enum verdict decide(const char *words, const struct child_exit *exit)
{
    message_autofree Brood__Assignment *assignment = assignment_of(words, 1);
    bool has_succeeded = child_exit_is_success(assignment->spec, exit);
    if (restart_is_wanted(assignment->spec, has_succeeded)) return RESTARTED;
    return has_succeeded ? COMPLETED : FAILED;
}

START_TEST(each_policy_and_exit_gives_the_expected_verdict)
{
    static const struct {
        const char *policy;
        enum verdict verdicts[6];
    } rows[] = {
        {"web success=0 success=3 restart=permanent",
         {RESTARTED, RESTARTED, RESTARTED, RESTARTED, RESTARTED, RESTARTED}},
        {"web success=0 success=3 restart=transient",
         {COMPLETED, COMPLETED, RESTARTED, RESTARTED, RESTARTED, RESTARTED}},
        {"web success=0 success=3 restart=temporary",
         {COMPLETED, COMPLETED, FAILED, FAILED, FAILED, FAILED}},
    };
    for (size_t row = 0; row < G_N_ELEMENTS(rows); row++) {
        for (size_t i = 0; i < G_N_ELEMENTS(ends); i++) {
            ck_assert_msg(decide(rows[row].policy, &ends[i]) == rows[row].verdicts[i],
                          "%s, end %zu", rows[row].policy, i);
        }
    }
}
END_TEST

START_TEST(only_exit_code_zero_is_a_success_by_default)
{
    ck_assert_int_eq(decide("web restart=transient", &ends[0]), COMPLETED);
    ck_assert_int_eq(decide("web restart=transient", &ends[1]), RESTARTED);
}
END_TEST

START_TEST(success_exit_codes_are_in_addition_to_zero)
{
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[0]), COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[1]), COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[2]), RESTARTED);
}
END_TEST

START_TEST(a_success_signal_counts_as_a_clean_exit)
{
    const struct child_exit term = {.known = true, .started = true, .code = -1, .signal = SIGTERM};
    struct child_exit kill = {.known = true, .started = true, .code = -1, .signal = SIGKILL};
    ck_assert_int_eq(decide("web restart=transient", &term), RESTARTED);
    const char *words = "web restart=transient success_signal=SIGHUP success_signal=SIGTERM";
    ck_assert_int_eq(decide(words, &term), COMPLETED);
    ck_assert_int_eq(decide(words, &kill), RESTARTED);
    ck_assert_int_eq(decide("web restart=temporary success_signal=SIGTERM", &term), COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success_signal=SIGKILL", &kill), COMPLETED);
    kill.oom = WARDEN_OOM_LIMIT;
    ck_assert_int_eq(decide("web restart=transient success_signal=SIGKILL", &kill), RESTARTED);
}
END_TEST

Suite *suite_child_exit(void)
{
    Suite *suite = suite_create("child_exit");
    TCase *policy = tcase_create("policy");
    tcase_add_test(policy, each_policy_and_exit_gives_the_expected_verdict);
    tcase_add_test(policy, only_exit_code_zero_is_a_success_by_default);
    tcase_add_test(policy, success_exit_codes_are_in_addition_to_zero);
    tcase_add_test(policy, a_success_signal_counts_as_a_clean_exit);
    suite_add_tcase(suite, policy);
    return suite;
}
