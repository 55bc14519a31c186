/* Services: revisions, rollbacks, secrets, and the rights that a rollout needs. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/raft_fsm/service_rig.h"
#include <string.h>

static Brood__Command *at(uint64_t at_ms, Brood__Command *command)
{
    command->at_ms = at_ms;
    return command;
}

START_TEST(a_rollback_covers_the_replicas_that_were_added_since)
{
    deploy(release(2, ""));
    uint64_t bad = current;
    deploy(WEB("'scale','count':4"));
    deploy(_i == 0 ? rollback_request("web", 0) : rollout_request(bad, REQUEST(ROLLBACK)));
    expect_children("web-0=1 web-1=1 web-2=1 web-3=1");
    ck_assert_uint_eq(state_child(state, "web-3")->release, 1);
}
END_TEST

START_TEST(a_second_rollback_skips_the_rolled_back_revision)
{
    deploy(release(2, "")), deploy(release(3, ""));
    deploy(rollback_request("web", 0)), deploy(rollback_request("web", 0));
    expect_children("web-0=1 web-1=1 web-2=1");
    REFUSED(rollback_request("web", 0), CONFLICT);
    REFUSED(rollback_request("web", 9), NOT_FOUND);
    deploy(rollback_request("web", 3));
    expect_children("web-0=3 web-1=3 web-2=3");
}
END_TEST

START_TEST(a_secret_that_breaks_the_first_replica_is_taken_back)
{
    DO(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'wrong'}}"));
    expect_children("web-0=1wrong web-1=1 web-2=1");
    bring_up("web-0"), crash("web-0"), settle();
    EXPECT("rolled_back: 1/done 1/skipped 1/skipped");
    expect_children("web-0=1 web-1=1 web-2=1");
    ck_assert_uint_eq(state_child(state, "web-1")->release, 1);
}
END_TEST

START_TEST(a_rollout_goes_on_after_a_new_count_and_admits_no_new_name)
{
    DO(release(2, ""));
    uint64_t rollout = current;
    pass("web-0");
    DO(WEB("'scale','count':4"));
    EXPECT("running: 2/done 2/starting 1/waiting 2/starting");
    REFUSED(WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"), CONFLICT);
    settle();
    ck_assert_uint_eq(current, rollout);
    expect_children("web-0=2 web-1=2 web-2=2 web-3=2");
}
END_TEST

START_TEST(a_put_of_a_new_secret_does_not_mark_a_failed_release_as_good)
{
    DO(put_child("db", "1"));
    DO(apply_manifest(
        "{'update':{'on_failure':'pause'},'children':[{'name':'db','command':['2']}]}"));
    bring_up("db"), crash("db");
    if (_i == 1) DO(rollout_request(current, REQUEST(ABORT)));
    Brood__Command *put = put_child("db", "2");
    message_free(put->put_child->spec);
    put->put_child->spec = message_of(&brood__child_spec__descriptor,
                                      "{'name':'db','command':['2'],'secrets':{'KEY':'new'}}");
    DO(adopting(put));
    ck_assert(g_str_has_prefix(picture(), "aborted"));
    DO(apply_manifest("{'update':{},'children':[{'name':'db','command':['3']}]}"));
    bring_up("db"), crash("db"), settle();
    expect_children("db=1 web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(the_last_good_revision_outlasts_any_number_of_bad_ones)
{
    for (int i = 0; i < LIMIT_KEPT_RELEASES + 3; i++) {
        DO(release(10 + i, "'on_failure':'pause'"));
        bring_up("web-0"), crash("web-0");
        DO(rollout_request(current, REQUEST(ABORT)));
    }
    ck_assert(is_mixed());
    deploy(rollback_request("web", 0));
    expect_children("web-0=1 web-1=1 web-2=1");
    ck_assert(!is_mixed());
}
END_TEST

START_TEST(a_revision_ran_well_although_another_child_failed)
{
    DO(apply_manifest("{'application':'shop','update':{'on_failure':'continue'},'children':["
                      "{'name':'web','count':3,'command':['2']},{'name':'x','command':['x']}]}"));
    bring_up("x"), crash("x"), settle();
    DO(release(3, ""));
    bring_up("web-0"), crash("web-0"), settle();
    expect_children("web-0=2 web-1=2 web-2=2 x=x");
}
END_TEST

START_TEST(a_stable_run_is_recorded_before_its_process_ends)
{
    DO(release(2, "'max_parallel':0"));
    bring_up("web-0"), bring_up("web-1"), bring_up("web-2");
    DO(rollout_request(current, REQUEST(ABORT)));
    DO(at(_i == 0 ? 1000 : 10000, WEB("'stop'")));
    ck_assert_int_eq(state_service(state, "web")->ran_well, _i);
}
END_TEST

START_TEST(a_rollback_can_be_hurried)
{
    deploy(release(2, ""));
    DO(rollback_request("web", 0));
    EXPECT("running: 1/starting 2/waiting 2/waiting");
    Brood__Command *hurry = rollback_request("web", 0);
    hurry->rollout_request->pace =
        message_of(&brood__pace__descriptor, "{'max_parallel':0,'stable_ms':0}");
    DO(hurry);
    bring_up("web-0"), bring_up("web-1"), bring_up("web-2");
    EXPECT("succeeded: 1/done 1/done 1/done");
}
END_TEST

START_TEST(a_manifest_returns_to_an_earlier_release)
{
    uint64_t first = current;
    REFUSED(rollout_request(first, REQUEST(ROLLBACK)), CONFLICT);
    deploy(
        apply_manifest("{'application':'shop','update':{},'children':["
                       "{'name':'web','count':2,'command':['2']},{'name':'x','command':['x']}]}"));
    deploy(apply_manifest(
        "{'application':'shop','prune':true,'children':[{'name':'y','command':['y']}]}"));
    ck_assert_ptr_null(state_service(state, "web"));
    deploy(rollback_request("shop", 2));
    expect_children("web-0=2 web-1=2 x=x");
    ck_assert_ptr_nonnull(state_service(state, "web")->wanted->rule->update);
    deploy(rollback_request("shop", 1));
    expect_children("web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_release_spares_the_last_replica_that_serves_and_a_rollback_does_not)
{
    deploy(web_with(1, "'count':2"));
    deploy(web_with(2, "'count':2"));
    DO(CHILD("web-1", RESTART));
    DO(report(state, "web-1", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-1", NULL));
    DO(_i == 0 ? web_with(1, "'count':2") : rollback_request("web", 0));
    DO(assign(state, "web-1", NULL));
    ck_assert_int_eq(state_child(state, "web-0")->want_down, _i);
}
END_TEST

START_TEST(a_replica_without_a_node_protects_the_last_one_whatever_the_limit)
{
    deploy(web_with(2, "'count':2"));
    DO(CHILD("web-1", RESTART));
    DO(report(state, "web-1", BROOD__CHILD_STATE__STOPPED, true));
    DO(assign(state, "web-1", NULL));
    DO(apply_manifest("{'application':'shop','update':{'max_parallel':%d},'children':"
                      "[{'name':'web','command':['3'],'count':2}]}",
                      _i));
    ck_assert(child_serves(state_child(state, "web-0")));
    DO(assign(state, "web-1", NULL));
    ck_assert(child_serves(state_child(state, "web-0")));
}
END_TEST

START_TEST(a_lower_count_removes_a_replica_that_a_rollback_has_spared)
{
    DO(web_with(2, "'count':2"));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    DO(WEB("'scale','count':1"));
    settle();
    expect_children("web-0=1");
}
END_TEST

START_TEST(a_rollback_starts_a_replica_that_is_down_with_its_target)
{
    crash("web-1");
    DO(rollback_request("web", 1));
    ck_assert(state_child(state, "web-1")->want_down);
    settle();
    EXPECT("succeeded: 1/done");
}
END_TEST

START_TEST(a_rollback_that_interrupts_a_removal_keeps_the_policy)
{
    DO(apply_manifest("{'application':'shop','update':{},'prune':true,'allow_empty':true,"
                      "'children':[]}"));
    expect_children("");
    DO(rollback_request("web", 1));
    ck_assert_ptr_nonnull(state_service(state, "web")->wanted->rule->update);
}
END_TEST

START_TEST(a_child_becomes_a_service_and_back_with_its_secrets)
{
    deploy(web_with(1, "'secrets':{'KEY':'kept'}"));
    expect_children("web=1kept");
    ck_assert_ptr_null(state_service(state, "web"));
    DO(web_with(2, "'count':2,'secrets':{'KEY':{'set':true}}"));
    expect_children("web=1kept web-0=2kept web-1=2kept");
    settle();
    expect_children("web-0=2kept web-1=2kept");
    deploy(WEB("'restart'"));
}
END_TEST

START_TEST(a_token_needs_the_rights_for_the_revision_that_it_returns_to)
{
    deploy(web_with(2, "'count':3,'user':'www'"));
    g_autofree char *ci =
        token_with("{'right':'deploy','scope':'application:shop','users':['www']},"
                   "{'right':'operate','scope':'all'}");
    deploy(by_token(ci, WEB("'scale','count':2")));
    REFUSED(by_token(ci, rollback_request("web", 0)), FORBIDDEN);
    deploy(apply_manifest("{'children':[{'name':'db','count':1,'user':'www','command':['d']}]}"));
    DO(by_token(ci, service_request("{'name':'db','kind':'restart'}")));
    static const char *const writes[] = {"'remove'", "'scale','count':0",
                                         "'secrets','spec':{'name':'web','secrets':{'KEY':'new'}}"};
    for (size_t i = 0; i < G_N_ELEMENTS(writes); i++)
        REFUSED(by_token(ci, service_request("{'name':'db','kind':%s}", writes[i])), FORBIDDEN);
    REFUSED(by_token(ci, rollback_request("db", 1)), FORBIDDEN);
    deploy(service_request("{'name':'db','kind':'remove'}"));
    REFUSED(by_token(ci, rollback_request("db", 0)), FORBIDDEN);
    REFUSED(by_token(ci, service_request("{'name':'db','kind':'remove','purge':true}")), FORBIDDEN);
    DO(put_child("own-0", "x"));
    REFUSED(by_token(ci, apply_manifest("{'application':'shop','adopt':true,'children':["
                                        "{'name':'own','count':1,'user':'www','command':['x']}]}")),
            FORBIDDEN);
}
END_TEST

#define SHOP_AS_ROOT "{'right':'deploy','scope':'application:shop','users':['root']}"

static void expect_reason(const char *words)
{
    const char *reason = state_rollout(state, current)->head->reason;
    ck_assert_msg(strstr(reason, words) != NULL, "%s", reason);
}

START_TEST(a_rollout_pauses_when_its_token_is_revoked_and_another_resumes_it)
{
    g_autofree char *ci = token_with(SHOP_AS_ROOT);
    DO(by_token(ci, web_with(2, "'count':3")));
    DO(revoke_token(ci));
    pass("web-0");
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    expect_reason("has been revoked");

    g_autofree char *next = token_with(SHOP_AS_ROOT);
    DO(by_token(next, rollout_request(current, REQUEST(RESUME))));
    EXPECT("running: 2/done 2/starting 1/waiting");
    DO(revoke_token(next));
    EXPECT("paused: 2/done 2/starting 1/waiting");
    deploy(rollout_request(current, REQUEST(RESUME)));
}
END_TEST

START_TEST(a_rollout_pauses_before_its_first_write_after_its_token_has_expired)
{
    DO(create_token("{'name':'ci','ttl_ms':60000,'rules':[" SHOP_AS_ROOT "]}"));
    g_autofree char *ci = g_strdup(state_token_after(state, NULL)->token->id);
    DO(by_token(ci, web_with(2, "'count':3")));
    bring_up("web-0");
    DO(at(MUCH_LATER_MS, rollout_timeout(current, state_index(state), 0)));
    EXPECT("paused: 2/done 1/waiting 1/waiting");
    expect_reason("has expired");
}
END_TEST

/* After its last write it is only watched, but a failure would make it write again. */
START_TEST(a_rollout_without_its_token_may_succeed_but_does_not_roll_back)
{
    g_autofree char *ci = token_with(SHOP_AS_ROOT);
    DO(by_token(ci, release(2, "'on_failure':'rollback','max_failures':1")));
    pass("web-0"), pass("web-1"), bring_up("web-2");
    DO(revoke_token(ci));
    if (_i == 0) pass("web-2");
    else crash("web-2");
    EXPECT(_i == 0 ? "succeeded: 2/done 2/done 2/done" : "paused: 2/done 2/done 2/failed");
}
END_TEST

