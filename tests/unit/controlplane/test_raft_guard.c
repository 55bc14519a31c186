/* test_raft_guard.c — the guard itself; the holes that it closes are in the files beside this one,
 * each in a TCase that bears the hazard's number. */
#include "tests/unit/controlplane/guard_rig.h"

#include <stdlib.h>
#include <string.h>

START_TEST(a_leader_is_ready_once_an_entry_of_its_term_is_applied)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    for (int i = 0; i < 1000 && !raft_guard_is_ready(guards[0]); i++) {
        ck_assert_uint_le(raft_of(0)->commit_index, 1);
        raft_fixture_step(&fixture);
    }
    ck_assert(raft_guard_is_ready(guards[0]));
    ck_assert_uint_ge(raft_guard_peer_heard_ms(guards[0], 2), 1);
    pass(200);
    ck_assert_uint_ge(raft_guard_leader_heard_ms(guards[1]), 1);
    raft_fixture_depose(&fixture);
    ck_assert(!raft_guard_is_ready(guards[0]));
    close_cluster();
}
END_TEST

/* libraft stops without a word then. */
START_TEST(a_server_that_cannot_apply_an_entry_is_frozen)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    machines[2].fail_apply = true;
    ck_assert_int_eq(write_value(0, 7, NULL), 0);
    pass(1000);
    ck_assert_ptr_nonnull(frozen[2]);
    ck_assert_ptr_nonnull(strstr(frozen[2], "cannot apply a Raft log entry"));
    ck_assert_uint_eq(machines[0].count, 1);
    close_cluster();
}
END_TEST

START_TEST(a_server_whose_libraft_has_stopped_itself_is_frozen)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    pass(500);
    raft_of(1)->state = RAFT_UNAVAILABLE; /* as after an error inside */
    pass(500);
    ck_assert_ptr_nonnull(frozen[1]);
    ck_assert_ptr_nonnull(strstr(frozen[1], "libraft has shut down"));
    close_cluster();
}
END_TEST

START_TEST(a_healthy_cluster_triggers_only_the_early_commit_guard)
{
    open_cluster(3);
    raft_fixture_elect(&fixture, 0);
    for (uint64_t value = 1; value <= 20; value++) {
        pass(100);
        ck_assert_int_eq(write_value(0, value, NULL), 0);
    }
    pass(1000);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(machines[i].count, 20);
        for (int hazard = 0; hazard < RAFT_GUARD_HAZARD_COUNT; hazard++) {
            uint64_t count = raft_guard_interventions(guards[i], (enum raft_guard_hazard)hazard);
            ck_assert(hazard == RAFT_GUARD_H4 || count == 0);
        }
    }
    close_cluster();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("raft_guard");
    TCase *tests = tcase_create("guard");
    tcase_add_test(tests, a_leader_is_ready_once_an_entry_of_its_term_is_applied);
    tcase_add_test(tests, a_server_that_cannot_apply_an_entry_is_frozen);
    tcase_add_test(tests, a_server_whose_libraft_has_stopped_itself_is_frozen);
    tcase_add_test(tests, a_healthy_cluster_triggers_only_the_early_commit_guard);
    suite_add_tcase(suite, tests);
    add_term_tests(suite);
    add_disk_tests(suite);
    add_follower_tests(suite);
    add_member_tests(suite);
    add_election_tests(suite);
    add_read_tests(suite);
    add_catch_up_tests(suite);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
