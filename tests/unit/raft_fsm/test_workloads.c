/* Workloads behave alike without a count (_i == 0) and with a count of 1 (_i == 1). */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/workloads.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define INSTANCE (_i == 0 ? "web" : "web-0")
#define SECRET(value) WEB("'secrets','spec':{'name':'web','secrets':{'KEY':'" value "'}}")
#define EXPECT_INSTANCE(text) expect_children(_i == 0 ? "web=" text : "web-0=" text)
#define JOB ",'restart':'temporary'"

static void set_up_node(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
}

static Brood__Command *entry(bool counted, int number, const char *update, const char *fields)
{
    return apply_manifest("{'application':'shop','update':{%s},'children':"
                          "[{'name':'web','command':['%d']%s%s}]}",
                          update, number, counted ? ",'count':1" : "", fields);
}

static const struct workload *web(void)
{
    const struct workload *workload = state_workload(state, "web");
    ck_assert(workload != NULL);
    return workload;
}

static void count_secret(const char *name, const Brood__SecretEntry *secret, void *count)
{
    (void)name, (void)secret;
    *(int *)count += 1;
}

static bool stores_secrets(void)
{
    int count = 0;
    state_each_secret(state, count_secret, &count);
    return count > 0;
}

static void advance_clock(uint64_t ms)
{
    Brood__Command *command = rollout_timeout(current, 0, 0);
    command->at_ms = state_steady_ms(state) + ms;
    DO(command);
}

START_TEST(a_changed_policy_creates_no_revision_and_governs_a_restart)
{
    deploy(entry(_i, 1, "", ""));
    deploy(entry(_i, 1, "'stable_ms':77,'start_first':true", ""));
    ck_assert_int_eq(web()->wanted->rule->update->stable_ms, 77);
    ck_assert_uint_eq(web()->wanted->release, 1);
    DO(WEB("'restart'"));
    ck_assert_ptr_nonnull(state_child(state, _i == 0 ? "web.next" : "web-0.next"));
    ck_assert(child_is_up(state_child(state, INSTANCE)));
}
END_TEST

START_TEST(stopping_a_new_workload_does_not_remove_it)
{
    DO(entry(_i, 1, "", ""));
    DO(WEB("'stop'"));
    ck_assert(web()->stopped);
}
END_TEST

START_TEST(a_rollback_restores_a_removed_workload_with_its_secrets_and_policy)
{
    deploy(entry(_i, 1, "'stable_ms':77,'start_first':true", ""));
    deploy(SECRET("key"));
    for (int way = 0; way < 3; way++) {
        DO(_i == 0 && way == 1 ? CHILD("web", REMOVE) : WEB("'remove'"));
        expect_children("");
        if (way > 0) settle();
        DO(way == 2 ? rollout_request(current, REQUEST(ROLLBACK)) : rollback_request("web", 0));
        settle();
        EXPECT_INSTANCE("1key");
        ck_assert(child_is_up(state_child(state, INSTANCE)) &&
                  revision_starts_first(web()->wanted));
        ck_assert_int_eq(web()->wanted->rule->update->stable_ms, 77);
    }
}
END_TEST

START_TEST(a_removed_workload_is_erased_after_the_time_limit)
{
    deploy(entry(_i, 1, "", ",'secrets':{'KEY':'key'}"));
    deploy(WEB("'remove'"));
    advance_clock(LIMIT_RETENTION_DEFAULT_MS / 2);
    ck_assert(stores_secrets());
    advance_clock(LIMIT_RETENTION_DEFAULT_MS / 2);
    ck_assert(!stores_secrets());
    REFUSED(rollback_request("web", 0), NOT_FOUND);
}
END_TEST

START_TEST(a_purge_erases_a_workload_during_its_rollout_or_after_its_removal)
{
    for (int removed = 0; removed < 2; removed++) {
        DO(entry(_i, 1, "", ",'secrets':{'KEY':'key'}"));
        if (removed) deploy(WEB("'remove'"));
        DO(WEB("'remove','purge':true"));
        ck_assert(!stores_secrets());
        REFUSED(rollback_request("web", 0), NOT_FOUND);
        REFUSED(WEB("'remove','purge':true"), NOT_FOUND);
    }
}
END_TEST

