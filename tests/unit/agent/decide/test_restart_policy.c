#include "agent/decide/restart_policy.h"
#include "tests/unit/agent/decide/scenario.h"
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

static enum restart_verdict decide(const char *words, const struct child_exit *exit)
{
    Brood__Assignment *assignment = assignment_of(words, 1);
    struct restart_history history = {.restarts_ms = NULL};
    struct restart_decision decision = restart_decide(assignment->spec, exit, 0, &history, 7, 1000);
    restart_history_clear(&history);
    brood__assignment__free_unpacked(assignment, NULL);
    return decision.verdict;
}

START_TEST(each_policy_and_exit_gives_the_expected_verdict)
{
    static const struct {
        const char *policy;
        enum restart_verdict verdicts[6];
    } rows[] = {
        {"web success=0 success=3 restart=permanent",
         {RESTART_NOW, RESTART_NOW, RESTART_NOW, RESTART_NOW, RESTART_NOW, RESTART_NOW}},
        {"web success=0 success=3 restart=transient",
         {RESTART_COMPLETED, RESTART_COMPLETED, RESTART_NOW, RESTART_NOW, RESTART_NOW,
          RESTART_NOW}},
        {"web success=0 success=3 restart=temporary",
         {RESTART_COMPLETED, RESTART_COMPLETED, RESTART_FAILED, RESTART_FAILED, RESTART_FAILED,
          RESTART_FAILED}},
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
    ck_assert_int_eq(decide("web restart=transient", &ends[0]), RESTART_COMPLETED);
    ck_assert_int_eq(decide("web restart=transient", &ends[1]), RESTART_NOW);
}
END_TEST

START_TEST(success_exit_codes_are_in_addition_to_zero)
{
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[0]), RESTART_COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[1]), RESTART_COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success=3", &ends[2]), RESTART_NOW);
}
END_TEST

START_TEST(a_success_signal_counts_as_a_clean_exit)
{
    const struct child_exit term = {.known = true, .started = true, .code = -1, .signal = SIGTERM};
    struct child_exit kill = {.known = true, .started = true, .code = -1, .signal = SIGKILL};
    ck_assert_int_eq(decide("web restart=transient", &term), RESTART_NOW);
    const char *words = "web restart=transient success_signal=SIGHUP success_signal=SIGTERM";
    ck_assert_int_eq(decide(words, &term), RESTART_COMPLETED);
    ck_assert_int_eq(decide(words, &kill), RESTART_NOW);
    ck_assert_int_eq(decide("web restart=temporary success_signal=SIGTERM", &term),
                     RESTART_COMPLETED);
    ck_assert_int_eq(decide("web restart=transient success_signal=SIGKILL", &kill),
                     RESTART_COMPLETED);
    kill.oom = WARDEN_OOM_LIMIT;
    ck_assert_int_eq(decide("web restart=transient success_signal=SIGKILL", &kill), RESTART_NOW);
}
END_TEST