START_TEST(a_stable_run_is_recorded_while_per_node_replicas_are_removed)
{
    DO(register_node("n2", "n2", "boot"));
    DO(apply_manifest("{'children':[{'name':'log','count':'per_node','command':['l']},"
                      "{'name':'mon','count':'per_node','command':['m']}]}"));
    DO(assign(state, "log-n2", "n2"));
    bring_up("log-n1");
    bring_up("log-n2");
    DO(rollout_request(current, REQUEST(ABORT)));
    DO(at(MUCH_LATER_MS, NODE("n2", DRAIN)));
    ck_assert(state_service(state, "log")->ran_well);
    ck_assert_ptr_null(state_child(state, "mon-n2"));
}
END_TEST

START_TEST(a_child_that_replaces_a_service_does_not_share_its_good_run)
{
    DO(web_with(2, "'groups':[]"));
    bring_up("web");
    DO(rollout_request(current, REQUEST(PAUSE)));
    DO(at(MUCH_LATER_MS, report(state, "web", BROOD__CHILD_STATE__BACKOFF, false)));
    ck_assert(!state_workload(state, "web")->ran_well);
}
END_TEST

START_TEST(a_rollback_is_refused_if_a_name_that_it_needs_is_taken)
{
    if (_i == 0) {
        deploy(web_with(2, "'count':2"));
        DO(put_child("web-2", "x"));
        REFUSED(rollout_request(current, REQUEST(ROLLBACK)), EXISTS);
        return;
    }
    deploy(apply_manifest("{'application':'s','children':[{'name':'db-0','command':['1']}]}"));
    deploy(
        apply_manifest("{'application':'s','children':[{'name':'db','count':1,'command':['2']}]}"));
    REFUSED(rollback_request("s", 1), CONFLICT);
}
END_TEST

