/* Services on the command line: manifests, plans and progress. */
#include "cli/manifest/plan_text.h"
#include "cli/rollout_request.h"
#include "cli/wait/rollout_wait.h"
#include "lib/model/advice.h"
#include "lib/model/manifest/documents.h"
#include "tests/unit/cli/suites.h"
#include <string.h>

/* JSON with ' for ". */
static cJSON *parse(const char *text)
{
    g_autofree char *quoted = g_strdelimit(g_strdup(text), "'", '"');
    cJSON *json = cJSON_Parse(quoted);
    ck_assert_msg(json != NULL, "no JSON: %s", text);
    return json;
}

static void expect_json(const cJSON *json, const char *wanted)
{
    g_autofree char *text = g_strdelimit(cJSON_PrintUnformatted(json), "\"", '\'');
    ck_assert_str_eq(text, wanted);
}

START_TEST(only_d_and_a_number_is_a_rollout)
{
    ck_assert(is_rollout_id("shop@9") && is_rollout_id("restart-17"));
    ck_assert(!is_rollout_id("shop@") && !is_rollout_id("restart-1x") && !is_rollout_id("db-1"));
}
END_TEST

#define SPEC(name, more) "'name':'" name "','spec':{'name':'" name "','application':'s'" more "}"
#define TEMPLATE(name) SPEC(name, ",'service':'" name "'")

START_TEST(a_service_as_the_api_shows_it_is_read_as_a_service)
{
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    ck_assert(manifests_add(
        manifests, parse("{" TEMPLATE("b") ",'count':2,'replicas':1,'update':{'canary':1}}"),
        NULL));
    expect_json(manifests,
                "[{'children':[{'name':'b','application':'s','count':2,'update':{'canary':1}}]}]");
}
END_TEST

START_TEST(a_plan_shows_count_and_policy_changes)
{
    message_autofree Brood__ApplyResponse *report = decode_response(
        &brood__apply_response__descriptor,
        "{'changed':true,'plan_id':'p','index':1,"
        "'plan':[{'name':'a','action':'update','service':true,'count':5,'previous_count':3,"
        "'changes':['count','update']},"
        "{'name':'b','action':'create','service':true,'count':2,'previous_count':0}]}");
    g_autofree char *text = plan_steps_text(report->plan, report->n_plan);
    ck_assert_str_eq(text, "! a: update (replicas: 3 -> 5)\n!     the update policy changes\n"
                           "+ b: create (replicas: 2)\n");
}
END_TEST

START_TEST(canaries_that_await_promotion_are_neither_success_nor_failure)
{
    g_autofree char *next = advice_for_paused_rollout("shop@4", true);
    ck_assert_str_eq(next, "brood rollout promote shop@4, or brood rollback shop@4");
    ck_assert_int_eq(exit_code_worse(EXIT_DONE, EXIT_AWAITS_PROMOTION), EXIT_AWAITS_PROMOTION);
    ck_assert_int_eq(exit_code_worse(EXIT_AWAITS_PROMOTION, EXIT_ROLLED_BACK), EXIT_ROLLED_BACK);
    ck_assert_int_eq(exit_code_worse(EXIT_ROLLED_BACK, EXIT_AWAITS_PROMOTION), EXIT_ROLLED_BACK);
}
END_TEST

Suite *services_suite(void)
{
    Suite *suite = suite_create("services");
    TCase *all = tcase_create("all");
    tcase_add_test(all, only_d_and_a_number_is_a_rollout);
    tcase_add_test(all, a_service_as_the_api_shows_it_is_read_as_a_service);
    tcase_add_test(all, a_plan_shows_count_and_policy_changes);
    tcase_add_test(all, canaries_that_await_promotion_are_neither_success_nor_failure);
    suite_add_tcase(suite, all);
    return suite;
}
