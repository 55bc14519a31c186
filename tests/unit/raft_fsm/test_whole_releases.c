/* A release stays one unit: it is removed as a whole, and no request ends it unnoticed. */
#include "lib/base/message.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define NIGHTLY "{'name':'nightly','command':['%d'],'schedule':{'cron':'0 3 * * *'}}"

static Brood__Command *shop(int number, const char *update, const char *more)
{
    return apply_manifest("{'application':'shop','update':{%s},'children':["
                          "{'name':'web','command':['%d'],'count':2,'keep_count':true},"
                          "{'name':'worker','command':['%d']}," NIGHTLY "%s]}",
                          update, number, number, number, more);
}

static Brood__Command *canary_release(int number)
{
    return shop(number, "'canary':1", ",{'name':'new','command':['n'],'count':1}");
}

static void set_up_shop(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    deploy(shop(1, "", ""));
}

static uint64_t await_promotion(void)
{
    DO(canary_release(2));
    settle();
    ck_assert(state_rollout(state, current)->head->awaits_promotion);
    return current;
}

static Brood__Command *unconfirmed(Brood__Command *command)
{
    MESSAGE_SET(command, protects_releases, true);
    return command;
}

static Brood__Command *aborting_request(int which)
{
    switch (which) {
    case 0: return CHILD("nightly", REMOVE);
    case 1: return WEB("'remove'");
    case 2: return WEB("'remove','purge':true");
    case 3: return workload_request("{'kind':'remove','names':['worker','nightly']}");
    case 4: return adopting(put_child("worker", "9"));
    default: return web_with(3, "'count':2");
    }
}

START_TEST(a_request_that_would_abort_a_release_needs_confirmation)
{
    uint64_t canary = await_promotion();
    REFUSED(unconfirmed(aborting_request(_i)), CONFLICT);
    ck_assert(state_rollout(state, canary)->head->awaits_promotion);
    DO(aborting_request(_i));
    ck_assert(state_rollout(state, canary)->head->state == ROLLOUT(ABORTED));
}
END_TEST

START_TEST(stopping_a_new_workload_aborts_its_release_only_while_that_runs)
{
    DO(canary_release(2));
    uint64_t canary = current;
    REFUSED(unconfirmed(service_request("{'name':'new','kind':'stop'}")), CONFLICT);
    settle();
    DO(unconfirmed(service_request("{'name':'new','kind':'stop'}")));
    ck_assert(state_rollout(state, canary)->head->awaits_promotion);
}
END_TEST

START_TEST(requests_without_side_effects_need_no_confirmation)
{
    uint64_t canary = await_promotion();
    DO(unconfirmed(put_child("other", "1")));
    DO(unconfirmed(CHILD("other", REMOVE)));
    DO(unconfirmed(CHILD("worker", STOP)));
    ck_assert(rollout_is_active(state_rollout(state, canary)));
    DO(unconfirmed(workload_request("{'kind':'remove','applications':['shop']}")));
}
END_TEST

START_TEST(a_plan_names_the_release_that_it_supersedes_but_not_one_that_it_joins)
{
    uint64_t canary = await_promotion();
    for (int number = 2; number <= 3; number++) {
        struct apply_result result = apply(state, canary_release(number));
        const Brood__PlanStep *step = result.plan->pdata[0];
        ck_assert_uint_eq(step->n_warnings, number == 3);
        ck_assert((result.rollout == canary) == (number == 2));
        apply_result_clear(&result);
    }
}
END_TEST

START_TEST(one_rollback_undoes_the_removal_of_an_application)
{
    deploy(_i == 0
               ? workload_request("{'kind':'remove','applications':['shop']}")
               : workload_request("{'kind':'remove','names':['web','worker','nightly','web']}"));
    ck_assert_uint_eq(state_rollout(state, current)->change_count, 3);
    expect_children("");
    deploy(rollback_request("shop", 0));
    expect_children("nightly=1 web-0=1 web-1=1 worker=1");
    ck_assert(state_service(state, "web")->wanted->rule->keep_count);
}
END_TEST

START_TEST(an_expired_removal_erases_the_workloads_that_have_not_returned)
{
    uint64_t first = current;
    deploy(workload_request("{'kind':'remove','applications':['shop']}"));
    uint64_t removal = current;
    deploy(web_with(2, "'count':1"));
    Brood__Command *later = put_child("other", "1");
    MESSAGE_SET(later, at_ms, MUCH_LATER_MS);
    DO(later);
    ck_assert_uint_eq(state_rollout(state, removal)->change_count, 0);
    ck_assert_uint_eq(state_rollout(state, first)->change_count, 1);
}
END_TEST

START_TEST(a_refused_removal_removes_nothing)
{
    g_autofree char *token = token_with("{'right':'deploy','scope':'prefix:w','users':['root']}");
    REFUSED(workload_request("{'kind':'remove','names':['web','missing']}"), NOT_FOUND);
    REFUSED(workload_request("{'kind':'remove','applications':['web']}"), NOT_FOUND);
    REFUSED(workload_request("{'kind':'remove'}"), INVALID);
    REFUSED(by_token(token, workload_request("{'kind':'remove','applications':['shop']}")),
            FORBIDDEN);
    expect_children("nightly=1 web-0=1 web-1=1 worker=1");
    DO(by_token(token, workload_request("{'kind':'remove','names':['web','worker']}")));
}
END_TEST

START_TEST(keep_count_outlasts_scaling_and_a_reversed_release)
{
    deploy(WEB("'scale','count':3"));
    ck_assert(state_service(state, "web")->wanted->rule->keep_count);
    DO(web_with(2, "'count':3"));
    ck_assert(!state_service(state, "web")->wanted->rule->keep_count);
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert(state_service(state, "web")->wanted->rule->keep_count);
}
END_TEST

Suite *suite_whole_releases(void)
{
    Suite *suite = suite_create("whole_releases");
    TCase *tests = tcase_create("whole_releases");
    tcase_add_checked_fixture(tests, set_up_shop, tear_down);
    tcase_add_loop_test(tests, a_request_that_would_abort_a_release_needs_confirmation, 0, 6);
    tcase_add_test(tests, stopping_a_new_workload_aborts_its_release_only_while_that_runs);
    tcase_add_test(tests, requests_without_side_effects_need_no_confirmation);
    tcase_add_test(tests, a_plan_names_the_release_that_it_supersedes_but_not_one_that_it_joins);
    tcase_add_loop_test(tests, one_rollback_undoes_the_removal_of_an_application, 0, 2);
    tcase_add_test(tests, an_expired_removal_erases_the_workloads_that_have_not_returned);
    tcase_add_test(tests, a_refused_removal_removes_nothing);
    tcase_add_test(tests, keep_count_outlasts_scaling_and_a_reversed_release);
    suite_add_tcase(suite, tests);
    return suite;
}
