/* The grouping, order and scope of the list of problems, and the problems of servers. */
#include "controlplane/decide/cluster_problems.h"
#include "controlplane/peer_reports.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "tests/unit/controlplane/decisions.h"
#include <string.h>

/* Frees the list. `wanted` has the ids in order, separated by spaces. */
static void expect_ids(struct problem_list *list, Brood__ClusterProblem__Severity lowest,
                       const char *wanted)
{
    message_autofree Brood__ClusterProblems *found = problem_list_finish(list, lowest);
    g_autoptr(GString) ids = g_string_new(NULL);
    EACH_REPEATED (const Brood__ClusterProblem, problem, found, items)
        g_string_append_printf(ids, "%s%s", ids->len > 0 ? " " : "", problem->id);
    ck_assert_str_eq(ids->str, wanted);
}

static struct problem_list *mixed_list(const Brood__Token *token)
{
    struct problem_list *list = problem_list_new(token);
    problem_raise(list, PROBLEM_NODE_LEFT, "n3", "detail");
    problem_raise(list, PROBLEM_TWO_SERVERS, NULL, "detail");
    problem_raise(list, PROBLEM_NODE_LOST, "n1", "detail");
    problem_add_child(problem_raise(list, PROBLEM_NODE_LOST, "n2", "detail"), "a");
    problem_raise_server(list, PROBLEM_DISK_LOW, 2, "detail");
    problem_raise_child(list, PROBLEM_CHILD_DOWN, state_child(state, "b"), "detail");
    problem_raise_child(list, PROBLEM_CHILD_DOWN, state_child(state, "a"), "detail");
    return list;
}

START_TEST(the_list_is_sorted_and_filtered_by_severity_and_scope)
{
    ck_assert_int_eq(apply_code(state, put_child("a", "/bin/a")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child("b", "/bin/a")), FAULT_NONE);
    expect_ids(
        mixed_list(NULL), SEVERITY(INFO),
        "child/a child/b node/n2 node/n1 server/2/disk_low cluster/two_servers node/n3/node_left");
    expect_ids(mixed_list(NULL), SEVERITY(ERROR),
               "child/a child/b node/n2 node/n1 server/2/disk_low");
    message_autofree Brood__Token *reader = message_of(
        &brood__token__descriptor, "{'name':'t','rules':[{'right':'read','scope':'prefix:a'}]}");
    expect_ids(mixed_list(reader), SEVERITY(INFO), "child/a node/n2");
}
END_TEST

START_TEST(replicas_with_the_same_code_are_one_problem)
{
    Brood__Command *command =
        apply_manifest("{'update':{},'children':[{'name':'w','count':5,'command':['/bin/a']}]}");
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    struct problem_list *list = problem_list_new(NULL);
    EACH_CHILD (child, walk_children(state, NULL))
        problem_raise_child(list, PROBLEM_CHILD_DOWN, child, "down");
    problem_raise_child(list, PROBLEM_CHILD_OUTDATED, state_child(state, "w-3"), "detail");
    message_autofree Brood__ClusterProblems *found = problem_list_finish(list, SEVERITY(INFO));
    ck_assert_uint_eq(found->n_items, 2);
    ck_assert_str_eq(found->items[0]->id, "service/w/child_down");
    ck_assert_str_eq(found->items[0]->detail, "w-0: down; w-1: down; w-2: down; and 2 more");
    ck_assert_uint_eq(found->items[0]->child_count, 5);
    ck_assert_str_eq(found->items[1]->advice, "brood show w-3");
}
END_TEST

START_TEST(a_certificate_is_a_problem_from_30_days_before_its_expiry)
{
    static const struct {
        uint64_t day;
        const char *detail;
    } cases[] = {{69, NULL}, {70, "expires in 30 days"}, {101, "expired on 1970-04-11"}};
    const struct server_facts facts = {.wall_ms = cases[_i].day * 86400000,
                                       .certificate.validity.until_s = INT64_C(100) * 86400};
    struct problem_list *list = problem_list_new(NULL);
    server_problems_find(list, &facts);
    message_autofree Brood__ClusterProblems *found = problem_list_finish(list, SEVERITY(INFO));
    ck_assert_uint_eq(found->n_items, cases[_i].detail != NULL);
    if (cases[_i].detail != NULL)
        ck_assert_ptr_nonnull(strstr(found->items[0]->detail, cases[_i].detail));
}
END_TEST

