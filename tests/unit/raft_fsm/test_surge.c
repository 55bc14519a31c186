/* start_first outside of rollouts. Most tests run with a replica (even _i) and a single child. */
#include "lib/base/message.h"
#include "raft_fsm/child/moves.h"
#include "raft_fsm/store/planned_stop.h"
#include "tests/unit/raft_fsm/service_rig.h"
#include <string.h>

#define APART ",'groups':['g'],'placement':{'apart_from':['group:g']}"
#define MOVE_TO(node) child_request(web, BROOD__CHILD_REQUEST__KIND__MOVE, node)

static const char *const nodes[] = {"n1", "n2", "n3"};
static const char *web, *surge, *count;

static const struct child_record *child(const char *name)
{
    ck_assert_msg(state_child(state, name) != NULL, "there is no %s", name);
    return state_child(state, name);
}

static Brood__Command *web_release(int number, const char *fields)
{
    return apply_manifest(
        "{'update':{'stable_ms':0,'start_first':true},'children':[{'name':'web',%s"
        "'command':['%d']%s}]}",
        count, number, fields);
}

static void end(const char *name)
{
    ck_assert(child(name)->want_down);
    DO(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

static void run_on(const char *name, const char *node)
{
    DO(assign(state, name, node));
    ck_assert_pstr_eq(child(name)->node, node);
    DO(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

static void deploy_web(int variant, const char *fields)
{
    bool is_single = variant % 2 == 1;
    web = is_single ? "web" : "web-0";
    surge = is_single ? "web.next" : "web-0.next";
    count = is_single ? "" : "'count':1,";
    state = state_new();
    for (size_t i = 0; i < G_N_ELEMENTS(nodes); i++)
        DO(register_node(nodes[i], nodes[i], "boot"));
    DO(web_release(1, fields));
    run_on(web, "n1");
}

/* The agent of that child announces its shutdown. */
static Brood__Command *shutdown_report(const char *name, bool can_wait)
{
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__RUNNING, false);
    Brood__AgentReport *content = command->report->report;
    message_free(content->children[0]);
    content->n_children = 0;
    MESSAGE_SET(content, shutting_down, true);
    MESSAGE_SET(content, can_await_surge, can_wait);
    return command;
}

START_TEST(a_surge_replica_serves_from_before_a_planned_stop_until_the_child_is_back)
{
    deploy_web(_i, "");
    switch (_i / 2) {
    case 0: DO(NODE("n1", DRAIN)); break;
    case 1: DO(MOVE_TO("n3")); break;
    case 2: DO(CHILD(web, RESTART)); break;
    default: DO(web_release(1, ",'placement':{'require':['node != n1']}"));
    }
    ck_assert(child_serves(child(web)));
    run_on(surge, "n2");
    end(web);
    ck_assert(child_serves(child(surge)));
    run_on(web, "n3");
    end(surge);
    ck_assert_ptr_null(state_child(state, surge));
}
END_TEST

START_TEST(a_shutdown_waits_until_the_surge_replica_is_ready_or_cannot_help)
{
    deploy_web(_i, "");
    run_child(state, "db", "n1");
    DO(shutdown_report(web, true));
    DO(assign(state, surge, "n2"));
    DO(shutdown_report(web, true));
    ck_assert(child_serves(child(web)) && child_serves(child("db")));
    bool agent_can_wait = true;
    switch (_i / 2) {
    case 0: bring_up(surge); break;
    case 1: crash(surge); break;
    case 2: DO(shutdown_report(surge, true)); break;
    default: agent_can_wait = false;
    }
    DO(shutdown_report(web, agent_can_wait));
    ck_assert(!child_serves(child(web)) && !child_serves(child("db")));
}
END_TEST

START_TEST(a_cancelled_drain_or_a_stop_removes_the_surge_replica)
{
    deploy_web(_i, "");
    DO(NODE("n1", DRAIN));
    DO(assign(state, surge, "n2"));
    DO(_i < 2 ? NODE("n1", UNCORDON) : CHILD(web, STOP));
    end(surge);
    ck_assert_ptr_null(state_child(state, surge));
    ck_assert(child_serves(child(web)) == (_i < 2));
}
END_TEST

START_TEST(a_second_drain_leaves_the_surge_replica_until_the_child_is_back)
{
    deploy_web(_i, "");
    DO(NODE("n1", DRAIN));
    run_on(surge, "n2");
    DO(NODE("n2", DRAIN));
    end(web);
    ck_assert(child_serves(child(surge)));
    run_on(web, "n3");
    ck_assert(child(surge)->removing);
}
END_TEST

START_TEST(a_failing_surge_replica_holds_a_drain_until_a_deadline_or_a_release)
{
    deploy_web(_i, "");
    DO(NODE("n1", DRAIN));
    DO(assign(state, surge, "n2"));
    crash(surge);
    ck_assert(child_serves(child(web)));
    if (_i < 2) {
        Brood__Command *drain = NODE("n1", DRAIN);
        MESSAGE_SET(drain->node_change, deadline_ms, 0);
        DO(drain);
    } else {
        DO(web_release(2, ""));
        end(surge);
        ck_assert(child_serves(child(web)));
        run_on(surge, "n2");
    }
    end(web);
    run_on(web, "n3");
    EXPECT(_i < 2 ? "succeeded: 1/done" : "succeeded: 2/done");
    ck_assert(child(surge)->removing);
}
END_TEST

START_TEST(a_failing_surge_replica_cancels_a_restart)
{
    deploy_web(_i, "");
    DO(CHILD(web, RESTART));
    DO(assign(state, surge, "n2"));
    crash(surge);
    end(surge);
    ck_assert(child_serves(child(web)) && !child_restart_waits(child(web)));
    ck_assert_ptr_nonnull(strstr(child(web)->assigned->restart_cancelled_reason, surge));
}
END_TEST

START_TEST(the_only_replica_waits_until_there_is_room_for_both)
{
    deploy_web(_i, APART);
    DO(NODE("n3", DRAIN));
    Brood__DrainRequest request = BROOD__DRAIN_REQUEST__INIT;
    message_autofree Brood__DrainPlan *plan = drain_plan(state, state_node(state, "n1"), &request);
    ck_assert(plan->blocked);
    DO(NODE("n1", DRAIN));
    ck_assert_ptr_nonnull(strstr(child(web)->reason, "no room for both"));
    REFUSED(CHILD(web, RESTART), CONFLICT);
    DO(NODE("n3", UNCORDON));
    run_on(surge, "n3");
    end(web);
    run_on(web, "n2");
}
END_TEST

START_TEST(without_room_a_replica_moves_under_the_budget_if_another_serves)
{
    deploy_web(0, APART);
    DO(WEB("'scale','count':2"));
    run_on("web-1", "n2");
    DO(NODE("n1", DRAIN));
    end(web);
    ck_assert_ptr_null(state_child(state, surge));
}
END_TEST

START_TEST(the_budget_limits_the_number_of_surge_replicas)
{
    deploy_web(0, "");
    DO(WEB("'scale','count':2"));
    run_on("web-1", "n1");
    DO(NODE("n1", DRAIN));
    run_on(surge, "n2");
    end(web);
    ck_assert_ptr_null(state_child(state, "web-1.next"));
    run_on(web, "n2");
    run_on("web-1.next", "n3");
    end("web-1");
}
END_TEST

/* ---- random sequences */

/* Does the next thing that the leader or the agent would. */
static void advance(const char *name, int first_node)
{
    const struct child_record *record = state_child(state, name);
    if (record == NULL || child_serves(record)) return;
    if (record->node != NULL) {
        if (record->want_down) end(name);
        else DO(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
        return;
    }
    for (int i = 0; i < 3; i++) {
        DO(assign(state, name, nodes[(first_node + i) % 3]));
        if (child(name)->node != NULL) return;
    }
}

/* Requests may be refused. */
static void take_random_step(GRand *random, const char *fields)
{
    int index = g_rand_int_range(random, 0, 3);
    const char *node = nodes[index];
    switch (g_rand_int_range(random, 0, 14)) {
    case 0:
    case 1: DO(NODE(node, DRAIN)); break;
    case 2:
    case 3: DO(NODE(node, UNCORDON)); break;
    case 4: ask(MOVE_TO(node)); break;
    case 5: ask(CHILD(web, RESTART)); break;
    case 6: ask(web_release(index, fields)); break;
    case 7:
        if (child_serves(child(web)) && g_strcmp0(child(web)->node, node) != 0) {
            DO(NODE(node, LOST));
            DO(register_node(node, node, "boot"));
        }
        break;
    default: advance(g_rand_boolean(random) ? web : surge, index);
    }
}

START_TEST(random_planned_stops_always_leave_a_ready_process_and_finally_no_surge_replica)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    const char *fields = _i % 4 < 2 ? "" : APART;
    deploy_web(_i, fields);
    for (int step = 0; step < 100; step++) {
        take_random_step(random, fields);
        ck_assert_msg(child_serves(child(web)) || child_serves(state_child(state, surge)),
                      "nothing serves after step %d: %s", step, child(web)->reason);
    }
    for (int i = 0; i < 3; i++)
        DO(NODE(nodes[i], UNCORDON));
    ask(rollout_request(current, REQUEST(RESUME))); /* lost nodes may have paused it */
    for (int round = 0; round < 20; round++) {
        advance(web, 0);
        advance(surge, 0);
    }
    ck_assert_msg(child_waiting_for(child(web)) == WAITING_FOR(NOTHING), "%s", child(web)->reason);
    ck_assert(!state_rollout(state, current)->head->automatic);
    ck_assert_ptr_null(state_child(state, surge));
}
END_TEST

START_TEST(scaling_during_a_rollout_keeps_the_surge_replica_of_a_restart)
{
    deploy_web(0, "");
    count = "'count':3,";
    DO(web_release(1, ""));
    run_on("web-1", "n1");
    DO(CHILD("web-1", RESTART));
    ck_assert(child("web-1.next")->rare->surge);
    DO(assign(state, "web-1.next", "n2"));
    DO(WEB("'scale','count':4"));
    ck_assert(!child("web-1.next")->want_down);
}
END_TEST

START_TEST(a_surplus_replica_stays_while_only_it_and_its_surge_replica_serve)
{
    deploy_web(0, "");
    DO(WEB("'scale','count':2"));
    run_on("web-1", "n2");
    DO(NODE("n2", DRAIN));
    DO(assign(state, "web-1.next", "n3"));
    crash(web);
    bring_up("web-1.next");
    ck_assert(child_serves(child("web-1")) && child_serves(child("web-1.next")));
    DO(WEB("'scale','count':1"));
    ck_assert(child_serves(child("web-1")) || child_serves(child("web-1.next")));
}
END_TEST

START_TEST(cancelling_a_drain_does_not_touch_a_child_that_is_already_stopping)
{
    deploy_web(0, "");
    run_child(state, "db", "n1");
    DO(NODE("n1", DRAIN));
    ck_assert(child("db")->want_down);
    uint64_t modify_index = child("db")->modify_index;
    DO(NODE("n1", UNCORDON));
    ck_assert_uint_eq(child("db")->modify_index, modify_index);
}
END_TEST

Suite *suite_surge(void)
{
    Suite *suite = suite_create("surge");
    TCase *tests = tcase_create("surge");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, NULL, tear_down);
    tcase_add_loop_test(
        tests, a_surge_replica_serves_from_before_a_planned_stop_until_the_child_is_back, 0, 8);
    tcase_add_loop_test(tests, a_shutdown_waits_until_the_surge_replica_is_ready_or_cannot_help, 0,
                        8);
    tcase_add_loop_test(tests, a_cancelled_drain_or_a_stop_removes_the_surge_replica, 0, 4);
    tcase_add_loop_test(tests, a_second_drain_leaves_the_surge_replica_until_the_child_is_back, 0,
                        2);
    tcase_add_loop_test(tests, a_failing_surge_replica_holds_a_drain_until_a_deadline_or_a_release,
                        0, 4);
    tcase_add_loop_test(tests, a_failing_surge_replica_cancels_a_restart, 0, 2);
    tcase_add_loop_test(tests, the_only_replica_waits_until_there_is_room_for_both, 0, 2);
    tcase_add_test(tests, without_room_a_replica_moves_under_the_budget_if_another_serves);
    tcase_add_test(tests, the_budget_limits_the_number_of_surge_replicas);
    tcase_add_loop_test(
        tests, random_planned_stops_always_leave_a_ready_process_and_finally_no_surge_replica, 0,
        8);
    tcase_add_test(tests, scaling_during_a_rollout_keeps_the_surge_replica_of_a_restart);
    tcase_add_test(tests, a_surplus_replica_stays_while_only_it_and_its_surge_replica_serve);
    tcase_add_test(tests, cancelling_a_drain_does_not_touch_a_child_that_is_already_stopping);
    suite_add_tcase(suite, tests);
    return suite;
}
