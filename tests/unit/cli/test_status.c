/* What brood status makes of the servers' responses. */
#include "cli/api.h"
#include "cli/status.h"
#include "lib/base/message.h"
#include "lib/model/json/json_tree.h"
#include "tests/unit/cli/suites.h"
#include <string.h>

static cJSON *parse(const char *text)
{
    g_autofree char *json = g_strdelimit(g_strdup(text), "'", '"');
    cJSON *parsed = cJSON_Parse(json);
    ck_assert_msg(parsed != NULL, "%s", text);
    return parsed;
}

static Brood__Cluster *parse_cluster(const char *text)
{
    g_auto(api_response) response = {.body = g_strdelimit(g_strdup(text), "'", '"')};
    ck_assert_msg(api_decode_cluster(&response), "%s", text);
    return g_steal_pointer(&response.cluster);
}

/* "SUBJECT: DETAIL" of each problem, then "note: …", a line each. */
static char *report_of(const char *problems, const char *nodes, const char *failed_jobs)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'alarms':[{'code':'server_unreachable','server':3}]}");
    g_autoptr(cJSON) of_problems = parse(problems), of_nodes = parse(nodes);
    g_autoptr(cJSON) of_jobs = parse(failed_jobs);
    struct status_known known = {
        .cluster = cluster, .problems = of_problems, .nodes = of_nodes, .failed_jobs = of_jobs};
    g_autoptr(cJSON) status = status_assemble(&known);
    GString *text = g_string_new(NULL);
    const cJSON *item = NULL;
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(status, "problems"))
    {
        g_string_append_printf(text, "%s: %s\n", json_string(item, "subject"),
                               json_string(item, "detail"));
        ck_assert_ptr_nonnull(json_string(item, "advice"));
    }
    ck_assert_int_eq(json_true(status, "ok"), text->len == 0);
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(status, "notes"))
        g_string_append_printf(text, "note: %s\n", item->valuestring);
    return g_string_free(text, FALSE);
}

START_TEST(status_lists_the_problems_reported_by_the_leader)
{
    g_autofree char *text = report_of(
        "{'omitted':7,'items':["
        "{'subject_type':'server','subject':'3','code':'server_unreachable',"
        "'alarm':true,'detail':'no answer','advice':'a'},"
        "{'subject_type':'child','subject':'web','code':'of_a_later_version','detail':'down'}]}",
        "[]", "[]");
    ck_assert_str_eq(text, "cluster: no answer\nchild web: down\n"
                           "note: too many problems to list: 7 omitted\n");
}
END_TEST

START_TEST(drained_and_departed_nodes_are_notes)
{
    g_autofree char *text =
        report_of("{}", "[{'name':'n1','state':'drained'},{'name':'n2','state':'left'}]", "[]");
    ck_assert(g_str_has_prefix(text, "note: node n1 is drained"));
    ck_assert_ptr_nonnull(strstr(text, "\nnote: node n2 has left"));
}
END_TEST

START_TEST(a_failed_job_without_a_schedule_is_a_note)
{
    g_autofree char *text =
        report_of("{}", "[]",
                  "[{'spec':{'name':'a'},'failed_run':{'number':3,'reason':'exit code 7'}},"
                  "{'spec':{'name':'b'},'schedule':{},'failed_run':{'number':1}},"
                  "{'spec':{'name':'c'},'schedule':null,'failed_run':{'number':1}}]");
    ck_assert_str_eq(
        text, "note: failed jobs: 2, including a (exit code 7); run 'brood logs a --run 3' to see "
              "its output, or 'brood dismiss a' to clear the failure\n");
}
END_TEST

START_TEST(the_answers_of_other_releases_are_understood)
{
    message_autofree Brood__Cluster *cluster = parse_cluster(
        "{'added_later':1,'rebalance':'nightly','servers':[{'id':1,'role':'witness'}],"
        "'alarms':[{'code':'disk_low','detail':'low','since':5}]}");
    ck_assert_str_eq(cluster->alarms[0]->detail, "low");
    g_auto(api_response) response = {.body = g_strdup("<html>")};
    ck_assert(!api_decode_cluster(&response));
    ck_assert_int_eq(response.exit_code, EXIT_FAILED);
}
END_TEST

START_TEST(status_includes_the_alarms_of_other_servers)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'alarms':[{'code':'nodes_set_aside','detail':'n1'}]}");
    message_autofree Brood__Cluster *second =
        parse_cluster("{'answered_by':2,'alarms':["
                      "{'code':'nodes_set_aside','detail':'n1'},"
                      "{'code':'disk_low','server':2,'detail':'1 MB are free'}]}");
    struct status_server servers[] = {{2, second, NULL}, {3, NULL, "no answer"}};
    g_autoptr(cJSON) status = status_assemble(
        &(struct status_known){.cluster = cluster, .servers = servers, .server_count = 2});
    const cJSON *problems = cJSON_GetObjectItemCaseSensitive(status, "problems");
    const cJSON *notes = cJSON_GetObjectItemCaseSensitive(status, "notes");
    ck_assert_int_eq(cJSON_GetArraySize(problems), 1);
    ck_assert_str_eq(json_string(cJSON_GetArrayItem(problems, 0), "subject"), "server 2");
    ck_assert_str_eq(json_string(cJSON_GetArrayItem(problems, 0), "detail"), "1 MB are free");
    ck_assert_str_eq(cJSON_GetStringValue(cJSON_GetArrayItem(notes, 0)),
                     "server 3 did not report its status: no answer");
}
END_TEST

