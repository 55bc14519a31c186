/* The rollback of an application: its target, its extent and its plan. */
#include "lib/base/message.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/store/applications.h"
#include "tests/unit/raft_fsm/service_rig.h"

/* The commit is named after the program of "web". */
static Brood__Command *shop(int web, int worker)
{
    return apply_manifest("{'application':'shop','git_sha':'c%d','update':{},'children':["
                          "{'name':'web','count':1,'command':['%d'],'user':'www'},"
                          "{'name':'worker','command':['%d'],'user':'www'}]}",
                          web, web, worker);
}

static void set_up_two_releases(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    deploy(shop(1, 1));
    deploy(shop(2, 2));
}

static Brood__Command *only(const char *workload)
{
    Brood__Command *command = rollback_request("shop", 0);
    MESSAGE_APPEND(command->rollout_request, only, g_strdup(workload));
    return command;
}

static const struct release *newest(void)
{
    return application_newest(state_application(state, "shop"));
}

/* Returns a rollback that is pinned to the plan of a dry run, which must have this target. */
static Brood__Command *reviewed(uint64_t release)
{
    Brood__Command *command = rollback_request("shop", 0);
    struct apply_result result;
    state_try(state, command, &result);
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    const Brood__RollbackTarget *target = result.targets->pdata[0];
    ck_assert_uint_eq(target->release, release);
    MESSAGE_SET(command->rollout_request, if_plan, result.plan_id);
    apply_result_clear(&result);
    return command;
}

START_TEST(the_name_of_a_workload_rolls_back_its_whole_application)
{
    DO(put_child("other", "x"));
    deploy(rollback_request("web", 0));
    expect_children("other=x web-0=1 worker=1");
    ck_assert(newest()->number == 3 && newest()->returns_to == 1 && !newest()->partial);
    ck_assert_str_eq(newest()->git_sha, "c1");
}
END_TEST

START_TEST(a_partial_rollback_runs_two_commits_until_it_is_completed)
{
    REFUSED(only("nothing"), NOT_FOUND);
    deploy(only("web"));
    expect_children("web-0=1 worker=2");
    ck_assert(newest()->partial);
    ck_assert_str_eq(child_release_label(state, state_child(state, "web-0")).git_sha, "c1");
    ck_assert_str_eq(child_release_label(state, state_child(state, "worker")).git_sha, "c2");
    REFUSED(only("web"), CONFLICT);
    deploy(_i == 0 ? reviewed(1) : only("worker"));
    expect_children("web-0=1 worker=1");
    ck_assert(!newest()->partial);
}
END_TEST

START_TEST(a_return_to_a_partial_rollback_names_no_single_commit)
{
    deploy(only("web"));
    deploy(shop(4, 4));
    struct apply_result result;
    message_autofree Brood__Command *request = rollback_request("shop", 0);
    state_try(state, request, &result);
    const Brood__RollbackTarget *target = result.targets->pdata[0];
    ck_assert(target->release == 3 && target->git_sha == NULL);
    apply_result_clear(&result);
    deploy(rollback_request("shop", 0));
    expect_children("web-0=1 worker=2");
    ck_assert_ptr_null(newest()->git_sha);
    ck_assert_str_eq(child_release_label(state, state_child(state, "web-0")).git_sha, "c1");
    ck_assert_str_eq(child_release_label(state, state_child(state, "worker")).git_sha, "c2");
}
END_TEST

START_TEST(a_rollback_is_refused_if_it_would_not_change_the_named_workload)
{
    DO(shop(3, 2));
    REFUSED(only("web"), CONFLICT);
    if (_i == 1) settle();
    REFUSED(rollback_request("worker", 0), CONFLICT);
}
END_TEST

START_TEST(after_an_automatic_rollback_only_a_named_target_goes_further_back)
{
    DO(shop(3, 3));
    bring_up("web-0");
    crash("web-0");
    settle();
    REFUSED(rollback_request("web", 0), CONFLICT);
    REFUSED(rollback_request("shop", 0), CONFLICT);
    deploy(rollback_request("shop", 1));
    expect_children("web-0=1 worker=1");
}
END_TEST

START_TEST(a_reviewed_plan_survives_the_end_of_its_rollout_but_no_new_release)
{
    Brood__Command *stale = reviewed(1);
    DO(shop(3, 3));
    REFUSED(stale, PRECONDITION);
    Brood__Command *fresh = reviewed(2);
    settle();
    deploy(fresh);
    expect_children("web-0=2 worker=2");
}
END_TEST

