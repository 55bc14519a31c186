#include "agent/decide/lease.h"
#include "tests/unit/agent/suites.h"

static struct lease configured(void)
{
    struct lease lease = {.end_ms = 0};
    lease_configure(&lease, 1000, 10000, 500);
    return lease;
}

START_TEST(it_counts_from_when_the_request_was_sent)
{
    struct lease lease = configured();
    ck_assert_uint_eq(lease_renew_at_ms(&lease), 1000);
    lease_sent(&lease, 1000);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), UINT64_MAX);
    lease_granted(&lease, 1900, 10000, 500);
    ck_assert_uint_eq(lease.end_ms, 11000);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), 3000); /* a fifth after it was sent */
}
END_TEST

START_TEST(a_second_server_is_asked_before_the_first_has_failed)
{
    struct lease lease = configured();
    lease_sent(&lease, 1000);
    ck_assert_uint_eq(lease_second_at_ms(&lease), 1500); /* a try may take a second */
    lease_second_sent(&lease, 1500);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), UINT64_MAX);
    lease_second_granted(&lease, 1600, 10000, 500);
    ck_assert_uint_eq(lease.end_ms, 11500);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), 3500);
    lease_sent(&lease, 3500);
    lease_second_sent(&lease, 4000);
    lease_granted(&lease, 4100, 10000, 500); /* the first was the quicker one after all */
    ck_assert_uint_eq(lease.end_ms, 13500);
}
END_TEST

START_TEST(a_late_grant_is_renewed_at_once)
{
    struct lease lease = configured();
    lease_sent(&lease, 1000);
    lease_granted(&lease, 9000, 10000, 500);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), 9000);
}
END_TEST

START_TEST(it_never_moves_back)
{
    struct lease lease = configured();
    lease_recall(&lease, 50000, 10000);
    lease_sent(&lease, 2000);
    lease_granted(&lease, 2001, 10000, 500);
    ck_assert_uint_eq(lease.end_ms, 50000);
    lease_recall(&lease, 40000, 10000);
    ck_assert_uint_eq(lease.end_ms, 50000);
}
END_TEST

START_TEST(a_failure_is_tried_again_after_the_wait)
{
    struct lease lease = configured();
    lease_sent(&lease, 2000);
    lease_failed(&lease, 3000, 100);
    ck_assert_uint_eq(lease_renew_at_ms(&lease), 3100);
    ck_assert_uint_eq(lease.end_ms, 0);
    ck_assert_uint_eq(lease_try_ms(&lease), 1000);
}
END_TEST

START_TEST(nothing_is_started_near_the_end)
{
    struct lease lease = configured();
    ck_assert(!lease_may_start(&lease, 0, false)); /* there has been none */
    lease.end_ms = 20000;
    ck_assert(lease_may_start(&lease, 19499, false));
    ck_assert(!lease_may_start(&lease, 19500, false));
    /* What dies with the lease needs a tenth and a quarter more. */
    ck_assert(lease_may_start(&lease, 16499, true));
    ck_assert(!lease_may_start(&lease, 16500, true));
    ck_assert(!lease_may_start(&lease, 30000, true));
}
END_TEST

START_TEST(a_loop_that_does_not_answer_for_a_minute_has_stopped)
{
    struct pulse pulse = {.pinged_ms = 0};
    ck_assert_uint_eq(pulse_ping(&pulse, 1000), 0);
    pulse_pong(&pulse);
    for (uint64_t now_ms = 3000; now_ms < 63000; now_ms += 2000) {
        ck_assert_uint_eq(pulse_ping(&pulse, now_ms), now_ms - 3000);
        ck_assert(!pulse_has_stopped(&pulse, now_ms));
    }
    ck_assert(pulse_has_stopped(&pulse, 63000));
    pulse_pong(&pulse);
    ck_assert(!pulse_has_stopped(&pulse, 63000));
}
END_TEST

START_TEST(a_machine_that_slept_is_not_taken_for_a_loop_that_has_stopped)
{
    struct pulse pulse = {.pinged_ms = 0};
    pulse_ping(&pulse, 1000);
    ck_assert_uint_eq(pulse_ping(&pulse, 1000000), 999000);
    ck_assert(!pulse_has_stopped(&pulse, 1000000));
}
END_TEST

START_TEST(renewals_return_to_their_phase_and_are_never_put_off_for_it)
{
    static const uint64_t sent_ms[] = {1000, 2300, 4307, 8299},
                          next_ms[] = {2300, 4300, 6300, 8300};
    struct lease lease = {0};
    for (size_t i = 0; i < 4; i++) {
        lease_sent(&lease, sent_ms[i]);
        lease_granted(&lease, sent_ms[i] + 1, 10000, 500);
        lease_keep_phase(&lease, 1000300);
        ck_assert_uint_eq(lease_renew_at_ms(&lease), next_ms[i]);
    }
}
END_TEST

Suite *suite_lease(void)
{
    Suite *suite = suite_create("lease");
    TCase *lease = tcase_create("lease");
    tcase_add_test(lease, it_counts_from_when_the_request_was_sent);
    tcase_add_test(lease, a_late_grant_is_renewed_at_once);
    tcase_add_test(lease, a_second_server_is_asked_before_the_first_has_failed);
    tcase_add_test(lease, renewals_return_to_their_phase_and_are_never_put_off_for_it);
    tcase_add_test(lease, it_never_moves_back);
    tcase_add_test(lease, a_failure_is_tried_again_after_the_wait);
    tcase_add_test(lease, nothing_is_started_near_the_end);
    tcase_add_test(lease, a_loop_that_does_not_answer_for_a_minute_has_stopped);
    tcase_add_test(lease, a_machine_that_slept_is_not_taken_for_a_loop_that_has_stopped);
    suite_add_tcase(suite, lease);
    return suite;
}