START_TEST(a_purge_erases_an_unchanged_entry_from_a_running_release)
{
    deploy(entry(_i, 1, "", ",'secrets':{'KEY':'key'}"));
    DO(entry(_i, 1, "", ",'secrets':{'KEY':'key'}},{'name':'db','command':['d']"));
    DO(WEB("'remove','purge':true"));
    bring_up(INSTANCE);
    ck_assert(!stores_secrets());
    EXPECT("running: d/starting");
}
END_TEST

START_TEST(undoing_the_removal_of_a_job_does_not_run_it)
{
    DO(entry(_i, 1, "", JOB));
    bring_up(INSTANCE), complete(INSTANCE);
    for (int round = 0; round < 2; round++) {
        deploy(WEB("'remove'"));
        DO(rollback_request("web", 0));
        ck_assert_int_eq(state_child(state, INSTANCE)->state, BROOD__CHILD_STATE__COMPLETED);
    }
    DO(entry(_i, 2, "", JOB));
    ck_assert(child_wants_to_run(state_child(state, INSTANCE)));
}
END_TEST

START_TEST(a_removed_job_that_had_not_completed_returns_stopped)
{
    DO(entry(_i, 1, "", JOB));
    deploy(WEB("'remove'"));
    DO(rollback_request("web", 0));
    ck_assert_int_eq(state_child(state, INSTANCE)->state, BROOD__CHILD_STATE__STOPPED);
}
END_TEST

START_TEST(a_new_secret_does_not_run_a_job_again)
{
    DO(entry(_i, 1, "", JOB));
    bring_up(INSTANCE);
    DO(SECRET("a"));
    complete(INSTANCE);
    DO(SECRET("b"));
    EXPECT("succeeded: 1/done");
    DO(entry(_i, 1, "", JOB ",'secrets':{'KEY':'c'}"));
    EXPECT_INSTANCE("1c");
    ck_assert_uint_eq(child_newest_run(state_child(state, INSTANCE))->number, 1);

    DO(entry(_i, 2, "", JOB));
    bring_up(INSTANCE);
    DO(report(state, INSTANCE, BROOD__CHILD_STATE__FAILED, true));
    DO(SECRET("d"));
    EXPECT("succeeded: 2/done");
    EXPECT_INSTANCE("2d");
    ck_assert_int_eq(state_child(state, INSTANCE)->state, BROOD__CHILD_STATE__FAILED);
}
END_TEST

START_TEST(a_failed_release_returns_to_a_direct_write_only_if_that_is_serving)
{
    deploy(apply_manifest("{'children':[{'name':'web','command':['1']}]}"));
    DO(adopting(put_child("web", "2")));
    bring_up("web");
    if (_i == 0) crash("web");
    DO(apply_manifest("{'children':[{'name':'web','command':['3']}]}"));
    bring_up("web"), crash("web"), settle();
    expect_children(_i == 1 ? "web=2" : "web=1");
}
END_TEST

START_TEST(a_deployed_workload_is_not_replaced_or_deleted_by_accident)
{
    deploy(entry(_i, 1, "", ""));
    Brood__Command *put = put_child("web", "2"), *delete = delete_supervisor("shop");
    put->put_child->spec->application = g_strdup("shop");
    REFUSED(put, EXISTS);
    delete->delete_supervisor->force = false;
    REFUSED(delete, CONFLICT);
}
END_TEST

START_TEST(adding_or_removing_the_count_is_planned_as_an_update)
{
    deploy(entry(_i, 1, "", ""));
    struct apply_result result = apply(state, entry(!_i, 1, "", ""));
    const Brood__PlanStep *step = result.plan->pdata[0];
    ck_assert_str_eq(step->action, "update");
    ck_assert(step->restarts);
    apply_result_clear(&result);
}
END_TEST

/* Expects the number, command and secret of each release, newest first. */
static void expect_history(const char *expected)
{
    g_autoptr(GPtrArray) entries = workload_entries(state_application(state, "shop"), "web");
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_POINTER (const struct release_entry, each, entries) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(entry_spec(each));
        g_string_append_printf(text, " %d=%s%s", (int)each->release, spec->command[0],
                               spec->n_secrets > 0 ? "s" : "");
    }
    ck_assert_str_eq(text->str + 1, expected);
}

