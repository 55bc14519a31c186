/* test_raft_guard_elections.c — elections on slow networks, and the measurement of flushes. */
#include "tests/unit/controlplane/guard_rig.h"

/* Servers 0 and 1 of three are alive, and begin to campaign at the same moment. */
static void campaign_together(unsigned round_trip_ms)
{
    open_cluster(3);
    raft_fixture_kill(&fixture, 2);
    for (unsigned i = 0; i < 2; i++) {
        raft_set_pre_vote(raft_of(i), true);
        raft_fixture_set_network_latency(&fixture, i, round_trip_ms / 2);
        raft_guard_check(guards[i]);
        raft_guard_campaign(guards[i]);
    }
}

START_TEST(simultaneous_candidates_do_not_split_the_vote)
{
    campaign_together(300);
    pass(1500);
    ck_assert(raft_guard_is_ready(guards[0]));
    ck_assert_uint_eq(raft_of(0)->current_term, 2);
    close_cluster();
}
END_TEST

/* The fixture's own function ignores the range. */
static int draw_by_id(struct raft_io *io, int low, int high)
{
    const struct raft *raft = io->data;
    return low + (high - low) * (int)raft->id / 4;
}

START_TEST(a_leader_survives_a_round_trip_above_the_election_timeout)
{
    campaign_together(600);
    raft_set_election_timeout(raft_of(0), 300);
    raft_of(0)->io->random = draw_by_id;
    pass(5000);
    ck_assert(raft_guard_is_ready(guards[0]));
    ck_assert_uint_eq(raft_of(0)->current_term, 2);
    close_cluster();
}
END_TEST

START_TEST(the_timeout_grows_until_an_election_succeeds)
{
    campaign_together(2600);
    raft_of(0)->io->random = raft_of(1)->io->random = draw_by_id;
    pass(40000);
    ck_assert(raft_guard_is_ready(guards[0]) || raft_guard_is_ready(guards[1]));
    close_cluster();
}
END_TEST

START_TEST(no_term_passes_while_a_candidate_is_cut_off)
{
    campaign_together(30);
    while (raft_of(0)->current_term == 1)
        raft_fixture_step(&fixture);
    raft_fixture_kill(&fixture, 1);
    pass(10000);
    ck_assert_uint_eq(raft_of(0)->current_term, 2);
    close_cluster();
}
END_TEST

START_TEST(a_candidate_that_hears_nothing_does_not_block_the_others)
{
    campaign_together(30);
    raft_set_pre_vote(raft_of(2), true);
    raft_fixture_revive(&fixture, 2);
    silence_from(1, 0);
    silence_from(2, 0);
    for (unsigned i = 0; i < 30; i++) {
        raft_guard_campaign(guards[0]);
        pass(100);
    }
    ck_assert(raft_guard_is_ready(guards[1]) || raft_guard_is_ready(guards[2]));
    close_cluster();
}
END_TEST

START_TEST(the_longest_log_wins_although_its_term_is_old)
{
    campaign_together(30);
    pass(1000);
    raft_fixture_kill(&fixture, 1);
    pass(3000); /* server 0 steps down */
    raft_of(2)->current_term = 9;
    raft_set_pre_vote(raft_of(2), true);
    raft_fixture_revive(&fixture, 2);
    pass(6000);
    ck_assert(raft_guard_is_ready(guards[0]));
    close_cluster();
}
END_TEST

static void write_with_latency(unsigned count, unsigned latency_ms)
{
    raft_fixture_set_disk_latency(&fixture, 0, latency_ms);
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(write_value(0, i, NULL), 0);
        pass(latency_ms + 100);
    }
}

START_TEST(the_flush_time_follows_the_disk_but_ignores_outliers)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    write_with_latency(9, 10);
    write_with_latency(4, 500);
    ck_assert_uint_eq(raft_guard_flush_ms(guards[0]), 10);
    write_with_latency(1, 500);
    ck_assert_uint_eq(raft_guard_flush_ms(guards[0]), 500);
    write_with_latency(5, 10);
    ck_assert_uint_eq(raft_guard_flush_ms(guards[0]), 10);
    close_cluster();
}
END_TEST

void add_election_tests(Suite *suite)
{
    TCase *tests = tcase_create("elections");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, simultaneous_candidates_do_not_split_the_vote);
    tcase_add_test(tests, a_leader_survives_a_round_trip_above_the_election_timeout);
    tcase_add_test(tests, the_timeout_grows_until_an_election_succeeds);
    tcase_add_test(tests, no_term_passes_while_a_candidate_is_cut_off);
    tcase_add_test(tests, a_candidate_that_hears_nothing_does_not_block_the_others);
    tcase_add_test(tests, the_longest_log_wins_although_its_term_is_old);
    tcase_add_test(tests, the_flush_time_follows_the_disk_but_ignores_outliers);
    suite_add_tcase(suite, tests);
}
