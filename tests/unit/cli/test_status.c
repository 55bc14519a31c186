/* What brood status makes of the servers' responses. */
#include "base/message.h"
#include "cli/api.h"
#include "cli/status.h"
#include "model/json/json_tree.h"
#include "tests/unit/cli/suites.h"
#include <string.h>

#define NOW_MS 1798761600000 /* 2027-01-01T00:00:00Z */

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
static char *judged(const char *cluster, const char *nodes, const char *children)
{
    message_autofree Brood__Cluster *of_cluster = parse_cluster(cluster);
    g_autoptr(cJSON) of_nodes = parse(nodes);
    g_autoptr(cJSON) of_children = parse(children);
    struct status_known known = {
        .cluster = of_cluster, .nodes = of_nodes, .children = of_children, .now_ms = NOW_MS};
    g_autoptr(cJSON) status = status_judge(&known);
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

static void expect(const char *wanted, const char *cluster, const char *nodes, const char *children)
{
    g_autofree char *text = judged(cluster, nodes, children);
    ck_assert_str_eq(text, wanted);
}

START_TEST(what_has_just_begun_is_no_trouble)
{
    expect("", "{}", "[{'name':'n1','state':'ready'}]",
           "[{'spec':{'name':'a'},'state':'pending','reason':''},"
           "{'spec':{'name':'b'},'state':'stopping'},"
           "{'spec':{'name':'c'},'state':'starting','started_at':'2026-12-31T12:00:00.000Z',"
           "'events':[{'at':'2026-12-31T23:59:30.000Z','state':'starting',"
           "'previous_state':'backoff'}]}]");
}
END_TEST

START_TEST(what_is_stuck_is_trouble_though_it_never_ran)
{
    expect("child a: pending: no node fits\nchild b: stopping: it was killed, and lives on\n"
           "child c: starting: no reason is known yet\nchild d: starting: no reason is known yet\n",
           "{}", "[]",
           "[{'spec':{'name':'a'},'state':'pending','reason':'no node fits'},"
           "{'spec':{'name':'b'},'state':'stopping','unkillable':true,"
           "'reason':'it was killed, and lives on'},"
           "{'spec':{'name':'c'},'state':'starting','events':["
           "{'at':'2026-12-31T23:58:30.000Z','state':'starting','previous_state':'pending'},"
           "{'at':'2026-12-31T23:59:59.000Z','state':'starting','previous_state':'starting'}]},"
           "{'spec':{'name':'d'},'state':'starting','events':[]}]");
}
END_TEST

START_TEST(a_pause_after_a_success_is_no_trouble)
{
    expect("", "{}", "[]", "[{'spec':{'name':'a','backoff':{'min_ms':60000}},'state':'backoff'}]");
    g_autofree char *text = judged("{}", "[]",
                                   "[{'spec':{'name':'a','backoff':{'min_ms':60000}},"
                                   "'state':'backoff','failure':'exit','reason':'exit code 1'}]");
    ck_assert_ptr_nonnull(strstr(text, "child a: backoff"));
}
END_TEST

START_TEST(what_was_ordered_is_a_note)
{
    g_autofree char *text =
        judged("{}", "[{'name':'n1','state':'drained'},{'name':'n2','state':'left'}]", "[]");
    ck_assert(g_str_has_prefix(text, "note: node n1 is drained"));
    ck_assert_ptr_nonnull(strstr(text, "\nnote: node n2 has left"));
}
END_TEST

START_TEST(a_job_that_has_failed_is_a_note)
{
    expect(
        "child b: failed: no such program\n"
        "note: jobs that have failed: 2; a: exit code 7 (brood logs a --run 3; brood dismiss a)\n",
        "{}", "[]",
        "[{'spec':{'name':'a','restart':'temporary'},'state':'running',"
        "'failed_run':{'number':3,'reason':'exit code 7'}},"
        "{'spec':{'name':'dismissed','restart':'temporary'},'state':'failed'},"
        "{'spec':{'name':'b','restart':'transient'},'state':'failed','reason':'no such program'},"
        "{'spec':{'name':'c','restart':'temporary'},'state':'failed',"
        "'failed_run':{'number':1,'reason':'exit code 1'}}]");
}
END_TEST

START_TEST(an_alarm_is_reported_once)
{
    expect("cluster: something new\nnode n3: lost: its lease has ended\n",
           "{'alarms':[{'code':'nodes_lost','detail':'1 nodes are silent or lost'},"
           "{'code':'of_a_later_version','detail':'something new'}]}",
           "[{'name':'n3','state':'lost','reason':'its lease has ended'}]",
           "[{'spec':{'name':'a'},'state':'unknown','node':'n3'}]");
}
END_TEST

START_TEST(the_answers_of_other_releases_are_understood)
{
    expect("cluster: low\n",
           "{'added_later':1,'rebalance':'nightly','servers':[{'id':1,'role':'witness'}],"
           "'alarms':[{'code':'disk_low','detail':'low','since':5}]}",
           "[]", "[]");
    g_auto(api_response) response = {.body = g_strdup("<html>")};
    ck_assert(!api_decode_cluster(&response));
    ck_assert_int_eq(response.exit_code, EXIT_FAILED);
}
END_TEST

START_TEST(what_another_server_says_of_itself_counts)
{
    message_autofree Brood__Cluster *cluster =
        parse_cluster("{'alarms':[{'code':'nodes_set_aside','detail':'n1'}]}");
    message_autofree Brood__Cluster *second =
        parse_cluster("{'answered_by':2,'alarms':["
                      "{'code':'nodes_set_aside','detail':'n1'},"
                      "{'code':'disk_low','detail':'1 MB are free'}]}");
    struct status_server servers[] = {{2, second, NULL}, {3, NULL, "no answer"}};
    g_autoptr(cJSON) status = status_judge(
        &(struct status_known){.cluster = cluster, .servers = servers, .server_count = 2});
    const cJSON *problems = cJSON_GetObjectItemCaseSensitive(status, "problems");
    const cJSON *notes = cJSON_GetObjectItemCaseSensitive(status, "notes");
    ck_assert_int_eq(cJSON_GetArraySize(problems), 2);
    ck_assert_str_eq(json_string(cJSON_GetArrayItem(problems, 1), "subject"), "server 2");
    ck_assert_str_eq(json_string(cJSON_GetArrayItem(problems, 1), "detail"), "1 MB are free");
    ck_assert_str_eq(cJSON_GetStringValue(cJSON_GetArrayItem(notes, 0)),
                     "server 3 did not report its status: no answer");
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
    g_autoptr(cJSON) status = status_judge(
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
        parse_cluster("{'answered_by':2,'alarms':[{'code':'server_unreachable','detail':'3'}]}");
    struct status_server leader = {2, cluster, NULL};
    g_autoptr(cJSON) status = status_judge(
        &(struct status_known){.cluster = cluster, .servers = &leader, .server_count = 1});
    ck_assert_int_eq(cJSON_GetArraySize(json_member(status, "problems")), 1);
}
END_TEST

START_TEST(a_service_on_mixed_revisions_is_a_problem_with_a_remedy)
{
    message_autofree Brood__Cluster *cluster = parse_cluster("{}");
    g_autoptr(cJSON) services = parse(
        "[{'name':'a','outdated':1,'deployment':'d-4'},{'name':'b','mixed':true,'outdated':2},"
        "{'name':'c','mixed':true,'surplus':1,'count':2}]");
    g_autoptr(cJSON) status =
        status_judge(&(struct status_known){.cluster = cluster, .services = services});
    const cJSON *problems = json_member(status, "problems");
    ck_assert_int_eq(cJSON_GetArraySize(problems), 2);
    ck_assert_ptr_nonnull(strstr(json_string(problems->child, "advice"), "brood rollback b"));
    ck_assert_str_eq(json_string(problems->child->next, "advice"), "brood scale c 2");
}
END_TEST

/* What is advised for an alarm; NULL: another line reports it. */
static char *advice_for(const char *code)
{
    g_autofree char *text = g_strdup_printf("{'alarms':[{'code':'%s','detail':'x'}]}", code);
    message_autofree Brood__Cluster *cluster = parse_cluster(text);
    g_autoptr(cJSON) status = status_judge(&(struct status_known){.cluster = cluster});
    const cJSON *problems = cJSON_GetObjectItemCaseSensitive(status, "problems");
    return g_strdup(json_string(cJSON_GetArrayItem(problems, 0), "advice"));
}

START_TEST(each_alarm_of_a_server_has_its_own_advice)
{
    g_autofree char *source = NULL, *fallback = advice_for("of_a_later_version");
    g_autoptr(GRegex) raised = g_regex_new("raise_alarm\\(&?alarms, \"(\\w+)\"", 0, 0, NULL);
    g_autoptr(GMatchInfo) match = NULL;
    unsigned count = 0;
    ck_assert(g_file_get_contents(ALARMS, &source, NULL, NULL));
    for (g_regex_match(raised, source, 0, &match); g_match_info_matches(match); count++) {
        g_autofree char *code = g_match_info_fetch(match, 1), *advice = advice_for(code);
        ck_assert_msg(g_strcmp0(advice, fallback) != 0, "%s has no advice", code);
        g_match_info_next(match, NULL);
    }
    ck_assert_uint_ge(count, 12);
}
END_TEST

Suite *status_suite(void)
{
    Suite *suite = suite_create("status");
    TCase *tests = tcase_create("status");
    tcase_add_test(tests, what_has_just_begun_is_no_trouble);
    tcase_add_test(tests, what_is_stuck_is_trouble_though_it_never_ran);
    tcase_add_test(tests, a_pause_after_a_success_is_no_trouble);
    tcase_add_test(tests, what_was_ordered_is_a_note);
    tcase_add_test(tests, a_job_that_has_failed_is_a_note);
    tcase_add_test(tests, an_alarm_is_reported_once);
    tcase_add_test(tests, the_answers_of_other_releases_are_understood);
    tcase_add_test(tests, what_another_server_says_of_itself_counts);
    tcase_add_test(tests, warnings_are_not_problems_and_are_reported_once);
    tcase_add_test(tests, the_leader_s_alarms_are_not_repeated_as_its_own);
    tcase_add_test(tests, a_service_on_mixed_revisions_is_a_problem_with_a_remedy);
    tcase_add_test(tests, each_alarm_of_a_server_has_its_own_advice);
    suite_add_tcase(suite, tests);
    return suite;
}
