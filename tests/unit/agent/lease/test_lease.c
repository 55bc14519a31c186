#include "agent/lease/decide/lease.h"
#include "agent/lease/decide/vouch_log.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/agent/suites.h"

/* T is 12 s: renewals are 600 ms apart, and overdue after 2600 ms. */
static struct lease granted_at(uint64_t sent_ms)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(12000, "abc", NULL);
    struct lease lease;
    lease_set_parameters(&lease, parameters);
    lease_granted(&lease, sent_ms, 12000);
    return lease;
}

START_TEST(a_lease_counts_from_its_request_and_never_moves_back)
{
    struct lease lease = granted_at(1500);
    ck_assert_uint_eq(lease.end_ms, 13500);
    lease_granted(&lease, 1000, 12000);
    lease_granted(&lease, 1400, 2000);
    ck_assert_uint_eq(lease.end_ms, 13500);
    ck_assert_uint_eq(lease.granted_ms, 1500);
}
END_TEST

START_TEST(new_parameters_can_shorten_the_lease)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(2000, NULL, NULL);
    struct lease lease = granted_at(1000);
    lease_set_parameters(&lease, parameters);
    lease_granted(&lease, 1600, 2000);
    ck_assert_uint_eq(lease.end_ms, 3600);
    ck_assert_uint_eq(lease.lease_ms, 2000);
}
END_TEST

START_TEST(renewals_return_to_their_phase_and_are_never_put_off_for_it)
{
    static const uint64_t sent_ms[] = {1000, 1300, 1907, 3099},
                          next_ms[] = {1300, 1900, 2500, 3100};
    for (size_t i = 0; i < 4; i++) {
        struct lease lease = granted_at(sent_ms[i]);
        ck_assert_uint_eq(lease_renew_at_ms(&lease, 600100), next_ms[i]);
    }
}
END_TEST

START_TEST(a_failed_request_is_repeated_soon)
{
    struct lease lease = granted_at(1000);
    ck_assert_uint_eq(lease_limits(&lease).hedge_ms, 600);
    ck_assert_uint_eq(lease_limits(&lease).stall_ms, 1500);
    ck_assert_uint_eq(lease_retry_ms(&lease, 100), 100);
    ck_assert_uint_eq(lease_retry_ms(&lease, 2000), 240);
}
END_TEST

START_TEST(no_start_near_lease_expiry)
{
    ck_assert(!lease_may_start(&(struct lease){.end_ms = 0}, 0, false));
    struct lease lease = granted_at(8000);
    ck_assert(lease_may_start(&lease, 19499, false));
    ck_assert(!lease_may_start(&lease, 19500, false));
    /* What ends with the lease needs three kill margins. */
    ck_assert(lease_may_start(&lease, 17749, true));
    ck_assert(!lease_may_start(&lease, 17750, true));
    ck_assert(!lease_may_start(&lease, 30000, true));
}
END_TEST

START_TEST(witnesses_extend_only_a_lease_that_still_runs)
{
    struct lease lease = granted_at(1000);
    ck_assert(!lease_vouched(&lease, 0, 5000));
    ck_assert(!lease_vouched(&lease, 1000, 5000));
    ck_assert(!lease_vouched(&lease, 12900, 13000));
    ck_assert_uint_eq(lease.end_ms, 13000);
    ck_assert(lease_vouched(&lease, 12900, 12999));
    ck_assert_uint_eq(lease.end_ms, 24900);
    ck_assert_uint_eq(lease_needs_witnesses_at_ms(&lease), 15500);
}
END_TEST

START_TEST(witnesses_extend_it_no_further_than_the_longest_outage)
{
    struct lease lease = granted_at(1000);
    lease.max_outage_ms = 0;
    ck_assert_uint_eq(lease_needs_witnesses_at_ms(&lease), UINT64_MAX);
    ck_assert(!lease_vouched(&lease, 12000, 12000));
    lease.max_outage_ms = 20000;
    ck_assert_uint_eq(lease_needs_witnesses_at_ms(&lease), 3600);
    ck_assert(lease_vouched(&lease, 12000, 12000));
    ck_assert_uint_eq(lease.end_ms, 21000);
    ck_assert_uint_eq(lease_needs_witnesses_at_ms(&lease), UINT64_MAX);
    ck_assert(!lease_vouched(&lease, 20000, 20000));
}
END_TEST

