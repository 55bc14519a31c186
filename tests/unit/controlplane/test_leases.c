/* Whether a lease runs, is silent or is over. Time is a number here. */
#include "controlplane/decide/leases.h"
#include <check.h>
#include <stdlib.h>

struct seen {
    enum lease_state state;
    unsigned count;
};

static void note(const char *node, uint64_t session, enum lease_state lease, void *data)
{
    struct seen *seen = data;
    (void)node, (void)session;
    seen->state = lease;
    seen->count++;
}

static enum lease_state look(struct leases *leases, uint64_t now_ms)
{
    struct seen seen = {0};
    leases_each(leases, now_ms, note, &seen);
    ck_assert_uint_eq(seen.count, 1);
    return seen.state;
}

START_TEST(a_lease_is_over_only_after_the_agents_own_end)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 10000, 500);
    leases_grant(leases, "n1", 3, 100000);
    for (uint64_t now = 100000; now < 110700; now += 100)
        ck_assert_int_eq(look(leases, now), now < 106000 ? LEASE_RUNS : LEASE_SILENT);
    ck_assert_int_eq(look(leases, 110700), LEASE_OVER); /* T(1 + 2 %) + K */
    ck_assert_uint_eq(leases_end_ms(leases, "n1", 3), 110700);
    ck_assert_uint_eq(leases_end_ms(leases, "n1", 2), 0);
    leases_free(leases);
}
END_TEST

START_TEST(after_an_election_an_agent_may_have_been_heard_until_its_lease_is_silent)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 10000, 500);
    leases_grant(leases, "n1", 3, 100000);
    ck_assert(leases_may_have_heard(leases, "n1", 3, 50, 105900));
    ck_assert(!leases_may_have_heard(leases, "n1", 3, 50, 106000));
    ck_assert(!leases_may_have_heard(leases, "n1", 2, 50, 100000)); /* of another start */
    ck_assert(leases_renew(leases, "n1", 3, 107000));
    ck_assert(leases_may_have_heard(leases, "n1", 3, 1001, 108000));
    ck_assert(!leases_may_have_heard(leases, "n1", 3, 1000, 108000)); /* started after that */
    leases_free(leases);
}
END_TEST

START_TEST(a_lease_that_was_called_over_does_not_come_back_to_life)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 3000, 500);
    leases_grant(leases, "n1", 3, 1000);
    for (uint64_t now = 1100; now < 4560; now += 100)
        look(leases, now);
    ck_assert_int_eq(look(leases, 4600), LEASE_OVER);
    /* The proposal that the node is lost is on its way: a renewal that comes now must not give the
     * agent a lease again. */
    ck_assert(!leases_renew(leases, "n1", 3, 4610));
    ck_assert_int_eq(look(leases, 4700), LEASE_OVER);
    leases_grant(leases, "n1", 9, 4800); /* it has registered again */
    ck_assert(leases_renew(leases, "n1", 9, 4900));
    ck_assert_int_eq(look(leases, 5000), LEASE_RUNS);
    leases_free(leases);
}
END_TEST

START_TEST(a_clock_that_jumped_takes_nobodys_lease)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 3000, 500);
    leases_grant(leases, "n1", 3, 1000);
    ck_assert_int_eq(look(leases, 1100), LEASE_RUNS);
    ck_assert_int_eq(look(leases, 60000),
                     LEASE_RUNS); /* this process was stopped: renewals wait to be read */
    uint64_t now = 60000;
    while (look(leases, now) != LEASE_OVER)
        now += 100;
    ck_assert_uint_ge(now, 63560);
    leases_free(leases);
}
END_TEST

START_TEST(a_loop_that_waits_for_a_commit_lengthens_nobodys_lease)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 3000, 500);
    leases_grant(leases, "n1", 3, 1000);
    ck_assert_int_eq(look(leases, 1100), LEASE_RUNS);
    for (uint64_t now = 1200; now < 4560; now += 100)
        leases_tick(leases, now); /* what the last look led to is not committed yet */
    ck_assert_int_eq(look(leases, 4600), LEASE_OVER);
    leases_free(leases);
}
END_TEST

START_TEST(a_shorter_setting_does_not_shorten_what_was_granted)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 10000, 500);
    leases_grant(leases, "n1", 3, 1000);
    leases_configure(leases, 2000, 500);
    leases_grant(leases, "n1", 3, 1100);
    ck_assert_uint_ge(leases_end_ms(leases, "n1", 3), 11000);
    leases_free(leases);
}
END_TEST

START_TEST(no_look_is_needed_before_the_first_lease_can_be_silent)
{
    struct leases *leases = leases_new();
    leases_configure(leases, 10000, 500);
    leases_grant(leases, "n1", 1, 1000);
    ck_assert(!leases_all_run(leases, 1000));
    look(leases, 1000);
    ck_assert(leases_all_run(leases, 6999) && !leases_all_run(leases, 7000));
    leases_configure(leases, 2000, 500);
    leases_grant(leases, "n2", 2, 2000);
    ck_assert(leases_all_run(leases, 3199) && !leases_all_run(leases, 3200));
    leases_free(leases);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leases");
    TCase *tests = tcase_create("leases");
    tcase_add_test(tests, a_lease_is_over_only_after_the_agents_own_end);
    tcase_add_test(tests, after_an_election_an_agent_may_have_been_heard_until_its_lease_is_silent);
    tcase_add_test(tests, a_lease_that_was_called_over_does_not_come_back_to_life);
    tcase_add_test(tests, a_clock_that_jumped_takes_nobodys_lease);
    tcase_add_test(tests, a_loop_that_waits_for_a_commit_lengthens_nobodys_lease);
    tcase_add_test(tests, a_shorter_setting_does_not_shorten_what_was_granted);
    tcase_add_test(tests, no_look_is_needed_before_the_first_lease_can_be_silent);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