START_TEST(an_alarm_of_a_follower_is_listed_once)
{
    message_autofree Brood__Cluster *cluster = parse_cluster("{'answered_by':1}");
    message_autofree Brood__Cluster *second =
        parse_cluster("{'answered_by':2,'alarms':[{'code':'disk_low','server':2,'detail':'new'}]}");
    g_autoptr(cJSON) listed = parse("{'items':[{'alarm':true,'code':'disk_low',"
                                    "'subject_type':'server','subject':'2','detail':'old'}]}");
    struct status_server server = {2, second, NULL};
    for (size_t asked = 0; asked <= 1; asked++) {
        g_autoptr(cJSON) status = status_assemble(&(struct status_known){
            .cluster = cluster, .problems = listed, .servers = &server, .server_count = asked});
        const cJSON *problems = json_member(status, "problems");
        ck_assert_int_eq(cJSON_GetArraySize(problems), 1);
        ck_assert_str_eq(json_string(problems->child, "subject"), "server 2");
        ck_assert_str_eq(json_string(problems->child, "detail"), asked == 1 ? "new" : "old");
    }
}
END_TEST

START_TEST(an_alarm_of_the_leader_about_a_follower_counts_although_that_reports_none)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'answered_by':1,'alarms':[{'code':'secrets_key_missing','server':2}]}");
    message_autofree Brood__Cluster *second = parse_cluster("{'answered_by':2}");
    g_autoptr(cJSON) listed = parse("{'items':[{'alarm':true,'code':'secrets_key_missing',"
                                    "'subject_type':'server','subject':'2','detail':'no key'}]}");
    struct status_server server = {2, second, NULL};
    g_autoptr(cJSON) status = status_assemble(&(struct status_known){
        .cluster = cluster, .problems = listed, .servers = &server, .server_count = 1});
    ck_assert(!json_true(status, "ok"));
    ck_assert_str_eq(json_string(json_member(status, "problems")->child, "detail"), "no key");
}
END_TEST

START_TEST(warnings_are_not_problems_and_are_reported_once)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'answered_by':1,'tolerance':{'server_failures':1},"
                      "'warnings':[{'code':'maintenance','detail':'on'}]}");
    message_autofree Brood__Cluster *second =
        parse_cluster("{'answered_by':2,'warnings':[{'code':'maintenance','detail':'on'},"
                      "{'code':'lease_option_ignored','detail':'server 2'}]}");
    struct status_server servers[] = {{1, cluster, NULL}, {2, second, NULL}};
    g_autoptr(cJSON) status = status_assemble(
        &(struct status_known){.cluster = cluster, .servers = servers, .server_count = 2});
    g_autofree char *warnings = cJSON_PrintUnformatted(json_member(status, "warnings"));
    ck_assert(json_true(status, "ok"));
    ck_assert_str_eq(warnings, "[\"on\",\"server 2\"]");
    ck_assert_int_eq((int)json_number(json_member(status, "tolerance"), "server_failures"), 1);
}
END_TEST

START_TEST(the_leader_s_alarms_are_not_repeated_as_its_own)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'answered_by':2,'alarms':[{'code':'disk_low','server':2}]}");
    struct status_server leader = {2, cluster, NULL};
    g_autoptr(cJSON) status = status_assemble(
        &(struct status_known){.cluster = cluster, .servers = &leader, .server_count = 1});
    ck_assert_int_eq(cJSON_GetArraySize(json_member(status, "problems")), 0);
}
END_TEST

Suite *status_suite(void)
{
    Suite *suite = suite_create("status");
    TCase *tests = tcase_create("status");
    tcase_add_test(tests, status_lists_the_problems_reported_by_the_leader);
    tcase_add_test(tests, drained_and_departed_nodes_are_notes);
    tcase_add_test(tests, a_failed_job_without_a_schedule_is_a_note);
    tcase_add_test(tests, the_answers_of_other_releases_are_understood);
    tcase_add_test(tests, status_includes_the_alarms_of_other_servers);
    tcase_add_test(tests, an_alarm_of_a_follower_is_listed_once);
    tcase_add_test(tests,
                   an_alarm_of_the_leader_about_a_follower_counts_although_that_reports_none);
    tcase_add_test(tests, warnings_are_not_problems_and_are_reported_once);
    tcase_add_test(tests, the_leader_s_alarms_are_not_repeated_as_its_own);
    suite_add_tcase(suite, tests);
    return suite;
}
