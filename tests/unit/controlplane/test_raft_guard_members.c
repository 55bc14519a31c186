/* test_raft_guard_members.c — configurations that nobody has committed: H10; and some that one
 * server has missed: H19, H20. */
#include "tests/unit/controlplane/guard_rig.h"

#include <stdio.h>
#include <string.h>

/* Appends a configuration with one more server at server 0, and returns its index. */
static raft_index add_a_server(void)
{
    static struct raft_change addition;
    unsigned count = raft_of(0)->configuration.n;
    char address[8];
    snprintf(address, sizeof address, "%u", 9 + count);
    memset(&addition, 0, sizeof addition);
    ck_assert_int_eq(raft_add(raft_of(0), &addition, 9 + count, address, NULL), 0);
    ck_assert_uint_eq(raft_of(0)->configuration.n, count + 1);
    return raft_last_index(raft_of(0));
}

START_TEST(a_snapshot_names_committed_members_only)
{
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++) {
        raft_set_snapshot_threshold(raft_of(i), 8);
        raft_set_snapshot_trailing(raft_of(i), 4);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    for (uint64_t value = 1; value <= 12; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        raft_fixture_step(&fixture);
    }
    raft_index change = add_a_server();
    while (raft_of(0)->commit_index < change) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), 60000);
        raft_fixture_step(&fixture);
        for (unsigned i = 0; i < 3; i++)
            ck_assert(wires[i].snapshot_index >= change || wires[i].snapshot_members <= 3);
    }
    for (uint64_t value = 13; value <= 30; value++) { /* and then they are taken again */
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    ck_assert_uint_gt(wires[0].snapshot_index, change);
    ck_assert_uint_eq(wires[0].snapshot_members, 4);
    close_cluster();
}
END_TEST

/* Server 0 leads, and adds a server of which the others do not hear; they elect server 1. */
static void lose_an_addition(bool restarts)
{
    silence_from(0, 1);
    silence_from(0, 2);
    add_a_server();
    pass(100); /* stored */
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1999);
    await_leader(1);
    pass(1000);
    if (restarts) restart(0);
    ck_assert_uint_eq(raft_of(0)->configuration.n, 4);
    raft_fixture_revive(&fixture, 0);
    pass(5000);
    ck_assert_uint_eq(raft_of(1)->configuration.n, 3);
    /* Going back to the old members is as good as beginning again. */
    ck_assert(raft_of(0)->configuration.n == 3 || raft_guard_is_frozen(guards[0]));
}

START_TEST(a_rolled_back_membership_change_is_forgotten)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    lose_an_addition(false);
    ck_assert(!raft_guard_is_frozen(guards[0])); /* libraft can do that much */
    close_cluster();
}
END_TEST

START_TEST(a_membership_rollback_after_a_restart_freezes_the_server)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    lose_an_addition(true);
    ck_assert_ptr_nonnull(strstr(frozen[0], "membership change was rolled back"));
    close_cluster();
}
END_TEST

START_TEST(a_membership_rollback_after_a_snapshot_does_not_crash)
{
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++) {
        raft_set_snapshot_threshold(raft_of(i), 4);
        raft_set_snapshot_trailing(raft_of(i), 1);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    for (uint64_t value = 1; value <= 12; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    ck_assert_uint_gt(raft_of(0)->log.offset, raft_of(0)->configuration_index);
    lose_an_addition(false);
    ck_assert_ptr_nonnull(strstr(frozen[0], "membership change was rolled back"));
    close_cluster();
}
END_TEST

/* Server 4 hears at once of two changes, of which the others have committed the first; the second
 * one is taken back. */
START_TEST(a_membership_rollback_keeps_earlier_committed_changes)
{
    open_cluster(5);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    silence_from(0, 4);
    raft_index committed = add_a_server();
    pass(300);
    ck_assert_uint_ge(raft_of(0)->commit_index, committed);
    for (unsigned i = 1; i < 4; i++)
        silence_from(0, i);
    raft_index taken_back = add_a_server();
    wires[0].hide_commit = wires[1].hide_commit = true;
    raft_fixture_desaturate(&fixture, 0, 4);
    while (raft_last_index(raft_of(4)) < taken_back) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), 60000);
        raft_fixture_step(&fixture);
    }
    pass(50); /* stored */
    ck_assert_uint_eq(raft_of(4)->configuration.n, 7);
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 4, 1999);
    await_leader(1);
    pass(1000);
    wires[1].hide_commit = false;
    pass(1000);
    ck_assert_uint_eq(raft_of(1)->configuration.n, 6);
    ck_assert(raft_of(4)->configuration.n == 6 || raft_guard_is_frozen(guards[4]));
    close_cluster();
}
END_TEST

