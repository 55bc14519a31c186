/* test_raft_guard_disk.c — writes and installations that fail, or never end: H2, H5, H16. The same
 * on real files: tests/integration/test_raft_guard_files.c. */
#include "tests/unit/controlplane/guard_rig.h"

#include <string.h>

/* ---- H2: after a failed write the leader uses the same index again */

START_TEST(a_leader_is_frozen_after_a_failed_log_write)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[0].hold_append = true;
    ck_assert_int_eq(write_value(0, 111, NULL), 0);
    pass(60); /* the followers have stored 111 */
    wire_end_append(0, RAFT_IOERR);
    write_value(0, 222, NULL); /* which it must not take, or the servers differ at that place */
    pass(10000);
    for (unsigned i = 0; i < 3; i++)
        ck_assert(machines[i].count == 0 || machines[i].values[0] == 111);
    ck_assert_uint_eq(machines[1].count, 1); /* what the others have stored counts */
    ck_assert_uint_eq(machines[0].count, 0);
    ck_assert(raft_guard_is_frozen(guards[0]));
    ck_assert(!raft_guard_is_ready(guards[0]));
    ck_assert_ptr_nonnull(strstr(frozen[0], "cannot write the Raft log"));
    ck_assert_uint_eq(raft_guard_interventions(guards[0], RAFT_GUARD_H2), 1);
    close_cluster();
}
END_TEST

START_TEST(a_follower_whose_write_fails_acknowledges_nothing_more)
{
    int noted = 0;
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[1].hold_append = true;
    ck_assert_int_eq(write_value(0, 1, &noted), 0);
    pass(60);
    unsigned results = wires[1].results;
    wire_end_append(1, RAFT_NOSPACE);
    pass(3000);
    ck_assert_uint_eq(wires[1].results, results);
    ck_assert_ptr_nonnull(frozen[1]);
    ck_assert_int_eq(noted, 1); /* by the other two */
    ck_assert_uint_eq(machines[1].count, 0);
    close_cluster();
}
END_TEST

START_TEST(a_server_that_cannot_store_a_term_is_frozen)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[2].fail_term = true;
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1999);
    pass(5000); /* server 1 asks for its vote in a new term */
    ck_assert_ptr_nonnull(frozen[2]);
    ck_assert_ptr_nonnull(strstr(frozen[2], "cannot store the Raft term"));
    close_cluster();
}
END_TEST

/* ---- H5: a failed installation is acknowledged at the next try, although nothing is there */

/* Server 2 misses much, and is about to be given a snapshot. */
static void make_late(void)
{
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++) {
        raft_set_snapshot_threshold(raft_of(i), 4);
        raft_set_snapshot_trailing(raft_of(i), 1);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_fixture_kill(&fixture, 2);
    for (uint64_t value = 1; value <= 8; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(200);
    }
    raft_set_install_snapshot_timeout(raft_of(0), 500);
}

START_TEST(a_failed_installation_is_not_acknowledged_later)
{
    make_late();
    begin_install(2);
    wire_end_install(2, RAFT_IOERR);
    unsigned results = wires[2].results;
    pass(5000);
    raft_index claimed = raft_of(0)->leader_state.progress[2].match_index;
    ck_assert_msg(claimed < 8 || machines[2].restored, "it claims what it does not have");
    ck_assert_ptr_nonnull(strstr(frozen[2], "cannot install a snapshot"));
    ck_assert_uint_eq(wires[2].results, results);
    close_cluster();
}
END_TEST

/* LeakSanitizer looks on. */
START_TEST(a_snapshot_installed_after_close_is_not_restored)
{
    make_late();
    begin_install(2);
    raft_of(2)->state = RAFT_UNAVAILABLE; /* as raft_close() does first */
    wire_end_install(2, 0);
    ck_assert_uint_eq(machines[2].restored, 0);
    close_cluster();
}
END_TEST

START_TEST(a_snapshot_that_cannot_be_restored_is_not_acknowledged_later)
{
    make_late();
    machines[2].fail_restore = true;
    raft_fixture_revive(&fixture, 2);
    pass(5000);
    raft_index claimed = raft_of(0)->leader_state.progress[2].match_index;
    ck_assert_msg(claimed < 8, "it claims what it does not have");
    ck_assert_ptr_nonnull(frozen[2]);
    ck_assert_str_eq(frozen[2], "cannot restore a snapshot: the data is damaged");
    close_cluster();
}
END_TEST

/* ---- H16 */

START_TEST(a_leader_with_a_hung_disk_is_replaced)
{
    int noted = 0;
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[0].hold_append = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(20000);
    ck_assert_ptr_nonnull(frozen[0]);
    ck_assert_ptr_nonnull(strstr(frozen[0], "timed out after 10s"));
    unsigned leader = raft_of(1)->state == RAFT_LEADER ? 1 : 2;
    ck_assert_int_eq(write_value(leader, 8, &noted), 0);
    pass(1000);
    ck_assert_int_eq(noted, 1);
    ck_assert_uint_eq(machines[leader].values[0], 7); /* both others had it */
    wire_end_append(0, 0);
    pass(1000);
    ck_assert_uint_eq(machines[0].count, 0);
    close_cluster();
}
END_TEST

