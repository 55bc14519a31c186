/* Services on the command line: export, plans and progress. */
#include "cli/manifest/manifest_export.h"
#include "cli/manifest/manifest_file.h"
#include "cli/manifest/plan_text.h"
#include "cli/rollout_request.h"
#include "cli/wait/rollout_wait.h"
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

START_TEST(only_d_and_a_number_is_a_deployment)
{
    ck_assert(is_deployment_id("d-17"));
    ck_assert(!is_deployment_id("d-") && !is_deployment_id("d-1x") && !is_deployment_id("db-1"));
}
END_TEST

#define SPEC(name, more) "'name':'" name "','spec':{'name':'" name "','supervisor':'s'" more "}"
#define TEMPLATE(name) SPEC(name, ",'service':'" name "'")

START_TEST(an_export_keeps_counts_and_policies_even_when_it_is_read_again)
{
    g_autoptr(cJSON) supervisor = parse("{'name':'s'}"), manifests = cJSON_CreateArray();
    g_autoptr(cJSON) services = parse("[{" TEMPLATE(
        "b") ",'count':2,'update':{'start_first':true}},"
             "{" TEMPLATE(
                 "c") ",'count':7,'per_node':true,'update':null},"
                      "{" TEMPLATE(
                          "d") ",'count':0,'start_first':true,'update':{'start_first':true}}]");
    g_autoptr(cJSON) children = parse("[{" SPEC("a", "") "},{" SPEC("b-0", ",'service':'b'") "}]");
    manifest_export_supervisor(manifests, supervisor, services, children);
    g_autoptr(GHashTable) files = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    ck_assert(manifests_join(manifests, files, NULL));
    expect_json(manifests,
                "[{'supervisor':'s','update':null,'children':[{'name':'a','supervisor':'s'},"
                "{'name':'c','supervisor':'s','count':'per_node'}]},"
                "{'supervisor':'s','update':{'start_first':true},'children':["
                "{'name':'b','supervisor':'s','count':2,'start_first':false},"
                "{'name':'d','supervisor':'s','count':0}]}]");
}
END_TEST

START_TEST(an_export_keeps_the_order_of_siblings)
{
    g_autoptr(cJSON) supervisor = parse("{'name':'s','order':['z','m-0','a']}");
    g_autoptr(cJSON) services = parse("[{" TEMPLATE("m") ",'count':1}]");
    g_autoptr(cJSON) children =
        parse("[{" SPEC("a", "") "},{" SPEC("m-0", ",'service':'m'") "},{" SPEC("z", "") "}]");
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    manifest_export_supervisor(manifests, supervisor, services, children);
    expect_json(manifests, "[{'supervisor':'s','children':[{'name':'z','supervisor':'s'},"
                           "{'name':'m','supervisor':'s','count':1},"
                           "{'name':'a','supervisor':'s'}]}]");
}
END_TEST

START_TEST(a_service_as_the_api_shows_it_is_read_as_a_service)
{
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    ck_assert(manifests_add(
        manifests, parse("{" TEMPLATE("b") ",'count':2,'replicas':1,'update':{'canary':1}}"),
        NULL));
    expect_json(manifests,
                "[{'update':{'canary':1},'children':[{'name':'b','supervisor':'s','count':2}]}]");
}
END_TEST

START_TEST(a_plan_shows_count_and_policy_changes)
{
    g_autoptr(cJSON) report =
        parse("{'plan':[{'name':'a','action':'update','service':true,'count':5,'previous_count':3,"
              "'changes':['count','update']},"
              "{'name':'b','action':'create','service':true,'count':2,'previous_count':0}]}");
    g_autofree char *text = plan_text(report, PLAN_PLAIN);
    ck_assert_str_eq(text, "! a: update (replicas: 3 -> 5)\n!     the update policy changes\n"
                           "+ b: create (replicas: 2)\n");
}
END_TEST

START_TEST(canaries_that_await_promotion_are_neither_success_nor_failure)
{
    g_autoptr(cJSON) paused = parse("{'id':'d-4','state':'paused','awaits_promotion':true}");
    g_autofree char *next = rollout_next_commands(paused);
    ck_assert_str_eq(next, "brood promote d-4, or brood rollback d-4");
    ck_assert_int_eq(exit_code_worse(EXIT_DONE, EXIT_AWAITS_PROMOTION), EXIT_AWAITS_PROMOTION);
    ck_assert_int_eq(exit_code_worse(EXIT_AWAITS_PROMOTION, EXIT_ROLLED_BACK), EXIT_ROLLED_BACK);
    ck_assert_int_eq(exit_code_worse(EXIT_ROLLED_BACK, EXIT_AWAITS_PROMOTION), EXIT_ROLLED_BACK);
}
END_TEST

START_TEST(a_finished_rollback_does_not_look_unfinished)
{
    g_autoptr(cJSON) ended = parse("{'state':'rolled_back','done':1,'total':3}");
    g_autofree char *text = rollout_progress(ended);
    ck_assert_str_eq(text, "undo 1/1");
}
END_TEST

Suite *services_suite(void)
{
    Suite *suite = suite_create("services");
    TCase *all = tcase_create("all");
    tcase_add_test(all, only_d_and_a_number_is_a_deployment);
    tcase_add_test(all, an_export_keeps_counts_and_policies_even_when_it_is_read_again);
    tcase_add_test(all, an_export_keeps_the_order_of_siblings);
    tcase_add_test(all, a_service_as_the_api_shows_it_is_read_as_a_service);
    tcase_add_test(all, a_plan_shows_count_and_policy_changes);
    tcase_add_test(all, canaries_that_await_promotion_are_neither_success_nor_failure);
    tcase_add_test(all, a_finished_rollback_does_not_look_unfinished);
    suite_add_tcase(suite, all);
    return suite;
}
