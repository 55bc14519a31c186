/* A node's clock is reported if it keeps running at another rate, and for no other reason. */
#include "controlplane/decide/clock_rate.h"
#include <check.h>
#include <glib.h>
#include <stdlib.h>

static struct clock_rate rate;
static double leader_ms, node_ms;

static void set_up(void)
{
    rate = (struct clock_rate){0};
    leader_ms = 5000;
    node_ms = 900000;
    g_random_set_seed(1);
}

static void advance(double elapsed_ms, double speed)
{
    leader_ms += elapsed_ms;
    node_ms += elapsed_ms * speed;
}

/* Renews a lease with a random delay in each direction. Returns whether a deviation was ever
 * reported. */
static bool run(unsigned seconds, double speed, unsigned delay_max_ms)
{
    bool was_reported = false;
    for (double end_ms = leader_ms + seconds * 1000.0; leader_ms < end_ms; advance(750, speed)) {
        uint64_t sent_ms = (uint64_t)node_ms;
        advance(g_random_double_range(0, delay_max_ms), speed);
        struct clock_sample sample = {.stamp_ms = (uint64_t)leader_ms};
        advance(g_random_double_range(0, delay_max_ms), speed);
        sample.received_ms = (uint64_t)node_ms;
        sample.round_trip_ms = sample.received_ms - sent_ms;
        clock_rate_record(&rate, sample);
        was_reported |= clock_rate_deviation(&rate) != 0;
    }
    return was_reported;
}

START_TEST(a_lasting_deviation_is_reported_until_it_ends)
{
    run(60, 1.083, 5);
    ck_assert_double_eq_tol(clock_rate_deviation(&rate), 0.083, 0.002);
    run(25, 1, 5);
    ck_assert(clock_rate_deviation(&rate) == 0);
    run(60, 0.988, 5);
    ck_assert_double_eq_tol(clock_rate_deviation(&rate), -0.012, 0.002);
}
END_TEST

START_TEST(a_deviation_is_found_on_a_slow_network)
{
    run(400, 1.03, 500);
    ck_assert(clock_rate_deviation(&rate) > 0.01);
}
END_TEST

START_TEST(no_delay_causes_a_report)
{
    for (unsigned delay_ms = 1; delay_ms < 60000; delay_ms *= 3) {
        ck_assert(!run(3600, 1.0099, delay_ms));
        ck_assert(!run(3600, 0.9901, delay_ms));
    }
}
END_TEST

START_TEST(a_step_of_either_clock_causes_no_report)
{
    for (int round = 0; round < 10; round++) {
        ck_assert(!run(45, 1, 5));
        *(round < 5 ? &node_ms : &leader_ms) += 8000;
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("clock_rate");
    TCase *tests = tcase_create("clock_rate");
    tcase_add_checked_fixture(tests, set_up, NULL);
    tcase_add_test(tests, a_lasting_deviation_is_reported_until_it_ends);
    tcase_add_test(tests, a_deviation_is_found_on_a_slow_network);
    tcase_add_test(tests, no_delay_causes_a_report);
    tcase_add_test(tests, a_step_of_either_clock_causes_no_report);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
