/* test_raft_guard_reads.c — reads without an entry, and campaigns ahead of libraft's timer. */
#include "tests/unit/controlplane/guard_rig.h"

#define ONE_WAY_MS 15 /* of the fixture's network; its ticks are 100 ms apart */

static enum read_outcome await_read(unsigned i)
{
    raft_time end = raft_fixture_time(&fixture) + 500;
    while (raft_guard_read_outcome(guards[i]) == READ_PENDING && raft_fixture_time(&fixture) < end)
        raft_fixture_step(&fixture);
    return raft_guard_read_outcome(guards[i]);
}

static enum read_outcome read_at(unsigned i)
{
    raft_guard_begin_read(guards[i]);
    return await_read(i);
}

/* Server 0 leads, and has confirmed a read. */
static void open_reading(unsigned voters, unsigned count)
{
    open_cluster_of(voters, count);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    ck_assert_int_eq(read_at(0), READ_CONFIRMED);
}

START_TEST(every_voter_reads_the_last_write_without_an_entry)
{
    unsigned count = _i == 0 ? 3 : 5;
    open_reading(count, count);
    raft_index last = raft_last_index(raft_of(0));
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(write_value(0, 7, NULL), 0);
        ck_assert(raft_fixture_step_until_applied(&fixture, 0, ++last, 500));
        ck_assert_int_eq(read_at(i), READ_CONFIRMED);
        ck_assert_uint_eq(machines[i].count, i + 1);
    }
    ck_assert_uint_eq(raft_last_index(raft_of(0)), last);
    close_cluster();
}
END_TEST

START_TEST(a_distant_follower_extends_its_timeout_until_it_can_read)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_fixture_set_network_latency(&fixture, 1, 450);
    ck_assert_int_eq(read_at(1), READ_FAILED);
    ck_assert_int_eq(read_at(1), READ_CONFIRMED);
    close_cluster();
}
END_TEST

START_TEST(two_of_five_confirm_no_read_until_a_third_is_back)
{
    open_reading(5, 5);
    for (unsigned i = 2; i < 5; i++)
        silence_from(0, i);
    ck_assert_int_eq(read_at(1), READ_FAILED);
    ck_assert_int_eq(read_at(0), READ_PENDING);
    raft_fixture_desaturate(&fixture, 0, 4); /* one that was spared */
    ck_assert_int_eq(await_read(0), READ_CONFIRMED);
    close_cluster();
}
END_TEST

START_TEST(standbys_confirm_no_read)
{
    open_reading(3, 5);
    silence_from(0, 1);
    silence_from(0, 2);
    ck_assert_int_eq(read_at(0), READ_PENDING);
    close_cluster();
}
END_TEST

/* At the leader, and at a follower. */
START_TEST(the_reply_to_an_earlier_read_confirms_no_later_one)
{
    unsigned reader = (unsigned)_i;
    open_reading(3, 3);
    raft_guard_begin_read(guards[reader]);
    pass(ONE_WAY_MS);
    raft_time begun = raft_fixture_time(&fixture);
    ck_assert_int_eq(raft_guard_read_outcome(guards[reader]), READ_PENDING);
    ck_assert_int_eq(read_at(reader), READ_CONFIRMED);
    ck_assert_uint_ge(raft_fixture_time(&fixture) - begun, 2 * ONE_WAY_MS);
    close_cluster();
}
END_TEST

/* Server 1 has just been elected, and server 0 does not know it. */
static void open_with_two_leaders(void)
{
    open_reading(3, 3);
    raft_set_heartbeat_timeout(raft_of(0), 60000); /* or it would learn it from those */
    set_election_timeout(0, 60000);
    silence_from(1, 0);
    await_leader(1);
    ck_assert_int_eq(raft_state(raft_of(0)), RAFT_LEADER);
}

START_TEST(a_deposed_leader_learns_it_from_its_read)
{
    open_with_two_leaders();
    ck_assert_int_eq(read_at(0), READ_FAILED);
    close_cluster();
}
END_TEST

START_TEST(a_new_leader_confirms_no_read_before_its_first_commit)
{
    open_with_two_leaders();
    ck_assert_int_eq(read_at(1), READ_FAILED);
    pass(500);
    ck_assert_int_eq(read_at(1), READ_CONFIRMED);
    close_cluster();
}
END_TEST