START_TEST(a_follower_whose_writes_never_end_is_frozen)
{
    int noted = 0;
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[1].hold_append = true;
    ck_assert_int_eq(write_value(0, 1, NULL), 0);
    pass(9000); /* so long it may just be slow */
    ck_assert_ptr_nonnull(wires[1].held);
    ck_assert_ptr_null(frozen[1]);
    pass(3000);
    ck_assert_ptr_nonnull(frozen[1]);
    ck_assert_ptr_nonnull(strstr(frozen[1], "timed out after 10s"));
    ck_assert_ptr_null(frozen[0]); /* whose writes end */
    ck_assert_ptr_null(frozen[2]);
    wire_end_append(1, 0);
    ck_assert_int_eq(write_value(0, 2, &noted), 0);
    pass(500);
    ck_assert_int_eq(noted, 1); /* by the other two */
    close_cluster();
}
END_TEST

START_TEST(a_leader_with_a_slow_disk_stays_leader)
{
    int noted = 0;
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    for (uint64_t value = 1; value <= 4; value++) {
        wires[0].hold_append = true;
        ck_assert_int_eq(write_value(0, value, &noted), 0);
        pass(9000);
        wire_end_append(0, 0);
        pass(500);
        ck_assert_int_eq(noted, 1);
    }
    ck_assert(!raft_guard_is_frozen(guards[0]));
    close_cluster();
}
END_TEST

/* ---- H11: a barrier of libraft's disk that comes while another one is pending is forgotten, and
 * the log on the disk keeps what was to be deleted: the server cannot start again */

START_TEST(nothing_is_deleted_while_a_snapshot_is_written)
{
    open_cluster(3);
    raft_set_snapshot_threshold(raft_of(0), 4);
    raft_set_snapshot_trailing(raft_of(0), 8);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    wires[0].hold_snapshot = true;
    for (uint64_t value = 1; wires[0].held_put == NULL; value++) {
        ck_assert_uint_lt(value, 20);
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    silence_from(0, 1);
    silence_from(0, 2);
    for (uint64_t value = 21; value <= 23; value++)
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    pass(60);
    raft_index tail = raft_last_index(raft_of(0));
    raft_fixture_kill(&fixture, 0);
    raft_fixture_set_randomized_election_timeout(&fixture, 2, 1999);
    await_leader(1);
    ck_assert_int_eq(write_value(1, 24, NULL), 0);
    pass(500);
    raft_fixture_revive(&fixture, 0);
    pass(200);
    ck_assert_uint_eq(raft_last_index(raft_of(0)), tail);
    ck_assert_uint_ne(term_at(0, tail), raft_of(1)->current_term);
    wire_end_install(0, 0);
    pass(3000);
    ck_assert_uint_eq(raft_last_index(raft_of(0)), raft_last_index(raft_of(1)));
    ck_assert_uint_eq(term_at(0, tail - 2), term_at(1, tail - 2));
    ck_assert_uint_gt(raft_guard_interventions(guards[0], RAFT_GUARD_H11), 0);
    close_cluster();
}
END_TEST

/* ---- H22 */

START_TEST(a_follower_installs_a_snapshot_right_after_taking_its_own)
{
    open_cluster(3);
    for (unsigned i = 0; i < 3; i++) {
        raft_set_snapshot_threshold(raft_of(i), 4);
        raft_set_snapshot_trailing(raft_of(i), 1);
    }
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_set_install_snapshot_timeout(raft_of(0), 20000);
    wires[2].hold_snapshot = true;
    for (uint64_t value = 1; wires[2].held_put == NULL; value++) {
        ck_assert_uint_lt(value, 20);
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    silence_from(0, 2);
    for (uint64_t value = 21; value <= 32; value++) {
        ck_assert_int_eq(write_value(0, value, NULL), 0);
        pass(100);
    }
    raft_fixture_desaturate(&fixture, 0, 2);
    pass(1000);
    ck_assert_uint_lt(raft_last_index(raft_of(2)), raft_last_index(raft_of(0)));
    wire_end_install(2, 0);
    pass(1000);
    ck_assert_uint_eq(raft_last_index(raft_of(2)), raft_last_index(raft_of(0)));
    close_cluster();
}
END_TEST

void add_disk_tests(Suite *suite)
{
    TCase *h2 = tcase_create("H2"), *h5 = tcase_create("H5");
    TCase *h16 = tcase_create("H16"), *slow = tcase_create("slow disk");
    TCase *h11 = tcase_create("H11"), *h22 = tcase_create("H22");
    tcase_add_test(h22, a_follower_installs_a_snapshot_right_after_taking_its_own);
    suite_add_tcase(suite, h22);
    tcase_add_test(h11, nothing_is_deleted_while_a_snapshot_is_written);
    suite_add_tcase(suite, h11);
    tcase_add_test(h2, a_leader_is_frozen_after_a_failed_log_write);
    tcase_add_test(h2, a_follower_whose_write_fails_acknowledges_nothing_more);
    tcase_add_test(h2, a_server_that_cannot_store_a_term_is_frozen);
    tcase_add_test(h5, a_failed_installation_is_not_acknowledged_later);
    tcase_add_test(h5, a_snapshot_that_cannot_be_restored_is_not_acknowledged_later);
    suite_add_tcase(suite, h2);
    tcase_add_test(h16, a_leader_with_a_hung_disk_is_replaced);
    tcase_add_test(h16, a_follower_whose_writes_never_end_is_frozen);
    tcase_add_test(slow, a_snapshot_installed_after_close_is_not_restored);
    tcase_add_test(slow, a_leader_with_a_slow_disk_stays_leader);
    suite_add_tcase(suite, h5);
    suite_add_tcase(suite, h16);
    suite_add_tcase(suite, slow);
}
