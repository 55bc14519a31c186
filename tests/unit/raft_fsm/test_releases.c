/* Releases: several manifests and policies in one rollout, and their rollback. */
#include "lib/base/message.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/step_records.h"
#include "tests/unit/raft_fsm/service_rig.h"

/* "a" and "b" run these programs, in two supervisors whose settings follow the programs. */
static Brood__Command *pair(int a, int b, const char *update_of_b)
{
    return apply_manifest(
        "{'prune':true,'manifests':["
        "{'application':'x','max_restarts':1%d,'children':[{'name':'a','command':['%d']}]},"
        "{'application':'y','max_restarts':1%d,'update':{'stable_ms':9000},'children':"
        "[{'name':'b','count':1,'command':['%d'],'update':{%s}}]}]}",
        a, a, b, b, update_of_b);
}

START_TEST(every_kind_of_rollback_restores_specs_policies_and_supervisors)
{
    deploy(pair(1, 1, ""));
    DO(pair(2, _i < 4 ? 2 : 1, "'max_parallel':2"));
    uint64_t second = current;
    if (_i % 4 >= 2) settle();
    if (_i % 4 == 3) deploy(pair(3, 3, "'max_parallel':3"));
    if (_i % 4 == 0) bring_up("a"), crash("a");
    else DO(_i % 4 == 3 ? rollback_request("x", 1) : rollout_request(second, REQUEST(ROLLBACK)));
    settle();
    if (_i % 4 == 3) DO(rollback_request("y", 1));
    settle();
    struct apply_result again = apply(state, pair(1, 1, ""));
    ck_assert(again.fault.code == FAULT_NONE && !again.changed);
    apply_result_clear(&again);
}
END_TEST

