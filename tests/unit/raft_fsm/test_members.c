/* Services that are bound to their data. Most tests run with a count (even _i) and per node. */
#include "lib/base/message.h"
#include "raft_fsm/child/moves.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define DB(request) service_request("{'name':'db','kind':" request "}")

static const char *const nodes[] = {"n1", "n2", "n3"};
static const char *const names[2][3] = {{"db-0", "db-1", "db-2"}, {"db-n1", "db-n2", "db-n3"}};
static const char *const *db;

static Brood__Command *db_release(int number, const char *update)
{
    return apply_manifest("{'update':{%s},'children':[{'name':'db','count':%s,'command':['%d'],"
                          "'files':'local'}]}",
                          update, db == names[0] ? "3" : "'per_node'", number);
}

static const struct child_record *member(int i)
{
    ck_assert_ptr_nonnull(state_child(state, db[i]));
    return state_child(state, db[i]);
}

static void end(const char *name)
{
    DO(report(state, name, BROOD__CHILD_STATE__STOPPED, true));
}

static void start(int i)
{
    if (member(i)->want_down) end(db[i]);
    DO(assign(state, db[i], nodes[i]));
    Brood__Command *runs = report(state, db[i], BROOD__CHILD_STATE__RUNNING, false);
    MESSAGE_SET(runs->report->report->children[0], started_at, 1);
    DO(runs);
    DO(rollout_timeout(current, state_index(state), 0));
}

/* Releases 1 and 2 have run well, with a member on each node. */
static void deploy_db(int variant)
{
    db = names[variant % 2];
    state = state_new();
    for (int i = 0; i < 3; i++)
        DO(register_node(nodes[i], nodes[i], "boot"));
    for (int number = 1; number <= 2; number++) {
        DO(db_release(number, ""));
        start(0), start(1), start(2);
    }
    EXPECT("succeeded: 2/done 2/done 2/done");
}

enum loss { HELD, DEAD, DRAINED, STOPPED, LOSSES };

static void lose_first(enum loss how)
{
    if (how == STOPPED) DO(CHILD(db[0], STOP));
    else DO(how == DRAINED ? NODE("n1", DRAIN) : NODE("n1", LOST));
    if (how == DEAD) DO(NODE("n1", CONFIRM_DEAD));
    else if (how != HELD) end(db[0]);
    if (how == DEAD || how == DRAINED) DO(assign(state, db[0], NULL));
}

#define ck_others_serve() ck_assert(child_serves(member(1)) && child_serves(member(2)))

START_TEST(no_operation_stops_a_second_member_unless_it_is_forced)
{
    deploy_db(_i);
    lose_first((enum loss)(_i / 2));
    REFUSED(CHILD(db[1], STOP), CONFLICT);
    REFUSED(CHILD(db[1], RESTART), CONFLICT);
    Brood__DrainRequest request = BROOD__DRAIN_REQUEST__INIT;
    MESSAGE_SET(&request, deadline_ms, 0);
    message_autofree Brood__DrainPlan *plan = drain_plan(state, state_node(state, "n2"), &request);
    ck_assert(plan->blocked);
    DO(NODE("n2", DRAIN));
    ck_assert_pstr_eq(member(1)->assigned->move_waits_for, db[0]);
    DO(NODE("n2", UNCORDON));
    DO(DB("'restart'"));
    DO(rollback_request("db", 0));
    DO(db_release(3, ""));
    ck_others_serve();
    Brood__Command *forced = db_release(3, "");
    MESSAGE_SET(forced->apply_manifest, force, true);
    DO(forced);
    ck_assert(member(1)->want_down && member(2)->want_down);
    ck_assert_uint_eq(state_service(state, "db")->wanted->rule->update->max_parallel, 1);
}
END_TEST

START_TEST(a_member_that_is_cut_off_can_be_stopped_only_if_no_other_is_missing)
{
    deploy_db(_i);
    lose_first(HELD);
    DO(CHILD(db[0], STOP));
    DO(NODE("n2", LOST));
    ck_assert_int_eq(member(1)->state, BROOD__CHILD_STATE__UNKNOWN);
    REFUSED(CHILD(db[1], STOP), CONFLICT);
    REFUSED(CHILD(db[1], RESTART), CONFLICT);
    DO(CHILD(db[0], STOP)); /* a repetition stops nothing */
    Brood__Command *forced = CHILD(db[1], STOP);
    MESSAGE_SET(forced->child_request, force, true);
    DO(forced);
}
END_TEST

