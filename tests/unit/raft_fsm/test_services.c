/* Services: replicas, scaling, restarts, canaries and the budget. */
#include "lib/base/message.h"
#include "tests/unit/raft_fsm/service_rig.h"

static uint64_t plan_id_of(Brood__Command *command)
{
    struct apply_result result;
    state_try(state, command, &result);
    uint64_t id = result.plan_id;
    apply_result_clear(&result);
    message_free(command);
    return id;
}

START_TEST(replicas_share_the_template_and_are_not_written_on_their_own)
{
    const struct workload *web = state_service(state, "web");
    ck_assert_ptr_eq(state_child(state, "web-2")->spec, web->wanted->spec);
    ck_assert(web->wanted->release == 1 && web->ran_well);
    REFUSED(put_child("web-1", "9"), CONFLICT);
    REFUSED(CHILD("web-1", REMOVE), CONFLICT);
    REFUSED(put_child("web", "9"), EXISTS);
    REFUSED(put_name("web", "10.0.0.1", 5000), EXISTS);
    REFUSED(apply_manifest("{'application':'shop','children':[{'name':'web-1','command':['9']}]}"),
            CONFLICT);
}
END_TEST

START_TEST(a_replica_without_a_node_does_not_hold_the_others_back)
{
    deploy(release(2, ""));
    DO(CHILD("web-2", RESTART));
    DO(report(state, "web-2", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-2", NULL));
    DO(_i == 0 ? rollback_request("web", 0) : release(1, ""));
    DO(assign(state, "web-2", NULL));
    /* It takes the place of the first, which has none then. */
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-0", NULL));
    ck_assert(!state_child(state, "web-1")->want_down);
    pass("web-2"), pass("web-1");
    EXPECT("failed: 1/failed 1/done 1/done");
    ck_assert(state_service(state, "web")->ran_well);
}
END_TEST

START_TEST(a_release_that_fits_no_node_takes_only_one_replica)
{
    DO(release(2, ""));
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-0", NULL));
    EXPECT("running: 2/starting 1/waiting 1/waiting");
}
END_TEST

START_TEST(a_lower_count_removes_the_highest_replicas_without_prune)
{
    deploy(apply_manifest(
        "{'application':'shop','children':[{'name':'web','count':1,'command':['1']}]}"));
    expect_children("web-0=1");
    ck_assert_uint_eq(state_service(state, "web")->wanted->release, 1);
}
END_TEST

START_TEST(a_lower_count_keeps_a_replica_that_serves_in_the_place_of_a_broken_one)
{
    crash("web-0");
    DO(WEB("'scale','count':1"));
    crash("web-0");
    expect_children("web-0=1 web-1=1");
    DO(rollout_timeout(current, 0, state_index(state)));
    DO(rollout_timeout(current, 0, state_index(state)));
    ck_assert(g_str_has_prefix(picture(), "failed") && is_mixed());
    DO(WEB("'scale','count':1,'pace':{'max_parallel':0}"));
    expect_children("web-0=1");
}
END_TEST

START_TEST(scaling_does_not_resume_an_aborted_rollout)
{
    DO(release(2, ""));
    pass("web-0"), bring_up("web-1");
    DO(rollout_request(current, REQUEST(ABORT)));
    REFUSED(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"), CONFLICT);
    deploy(WEB("'scale','count':4"));
    expect_children("web-0=2 web-1=2 web-2=1 web-3=1");
    ck_assert(!state_service(state, "web")->ran_well);
}
END_TEST

static void report_reload(const char *name, bool is_reopened, const char *trouble)
{
    const struct child_record *child = state_child(state, name);
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->incarnation = child->incarnation;
    MESSAGE_SET(status, reloaded_index, child->assigned->reload_index);
    MESSAGE_SET(status, reloading, is_reopened);
    status->reload_error = g_strdup(trouble);
    DO(command);
}

START_TEST(a_reload_waits_for_each_result_and_stops_at_a_failure)
{
    deploy(apply_manifest("{'application':'shop','children':[{'name':'web','count':2,"
                          "'command':['1'],'reload':{'signal':'SIGHUP'}}]}"));
    DO(WEB("'reload'"));
    EXPECT("running: 1/starting 1/waiting");
    ck_assert(child_serves(state_child(state, "web-0")));
    report_reload("web-0", false, NULL);
    EXPECT("running: 1/watching 1/waiting");
    report_reload("web-0", true, NULL);
    EXPECT("running: 1/starting 1/waiting");
    report_reload("web-0", false, "broken");
    EXPECT("failed: 1/failed 1/skipped");
    ck_assert_uint_eq(state_child(state, "web-1")->assigned->reload_index, 0);
}
END_TEST

START_TEST(a_restart_goes_one_at_a_time_and_stops_at_a_failure)
{
    deploy(apply_manifest(
        "{'application':'shop','children':[{'name':'web','count':3,'command':['1']}]}"));
    DO(WEB("'restart'"));
    EXPECT("running: 1/starting 1/waiting 1/waiting");
    ck_assert(state_child(state, "web-0")->want_down);
    pass("web-0"), bring_up("web-1"), crash("web-1");
    EXPECT("failed: 1/done 1/failed 1/skipped");
    ck_assert_uint_eq(state_service(state, "web")->wanted->release, 1);
}
END_TEST

START_TEST(a_restart_waits_for_a_replica_that_has_gone_down_since_its_turn)
{
    DO(WEB("'restart'"));
    pass("web-0");
    DO(CHILD("web-0", RESTART));
    pass("web-1");
    EXPECT("running: 1/done 1/done 1/waiting");
    bring_up("web-0");
    EXPECT("running: 1/done 1/done 1/starting");
}
END_TEST

START_TEST(canaries_wait_for_promotion)
{
    DO(release(2, "'canary':1,'max_parallel':2"));
    REFUSED(rollout_request(current, REQUEST(PROMOTE)), CONFLICT);
    settle();
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    REFUSED(rollout_request(current, REQUEST(RESUME)), CONFLICT);
    if (_i == 0) DO(rollout_request(current, REQUEST(PROMOTE)));
    else if (_i == 1) DO(rollback_request("web", 0));
    else crash("web-0");
    settle();
    EXPECT(_i == 0 ? "succeeded: 2/done 2/done 2/done" : "rolled_back: 1/done 1/skipped 1/skipped");
}
END_TEST

START_TEST(inherited_surge_replicas_allow_no_more_canaries)
{
    DO(release(2, "'start_first':true,'max_parallel':2"));
    bring_up("web-0.next"), pass("web-1.next");
    EXPECT("running: 2/starting 2/starting 1/waiting");
    DO(release(3, "'start_first':true,'max_parallel':2,'canary':1"));
    settle();
    EXPECT("paused: 3/done 2/waiting 1/waiting");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_stopped_replica_is_no_canary_and_holds_nothing_up)
{
    DO(CHILD("web-0", STOP));
    DO(apply_manifest("{'application':'shop','update':{'canary':1},'children':["
                      "{'name':'web','count':3,'command':['2']},"
                      "{'name':'x','command':['x'],'after':{'web':'ready'}}]}"));
    settle();
    EXPECT("paused: 1/waiting 2/done 1/waiting -/waiting");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(a_dependency_on_a_stopped_service_is_rejected)
{
    DO(WEB("'stop'"));
    REFUSED(
        apply_manifest("{'application':'shop','children':[{'name':'web','count':3,'command':['1']},"
                       "{'name':'x','command':['x'],'after':{'web':'ready'}}]}"),
        CONFLICT);
    deploy(release(2, ""));
    ck_assert(!state_service(state, "web")->ran_well);
    deploy(WEB("'scale','count':4"));
    ck_assert_int_eq(state_child(state, "web-3")->state, BROOD__CHILD_STATE__STOPPED);
}
END_TEST

START_TEST(the_time_to_stop_does_not_count_against_the_deadline)
{
    deploy(web_with(1, "'count':3,'shutdown_ms':9000,'stop_delay_ms':1000"));
    DO(web_with(2, "'count':3,'shutdown_ms':500"));
    ck_assert_uint_eq(rollout_grace_ms(state, state_rollout(state, current)), 10000);
    uint64_t before = state_index(state);
    DO(report(state, "web-0", BROOD__CHILD_STATE__STOPPED, true));
    DO(rollout_timeout(current, 0, before));
    EXPECT("running: 2/starting 1/waiting 1/waiting");
}
END_TEST

START_TEST(children_with_the_names_of_replicas_are_adopted_only_by_a_manifest)
{
    DO(apply_manifest("{'application':'shop','children':[{'name':'web-3','command':['x']}]}"));
    settle();
    REFUSED(WEB("'scale','count':4"), EXISTS);
    deploy(web_with(1, "'count':4"));
    ck_assert_str_eq(state_child(state, "web-3")->spec->service, "web");
}
END_TEST

START_TEST(a_per_node_service_follows_its_nodes)
{
    deploy(apply_manifest("{'children':[{'name':'log','count':'per_node','command':['l']}]}"));
    DO(register_node("n2", "n2", "boot"));
    ck_assert_str_eq(state_child(state, "log-n2")->rare->pinned_node, "n2");
    DO(NODE("n2", LOST));
    ck_assert_ptr_null(state_child(state, "log-n2"));
    Brood__Command *drain = NODE("n1", DRAIN);
    MESSAGE_SET(drain->node_change, force, true);
    DO(drain);
    static const char *const replicas[] = {"web-0", "web-1", "web-2"};
    for (size_t i = 0; i < G_N_ELEMENTS(replicas); i++) {
        ck_assert(!state_child(state, "log-n1")->removing);
        DO(report(state, replicas[i], BROOD__CHILD_STATE__STOPPED, true));
    }
    ck_assert(state_child(state, "log-n1")->removing);
    DO(NODE("n1", UNCORDON));
    ck_assert(!state_child(state, "log-n1")->removing);
}
END_TEST

START_TEST(a_name_that_is_being_removed_can_be_created_again)
{
    uint64_t epoch = state_child(state, "web-0")->epoch;
    DO(WEB("'remove'"));
    DO(_i == 0 ? release(2, "") : put_child("web-0", "2"));
    const struct child_record *child = state_child(state, "web-0");
    ck_assert(!child->removing && child->want_down && child->epoch == epoch);
    bring_up("web-0");
    ck_assert(child_is_up(state_child(state, "web-0")));
}
END_TEST

START_TEST(a_plan_id_binds_the_content)
{
    Brood__Command *others[] = {release(3, ""),           release(2, "'max_parallel':0"),
                                web_with(2, "'count':1"), release(2, ""),
                                release(2, ""),           release(2, "")};
    MESSAGE_SET(others[3]->apply_manifest, force, true);
    MESSAGE_SET(others[4]->apply_manifest, stable_ms, 0);
    others[5]->apply_manifest->update = message_new(&brood__update_policy__descriptor);
    MESSAGE_SET(others[5]->apply_manifest->update, canary, 0);
    uint64_t reviewed = plan_id_of(release(2, ""));
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++) {
        MESSAGE_SET(others[i]->apply_manifest, if_plan, reviewed);
        REFUSED(others[i], PRECONDITION);
    }
    Brood__Command *same = release(2, "");
    MESSAGE_SET(same->apply_manifest, if_plan, reviewed);
    DO(same);
}
END_TEST

START_TEST(siblings_have_the_order_of_the_manifest_whenever_they_are_created)
{
    deploy(apply_manifest("{'application':'chain','strategy':'rest_for_one','children':["
                          "{'name':'a','command':['a']},"
                          "{'name':'b','count':1,'command':['b'],'after':{'a':'ready'}},"
                          "{'name':'c','command':['c']}]}"));
    DO(report_spent(state, "b-0"));
    ck_assert(state_child(state, "c")->want_down && !state_child(state, "a")->want_down);
}
END_TEST

START_TEST(a_policy_whose_defaults_are_written_out_is_no_change)
{
    deploy(web_with(1, "'count':2"));
    for (int max_parallel = 1; max_parallel <= 2; max_parallel++) {
        struct apply_result result = apply(
            state, apply_manifest("{'application':'shop','update':{'max_parallel':%d,'canary':0},"
                                  "'children':[{'name':'web','command':['1'],'count':2}]}",
                                  max_parallel));
        const Brood__PlanStep *step = result.plan->pdata[0];
        ck_assert_str_eq(step->action, max_parallel == 1 ? "none" : "update");
        apply_result_clear(&result);
    }
}
END_TEST

START_TEST(a_per_node_replica_is_not_created_for_a_node_that_was_lost_while_it_waited)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest(
        "{'children':[{'name':'db','command':['d']},"
        "{'name':'log','count':'per_node','after':{'db':'ready'},'command':['l']}]}"));
    DO(NODE("n2", LOST));
    pass("db");
    ck_assert_ptr_null(state_child(state, "log-n2"));
    pass("log-n1");
    EXPECT("succeeded: d/done l/done");
}
END_TEST

START_TEST(nodes_come_and_go_during_the_rollout_of_several_per_node_services)
{
    DO(register_node("n3", "n3", "boot"));
    for (int version = 1; version <= 2; version++) {
        settle();
        DO(apply_manifest(
            "{'update':{},'children':[{'name':'a','count':'per_node','command':['%d']},"
            "{'name':'b','command':['%d']},"
            "{'name':'c','count':'per_node','command':['%d']}]}",
            version, version, version));
    }
    EXPECT("running: 2/starting 1/waiting 1/waiting 1/waiting 1/waiting");
    DO(register_node("n2", "n2", "boot"));
    EXPECT("running: 2/starting 2/starting 1/waiting 1/waiting 1/waiting 2/starting 1/waiting");
    DO(NODE("n3", LOST));
    EXPECT("running: 2/starting 2/starting 1/waiting 1/waiting 2/starting");
    ck_assert_ptr_null(state_step(state, "c-n3"));
    settle();
    EXPECT("succeeded: 2/done 2/done 2/done 2/done 2/done");
}
END_TEST

START_TEST(an_entry_with_a_higher_max_parallel_overtakes_the_steps_that_wait_for_a_slot)
{
    for (int version = 1; version <= 2; version++) {
        settle();
        DO(apply_manifest("{'update':{},'children':[{'name':'a','count':3,'command':['%d']},"
                          "{'name':'b','count':3,'update':{'max_parallel':3},'command':['%d']}]}",
                          version, version));
    }
    EXPECT("running: 2/starting 1/waiting 1/waiting 2/starting 2/starting 1/waiting");
}
END_TEST

START_TEST(a_skipped_child_is_deployed_once_the_failed_replica_is_removed)
{
    DO(apply_manifest("{'update':{'max_failures':1},'children':["
                      "{'name':'db','count':2,'command':['d']},"
                      "{'name':'app','after':{'db':'ready'},'command':['a']}]}"));
    bring_up("db-1"), crash("db-1");
    EXPECT("running: d/starting d/failed -/skipped");
    deploy(service_request("{'name':'db','kind':'scale','count':1}"));
    ck_assert_ptr_nonnull(state_child(state, "app"));
}
END_TEST

START_TEST(a_skipped_surplus_replica_is_removed_together_with_the_failed_one)
{
    DO(web_with(2,
                "'count':2,'update':{'max_failures':1,'max_parallel':2,'on_failure':'continue'}"));
    bring_up("web-1"), crash("web-1");
    EXPECT("running: 2/starting 2/failed 1/skipped");
    DO(WEB("'scale','count':1"));
    settle();
    expect_children("web-0=2");
}
END_TEST

START_TEST(a_forced_scale_does_not_lift_the_budget_of_a_rollout)
{
    DO(release(2, ""));
    REFUSED(WEB("'scale','count':4,'pace':{'max_parallel':0}"), CONFLICT);
    DO(WEB("'scale','count':4,'pace':{}"));
    expect_children("web-0=2 web-1=1 web-2=1 web-3=2");
}
END_TEST

START_TEST(pruning_removes_both_a_service_and_the_child_of_its_name)
{
    DO(web_with(2, "'groups':[]"));
    DO(rollout_request(current, REQUEST(ABORT)));
    deploy(apply_manifest("{'application':'shop','prune':true,'children':"
                          "[{'name':'db','command':['d']}]}"));
    expect_children("db=d");
}
END_TEST

START_TEST(a_step_that_finishes_a_download_waits_for_the_name_of_its_surge_replica)
{
    DO(apply_manifest("{'application':'shop','update':{'start_first':true},'children':"
                      "[{'name':'web','count':3,'command':['2'],"
                      "'artifacts':[{'url':'http://files/app','sha256':'%064d'}]}]}",
                      0));
    pass("web-0.next");
    ck_assert_ptr_nonnull(state_child(state, "web-0")->prefetch);
    DO(rollout_request(current, REQUEST(ABORT)));
    bring_up("web-0.next");
    DO(put_child("web-0.next", "x"));
    DO(WEB("'scale','count':4"));
    EXPECT("running: 2/waiting 1/starting");
}
END_TEST

START_TEST(a_restart_does_not_use_an_aborted_revision_for_a_surge_replica)
{
    DO(release(2, "'start_first':true"));
    DO(rollout_request(current, REQUEST(ABORT)));
    DO(WEB("'restart'"));
    expect_children("web-0=1 web-0.next=1 web-1=1 web-2=1");
    ck_assert_uint_eq(state_child(state, "web-0.next")->release, 1);
}
END_TEST

START_TEST(a_replica_that_has_failed_does_not_let_a_surplus_one_go_when_it_is_up_for_a_moment)
{
    crash("web-0");
    DO(WEB("'scale','count':1"));
    crash("web-0");
    DO(report(state, "web-0", BROOD__CHILD_STATE__RUNNING, false));
    expect_children("web-0=1 web-1=1");
}
END_TEST

START_TEST(only_a_count_of_zero_removes_every_replica_that_serves)
{
    DO(CHILD("web-0", STOP));
    REFUSED(WEB("'scale','count':1"), CONFLICT);
    REFUSED(web_with(1, "'count':'per_node','placement':{'require':['zone == none']}"), CONFLICT);
    deploy(WEB("'scale','count':0"));
    REFUSED(rollout_request(current, REQUEST(ROLLBACK)), CONFLICT);
}
END_TEST

START_TEST(the_old_replicas_that_a_lower_count_removes_wait_for_the_promotion)
{
    DO(apply_manifest("{'application':'shop','update':{'canary':1},'children':["
                      "{'name':'web','count':1,'command':['2']}]}"));
    settle();
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    deploy(rollout_request(current, REQUEST(PROMOTE)));
}
END_TEST

START_TEST(stopping_a_service_during_its_first_rollout_does_not_remove_it)
{
    DO(apply_manifest("{'update':{},'children':[{'name':'new','count':1,'command':['1']}]}"));
    DO(service_request("{'name':'new','kind':'stop'}"));
    ck_assert(g_str_has_prefix(picture(), "aborted") && state_service(state, "new")->stopped);
}
END_TEST

Suite *suite_services(void)
{
    Suite *suite = suite_create("services");
    TCase *tests = tcase_create("services");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, replicas_share_the_template_and_are_not_written_on_their_own);
    tcase_add_loop_test(tests, a_replica_without_a_node_does_not_hold_the_others_back, 0, 2);
    tcase_add_test(tests, a_release_that_fits_no_node_takes_only_one_replica);
    tcase_add_test(tests, a_lower_count_removes_the_highest_replicas_without_prune);
    tcase_add_test(tests, a_lower_count_keeps_a_replica_that_serves_in_the_place_of_a_broken_one);
    tcase_add_test(tests, scaling_does_not_resume_an_aborted_rollout);
    tcase_add_test(tests, a_reload_waits_for_each_result_and_stops_at_a_failure);
    tcase_add_test(tests, a_restart_goes_one_at_a_time_and_stops_at_a_failure);
    tcase_add_test(tests, a_restart_waits_for_a_replica_that_has_gone_down_since_its_turn);
    tcase_add_loop_test(tests, canaries_wait_for_promotion, 0, 3);
    tcase_add_test(tests, inherited_surge_replicas_allow_no_more_canaries);
    tcase_add_test(tests, a_stopped_replica_is_no_canary_and_holds_nothing_up);
    tcase_add_test(tests, a_dependency_on_a_stopped_service_is_rejected);
    tcase_add_test(tests, the_time_to_stop_does_not_count_against_the_deadline);
    tcase_add_test(tests, children_with_the_names_of_replicas_are_adopted_only_by_a_manifest);
    tcase_add_test(tests, a_per_node_service_follows_its_nodes);
    tcase_add_loop_test(tests, a_name_that_is_being_removed_can_be_created_again, 0, 2);
    tcase_add_test(tests, a_plan_id_binds_the_content);
    tcase_add_test(tests, siblings_have_the_order_of_the_manifest_whenever_they_are_created);
    tcase_add_test(tests, a_policy_whose_defaults_are_written_out_is_no_change);
    tcase_add_test(tests,
                   a_per_node_replica_is_not_created_for_a_node_that_was_lost_while_it_waited);
    tcase_add_test(tests, nodes_come_and_go_during_the_rollout_of_several_per_node_services);
    tcase_add_test(tests,
                   an_entry_with_a_higher_max_parallel_overtakes_the_steps_that_wait_for_a_slot);
    tcase_add_test(tests, a_skipped_child_is_deployed_once_the_failed_replica_is_removed);
    tcase_add_test(tests, a_skipped_surplus_replica_is_removed_together_with_the_failed_one);
    tcase_add_test(tests, a_forced_scale_does_not_lift_the_budget_of_a_rollout);
    tcase_add_test(tests, pruning_removes_both_a_service_and_the_child_of_its_name);
    tcase_add_test(tests, a_step_that_finishes_a_download_waits_for_the_name_of_its_surge_replica);
    tcase_add_test(tests, a_restart_does_not_use_an_aborted_revision_for_a_surge_replica);
    tcase_add_test(
        tests, a_replica_that_has_failed_does_not_let_a_surplus_one_go_when_it_is_up_for_a_moment);
    tcase_add_test(tests, only_a_count_of_zero_removes_every_replica_that_serves);
    tcase_add_test(tests, the_old_replicas_that_a_lower_count_removes_wait_for_the_promotion);
    tcase_add_test(tests, stopping_a_service_during_its_first_rollout_does_not_remove_it);
    suite_add_tcase(suite, tests);
    return suite;
}