START_TEST(a_clean_exit_after_a_long_run_uses_no_restart_budget)
{
    Brood__Assignment *assignment = assignment_of("web initial=500 max=1 reset=1000", 1);
    const Brood__ChildSpec *spec = assignment->spec;
    struct restart_history history = {.restarts_ms = NULL};
    for (uint64_t now_ms = 0; now_ms < 50000; now_ms += 1000) {
        struct restart_decision good = restart_decide(spec, &ends[0], 1000, &history, 0, now_ms);
        ck_assert_int_eq(good.verdict, RESTART_NOW);
    }
    ck_assert_int_eq(restart_decide(spec, &ends[0], 999, &history, 0, 50000).verdict, RESTART_NOW);
    ck_assert_int_eq(restart_decide(spec, &ends[0], 999, &history, 0, 50001).verdict,
                     RESTART_EXHAUSTED);
    restart_history_clear(&history);
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

START_TEST(no_spec_can_ask_for_restarts_without_a_pause)
{
    Brood__Assignment *assignment = assignment_of("web reset=0", 1);
    ck_assert(!restart_end_is_good(assignment->spec, &ends[0], 99));
    ck_assert(restart_end_is_good(assignment->spec, &ends[0], 100));
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

/* The waits of `count` crashes in a row, each process having run for `ran_ms`. */
static void waits_of(const char *words, uint64_t ran_ms, uint64_t *waits, size_t count)
{
    Brood__Assignment *assignment = assignment_of(words, 1);
    struct restart_history history = {.restarts_ms = NULL};
    uint64_t now_ms = 1000000;
    for (size_t i = 0; i < count; i++) {
        struct restart_decision decision =
            restart_decide(assignment->spec, &ends[2], ran_ms, &history, i, now_ms);
        ck_assert(decision.verdict == RESTART_NOW || decision.verdict == RESTART_LATER);
        ck_assert((decision.verdict == RESTART_NOW) == (decision.at_ms == now_ms));
        waits[i] = decision.at_ms - now_ms;
        now_ms = decision.at_ms + ran_ms;
    }
    restart_history_clear(&history);
    brood__assignment__free_unpacked(assignment, NULL);
}

START_TEST(the_backoff_starts_at_zero_and_doubles_up_to_its_maximum)
{
    uint64_t waits[7];
    waits_of("web initial=500 factor=2 max_wait=3000 max=100", 10, waits, 7);
    static const uint64_t expected[7] = {0, 500, 1000, 2000, 3000, 3000, 3000};
    ck_assert_mem_eq(waits, expected, sizeof expected);
}
END_TEST

START_TEST(a_long_run_forgets_earlier_crashes)
{
    uint64_t waits[3];
    waits_of("web initial=500 reset=10000 max=100", 10000, waits, 3);
    ck_assert_uint_eq(waits[0] + waits[1] + waits[2], 0);
    waits_of("web initial=500 reset=10000 max=100", 9999, waits, 3);
    ck_assert_uint_eq(waits[1], 500);
}
END_TEST

START_TEST(jitter_stays_within_its_share_and_differs)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT; /* jitter 0.2 by default */
    uint64_t least = UINT64_MAX, most = 0;
    for (uint32_t i = 0; i < 200; i++) {
        struct restart_history history = {.streak = 4}; /* 100 · 2³ */
        struct restart_decision decision =
            restart_decide(&spec, &ends[2], 0, &history, restart_seed("web", 12, i), 5000);
        least = MIN(least, decision.at_ms - 5000);
        most = MAX(most, decision.at_ms - 5000);
        restart_history_clear(&history);
    }
    ck_assert_uint_ge(least, 640);
    ck_assert_uint_le(most, 960);
    ck_assert_uint_gt(most - least, 200);
}
END_TEST

START_TEST(the_budget_counts_restarts_within_its_window)
{
    Brood__Assignment *assignment = assignment_of("web initial=0 max=2 within=1000 reset=0", 1);
    const Brood__ChildSpec *spec = assignment->spec;
    struct restart_history history = {.restarts_ms = NULL};
    ck_assert_int_eq(restart_decide(spec, &ends[2], 0, &history, 0, 100).verdict, RESTART_NOW);
    ck_assert_int_eq(restart_decide(spec, &ends[2], 0, &history, 0, 600).verdict, RESTART_NOW);
    struct restart_decision third = restart_decide(spec, &ends[2], 0, &history, 0, 1099);
    ck_assert_int_eq(third.verdict, RESTART_EXHAUSTED);
    ck_assert_uint_eq(third.restarts, 2);
    /* The first one leaves the window at 1100. */
    ck_assert_int_eq(restart_decide(spec, &ends[2], 0, &history, 0, 1100).verdict, RESTART_NOW);
    ck_assert_int_eq(restart_decide(spec, &ends[2], 0, &history, 0, 1101).verdict,
                     RESTART_EXHAUSTED);
    restart_history_clear(&history);
    brood__assignment__free_unpacked(assignment, NULL);
}
END_TEST

START_TEST(a_budget_of_zero_allows_no_restart)
{
    ck_assert_int_eq(decide("web max=0", &ends[2]), RESTART_EXHAUSTED);
}
END_TEST

START_TEST(every_restart_waits_for_the_minimum_delay)
{
    Brood__Backoff backoff = BROOD__BACKOFF__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    struct restart_history history = {.restarts_ms = NULL};
    backoff.min_ms = 60000;
    spec.backoff = &backoff;
    /* Success and failure, after a long and a short run. */
    for (unsigned i = 0; i < 4; i++) {
        struct restart_decision decision =
            restart_decide(&spec, &ends[i < 2 ? 0 : 2], i % 2 ? 1 : 20000, &history, 0, 500);
        ck_assert_int_eq(decision.verdict, RESTART_LATER);
        ck_assert_uint_eq(decision.at_ms, 60500);
    }
    ck_assert_uint_eq(history.streak, 2); /* with its pause, the short success is no crash */
    restart_history_clear(&history);
}
END_TEST

START_TEST(retries_limit_the_failures_in_a_row)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    struct restart_history history = {.restarts_ms = NULL};
    spec.has_retries = true;
    spec.retries = 2;
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 1, &history, 0, 0).verdict, RESTART_NOW);
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 1, &history, 0, 0).verdict, RESTART_LATER);
    /* A long run begins the count again. */
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 10000, &history, 0, 0).verdict, RESTART_NOW);
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 1, &history, 0, 0).verdict, RESTART_LATER);
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 1, &history, 0, 0).verdict, RESTART_GIVEN_UP);
    restart_history_clear(&history);
    spec.retries = 0;
    ck_assert_int_eq(restart_decide(&spec, &ends[2], 1, &history, 0, 0).verdict, RESTART_GIVEN_UP);
    ck_assert_int_eq(restart_decide(&spec, &ends[0], 10000, &history, 0, 0).verdict, RESTART_NOW);
}
END_TEST

Suite *suite_restart_policy(void)
{
    Suite *suite = suite_create("restart_policy");
    TCase *policy = tcase_create("policy");
    tcase_add_test(policy, each_policy_and_exit_gives_the_expected_verdict);
    tcase_add_test(policy, only_exit_code_zero_is_a_success_by_default);
    tcase_add_test(policy, success_exit_codes_are_in_addition_to_zero);
    tcase_add_test(policy, a_success_signal_counts_as_a_clean_exit);
    tcase_add_test(policy, a_clean_exit_after_a_long_run_uses_no_restart_budget);
    tcase_add_test(policy, no_spec_can_ask_for_restarts_without_a_pause);
    tcase_add_test(policy, the_backoff_starts_at_zero_and_doubles_up_to_its_maximum);
    tcase_add_test(policy, a_long_run_forgets_earlier_crashes);
    tcase_add_test(policy, jitter_stays_within_its_share_and_differs);
    tcase_add_test(policy, the_budget_counts_restarts_within_its_window);
    tcase_add_test(policy, a_budget_of_zero_allows_no_restart);
    tcase_add_test(policy, every_restart_waits_for_the_minimum_delay);
    tcase_add_test(policy, retries_limit_the_failures_in_a_row);
    suite_add_tcase(suite, policy);
    return suite;
}
