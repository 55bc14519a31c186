#include "agent/lease/decide/vouches.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

#define LEASE_MS 12000
#define OVERDUE_MS 2600

static void expect_next(const struct vouches *vouches, const struct lease *lease, uint64_t now_ms,
                        struct vouches_due expected)
{
    struct vouches_due due = vouches_next(vouches, 0, lease, now_ms);
    ck_assert_uint_eq(due.at_ms, expected.at_ms);
    ck_assert_int_eq(due.is_probe, expected.is_probe);
}

static struct lease granted_at(uint64_t sent_ms)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(LEASE_MS, "a", NULL);
    struct lease lease;
    lease_set_parameters(&lease, parameters);
    lease_granted(&lease, sent_ms, LEASE_MS);
    return lease;
}

START_TEST(while_a_leader_renews_a_witness_is_only_probed)
{
    struct lease lease = granted_at(1000);
    struct vouches vouches = {0};
    expect_next(&vouches, &lease, 1000, (struct vouches_due){0, true});
    vouches.slots[0].sent_ms = 1000;
    expect_next(&vouches, &lease, 1000, (struct vouches_due){1000 + LEASE_MS / 5, true});
    vouches_record_response(&vouches, 0, 1000, false);
    lease = granted_at(24000);
    expect_next(&vouches, &lease, 24000, (struct vouches_due){1000 + 2 * LEASE_MS, true});
}
END_TEST

START_TEST(a_witness_is_asked_from_when_the_lease_is_overdue_until_it_has_ended)
{
    struct lease lease = granted_at(1000);
    struct vouches vouches = {.slots = {{.sent_ms = 1000, .reached_ms = 1000}}};
    expect_next(&vouches, &lease, 1000, (struct vouches_due){1000 + OVERDUE_MS, false});
    vouches.slots[0].sent_ms = 3600;
    vouches_record_response(&vouches, 0, 3600, false);
    expect_next(&vouches, &lease, 3601, (struct vouches_due){3600 + LEASE_MS / 20, false});
    vouches_record_response(&vouches, 0, 3600, true); /* but too few others have vouched */
    expect_next(&vouches, &lease, 3601, (struct vouches_due){3600 + OVERDUE_MS, false});
    ck_assert(vouches_next(&vouches, 0, &lease, 1000 + LEASE_MS).is_probe);
}
END_TEST

static const struct {
    const char *witnesses, *next;
    uint64_t vouched_ms[WITNESS_SLOTS], quorum_ms;
} quorums[] = {
    {NULL, NULL, {0}, 0},
    {"a", NULL, {7}, 7},
    {"abc", NULL, {7, 8, 0}, 0},
    {"abc", NULL, {8, 7, 9}, 7},
    {"abcde", NULL, {9, 9, 0, 9, 0}, 0},
    {"abcde", NULL, {9, 6, 0, 7, 8}, 6},
    {"abcde", NULL, {9, 6, 5, 7, 8}, 6},
    {"ab", "bc", {9, 9, 0, 0, 0, 9, 0}, 0},
    {"ab", "bc", {0, 9, 0, 0, 0, 9, 9}, 0},
    {"ab", "bc", {8, 9, 0, 0, 0, 9, 7}, 7},
    {NULL, "a", {0, 0, 0, 0, 0, 9}, 0},
    {"a", "", {9}, 0}, /* witnesses are being turned off */
};

START_TEST(an_extension_counts_from_the_oldest_request_of_a_quorum_of_each_set)
{
    message_autofree Brood__LeaseParameters *parameters =
        parameters_new(LEASE_MS, quorums[_i].witnesses, quorums[_i].next);
    struct vouches vouches = {0};
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        uint64_t vouched_ms = quorums[_i].vouched_ms[slot];
        vouches_record_response(&vouches, slot, vouched_ms, true);
        vouches_record_response(&vouches, slot, vouched_ms / 2, true); /* a late one */
        vouches_record_response(&vouches, slot, 100, false);
    }
    ck_assert_uint_eq(vouches_quorum_ms(&vouches, parameters), quorums[_i].quorum_ms);
}
END_TEST

START_TEST(a_witness_is_unreachable_until_it_responds_and_again_after_three_leases)
{
    message_autofree Brood__LeaseParameters *parameters = parameters_new(LEASE_MS, "ab", "c");
    struct vouches vouches = {0};
    vouches_record_response(&vouches, 1, 1000, false);
    ck_assert_uint_eq(vouches_unreachable(&vouches, parameters, 999 + 3 * LEASE_MS), 0x21);
    ck_assert_uint_eq(vouches_unreachable(&vouches, parameters, 1000 + 3 * LEASE_MS), 0x23);
}
END_TEST

START_TEST(new_parameters_keep_reachability_and_reset_vouches)
{
    message_autofree Brood__LeaseParameters *former = parameters_new(LEASE_MS, "bcd", NULL);
    message_autofree Brood__LeaseParameters *parameters = parameters_new(LEASE_MS, "abcd", NULL);
    struct vouches vouches = {0};
    for (unsigned slot = 0; slot < 3; slot++)
        vouches_record_response(&vouches, slot, 1000, true);
    lease_parameters_witness(parameters, 2)->key[0] = 'A';
    lease_parameters_witness(parameters, 3)->address[0] = '2';
    vouches_change_parameters(&vouches, former, parameters);
    ck_assert_uint_eq(vouches_unreachable(&vouches, parameters, 1000), 0xd);
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++)
        ck_assert_uint_eq(vouches.slots[slot].vouched_ms, 0);
}
END_TEST

Suite *suite_vouches(void)
{
    Suite *suite = suite_create("vouches");
    TCase *tests = tcase_create("vouches");
    tcase_add_test(tests, while_a_leader_renews_a_witness_is_only_probed);
    tcase_add_test(tests, a_witness_is_asked_from_when_the_lease_is_overdue_until_it_has_ended);
    tcase_add_loop_test(tests, an_extension_counts_from_the_oldest_request_of_a_quorum_of_each_set,
                        0, G_N_ELEMENTS(quorums));
    tcase_add_test(tests, a_witness_is_unreachable_until_it_responds_and_again_after_three_leases);
    tcase_add_test(tests, new_parameters_keep_reachability_and_reset_vouches);
    suite_add_tcase(suite, tests);
    return suite;
}