START_TEST(a_lower_count_waits_for_a_missing_member_but_a_stop_of_the_service_does_not)
{
    deploy_db(0);
    lose_first((enum loss)_i);
    DO(DB("'scale','count':2"));
    ck_others_serve();
    DO(DB("'stop'"));
    ck_assert(member(1)->want_down && member(2)->want_down);
}
END_TEST

START_TEST(a_member_waits_past_the_deadline_of_a_drain_and_then_stops_gracefully)
{
    deploy_db(_i);
    lose_first(DRAINED);
    Brood__Command *drain = NODE("n2", DRAIN);
    MESSAGE_SET(drain->node_change, deadline_ms, 0);
    DO(drain);
    ck_others_serve();
    DO(NODE("n1", UNCORDON));
    start(0);
    ck_assert(member(1)->want_down);
    ck_assert_int_eq(member(1)->assigned->stop_within_ms, -1);
    DO(forced_drain("n3"));
    ck_assert(member(2)->want_down);
}
END_TEST

START_TEST(a_release_that_drops_the_binding_still_misses_a_member)
{
    deploy_db(0);
    lose_first(_i == 0 ? HELD : STOPPED);
    DO(apply_manifest("{'children':[{'name':'db','count':3,'command':['3']}]}"));
    ck_others_serve();
}
END_TEST

START_TEST(a_rebind_and_a_new_secret_wait_for_a_missing_member)
{
    deploy_db(0);
    lose_first((enum loss)_i);
    Brood__Command *move = child_request(db[1], BROOD__CHILD_REQUEST__KIND__MOVE, "n3");
    MESSAGE_SET(move->child_request, rebind, true);
    DO(move);
    DO(DB("'secrets','spec':{'name':'db','secrets':{'A':'b'}}"));
    ck_assert_uint_eq(state_service(state, "db")->wanted->release, 3);
    ck_others_serve();
}
END_TEST

START_TEST(a_release_does_not_continue_past_a_failed_member)
{
    deploy_db(_i);
    DO(db_release(3, "'on_failure':'continue'"));
    end(db[0]);
    DO(assign(state, db[0], "n1"));
    crash(db[0]);
    EXPECT("running: 3/failed 2/waiting 2/waiting");
}
END_TEST

START_TEST(members_that_are_down_get_a_fix_together)
{
    deploy_db(_i);
    crash(db[1]), crash(db[2]);
    DO(db_release(3, _i < 2 ? "" : "'canary':1"));
    EXPECT("running: 2/waiting 3/starting 3/starting");
    crash(db[0]); /* perhaps because of the release */
    EXPECT("running: 2/waiting 3/starting 3/starting");
}
END_TEST

START_TEST(members_that_are_cut_off_together_keep_their_spec)
{
    deploy_db(_i);
    DO(NODE("n1", LOST));
    DO(NODE("n2", LOST));
    DO(db_release(3, ""));
    EXPECT("running: 2/waiting 2/waiting 2/waiting");
}
END_TEST

START_TEST(a_drain_stops_a_per_node_member_after_its_clients_and_before_other_per_node_replicas)
{
    deploy_db(1);
    deploy(apply_manifest("{'children':[{'name':'dns','count':'per_node','command':['1']}]}"));
    deploy(apply_manifest(
        "{'children':[{'name':'app','count':'per_node','command':['1'],'stop_before':['db']}]}"));
    run_child(state, "client", "n1");
    DO(NODE("n1", DRAIN));
    ck_assert(child_serves(member(0)) && child_serves(state_child(state, "app-n1")));
    end("client");
    ck_assert(state_child(state, "app-n1")->removing);
    end("app-n1");
    ck_assert_ptr_null(state_child(state, "app-n1"));
    ck_assert(member(0)->want_down && child_serves(state_child(state, "dns-n1")));
    end(db[0]);
    ck_assert(state_child(state, "dns-n1")->removing);
    DO(assign(state, db[0], "n1"));
    ck_assert_ptr_null(member(0)->node);
    ck_assert_uint_eq(state_service_counts(state, state_service(state, "db")).count, 3);
}
END_TEST

START_TEST(a_per_node_member_ends_with_the_removal_of_its_node_or_binding)
{
    deploy_db(1);
    lose_first(DEAD);
    Brood__Command *command =
        _i == 0 ? NODE("n1", REMOVE_NODE)
                : apply_manifest("{'children':[{'name':'db','count':'per_node','command':['3']}]}");
    if (_i == 0) MESSAGE_SET(command->node_change, abandon_data, true);
    DO(command);
    ck_assert_ptr_null(state_child(state, db[0]));
    if (_i == 0) DO(DB("'restart'"));
    ck_assert(member(1)->want_down);
}
END_TEST