/* With an empty stop_before, "web" keeps running while "db" is replaced. */
static Brood__Command *after_db(bool counted, int number)
{
    return apply_manifest("{'application':'shop','children':[{'name':'db','command':['%d']},"
                          "{'name':'web','command':['%d'],'after':{'db':'ready'},"
                          "'stop_before':[]%s}]}",
                          number, number, counted ? ",'count':1" : "");
}

static void expect_settled(int _i, const char *history)
{
    settle();
    expect_history(history);
    const struct child_record *child = state_child(state, INSTANCE);
    ck_assert(child_is_up(child) && spec_equal(child->spec, web()->wanted->spec));
}

START_TEST(a_secret_needs_the_rights_for_the_spec_that_it_joins)
{
    deploy(entry(_i, 1, "", ",'user':'www'"));
    g_autofree char *ci =
        token_with("{'right':'deploy','scope':'application:shop','users':['www']}");
    DO(after_db(_i, 2));
    REFUSED(by_token(ci, SECRET("new")), FORBIDDEN);
}
END_TEST

START_TEST(adding_or_removing_the_count_keeps_the_history)
{
    deploy(entry(_i, 1, "", ""));
    deploy(entry(_i, 2, "", ""));
    DO(entry(!_i, 3, "", ""));
    expect_settled(!_i, "3=3 2=2 1=1");
    deploy(SECRET("new"));
    DO(rollback_request("web", 1));
    expect_settled(_i, "5=1 4=3s 3=3 2=2 1=1");
}
END_TEST

START_TEST(a_failed_change_of_the_count_stays_in_the_history)
{
    deploy(entry(!_i, 1, "", ""));
    DO(entry(_i, 2, "", ""));
    bring_up(INSTANCE), crash(INSTANCE);
    expect_settled(!_i, "3=1 2=2 1=1");
}
END_TEST

START_TEST(a_rollback_restores_a_removed_count)
{
    deploy(entry(false, 1, "", ",'count':2"));
    deploy(entry(false, 2, "", ""));
    deploy(rollback_request("web", 0));
    expect_children("web-0=1 web-1=1");
}
END_TEST

Suite *suite_workloads(void)
{
    Suite *suite = suite_create("workloads");
    TCase *tests = tcase_create("workloads");
    tcase_add_checked_fixture(tests, set_up_node, tear_down);
    tcase_add_loop_test(tests, a_changed_policy_creates_no_revision_and_governs_a_restart, 0, 2);
    tcase_add_loop_test(tests, stopping_a_new_workload_does_not_remove_it, 0, 2);
    tcase_add_loop_test(tests, a_rollback_restores_a_removed_workload_with_its_secrets_and_policy,
                        0, 2);
    tcase_add_loop_test(tests, a_removed_workload_is_erased_after_the_time_limit, 0, 2);
    tcase_add_loop_test(tests, a_purge_erases_a_workload_during_its_rollout_or_after_its_removal, 0,
                        2);
    tcase_add_loop_test(tests, a_purge_erases_an_unchanged_entry_from_a_running_release, 0, 2);
    tcase_add_loop_test(tests, undoing_the_removal_of_a_job_does_not_run_it, 0, 2);
    tcase_add_loop_test(tests, a_removed_job_that_had_not_completed_returns_stopped, 0, 2);
    tcase_add_loop_test(tests, a_new_secret_does_not_run_a_job_again, 0, 2);
    tcase_add_loop_test(tests, a_failed_release_returns_to_a_direct_write_only_if_that_is_serving,
                        0, 2);
    tcase_add_loop_test(tests, a_deployed_workload_is_not_replaced_or_deleted_by_accident, 0, 2);
    tcase_add_loop_test(tests, adding_or_removing_the_count_is_planned_as_an_update, 0, 2);
    tcase_add_loop_test(tests, a_secret_needs_the_rights_for_the_spec_that_it_joins, 0, 2);
    tcase_add_loop_test(tests, adding_or_removing_the_count_keeps_the_history, 0, 2);
    tcase_add_loop_test(tests, a_failed_change_of_the_count_stays_in_the_history, 0, 2);
    tcase_add_test(tests, a_rollback_restores_a_removed_count);
    suite_add_tcase(suite, tests);
    return suite;
}
