/* test_shutdown_plan.c — when a stopping proxy accepts connections, and when it exits. */
#include "proxy/decide/shutdown_plan.h"
#include "tests/unit/cli/suites.h"

#define SIGNAL_MS 100000
#define LIMIT_MS 60000
#define NO_REQUEST UINT64_MAX

static struct shutdown_plan plan;
static uint64_t now_ms;

static void receive_signal(void)
{
    plan = (struct shutdown_plan){.signal_ms = SIGNAL_MS, .limit_ms = LIMIT_MS};
    now_ms = SIGNAL_MS;
}

static enum shutdown_phase after(uint64_t duration_ms, uint64_t oldest_ms, bool is_shared)
{
    const struct shutdown_facts facts = {.oldest_ms = oldest_ms, .is_shared = is_shared};
    for (uint64_t end_ms = now_ms + duration_ms; now_ms < end_ms; now_ms += 10)
        shutdown_plan_advance(&plan, &facts, now_ms);
    return plan.phase;
}

START_TEST(it_serves_until_the_requests_from_before_the_signal_have_ended)
{
    ck_assert_int_eq(after(LIMIT_MS / 2, SIGNAL_MS - 1, _i), SHUTDOWN_SERVING);
    ck_assert_int_eq(after(20, NO_REQUEST, _i), SHUTDOWN_DONE);
}
END_TEST

START_TEST(a_request_that_never_ends_delays_it_only_until_the_limit)
{
    ck_assert_int_eq(after(LIMIT_MS + 20, SIGNAL_MS, _i), SHUTDOWN_CLOSING);
    ck_assert_int_eq(after(SHUTDOWN_CLOSING_MS, SIGNAL_MS, _i), SHUTDOWN_DONE);
}
END_TEST

START_TEST(a_pause_ends_if_a_late_request_turns_out_to_be_slow)
{
    now_ms += 10;
    uint64_t began_ms = now_ms;
    ck_assert_int_eq(after(10, began_ms, true), SHUTDOWN_PAUSED);
    ck_assert_int_eq(after(SHUTDOWN_PAUSE_MS, began_ms, true), SHUTDOWN_SERVING);
    ck_assert_int_eq(after(LIMIT_MS / 2, began_ms, true), SHUTDOWN_SERVING);
}
END_TEST

Suite *shutdown_plan_suite(void)
{
    Suite *suite = suite_create("shutdown_plan");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, receive_signal, NULL);
    tcase_add_loop_test(all, it_serves_until_the_requests_from_before_the_signal_have_ended, 0, 2);
    tcase_add_loop_test(all, a_request_that_never_ends_delays_it_only_until_the_limit, 0, 2);
    tcase_add_test(all, a_pause_ends_if_a_late_request_turns_out_to_be_slow);
    suite_add_tcase(suite, all);
    return suite;
}