static void set_zone(const char *node, const char *zone)
{
    Brood__Command *command = NODE(node, PATCH);
    command->node_change->patch = message_new(&brood__node_patch__descriptor);
    Brood__StringEntry *label = message_new(&brood__string_entry__descriptor);
    label->key = g_strdup("zone");
    label->value = g_strdup(zone);
    MESSAGE_APPEND(command->node_change->patch, labels, label);
    DO(command);
}

START_TEST(a_member_whose_node_lost_a_label_is_removed_as_soon_as_the_budget_allows)
{
    deploy_db(1);
    for (int i = 0; i < 3; i++)
        set_zone(nodes[i], "a");
    deploy(
        apply_manifest("{'update':{},'children':[{'name':'db','count':'per_node','command':['2'],"
                       "'files':'local','placement':{'require':['zone == a']}}]}"));
    crash(db[0]);
    set_zone("n2", "b");
    ck_others_serve();
    if (_i == 2) set_zone("n2", "a");
    if (_i == 1) crash(db[1]); /* it no longer serves, so nothing is lost */
    else DO(report(state, db[0], BROOD__CHILD_STATE__RUNNING, false));
    ck_assert_int_eq(member(1)->removing, _i != 2);
    ck_assert(child_serves(member(2)));
}
END_TEST

START_TEST(a_drain_plan_counts_its_own_stops_against_the_budget)
{
    db = names[0];
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    DO(db_release(1, ""));
    for (int i = 0; i < 3; i++) {
        DO(assign(state, db[i], "n1"));
        Brood__Command *runs = report(state, db[i], BROOD__CHILD_STATE__RUNNING, false);
        MESSAGE_SET(runs->report->report->children[0], started_at, 1);
        DO(runs);
    }
    settle();

    Brood__DrainRequest request = BROOD__DRAIN_REQUEST__INIT;
    message_autofree Brood__DrainPlan *plan = drain_plan(state, state_node(state, "n1"), &request);
    ck_assert_int_eq(plan->steps[0]->action, BROOD__DRAIN_STEP__ACTION__STOP);
    ck_assert_pstr_eq(plan->steps[1]->waits_for, plan->steps[0]->name);
    ck_assert(plan->blocked);
}
END_TEST

Suite *suite_members(void)
{
    Suite *suite = suite_create("members");
    TCase *tests = tcase_create("members");
    tcase_add_checked_fixture(tests, NULL, tear_down);
    tcase_add_loop_test(tests, no_operation_stops_a_second_member_unless_it_is_forced, 0,
                        2 * LOSSES);
    tcase_add_loop_test(tests,
                        a_lower_count_waits_for_a_missing_member_but_a_stop_of_the_service_does_not,
                        0, LOSSES);
    tcase_add_loop_test(
        tests, a_member_waits_past_the_deadline_of_a_drain_and_then_stops_gracefully, 0, 2);
    tcase_add_loop_test(tests, a_release_that_drops_the_binding_still_misses_a_member, 0, 2);
    tcase_add_loop_test(tests, a_rebind_and_a_new_secret_wait_for_a_missing_member, 0, LOSSES);
    tcase_add_loop_test(tests, a_release_does_not_continue_past_a_failed_member, 0, 2);
    tcase_add_loop_test(tests, members_that_are_down_get_a_fix_together, 0, 4);
    tcase_add_loop_test(tests, members_that_are_cut_off_together_keep_their_spec, 0, 2);
    tcase_add_test(
        tests,
        a_drain_stops_a_per_node_member_after_its_clients_and_before_other_per_node_replicas);
    tcase_add_loop_test(tests, a_per_node_member_ends_with_the_removal_of_its_node_or_binding, 0,
                        2);
    tcase_add_loop_test(tests, a_member_that_is_cut_off_can_be_stopped_only_if_no_other_is_missing,
                        0, 2);
    tcase_add_loop_test(
        tests, a_member_whose_node_lost_a_label_is_removed_as_soon_as_the_budget_allows, 0, 3);
    tcase_add_test(tests, a_drain_plan_counts_its_own_stops_against_the_budget);
    suite_add_tcase(suite, tests);
    return suite;
}
