/* The order of planned stops. The rig checks each command on a restored snapshot as well. */
#include "lib/base/message.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/dependents.h"
#include "tests/unit/raft_fsm/service_rig.h"

static const struct child_record *child(const char *name)
{
    ck_assert_ptr_nonnull(state_child(state, name));
    return state_child(state, name);
}

#define EXPECT_WAIT(name, awaited) ck_assert_pstr_eq(child(name)->assigned->stop_after, awaited)

static void end(const char *name)
{
    DO(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

static void open_cluster(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    DO(register_node("n2", "n2", "boot"));
}

static void run(const char *name, const char *node, const char *needs)
{
    DO(apply_manifest("{'application':'shop','children':[{'name':'%s','command':['1'],"
                      "'stop_before':[%s]}]}",
                      name, needs));
    DO(assign(state, name, node));
    pass(name);
}

START_TEST(a_stop_waits_until_its_dependent_has_exited_or_cannot)
{
    run("db", "n1", "");
    run("app", "n2", "'db'");
    DO(CHILD("app", STOP));
    DO(CHILD("db", STOP));
    EXPECT_WAIT("db", "app");
    ck_assert_int_eq(child_waiting_for(child("db")), WAITING_FOR(DEPENDENTS));
    if (_i == 0) {
        end("app");
    } else if (_i == 1) {
        DO(NODE("n2", SILENT));
        EXPECT_WAIT("db", "app");
        DO(NODE("n2", LOST));
    } else {
        Brood__Command *stuck = report(state, "app", BROOD__CHILD_STATE__STOPPING, false);
        MESSAGE_SET(stuck->report->report->children[0], unkillable, true);
        DO(stuck);
    }
    EXPECT_WAIT("db", NULL);
    ck_assert_uint_eq(child("db")->wanted_index, state_index(state));
}
END_TEST

START_TEST(a_stop_does_not_wait_for_running_dependents_or_later_stops)
{
    run("db", "n1", "");
    run("early", "n2", "'db'");
    run("late", "n2", "'db'");
    run("running", "n2", "'db'");
    DO(CHILD("early", STOP));
    DO(service_request("{'name':'db','kind':'stop','force':true}"));
    DO(CHILD("late", STOP));
    EXPECT_WAIT("db", "early");
    end("early");
    EXPECT_WAIT("db", NULL);
}
END_TEST

START_TEST(a_cycle_is_broken_in_one_place)
{
    run("a", "n1", "'b'");
    run("b", "n1", "'c'");
    run("c", "n1", "'a'");
    DO(forced_drain("n1"));
    EXPECT_WAIT("a", "c");
    EXPECT_WAIT("b", "a");
    EXPECT_WAIT("c", NULL);
}
END_TEST

static Brood__Command *stack(int number, const char *db, const char *app)
{
    return apply_manifest("{'children':[{'name':'db','command':['%d']%s},"
                          "{'name':'app','command':['%d'],'after':{'db':'ready'}%s}]}",
                          number, db, number, app);
}

START_TEST(a_release_suspends_a_dependent_until_its_dependency_has_passed_or_failed)
{
    deploy(stack(1, "", ""));
    DO(stack(2, "", ""));
    EXPECT_WAIT("db", "app");
    end("app");
    DO(assign(state, "app", "n1"));
    ck_assert_ptr_null(child("app")->node);
    if (_i == 0) {
        pass("db");
    } else if (_i == 1) {
        bring_up("db");
        crash("db");
    } else {
        DO(rollout_request(current, REQUEST(PAUSE)));
    }
    bring_up("app");
    ck_assert(child_serves(child("app")));
    ck_assert_uint_eq(child("app")->generation, _i == 0 ? 2 : 1);
}
END_TEST

static const char *const available[] = {",'count':2", ",'update':{'start_first':true}",
                                        ",'groups':['all']"};

START_TEST(a_release_suspends_dependents_unless_the_dependency_stays_available)
{
    const char *db = _i % 2 == 0 ? available[_i / 2] : "";
    const char *app = _i % 2 == 1 ? available[_i / 2] : "";
    deploy(stack(1, db, app));
    DO(stack(2, db, app));
    EACH_CHILD (each, walk_children(state, NULL))
        if (g_str_has_prefix(each->name, "app")) ck_assert(child_serves(each) == (_i % 2 == 0));
}
END_TEST

#define BOTH(verb) workload_request("{'kind':'" verb "','names':['app','db']}")

START_TEST(suspended_replicas_get_a_new_spec_one_at_a_time)
{
    deploy(stack(1, "", ",'count':3"));
    DO(stack(2, "", ",'count':3"));
    end("app-0");
    end("app-1");
    end("app-2");
    ck_assert(child("app-2")->rare->suspended);
    pass("db");
    expect_children("app-0=2 app-1=1 app-2=1 db=2");
    settle();
    expect_children("app-0=2 app-1=2 app-2=2 db=2");
}
END_TEST

START_TEST(a_dependency_is_not_taken_down_alone)
{
    deploy(stack(1, "", ",'count':2"));
    REFUSED(service_request("{'name':'db','kind':'stop'}"), CONFLICT);
    REFUSED(service_request("{'name':'db','kind':'restart'}"), CONFLICT);
    REFUSED(service_request("{'name':'db','kind':'remove'}"), CONFLICT);
    REFUSED(CHILD("db", STOP), CONFLICT);
    REFUSED(CHILD("db", RESTART), CONFLICT);
    REFUSED(CHILD("db", REMOVE), CONFLICT);
    DO(BOTH("stop"));
    ck_assert_ptr_nonnull(child("db")->assigned->stop_after);
}
END_TEST

START_TEST(a_refusal_names_no_workload_of_a_foreign_application)
{
    run("db", "n1", "");
    g_autofree char *token = token_with("{'right':'deploy','scope':'application:other'}");
    message_autofree Brood__Command *stop =
        by_token(token, workload_request("{'kind':'stop','applications':['shop']}"));
    struct fault fault = {0};
    ck_assert(!access_command(state, stop, &fault));
    ck_assert_ptr_null(strstr(fault.detail, "'db'"));
}
END_TEST

START_TEST(a_start_waits_until_the_dependency_is_ready)
{
    deploy(stack(1, "", ""));
    DO(BOTH("stop"));
    end("app");
    end("db");
    DO(BOTH("start"));
    ck_assert_int_eq(child_waiting_for(child("app")), WAITING_FOR(SIBLING));
    bring_up("db");
    ck_assert_int_eq(child_waiting_for(child("app")), WAITING_FOR(PLACEMENT));
}
END_TEST

START_TEST(a_restart_keeps_rolling_dependents_down_while_their_dependency_is)
{
    deploy(stack(1, "", ",'count':2"));
    DO(BOTH("restart"));
    ck_assert_ptr_nonnull(child("db")->assigned->stop_after);
    end("app-0");
    end("app-1");
    EXPECT_WAIT("db", NULL);
    ck_assert_int_eq(child_waiting_for(child("app-0")), WAITING_FOR(SIBLING));
    Brood__Command *part = service_request("{'name':'app','kind':'restart'}");
    MESSAGE_SET(part, protects_releases, true);
    REFUSED(part, CONFLICT);
    bring_up("db");
    bring_up("app-0");
    bring_up("app-1");
    pass("db");
    ck_assert(child_serves(child("app-0")) && child_serves(child("app-1")));
}
END_TEST

Suite *suite_stop_plan(void)
{
    Suite *suite = suite_create("stop_plan");
    TCase *tests = tcase_create("order");
    tcase_add_checked_fixture(tests, open_cluster, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, a_stop_waits_until_its_dependent_has_exited_or_cannot, 0, 3);
    tcase_add_test(tests, a_stop_does_not_wait_for_running_dependents_or_later_stops);
    tcase_add_test(tests, a_cycle_is_broken_in_one_place);
    tcase_add_loop_test(
        tests, a_release_suspends_a_dependent_until_its_dependency_has_passed_or_failed, 0, 3);
    tcase_add_loop_test(tests, a_release_suspends_dependents_unless_the_dependency_stays_available,
                        0, 2 * G_N_ELEMENTS(available));
    tcase_add_test(tests, suspended_replicas_get_a_new_spec_one_at_a_time);
    tcase_add_test(tests, a_dependency_is_not_taken_down_alone);
    tcase_add_test(tests, a_refusal_names_no_workload_of_a_foreign_application);
    tcase_add_test(tests, a_start_waits_until_the_dependency_is_ready);
    tcase_add_test(tests, a_restart_keeps_rolling_dependents_down_while_their_dependency_is);
    suite_add_tcase(suite, tests);
    return suite;
}