START_TEST(during_maintenance_witnesses_are_needed_only_for_its_last_lease)
{
    struct lease lease = granted_at(1000);
    lease_granted(&lease, 1000, 60000 + 12000);
    ck_assert_uint_eq(lease_needs_witnesses_at_ms(&lease), 60000 + 3600);
}
END_TEST

START_TEST(a_node_vouches_only_while_its_own_lease_is_overdue_and_runs)
{
    struct lease lease = granted_at(1000);
    ck_assert(!lease_may_vouch(&(struct lease){.end_ms = 0}, 5000));
    ck_assert(!lease_may_vouch(&lease, 3599));
    ck_assert(lease_may_vouch(&lease, 3600));
    ck_assert(!lease_may_vouch(&lease, 13000));
    lease_vouched(&lease, 4000, 4000); /* which is no sign of a leader */
    ck_assert(lease_may_vouch(&lease, 4001));
    lease_granted(&lease, 5000, 12000);
    ck_assert(!lease_may_vouch(&lease, 5001));
}
END_TEST

START_TEST(a_witness_with_a_leader_vouches_only_for_stragglers_and_forgets_no_vouch)
{
    struct vouch_log log = {0};
    struct lease lease = granted_at(1000);
    ck_assert(vouch_log_request(&log, &lease, 0, 9000));
    lease = granted_at(15000);
    ck_assert(!vouch_log_request(&log, &lease, 0, 15000));
    ck_assert(!vouch_log_request(&log, &lease, STRAGGLER_TAGS, 15000));
    ck_assert(vouch_log_request(&log, &lease, 7, 15000));
    ck_assert(vouch_log_request(&log, &lease, 8, 15000));
    lease = granted_at(25000);
    ck_assert(vouch_log_request(&log, &lease, 8, 25000));
    ck_assert(!vouch_log_request(&log, &lease, 9, 25000)); /* the outage has ended too long ago */
    ck_assert_uint_eq(log.any_ms, 9000);
    vouch_log_expire(&log, &lease, 30000);
    ck_assert_uint_eq(log.any_ms, 15000);
    ck_assert_uint_eq(log.count, 1);
    ck_assert_uint_eq(log.tags[0], 8);
    ck_assert(!vouch_log_request(&log, &lease, 8, lease.end_ms));
}
END_TEST

START_TEST(a_revoked_straggler_is_declined_but_still_reported)
{
    struct vouch_log log = {.any_ms = 9000};
    struct lease lease = granted_at(15000);
    ck_assert(vouch_log_request(&log, &lease, 7, 15000));
    vouch_log_set_revoked(&log, (uint32_t[]){7}, 1);
    ck_assert(!vouch_log_request(&log, &lease, 7, 15100));
    vouch_log_expire(&log, &lease, 15100);
    ck_assert_uint_eq(log.count, 1);
    ck_assert_uint_eq(log.vouched_ms[0], 15000);
    ck_assert(vouch_log_request(&log, &lease, 8, 15100));
    vouch_log_set_revoked(&log, NULL, 0);
    ck_assert(vouch_log_request(&log, &lease, 7, 15200));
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

Suite *suite_lease(void)
{
    Suite *suite = suite_create("lease");
    TCase *tests = tcase_create("lease");
    tcase_add_test(tests, a_lease_counts_from_its_request_and_never_moves_back);
    tcase_add_test(tests, new_parameters_can_shorten_the_lease);
    tcase_add_test(tests, renewals_return_to_their_phase_and_are_never_put_off_for_it);
    tcase_add_test(tests, a_failed_request_is_repeated_soon);
    tcase_add_test(tests, no_start_near_lease_expiry);
    tcase_add_test(tests, witnesses_extend_only_a_lease_that_still_runs);
    tcase_add_test(tests, witnesses_extend_it_no_further_than_the_longest_outage);
    tcase_add_test(tests, during_maintenance_witnesses_are_needed_only_for_its_last_lease);
    tcase_add_test(tests, a_node_vouches_only_while_its_own_lease_is_overdue_and_runs);
    tcase_add_test(tests, a_witness_with_a_leader_vouches_only_for_stragglers_and_forgets_no_vouch);
    tcase_add_test(tests, a_revoked_straggler_is_declined_but_still_reported);
    tcase_add_test(tests, a_loop_that_does_not_answer_for_a_minute_has_stopped);
    tcase_add_test(tests, a_machine_that_slept_is_not_taken_for_a_loop_that_has_stopped);
    suite_add_tcase(suite, tests);
    return suite;
}