START_TEST(a_stopped_service_is_still_stopped_when_a_rollback_creates_it_again)
{
    DO(WEB("'stop'"));
    deploy(apply_manifest("{'application':'shop','prune':true,'allow_empty':true,'children':[]}"));
    deploy(rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert(state_service(state, "web")->stopped);
    ck_assert_int_eq(state_child(state, "web-0")->desired, BROOD__DESIRED__DESIRED_STOPPED);
}
END_TEST

START_TEST(a_rollback_does_not_stop_replicas_of_a_service_that_was_started_since)
{
    DO(WEB("'stop'"));
    bring_up("web-2");
    DO(apply_manifest("{'application':'shop','update':{},'children':[{'name':'db','command':['d']},"
                      "{'name':'web','count':2,'command':['1']}]}"));
    DO(WEB("'start'"));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert_int_eq(state_child(state, "web-2")->desired, BROOD__DESIRED__DESIRED_RUNNING);
}
END_TEST

START_TEST(a_replica_that_a_rollback_no_longer_deletes_counts_for_the_budget)
{
    DO(web_with(2, "'count':2"));
    pass("web-0"), bring_up("web-1");
    DO(rollback_request("web", 0));
    crash("web-2"), pass("web-0");
    ck_assert(!state_child(state, "web-1")->want_down);
}
END_TEST

START_TEST(a_refused_undo_does_not_name_the_supervisor)
{
    deploy(WEB("'remove'"));
    if (_i == 1) DO(delete_supervisor("shop"));
    g_autofree char *id = token_with("{'right':'deploy','scope':'application:other'}");
    struct apply_result result = apply(state, by_token(id, rollback_request("web", 0)));
    ck_assert_int_eq(result.fault.code, _i == 0 ? FAULT_FORBIDDEN : FAULT_NOT_FOUND);
    ck_assert_ptr_null(strstr(result.fault.detail, "shop"));
    apply_result_clear(&result);
}
END_TEST

Suite *suite_service_revisions(void)
{
    Suite *suite = suite_create("service_revisions");
    TCase *tests = tcase_create("service_revisions");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, a_rollback_covers_the_replicas_that_were_added_since, 0, 2);
    tcase_add_test(tests, a_second_rollback_skips_the_rolled_back_revision);
    tcase_add_test(tests, a_secret_that_breaks_the_first_replica_is_taken_back);
    tcase_add_test(tests, a_rollout_goes_on_after_a_new_count_and_admits_no_new_name);
    tcase_add_loop_test(tests, a_put_of_a_new_secret_does_not_mark_a_failed_release_as_good, 0, 2);
    tcase_add_test(tests, the_last_good_revision_outlasts_any_number_of_bad_ones);
    tcase_add_test(tests, a_revision_ran_well_although_another_child_failed);
    tcase_add_loop_test(tests, a_stable_run_is_recorded_before_its_process_ends, 0, 2);
    tcase_add_test(tests, a_rollback_can_be_hurried);
    tcase_add_test(tests, a_manifest_returns_to_an_earlier_release);
    tcase_add_loop_test(
        tests, a_release_spares_the_last_replica_that_serves_and_a_rollback_does_not, 0, 2);
    tcase_add_test(tests, a_lower_count_removes_a_replica_that_a_rollback_has_spared);
    tcase_add_test(tests, a_rollback_starts_a_replica_that_is_down_with_its_target);
    tcase_add_test(tests, a_rollback_that_interrupts_a_removal_keeps_the_policy);
    tcase_add_test(tests, a_child_becomes_a_service_and_back_with_its_secrets);
    tcase_add_test(tests, a_token_needs_the_rights_for_the_revision_that_it_returns_to);
    tcase_add_test(tests, a_rollout_pauses_when_its_token_is_revoked_and_another_resumes_it);
    tcase_add_test(tests, a_rollout_pauses_before_its_first_write_after_its_token_has_expired);
    tcase_add_loop_test(tests, a_rollout_without_its_token_may_succeed_but_does_not_roll_back, 0,
                        2);
    tcase_add_test(tests, a_stable_run_is_recorded_while_per_node_replicas_are_removed);
    tcase_add_test(tests, a_child_that_replaces_a_service_does_not_share_its_good_run);
    tcase_add_loop_test(tests, a_rollback_is_refused_if_a_name_that_it_needs_is_taken, 0, 2);
    tcase_add_test(tests, a_stopped_service_is_still_stopped_when_a_rollback_creates_it_again);
    tcase_add_test(tests, a_rollback_does_not_stop_replicas_of_a_service_that_was_started_since);
    tcase_add_test(tests, a_replica_that_a_rollback_no_longer_deletes_counts_for_the_budget);
    tcase_add_loop_test(tests, a_refused_undo_does_not_name_the_supervisor, 0, 2);
    tcase_add_loop_test(tests, a_replica_without_a_node_protects_the_last_one_whatever_the_limit, 1,
                        3);
    suite_add_tcase(suite, tests);
    return suite;
}