START_TEST(members_that_are_stored_during_an_election_are_adopted)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[1].hold_append = true;
    add_a_server();
    pass(60);
    ck_assert_ptr_nonnull(wires[1].held);
    silence_from(0, 1);
    ck_assert(raft_fixture_step_until_state_is(&fixture, 1, RAFT_CANDIDATE, 30000));
    wire_end_append(1, 0);
    raft_fixture_desaturate(&fixture, 0, 1);
    pass(10000);
    ck_assert(raft_of(1)->configuration.n == 4 || raft_guard_is_frozen(guards[1]));
    close_cluster();
}
END_TEST

static void promote(raft_id id)
{
    static struct raft_change change;
    memset(&change, 0, sizeof change);
    ck_assert_int_eq(raft_assign(raft_of(0), &change, id, RAFT_VOTER, NULL), 0);
    pass(1500);
}

static void write_until_a_snapshot(void)
{
    raft_index before = wires[0].snapshot_index;
    for (uint64_t value = 1; wires[0].snapshot_index == before; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(300);
    }
}

static bool has_applied(unsigned i, uint64_t value)
{
    for (uint64_t k = 0; k < machines[i].count; k++)
        if (machines[i].values[k] == value) return true;
    return false;
}

static void open_with_snapshots(unsigned voters, unsigned count)
{
    open_cluster_of(voters, count);
    for (unsigned i = 0; i < count; i++) {
        raft_set_snapshot_threshold(raft_of(i), 6);
        raft_set_snapshot_trailing(raft_of(i), 1);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_fixture_kill(&fixture, 2);
}

START_TEST(a_server_that_installs_a_snapshot_votes)
{
    open_with_snapshots(3, 3);
    write_until_a_snapshot();
    begin_install(2);
    raft_fixture_kill(&fixture, 0);
    await_leader(1);
    wire_end_install(2, 0);
    close_cluster();
}
END_TEST

/* Servers 0, 1 and 2 vote. While 2 is away, 3 and 4 become voters too; a write is acknowledged by
 * 0, 3 and 4. Server 2 installs a snapshot from before that write when the leader dies. By the
 * members that it knows, 1 and 2 are enough; neither of them has the write. */
START_TEST(a_server_that_installs_a_snapshot_is_not_elected_by_the_members_before_it)
{
    int acknowledged = 0;
    open_with_snapshots(3, 5);
    promote(4);
    promote(5);
    write_until_a_snapshot();
    raft_fixture_kill(&fixture, 1);
    ck_assert_int_eq(write_value(0, 777, &acknowledged), 0);
    pass(300);
    ck_assert_int_eq(acknowledged, 1);
    begin_install(2);
    raft_fixture_kill(&fixture, 0);
    raft_fixture_revive(&fixture, 1);
    for (unsigned i = 1; i < 5; i++)
        raft_fixture_set_randomized_election_timeout(&fixture, i, i == 2 ? 1000 : 1999);
    pass(10000);
    wire_end_install(2, 0);
    pass(40000); /* the new leader waits 30 s for the snapshot that it sent meanwhile */
    for (unsigned i = 1; i < 5; i++) {
        ck_assert_msg(!raft_guard_is_frozen(guards[i]), "server %u is frozen", i);
        ck_assert_msg(has_applied(i, 777), "server %u lacks what was acknowledged", i);
    }
    close_cluster();
}
END_TEST

void add_member_tests(Suite *suite)
{
    TCase *h10 = tcase_create("H10"), *members = tcase_create("members");
    TCase *h19 = tcase_create("H19"), *h20 = tcase_create("H20");
    tcase_add_test(h20, a_server_that_installs_a_snapshot_is_not_elected_by_the_members_before_it);
    tcase_add_test(h19, members_that_are_stored_during_an_election_are_adopted);
    tcase_add_test(h10, a_membership_rollback_keeps_earlier_committed_changes);
    tcase_add_test(h10, a_snapshot_names_committed_members_only);
    tcase_add_test(h10, a_membership_rollback_after_a_restart_freezes_the_server);
    tcase_add_test(h10, a_membership_rollback_after_a_snapshot_does_not_crash);
    tcase_add_test(members, a_rolled_back_membership_change_is_forgotten);
    tcase_add_test(members, a_server_that_installs_a_snapshot_votes);
    suite_add_tcase(suite, h10);
    suite_add_tcase(suite, members);
    suite_add_tcase(suite, h19);
    suite_add_tcase(suite, h20);
}
