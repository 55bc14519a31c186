/* Several children that declare the same state directory: who may use it, and on which node. */
#include "lib/base/message.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "tests/unit/controlplane/data_rig.h"
#include <string.h>

#define PATH(path) "'directories':[{'type':'state','path':'" path "'}]"
#define JOB "'restart':'temporary',"
#define ON_N2 ",'placement':{'require':['node == n2']}"

/* The child's node or, without one, its reason. A choice that a claim refutes takes another round.
 */
static const char *where(const char *name)
{
    for (int i = 0; i < 3; i++)
        round_at(state_steady_ms(state));
    const struct child_record *child = state_child(state, name);
    return child->node != NULL ? child->node : child->reason;
}

static void rebind(const char *name, const char *node)
{
    Brood__Command *command = child_request(name, BROOD__CHILD_REQUEST__KIND__MOVE, node);
    MESSAGE_SET(command->child_request, rebind, true);
    must(command);
}

START_TEST(replicas_share_a_node_only_with_different_paths)
{
    add_node("n1", "a");
    must(manifest("db", "'count':2,", _i == 0 ? PATH("db") : PATH("db/${BROOD_REPLICA}")));
    ck_assert_str_eq(where("db-0"), "n1");
    if (_i == 0) {
        ck_assert_ptr_nonnull(
            strstr(where("db-1"), "another replica has the state directory 'db'"));
        must(report(state, "db-0", CHILD(STOPPED), true));
        restore_from_snapshot();
        must(assign(state, "db-1", "n1"));
    }
    add_node("n2", "b");
    ck_assert_str_eq(where("db-1"), _i == 0 ? "n2" : "n1");
}
END_TEST

START_TEST(an_unbound_replica_has_its_state_directory_to_itself_while_it_runs)
{
    add_node("n1", "a");
    must(manifest("db", "'count':2,", PATH("db") "," WITH_FILES(disposable)));
    ck_assert_str_eq(where("db-0"), "n1");
    restore_from_snapshot();
    must(child_request("db-0", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    must(assign(state, "db-1", "n1"));
    ck_assert_ptr_nonnull(strstr(where("db-1"), "another replica has the state directory 'db'"));
    must(report(state, "db-0", CHILD(STOPPED), true));
    ck_assert_str_eq(where("db-1"), "n1");
    add_node("n2", "b");
    must(manifest("other", "", PATH("db") ON_N2));
    ck_assert_str_eq(where("other"), "n2");
}
END_TEST

START_TEST(a_release_continues_once_the_claim_that_blocks_it_is_gone)
{
    start_on_n1(PATH("a"));
    must(manifest("other", "", PATH("b")));
    ck_assert_str_eq(where("other"), "n2");
    must(child_request("other", BROOD__CHILD_REQUEST__KIND__STOP, NULL));
    must(report(state, "other", CHILD(STOPPED), true));
    must(apply_manifest("{'children':[{'name':'db','command':['/bin/db']," PATH("b") "}]}"));
    ck_assert(!db()->want_down);
    rebind("other", "n1");
    must(child_request("other", BROOD__CHILD_REQUEST__KIND__START, NULL));
    ck_assert_str_eq(where("other"), "n1");
    ck_assert(db()->want_down);
}
END_TEST

static const struct {
    const char *fields, *place;
} neighbours[] = {
    {PATH("pg/main"), "n1"},
    {JOB PATH("pg"), "n1"},
    {JOB PATH("pg/main/wal"), "n1"},
    {JOB PATH("pg/main2"), "n2"},
    {PATH("pg/main") "," WITH_FILES(disposable), "n2"},
    {JOB PATH("pg/main") ON_N2, "no node fits"},
};

START_TEST(a_child_with_the_same_state_directory_runs_where_the_data_is)
{
    start_on_n1(PATH("pg/main"));
    struct apply_result result = apply(state, manifest("other", "", neighbours[_i].fields));
    ck_assert_uint_eq(((Brood__PlanStep *)result.plan->pdata[0])->n_warnings, _i == 0);
    apply_result_clear(&result);
    ck_assert_msg(g_str_has_prefix(where("other"), neighbours[_i].place), "%s", where("other"));
}
END_TEST

START_TEST(a_guest_does_not_use_the_copy_that_its_owner_has_left)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("guest", "", STATE_DIRECTORY));
    ck_assert_str_eq(where("guest"), "n1");
    rebind("db", "n2");
    ends();
    ck_assert_str_eq(place(), "n2");
    must(report(state, "guest", CHILD(STOPPED), true));
    ck_assert_ptr_nonnull(strstr(where("guest"), "'brood child move guest n2 --rebind'"));
    rebind("guest", "n2");
    ck_assert_str_eq(where("guest"), "n2");
}
END_TEST

START_TEST(a_rebind_gives_a_child_separate_data_at_the_same_path)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("other", _i == 0 ? "" : JOB, STATE_DIRECTORY ON_N2));
    ck_assert_ptr_nonnull(strstr(where("other"), "'brood child move other NODE --rebind'"));
    rebind("other", "n2");
    ck_assert_str_eq(where("other"), "n2");
    ck_assert(!state_child(state, "other")->rare->data->guest);
    ends();
    ck_assert_str_eq(place(), "n1");
}
END_TEST