static void expect_warning(const char *application, const char *text)
{
    message_autofree Brood__Command *command = rollback_request(application, 0);
    struct apply_result result;
    state_try(state, command, &result);
    ck_assert_msg(result.fault.code == FAULT_NONE, "%s", result.fault.detail);
    const Brood__PlanStep *step = result.plan->pdata[0];
    ck_assert_uint_eq(step->n_warnings, 1);
    ck_assert_ptr_nonnull(strstr(step->warnings[0], text));
    apply_result_clear(&result);
}

START_TEST(the_plan_warns_of_missing_states)
{
    const char *entry = "{'name':'db','command':['1'],'channel':true,'secrets':{'KEY':'a'}}";
    deploy(apply_manifest("{'application':'old','children':[%s]}", entry));
    deploy(apply_manifest("{'application':'shop','adopt':true,'children':[%s]}", entry));
    deploy(CHILD("db", REMOVE));
    expect_warning("shop", "no stored state");
}
END_TEST

START_TEST(an_interrupted_rollback_is_finished_by_the_next)
{
    deploy(shop(3, 3));
    DO(reviewed(2));
    DO(rollout_request(current, REQUEST(ABORT)));
    deploy(reviewed(2));
    expect_children("web-0=2 worker=2");
    deploy(reviewed(1));
}
END_TEST

START_TEST(a_release_of_only_settings_or_a_policy_is_rolled_back)
{
    deploy(apply_manifest("{'application':'shop',%s,'children':["
                          "{'name':'web','count':1,'command':['2'],'user':'www'}]}",
                          _i == 0 ? "'max_restarts':7,'update':{}" : "'update':{'stable_ms':7}"));
    deploy(reviewed(2));
    ck_assert(!state_supervisor(state, "shop")->spec->has_max_restarts);
    ck_assert(!state_service(state, "web")->wanted->rule->update->has_stable_ms);
    deploy(reviewed(1));
}
END_TEST

START_TEST(a_rollback_keeps_the_children_that_no_release_created)
{
    Brood__Command *put = put_child("extra", "x");
    put->put_child->spec->application = g_strdup("shop");
    DO(put);
    deploy(reviewed(1));
    expect_children("extra=x web-0=1 worker=1");
}
END_TEST

START_TEST(a_token_for_one_workload_rolls_back_only_that)
{
    g_autofree char *ci = token_with("{'right':'deploy','scope':'prefix:web','users':['www']}");
    REFUSED(by_token(ci, rollback_request("web", 0)), FORBIDDEN);
    REFUSED(by_token(ci, only("worker")), FORBIDDEN);
    deploy(by_token(ci, only("web")));
    expect_children("web-0=1 worker=2");
}
END_TEST

START_TEST(a_rollback_needs_the_right_to_workloads_that_are_yet_to_be_created)
{
    g_autofree char *ci = token_with("{'right':'deploy','scope':'prefix:web','users':['www']}");
    DO(apply_manifest("{'application':'shop','update':{},'children':["
                      "{'name':'web','count':1,'command':['3'],'user':'www'},"
                      "{'name':'new','command':['3'],'user':'www','after':{'web':'ready'}}]}"));
    ck_assert_ptr_null(state_child(state, "new"));
    REFUSED(by_token(ci, rollback_request("web", 0)), FORBIDDEN);
    ck_assert(rollout_is_active(state_rollout(state, current)));
}
END_TEST

START_TEST(the_dry_run_of_a_rollback_reports_a_change)
{
    message_autofree Brood__Command *command = rollback_request("shop", 0);
    struct apply_result result;
    state_try(state, command, &result);
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert(result.changed);
    apply_result_clear(&result);
}
END_TEST

START_TEST(a_rollback_shows_a_creation_that_never_began_as_skipped)
{
    DO(apply_manifest("{'application':'shop','update':{},'children':["
                      "{'name':'worker','command':['3']},"
                      "{'name':'new','command':['3'],'after':{'worker':'ready'}}]}"));
    EXPECT("running: 3/starting -/waiting");
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    settle();
    EXPECT("rolled_back: 2/done -/skipped");
}
END_TEST