START_TEST(renewals_are_spread_and_come_well_before_the_problem)
{
    const int64_t issued_s = 1700000000, lifetime_s = (int64_t[]){120, 86400, 2592000}[_i];
    const struct validity validity = {issued_s - LIMIT_BACKDATED_MS / 1000, issued_s + lifetime_s};
    int early = 0;
    for (int i = 0; i < 1000; i++) {
        g_autofree char *node = g_strdup_printf("n%d", i);
        ck_assert(!renewal_is_due(validity, node, issued_s + lifetime_s / 3 - 1));
        ck_assert(renewal_is_due(validity, node, issued_s + lifetime_s / 2));
        early += renewal_is_due(validity, node, issued_s + lifetime_s * 5 / 12);
    }
    ck_assert(early > 400 && early < 600);
    for (int late_s = 0; late_s <= 1; late_s++) {
        const struct server_facts facts = {
            .id = 1,
            .wall_ms = (uint64_t)(issued_s + lifetime_s * 2 / 3 + late_s) * 1000,
            .certificate = {.validity = validity, .is_managed = true}};
        struct problem_list *list = problem_list_new(NULL);
        server_problems_find(list, &facts);
        expect_ids(list, SEVERITY(INFO), late_s > 0 ? "server/1/certificate_not_renewed" : "");
    }
}
END_TEST

START_TEST(every_node_gets_a_turn_to_renew_even_if_all_others_fail)
{
    struct renewal_attempts nodes[1000] = {{0}};
    uint64_t next_turn_ms = 0, last_ms = 0;
    for (uint64_t now_ms = 2000; now_ms < 600000; now_ms += 2) {
        if (!renewal_take_turn(&nodes[now_ms / 2 % 1000], &next_turn_ms, now_ms)) continue;
        ck_assert_uint_ge(now_ms - last_ms, RENEWAL_SPACING_MS);
        last_ms = now_ms;
    }
    for (size_t i = 0; i < G_N_ELEMENTS(nodes); i++)
        ck_assert_uint_gt(nodes[i].count, 0);
}
END_TEST

static void expect_of_follower(struct follower_facts facts, const char *wanted)
{
    struct problem_list *list = problem_list_new(NULL);
    follower_problems_find(list, &facts);
    expect_ids(list, SEVERITY(INFO), wanted);
}

START_TEST(the_leader_lists_what_a_follower_reports_and_its_lasting_distance)
{
    struct follower_facts facts = {.id = 2, .refusal = ""};
    expect_of_follower(facts, "server/2/server_unreachable");
    facts.reachable = facts.catching_up = true;
    expect_of_follower(facts, "server/2/catching_up server/2/server_unreported");
    facts.catching_up = false;
    expect_of_follower(facts, "server/2/server_unreported");
    message_autofree Brood__Cluster *view = message_of(
        &brood__cluster__descriptor,
        "{'answered_by':2,'problems':[{'id':'new','code':'of_a_later_release','severity':'error',"
        "'subject_type':'server','subject':'2','title':'','detail':'','advice':'','child_count':0}]"
        "}");
    struct peer_reports *reports = peer_reports_new();
    for (int poll = 1; poll <= 4; poll++) {
        peer_reports_put(reports, view, 0, poll < 4 ? 601 : 600);
        struct peer_report *report = peer_reports_get(reports, 2, 601);
        facts.problems = report->problems;
        facts.round_trip_ms = peer_report_round_trip_ms(report);
        expect_of_follower(facts, poll == 3 ? "new server/2/server_distant" : "new");
        peer_report_unref(report);
    }
    peer_reports_free(reports);
}
END_TEST

TCase *problem_list_tests(void)
{
    TCase *tests = tcase_create("problem list");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, the_list_is_sorted_and_filtered_by_severity_and_scope);
    tcase_add_test(tests, replicas_with_the_same_code_are_one_problem);
    tcase_add_loop_test(tests, a_certificate_is_a_problem_from_30_days_before_its_expiry, 0, 3);
    tcase_add_loop_test(tests, renewals_are_spread_and_come_well_before_the_problem, 0, 3);
    tcase_add_test(tests, every_node_gets_a_turn_to_renew_even_if_all_others_fail);
    tcase_add_test(tests, the_leader_lists_what_a_follower_reports_and_its_lasting_distance);
    return tests;
}