START_TEST(a_child_whose_directories_are_on_two_nodes_does_not_start)
{
    start_on_n1(PATH("a"));
    must(manifest("other", "", PATH("b")));
    ck_assert_str_eq(where("other"), "n2");
    const char *both = "'directories':[{'type':'state','path':'a'},{'type':'state','path':'b'}]";
    must(manifest("backup", JOB, both));
    ck_assert(g_str_has_prefix(where("backup"), "no node fits"));
    put(both);
    ends();
    ck_waits("its state directory is on 'n2'");
}
END_TEST

START_TEST(each_node_lists_only_its_own_data)
{
    start_on_n1(STATE_DIRECTORY);
    must(manifest("cache", "", PATH("a") ON_N2));
    must(manifest("queue", "", PATH("b") ON_N2));
    ck_assert_str_eq(where("cache"), "n2");
    ck_assert_str_eq(where("queue"), "n2");
    must(REQUEST(REMOVE));
    ends();
    g_autofree char *first = claims_describe_node(state, "n1");
    g_autofree char *second = claims_describe_node(state, "n2");
    ck_assert_pstr_eq(first, "data stays on n1: db (removed), state directory 'db'");
    ck_assert_pstr_eq(second,
                      "data stays on n2: cache, state directory 'a'; queue, state directory 'b'");
    ck_assert_ptr_null(claims_describe_node(state, "n"));
}
END_TEST

START_TEST(a_new_name_finds_the_state_directory_of_a_removed_child)
{
    start_on_n1(STATE_DIRECTORY);
    must(REQUEST(REMOVE));
    ends();
    restore_from_snapshot();
    add_node("n0", "c");
    must(manifest("store", "", _i == 0 ? STATE_DIRECTORY : STATE_DIRECTORY ON_N2));
    reconciler_rebuild(reconciler, state);
    ck_assert_str_eq(where("store"), _i == 0 ? "n1" : "n2");
}
END_TEST

START_TEST(the_replicas_of_a_renamed_service_keep_their_data)
{
    const char *old[] = {"db-0", "db-1", "db-2"}, *nodes[] = {"n3", "n4", "n2"};
    add_node("n1", "a"), add_node("n2", "b"), add_node("n3", "c"), add_node("n4", "d");
    must(manifest("db", "'count':3,", STATE_DIRECTORY));
    for (int i = 0; i < 3; i++)
        must(assign(state, old[i], nodes[i]));
    must(manifest("db", "'count':0,", STATE_DIRECTORY));
    for (int i = 0; i < 3; i++)
        must(report(state, old[i], CHILD(STOPPED), true));
    must(manifest("store", "'count':3,", STATE_DIRECTORY));
    ck_assert_str_eq(where("store-0"), nodes[0]);
    ck_assert_str_eq(where("store-1"), nodes[1]);
    ck_assert_str_eq(where("store-2"), nodes[2]);
}
END_TEST

START_TEST(a_changed_path_and_an_unknown_dependency_cause_a_warning)
{
    const char *fields[] = {PATH("db") ",'stop_before':['dns']",
                            PATH("db") ",'stop_before':['dsn']", PATH("bd")};
    must(put_child("dns", "/bin/dns"));
    must(manifest("db", "", PATH("db")));
    struct apply_result result = apply(state, manifest("db", "", fields[_i]));
    ck_assert_uint_eq(((Brood__PlanStep *)result.plan->pdata[0])->n_warnings, _i > 0);
    apply_result_clear(&result);
}
END_TEST

TCase *data_path_tests(void)
{
    TCase *tests = tcase_create("data paths");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, replicas_share_a_node_only_with_different_paths, 0, 2);
    tcase_add_test(tests, an_unbound_replica_has_its_state_directory_to_itself_while_it_runs);
    tcase_add_test(tests, a_release_continues_once_the_claim_that_blocks_it_is_gone);
    tcase_add_loop_test(tests, a_child_with_the_same_state_directory_runs_where_the_data_is, 0,
                        G_N_ELEMENTS(neighbours));
    tcase_add_test(tests, a_guest_does_not_use_the_copy_that_its_owner_has_left);
    tcase_add_loop_test(tests, a_rebind_gives_a_child_separate_data_at_the_same_path, 0, 2);
    tcase_add_test(tests, a_child_whose_directories_are_on_two_nodes_does_not_start);
    tcase_add_test(tests, each_node_lists_only_its_own_data);
    tcase_add_loop_test(tests, a_new_name_finds_the_state_directory_of_a_removed_child, 0, 2);
    tcase_add_test(tests, the_replicas_of_a_renamed_service_keep_their_data);
    tcase_add_loop_test(tests, a_changed_path_and_an_unknown_dependency_cause_a_warning, 0, 3);
    return tests;
}