START_TEST(a_follower_goes_on_reading_after_a_round_of_a_deposed_leader)
{
    open_with_two_leaders();
    pass(500);
    ck_assert_int_eq(read_at(1), READ_CONFIRMED);
    ck_assert_int_eq(read_at(2), READ_CONFIRMED);
    ck_assert_int_eq(read_at(0), READ_FAILED);
    ck_assert_int_eq(read_at(2), READ_CONFIRMED);
    close_cluster();
}
END_TEST

START_TEST(a_follower_confirms_no_read_while_it_installs_a_snapshot)
{
    open_reading(3, 3);
    raft_set_snapshot_threshold(raft_of(0), 4);
    raft_set_snapshot_trailing(raft_of(0), 1);
    raft_set_install_snapshot_timeout(raft_of(0), 500);
    raft_set_pre_vote(raft_of(2), true);
    raft_fixture_kill(&fixture, 2);
    for (uint64_t value = 1; value <= 8; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(200);
    }
    begin_install(2);
    raft_guard_begin_read(guards[2]);
    ck_assert_int_eq(raft_guard_read_outcome(guards[2]), READ_PENDING);
    ck_assert_int_eq(await_read(2), READ_FAILED);
    wire_end_install(2, 0);
    pass(1000);
    ck_assert_int_eq(read_at(2), READ_CONFIRMED);
    ck_assert_uint_eq(machines[2].count, 8);
    close_cluster();
}
END_TEST

/* ---- early campaigns */

START_TEST(a_leader_is_deposed_only_when_a_majority_has_given_it_up)
{
    open_reading(3, 3);
    raft_term term = raft_of(0)->current_term;
    raft_set_pre_vote(raft_of(1), true);
    silence_from(0, 1);
    raft_guard_campaign(guards[1]);
    pass(200);
    ck_assert_uint_eq(raft_of(1)->current_term, term);
    silence_from(0, 2);
    raft_guard_forget_leader(guards[2]);
    raft_guard_campaign(guards[1]);
    ck_assert(raft_fixture_step_until_state_is(&fixture, 1, RAFT_LEADER, 5 * ONE_WAY_MS));
    close_cluster();
}
END_TEST

START_TEST(a_follower_does_not_campaign_early_while_it_writes)
{
    open_reading(3, 3);
    wires[1].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(50);
    raft_guard_campaign(guards[1]);
    ck_assert_int_eq(raft_state(raft_of(1)), RAFT_FOLLOWER);
    wire_end_append(1, 0);
    close_cluster();
}
END_TEST

START_TEST(a_commit_is_announced_to_a_follower_once_it_has_written)
{
    open_reading(3, 3);
    wires[1].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    ck_assert(raft_fixture_step_until_applied(&fixture, 0, raft_last_index(raft_of(0)), 500));
    ck_assert(raft_guard_announce_commit(guards[0]));
    pass(2 * ONE_WAY_MS);
    wire_end_append(1, 0);
    ck_assert_uint_eq(machines[1].count, 0);
    pass(2 * ONE_WAY_MS);
    ck_assert(!raft_guard_announce_commit(guards[0]));
    pass(2 * ONE_WAY_MS);
    ck_assert_uint_eq(machines[1].count, 1);
    close_cluster();
}
END_TEST

void add_read_tests(Suite *suite)
{
    TCase *tests = tcase_create("reads and campaigns");
    tcase_add_loop_test(tests, every_voter_reads_the_last_write_without_an_entry, 0, 2);
    tcase_add_test(tests, a_distant_follower_extends_its_timeout_until_it_can_read);
    tcase_add_test(tests, two_of_five_confirm_no_read_until_a_third_is_back);
    tcase_add_test(tests, standbys_confirm_no_read);
    tcase_add_loop_test(tests, the_reply_to_an_earlier_read_confirms_no_later_one, 0, 2);
    tcase_add_test(tests, a_deposed_leader_learns_it_from_its_read);
    tcase_add_test(tests, a_new_leader_confirms_no_read_before_its_first_commit);
    tcase_add_test(tests, a_follower_goes_on_reading_after_a_round_of_a_deposed_leader);
    tcase_add_test(tests, a_follower_confirms_no_read_while_it_installs_a_snapshot);
    tcase_add_test(tests, a_leader_is_deposed_only_when_a_majority_has_given_it_up);
    tcase_add_test(tests, a_follower_does_not_campaign_early_while_it_writes);
    tcase_add_test(tests, a_commit_is_announced_to_a_follower_once_it_has_written);
    suite_add_tcase(suite, tests);
}