START_TEST(the_plan_of_a_rollback_omits_unchanged_workloads_and_jobs)
{
    DO(apply_manifest("{'application':'shop','update':{},'children':["
                      "{'name':'migrate','restart':'temporary','command':['3']},"
                      "{'name':'web','count':1,'command':['3'],'user':'www'},"
                      "{'name':'worker','command':['2'],'user':'www'}]}"));
    message_autofree Brood__Command *command = rollout_request(current, REQUEST(ROLLBACK));
    struct apply_result result;
    state_try(state, command, &result);
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert_uint_eq(result.plan->len, 1);
    const Brood__PlanStep *step = result.plan->pdata[0];
    ck_assert_str_eq(step->name, "web");
    apply_result_clear(&result);
}
END_TEST

START_TEST(the_id_of_an_ended_release_is_refused_once_another_has_followed)
{
    uint64_t second = current;
    deploy(apply_manifest("{'application':'shop','children':[{'name':'new','command':['3']}]}"));
    REFUSED(rollout_request(second, REQUEST(ROLLBACK)), CONFLICT);
    expect_children("new=3 web-0=2 worker=2");
}
END_TEST

START_TEST(a_rollback_does_not_wait_for_the_stable_time_of_the_release_that_it_undoes)
{
    DO(apply_manifest("{'application':'shop','update':{'stable_ms':500000},'children':["
                      "{'name':'web','count':1,'command':['3'],'user':'www'}]}"));
    bring_up("web-0");
    if (_i == 0) crash("web-0");
    else DO(rollback_request("shop", _i == 1 ? 0 : 2));
    const struct change *change = state_change(state, "web");
    ck_assert(rollout_is_rollback(change->rollout));
    ck_assert_int_eq(change->update->stable_ms, change->to->rule->update->stable_ms);
}
END_TEST

START_TEST(a_rollback_keeps_a_workload_that_has_survived_an_aborted_pruning)
{
    DO(apply_manifest("{'application':'shop','prune':true,'update':{},'children':["
                      "{'name':'web','count':1,'command':['3'],'user':'www'}]}"));
    DO(rollout_request(current, REQUEST(ABORT)));
    deploy(apply_manifest("{'application':'shop','update':{},'children':["
                          "{'name':'web','count':1,'command':['4'],'user':'www'}]}"));
    deploy(shop(5, 5));
    deploy(reviewed(4));
    expect_children("web-0=4 worker=2");
}
END_TEST

Suite *suite_rollback(void)
{
    Suite *suite = suite_create("rollback");
    TCase *tests = tcase_create("rollback");
    tcase_add_checked_fixture(tests, set_up_two_releases, tear_down);
    tcase_add_test(tests, the_name_of_a_workload_rolls_back_its_whole_application);
    tcase_add_loop_test(tests, a_partial_rollback_runs_two_commits_until_it_is_completed, 0, 2);
    tcase_add_test(tests, a_return_to_a_partial_rollback_names_no_single_commit);
    tcase_add_loop_test(tests, a_rollback_is_refused_if_it_would_not_change_the_named_workload, 0,
                        2);
    tcase_add_test(tests, after_an_automatic_rollback_only_a_named_target_goes_further_back);
    tcase_add_test(tests, a_reviewed_plan_survives_the_end_of_its_rollout_but_no_new_release);
    tcase_add_test(tests, the_plan_warns_of_missing_states);
    tcase_add_test(tests, an_interrupted_rollback_is_finished_by_the_next);
    tcase_add_loop_test(tests, a_release_of_only_settings_or_a_policy_is_rolled_back, 0, 2);
    tcase_add_test(tests, a_rollback_keeps_the_children_that_no_release_created);
    tcase_add_test(tests, a_token_for_one_workload_rolls_back_only_that);
    tcase_add_test(tests, a_rollback_needs_the_right_to_workloads_that_are_yet_to_be_created);
    tcase_add_test(tests, the_dry_run_of_a_rollback_reports_a_change);
    tcase_add_test(tests, a_rollback_shows_a_creation_that_never_began_as_skipped);
    tcase_add_test(tests, the_plan_of_a_rollback_omits_unchanged_workloads_and_jobs);
    tcase_add_test(tests, the_id_of_an_ended_release_is_refused_once_another_has_followed);
    tcase_add_loop_test(
        tests, a_rollback_does_not_wait_for_the_stable_time_of_the_release_that_it_undoes, 0, 3);
    tcase_add_test(tests, a_rollback_keeps_a_workload_that_has_survived_an_aborted_pruning);
    suite_add_tcase(suite, tests);
    return suite;
}