START_TEST(a_rollback_is_refused_as_a_whole_if_another_application_has_adopted_an_entry)
{
    deploy(pair(1, 1, ""));
    deploy(pair(2, 2, ""));
    uint64_t second = current;
    deploy(apply_manifest(
        "{'application':'new','adopt':true,'children':[{'name':'a','command':['9']}]}"));
    REFUSED(rollout_request(second, REQUEST(ROLLBACK)), CONFLICT);
    expect_children("a=9 b-0=2 web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_rollback_of_a_supervisor_skips_a_release_that_changed_only_another)
{
    deploy(pair(1, 1, ""));
    deploy(pair(2, 1, ""));
    deploy(pair(2, 2, ""));
    deploy(rollback_request("x", 0));
    expect_children("a=1 b-0=2 web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_purge_keeps_the_failure_of_a_workload_with_a_similar_name)
{
    DO(apply_manifest("{'update':{'on_failure':'pause'},'children':"
                      "[{'name':'db','command':['1']},{'name':'db-proxy','command':['1']}]}"));
    uint64_t number = current;
    bring_up("db-proxy");
    DO(report(state, "db-proxy", BROOD__CHILD_STATE__FAILED, true));
    DO(service_request("{'name':'db','kind':'remove','purge':true}"));
    ck_assert_uint_eq(state_rollout(state, number)->head->n_failing, 1);
    DO(service_request("{'name':'db-proxy','kind':'remove','purge':true}"));
    ck_assert_uint_eq(state_rollout(state, number)->head->n_failing, 0);
}
END_TEST

START_TEST(an_unfinished_removal_is_not_undone_without_its_name_or_its_supervisor)
{
    DO(WEB("'remove'"));
    uint64_t removal = current;
    DO(_i == 0 ? put_name("web", "10.0.0.1", 60000) : delete_supervisor("shop"));
    ck_assert(rollout_is_active(state_rollout(state, removal)));
    enum fault_code code = _i == 0 ? FAULT_EXISTS : FAULT_CONFLICT;
    ck_assert_int_eq(ask(rollback_request("web", 0)), code);
    ck_assert_int_eq(ask(rollout_request(removal, REQUEST(ROLLBACK))), code);
}
END_TEST

START_TEST(an_unfinished_removal_can_be_undone_by_its_number)
{
    DO(WEB("'remove'"));
    deploy(rollout_request(current, REQUEST(ROLLBACK)));
    expect_children("web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(each_entry_follows_its_own_policy)
{
    deploy(pair(1, 1, ""));
    DO(pair(2, 2, "'max_parallel':0,'on_failure':'pause'"));
    bring_up("a"), bring_up("b-0");
    Brood__Command *timeout = rollout_timeout(current, state_index(state), 0);
    MESSAGE_SET(timeout->rollout_timeout, stable_ms, 2000);
    DO(timeout);
    EXPECT("running: 2/done 2/watching");
    crash("b-0");
    EXPECT("paused: 2/done 2/failed");
}
END_TEST

START_TEST(a_release_does_not_lock_an_entry_whose_spec_it_keeps)
{
    deploy(pair(1, 1, ""));
    DO(pair(2, 1, "'canary':1"));
    uint64_t second = current;
    DO(service_request("{'name':'b','kind':'restart'}"));
    ck_assert(rollout_is_active(state_rollout(state, second)));
    REFUSED(service_request("{'name':'a','kind':'restart'}"), CONFLICT);
}
END_TEST

START_TEST(a_failed_first_release_and_a_failed_fix_of_it_stay_in_place)
{
    for (int i = 1; i <= 2; i++) {
        DO(apply_manifest("{'children':[{'name':'new','command':['%d']}]}", i));
        bring_up("new");
        DO(report(state, "new", BROOD__CHILD_STATE__FAILED, true));
        EXPECT(i == 1 ? "failed: 1/failed" : "failed: 2/failed");
    }
}
END_TEST

static Brood__Command *release_with_job(void)
{
    return apply_manifest(
        "{'application':'shop','update':{'on_failure':'continue','max_failures':9},'children':["
        "{'name':'job','restart':'temporary','retries':3,'command':['j']},"
        "{'name':'web','count':3,'command':['2'],'after':{'job':'completed'}}]}");
}

START_TEST(a_withdrawn_release_begins_no_attempt_of_its_job)
{
    enum { UNPLACED, RUNNING, AWAITS_RETRY } phase = _i % 3;
    enum { ABORTED, REVERSED, RESTORED } end = _i / 3;
    DO(release_with_job());
    if (phase != UNPLACED) bring_up("job");
    if (phase == AWAITS_RETRY) DO(report(state, "job", BROOD__CHILD_STATE__FAILED, true));
    ck_assert_ptr_nonnull(child_current_run(state_child(state, "job")));
    DO(end == RESTORED
           ? rollback_request("shop", 1)
           : rollout_request(current, end == ABORTED ? REQUEST(ABORT) : REQUEST(ROLLBACK)));
    ck_assert(!state_child(state, "job")->want_down);
    if (phase == RUNNING) DO(report(state, "job", BROOD__CHILD_STATE__FAILED, true));
    ck_assert_ptr_null(child_current_run(state_child(state, "job")));
    ck_assert_int_eq(state_child(state, "job")->state, BROOD__CHILD_STATE__FAILED);
    DO(release_with_job());
    ck_assert_int_eq(state_child(state, "job")->state, BROOD__CHILD_STATE__PENDING);
}
END_TEST

START_TEST(the_rollback_of_an_ended_release_withdraws_its_running_job)
{
    deploy(apply_manifest("{'application':'shop','children':["
                          "{'name':'job','restart':'temporary','retries':3,'command':['j']},"
                          "{'name':'web','count':3,'command':['2']}]}"));
    ck_assert(!rollout_is_active(state_rollout(state, current)));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert(!state_child(state, "job")->want_down);
    DO(report(state, "job", BROOD__CHILD_STATE__FAILED, true));
    ck_assert_ptr_null(child_current_run(state_child(state, "job")));
}
END_TEST

START_TEST(a_job_that_misses_the_deadline_is_stopped_and_not_retried)
{
    enum { UNPLACED, RUNNING, AWAITS_RETRY } phase = _i;
    DO(release_with_job());
    if (phase != UNPLACED) bring_up("job");
    if (phase == AWAITS_RETRY) DO(report(state, "job", BROOD__CHILD_STATE__FAILED, true));
    DO(rollout_timeout(current, 0, state_index(state)));
    if (phase == RUNNING) {
        ck_assert(state_child(state, "job")->want_down);
        DO(report(state, "job", BROOD__CHILD_STATE__STOPPED, true));
    }
    ck_assert_ptr_null(child_current_run(state_child(state, "job")));
    ck_assert_int_eq(state_child(state, "job")->state, BROOD__CHILD_STATE__FAILED);
    DO(release_with_job());
    ck_assert_int_eq(state_child(state, "job")->state, BROOD__CHILD_STATE__PENDING);
}
END_TEST

static Brood__Command *pausing_job(int program)
{
    return apply_manifest("{'update':{'on_failure':'pause'},'children':["
                          "{'name':'job','restart':'temporary','command':['%d']}]}",
                          program);
}

START_TEST(an_overdue_job_can_be_tried_again_while_it_is_still_stopping)
{
    DO(pausing_job(1));
    bring_up("job");
    DO(rollout_timeout(current, 0, state_index(state)));
    DO(_i == 0 ? rollout_request(current, REQUEST(RESUME)) : pausing_job(2));
    DO(report(state, "job", BROOD__CHILD_STATE__STOPPED, true));
    ck_assert_int_eq(state_child(state, "job")->state, BROOD__CHILD_STATE__PENDING);
    bring_up("job");
    complete("job");
    EXPECT(_i == 0 ? "succeeded: 1/done" : "succeeded: 2/done");
}
END_TEST

START_TEST(a_release_that_has_failed_can_be_named_as_the_target)
{
    deploy(pair(1, 1, ""));
    DO(pair(2, 2, ""));
    bring_up("a"), crash("a"), settle();
    deploy(pair(3, 3, ""));
    deploy(rollback_request("x", 2));
    ck_assert_uint_eq(state_child(state, "a")->release, 2);
}
END_TEST

START_TEST(a_return_across_a_removal_restores_the_count_unless_it_was_scaled_since)
{
    bool has_release_between = _i & 1, is_applied_again = _i & 2, is_scaled = _i & 4;
    if (has_release_between) deploy(web_with(2, "'count':2"));
    deploy(WEB("'remove'"));
    deploy(is_applied_again ? web_with(3, "'count':4") : rollback_request("shop", 1));
    if (is_scaled) deploy(WEB("'scale','count':6"));
    for (int i = 0; i < 2; i++) {
        deploy(rollback_request("shop", 1));
        ck_assert_int_eq(state_service(state, "web")->wanted->count, is_scaled ? 6 : 3);
    }
}
END_TEST

START_TEST(later_rollouts_do_not_displace_a_removal)
{
    uint64_t first = current;
    deploy(WEB("'remove'"));
    for (int i = 0; state_rollout(state, first) != NULL || i < 1100; i++)
        ck_assert_int_eq(apply_code(state, apply_manifest("{'message':'%d','children':[]}", i)),
                         FAULT_NONE);
    ck_assert_int_eq(apply_code(state, rollback_request("web", 0)), FAULT_NONE);
}
END_TEST

START_TEST(a_return_leaves_the_other_applications_of_its_rollout_alone)
{
    for (int i = 1; i <= 2; i++) {
        deploy(apply_manifest("{'manifests':[{'children':[{'name':'a','command':['%d']}]},"
                              "{'children':[{'name':'b','command':['%d']}]}]}",
                              i, i));
    }
    deploy(rollback_request("a", 1));
    expect_children("a=1 b=2 web-0=1 web-1=1 web-2=1");
}
END_TEST

Suite *suite_releases(void)
{
    Suite *suite = suite_create("releases");
    TCase *tests = tcase_create("releases");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, every_kind_of_rollback_restores_specs_policies_and_supervisors, 0,
                        8);
    tcase_add_test(tests,
                   a_rollback_is_refused_as_a_whole_if_another_application_has_adopted_an_entry);
    tcase_add_test(tests, a_rollback_of_a_supervisor_skips_a_release_that_changed_only_another);
    tcase_add_test(tests, a_purge_keeps_the_failure_of_a_workload_with_a_similar_name);
    tcase_add_loop_test(
        tests, an_unfinished_removal_is_not_undone_without_its_name_or_its_supervisor, 0, 2);
    tcase_add_test(tests, an_unfinished_removal_can_be_undone_by_its_number);
    tcase_add_test(tests, each_entry_follows_its_own_policy);
    tcase_add_test(tests, a_release_does_not_lock_an_entry_whose_spec_it_keeps);
    tcase_add_test(tests, a_failed_first_release_and_a_failed_fix_of_it_stay_in_place);
    tcase_add_loop_test(tests, a_withdrawn_release_begins_no_attempt_of_its_job, 0, 9);
    tcase_add_test(tests, the_rollback_of_an_ended_release_withdraws_its_running_job);
    tcase_add_loop_test(tests, a_job_that_misses_the_deadline_is_stopped_and_not_retried, 0, 3);
    tcase_add_loop_test(tests, an_overdue_job_can_be_tried_again_while_it_is_still_stopping, 0, 2);
    tcase_add_test(tests, a_release_that_has_failed_can_be_named_as_the_target);
    tcase_add_loop_test(
        tests, a_return_across_a_removal_restores_the_count_unless_it_was_scaled_since, 0, 8);
    tcase_add_test(tests, later_rollouts_do_not_displace_a_removal);
    tcase_add_test(tests, a_return_leaves_the_other_applications_of_its_rollout_alone);
    suite_add_tcase(suite, tests);
    return suite;
}
