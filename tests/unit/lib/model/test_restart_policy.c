/* test_restart_policy.c — the delays and limits that agents and servers share. */
#include "lib/base/message.h"
#include "lib/model/restart_policy.h"
#include "tests/unit/lib/model/model_test.h"

static Brood__ChildSpec *spec_with(const char *fields)
{
    g_autofree char *text = g_strdup_printf("{'name':'web','command':['/bin/web'],%s}", fields);
    return good_spec(text);
}

static const struct {
    const char *fields;
    bool reschedules; /* after every failure */
    uint64_t delays_ms[7];
} series[] = {
    {"'backoff':{'jitter':0}", false, {0, 100, 200, 400, 800, 1600, 3200}},
    {"'backoff':{'jitter':0,'max_ms':300}", false, {0, 100, 200, 300, 300, 300, 300}},
    {"'backoff':{'jitter':0,'factor':1.1}", false, {0, 100, 110, 121, 134, 1000, 1000}},
    {"'backoff':{'min_ms':700,'max_ms':300}", false, {700, 700, 700, 700, 700, 700, 700}},
    {"'backoff':{'max_ms':0}", false, {0, 0, 0, 0, 0, 100, 100}},
    {"'backoff':{'initial_ms':0},'restart_limit':{'max':6}", false, {0, 0, 0, 0, 0, 0, 1000}},
    {"'backoff':{'initial_ms':0}", true, {1000, 2000, 4000, 8000, 16000, 30000, 30000}},
    {"'backoff':{'max_ms':500}", true, {500, 500, 500, 500, 500, 500, 500}},
};

START_TEST(consecutive_failures_get_the_documented_delays)
{
    message_autofree Brood__ChildSpec *spec = spec_with(series[_i].fields);
    for (uint32_t streak = 1; streak <= 7; streak++) {
        uint32_t reschedules = series[_i].reschedules ? streak : 0;
        ck_assert_uint_eq(restart_delay_ms(spec, streak, reschedules, 7),
                          series[_i].delays_ms[streak - 1]);
    }
}
END_TEST

START_TEST(jitter_stays_within_its_share_and_differs)
{
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    uint64_t least = UINT64_MAX, most = 0;
    for (uint32_t i = 0; i < 200; i++) {
        uint64_t delay_ms = restart_delay_ms(&spec, 5, 0, restart_seed("web", 12, i));
        least = MIN(least, delay_ms);
        most = MAX(most, delay_ms);
    }
    ck_assert_uint_ge(least, 640);
    ck_assert_uint_le(most, 960);
    ck_assert_uint_gt(most - least, 200);
}
END_TEST

/* Every order of magnitude is equally likely. */
static uint32_t random_size(GRand *random)
{
    uint32_t bits = g_rand_int(random);
    return bits >> g_rand_int_range(random, 0, 32);
}

START_TEST(every_delay_is_between_the_minimum_and_the_maximum)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    Brood__Backoff backoff = BROOD__BACKOFF__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    spec.backoff = &backoff;
    for (uint32_t i = 0; i < 2000; i++) {
        backoff.initial_ms = random_size(random);
        backoff.max_ms = RESTART_LOOP_MIN_MS + (int64_t)random_size(random);
        backoff.min_ms = random_size(random) % backoff.max_ms;
        backoff.factor = 1 + random_size(random) % 99000 / 1000.0;
        backoff.jitter = g_rand_double(random);
        uint32_t streak = random_size(random);
        uint32_t reschedules = g_rand_boolean(random) ? random_size(random) : 0;
        uint64_t seed = restart_seed("web", 1, i);
        int64_t delay_ms = (int64_t)restart_delay_ms(&spec, streak, reschedules, seed);
        ck_assert_msg(delay_ms >= backoff.min_ms && delay_ms <= backoff.max_ms, "round %u", i);
    }
}
END_TEST

START_TEST(the_minimum_delay_counts_as_running_time_only_after_a_success)
{
    message_autofree Brood__ChildSpec *spec = spec_with("'backoff':{'min_ms':4000}");
    ck_assert(restart_success_is_early(spec, 5999));
    ck_assert(!restart_success_is_early(spec, 6000));
    ck_assert(!restart_run_ends_streak(spec, 9999));
    ck_assert(restart_run_ends_streak(spec, 10000));
}
END_TEST

START_TEST(an_immediate_success_is_always_early)
{
    message_autofree Brood__ChildSpec *spec = spec_with("'backoff':{'reset_after_ms':0}");
    ck_assert(restart_success_is_early(spec, 99));
    ck_assert(!restart_success_is_early(spec, 100));
}
END_TEST

START_TEST(retries_limit_the_streak)
{
    message_autofree Brood__ChildSpec *spec = spec_with("'retries':2");
    ck_assert(!restart_is_out_of_retries(spec, 2));
    ck_assert(restart_is_out_of_retries(spec, 3));
}
END_TEST

START_TEST(a_window_forgets_old_restarts)
{
    message_autofree Brood__RestartWindow *window = NULL;
    ck_assert_uint_eq(restart_window_count(window, 1000, 0), 0);
    restart_window_add(&window, 100);
    restart_window_add(&window, 1500);
    ck_assert_uint_eq(restart_window_count(window, 1000, 1099), 2);
    ck_assert_uint_eq(restart_window_count(window, 1000, 1100), 1);
    ck_assert_uint_eq(restart_window_count(window, 1000, 2499), 1);
    ck_assert_uint_eq(restart_window_count(window, 1000, 2500), 0);
}
END_TEST

Suite *restart_policy_suite(void)
{
    Suite *suite = suite_create("restart_policy");
    TCase *cases = tcase_create("restart_policy");
    tcase_add_loop_test(cases, consecutive_failures_get_the_documented_delays, 0,
                        G_N_ELEMENTS(series));
    tcase_add_test(cases, jitter_stays_within_its_share_and_differs);
    tcase_add_test(cases, every_delay_is_between_the_minimum_and_the_maximum);
    tcase_add_test(cases, the_minimum_delay_counts_as_running_time_only_after_a_success);
    tcase_add_test(cases, an_immediate_success_is_always_early);
    tcase_add_test(cases, retries_limit_the_streak);
    tcase_add_test(cases, a_window_forgets_old_restarts);
    suite_add_tcase(suite, cases);
    return suite;
}
