#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

START_TEST(a_child_is_created_changed_and_removed)
{
    struct response *response = expect(201, "PUT", "/v1/children/web", SPEC);
    g_autofree char *etag = g_strdup(header(response, "ETag"));

    ck_assert_str_eq(text_of(response->json, "spec/name"), "web");
    ck_assert_str_eq(text_of(response->json, "state"), "pending");
    ck_assert_str_eq(header(response, "Cache-Control"), "no-store");
    ck_assert_ptr_nonnull(header(response, "X-Brood-Leader"));
    ck_assert_str_eq(header(response, "X-Brood-Last-Contact-Ms"), "0");
    ck_assert_uint_eq(index_of(response), (uint64_t)number_of(response->json, "modify_index"));
    response = expect(200, "PUT", "/v1/children/web", SPEC);
    ck_assert_double_eq(number_of(response->json, "release/number"), 1);
    response = expect(200, "PUT", "/v1/children/web",
                      "{\"command\":[\"/bin/sleep\",\"1000\"],\"meta\":{\"note\":\"d\"}}");
    ck_assert_double_eq(number_of(response->json, "release/number"), 2);
    ck_assert_str_ne(header(response, "ETag"), etag);
    expect(202, "DELETE", "/v1/children/web", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
    expect_problem("not_found", NULL, "DELETE", "/v1/children/web", NULL);
}
END_TEST

/* What a child waits for is said a moment later, and changes it once more. */
static void settle(const char *name)
{
    g_autofree char *path = g_strdup_printf("/v1/children/%s", name);
    while (text_of(expect(200, "GET", path, NULL)->json, "reason")[0] == '\0')
        g_usleep(10000);
}

static unsigned put_if(const char *condition)
{
    g_autofree char *headers = g_strdup_printf("%s\r\n", condition);
    return send_request("PUT", "/v1/children/web", headers, SPEC)->status;
}

START_TEST(conditional_requests_check_their_preconditions)
{
    struct response *response = NULL;

    ck_assert_uint_eq(put_if("If-Match: *"), 412);
    ck_assert_uint_eq(put_if("If-None-Match: *"), 201);
    ck_assert_uint_eq(put_if("If-None-Match: *"), 412);
    ck_assert_uint_eq(put_if("If-Match: *"), 200);
    ck_assert_uint_eq(put_if("If-Match: \"1\""), 412);
    ck_assert_uint_eq(put_if("If-Match: one"), 400);
    ck_assert_uint_eq(put_if("If-None-Match: \"1\""), 400);
    response = send_request("PUT", "/v1/children/web", "If-Match: \"1\"\r\n", SPEC);
    ck_assert_str_eq(text_of(response->json, "child/spec/name"), "web");
    settle("web");
    g_autofree char *etag = g_strdup(header(expect(200, "GET", "/v1/children/web", NULL), "ETag"));
    g_autofree char *same = g_strdup_printf("If-Match: %s", etag);
    g_autofree char *known = g_strdup_printf("If-None-Match: %s\r\n", etag);
    ck_assert_uint_eq(put_if(same), 200);
    response = send_request("GET", "/v1/children/web", known, NULL);
    ck_assert_uint_eq(response->status, 304);
    ck_assert_str_eq(response->body, "");
}
END_TEST

START_TEST(a_dry_run_changes_nothing)
{
    expect(200, "PUT", "/v1/children/web?dry_run", SPEC);
    expect_problem("invalid", NULL, "PUT", "/v1/children/web?dry_run", "{}");
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
    expect(200, "PUT", "/v1/applications/shop?dry_run", "{}");
    expect_problem("not_found", NULL, "GET", "/v1/applications/shop", NULL);
    expect(201, "PUT", "/v1/children/web", SPEC);
    expect(200, "DELETE", "/v1/children/web?dry_run", NULL);
    expect(200, "GET", "/v1/children/web", NULL);
}
END_TEST

START_TEST(a_supervisor_starts_children_within_its_limit)
{
    struct response *response = expect(201, "PUT", "/v1/applications/shop", "{\"max_children\":1}");
    ck_assert_double_eq(number_of(response->json, "max_children"), 1);
    expect(201, "POST", "/v1/applications/shop/children",
           "{\"name\":\"a\",\"command\":[\"/bin/true\"]}");
    response = expect_problem("exists", NULL, "POST", "/v1/applications/shop/children",
                              "{\"name\":\"a\",\"command\":[\"/bin/true\"]}");
    ck_assert_str_eq(text_of(response->json, "child/spec/application"), "shop");
    expect_problem("limit", NULL, "POST", "/v1/applications/shop/children",
                   "{\"name\":\"b\",\"command\":[\"/bin/true\"]}");
    expect_problem("invalid", "/application", "POST", "/v1/applications/shop/children",
                   "{\"name\":\"b\",\"application\":\"other\",\"command\":[\"/bin/true\"]}");
    expect_problem("invalid", "/application", "POST", "/v1/applications/shop/children",
                   "{\"name\":\"b\",\"application\":\"default\",\"command\":[\"/bin/true\"]}");
    expect_problem("not_found", NULL, "POST", "/v1/applications/none/children",
                   "{\"name\":\"b\",\"command\":[\"/bin/true\"]}");
    response = expect(200, "GET", "/v1/applications/shop", NULL);
    ck_assert_double_eq(number_of(response->json, "counts/specs"), 1);
    response = expect(200, "GET", "/v1/applications", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 1);
    expect(202, "DELETE", "/v1/applications/shop?forget", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/children/a", NULL);
    expect_problem("conflict", NULL, "DELETE", "/v1/applications/default?forget", NULL);
}
END_TEST

START_TEST(a_supervisor_shows_its_limits_its_plan_and_its_counts)
{
    struct response *response =
        expect(201, "PUT", "/v1/applications/shop",
               "{\"strategy\":\"rest_for_one\",\"max_restarts\":3,\"on_limit\":\"stop_all\"}");
    ck_assert_str_eq(text_of(response->json, "strategy"), "rest_for_one");
    ck_assert_str_eq(text_of(response->json, "on_limit"), "stop_all");
    ck_assert_double_eq(number_of(response->json, "max_restarts"), 3);
    ck_assert_double_eq(number_of(response->json, "max_seconds"), 5);
    expect(200, "PUT", "/v1/applications/shop",
           "{\"strategy\":\"rest_for_one\",\"max_restarts\":3,\"max_seconds\":5,"
           "\"on_limit\":\"stop_all\"}");
    expect_problem("invalid", "/max_seconds", "PUT", "/v1/applications/shop",
                   "{\"max_seconds\":5}");
    expect_problem("invalid", "", "PUT", "/v1/applications/shop", NULL);
    expect_problem("invalid", "", "PUT", "/v1/applications/shop", " ");
    response = expect(200, "GET", "/v1/applications/shop", NULL); /* its limits are still there */
    ck_assert_double_eq(number_of(response->json, "max_restarts"), 3);
    expect(201, "POST", "/v1/applications/shop/children",
           "{\"name\":\"a\",\"command\":[\"/bin/true\"]}");
    expect(201, "POST", "/v1/applications/shop/children",
           "{\"name\":\"b\",\"command\":[\"/bin/true\"]}");
    response = expect(200, "GET", "/v1/applications/shop", NULL);
    ck_assert_double_eq(number_of(response->json, "counts/by_state/pending"), 2);
    ck_assert_str_eq(text_of(response->json, "plan/step"), "starting");
    ck_assert_double_eq(number_of(response->json, "plan/waiting"), 2);
    response = expect(200, "GET", "/v1/children/b", NULL); /* there is no node for the first */
    ck_assert_ptr_nonnull(strstr(text_of(response->json, "reason"), "waiting for its turn"));
    response = expect(200, "GET", "/v1/applications/default", NULL);
    ck_assert(cJSON_IsNull(cJSON_GetObjectItem(response->json, "plan")));
    ck_assert(cJSON_IsNull(cJSON_GetObjectItem(response->json, "max_restarts")));
}
END_TEST

START_TEST(a_placement_is_explained)
{
    expect(201, "PUT", "/v1/children/web",
           "{\"command\":[\"/bin/true\"],\"placement\":{\"require\":[\"cores >= 8\"]}}");
    struct response *response = expect(200, "GET", "/v1/children/web?explain", NULL);
    ck_assert_str_eq(text_of(response->json, "reason"), "the cluster has no nodes yet");
    expect(200, "PUT", "/v1/agents/n1",
           "{\"id\":\"a\",\"boot_id\":\"b\",\"weight\":2,\"labels\":{\"cores\":\"4\"}}");
    response = expect(200, "GET", "/v1/children/web?explain", NULL);
    const cJSON *fit = cJSON_GetArrayItem(cJSON_GetObjectItem(response->json, "nodes"), 0);
    ck_assert_str_eq(text_of(fit, "reason"), "constraint not met 'cores >= 8'");
    ck_assert(cJSON_IsFalse(cJSON_GetObjectItem(fit, "fits")));
    response = expect(200, "GET", "/v1/nodes/n1", NULL);
    ck_assert_double_eq(number_of(response->json, "weight"), 2);
    expect_problem("invalid", "/weight", "PUT", "/v1/agents/n1",
                   "{\"id\":\"a\",\"boot_id\":\"b\",\"weight\":0}");
    expect_problem("not_found", NULL, "GET", "/v1/children/none?explain", NULL);
}
END_TEST

START_TEST(children_join_groups_and_leave_them)
{
    const char *in_blue = "{\"command\":[\"/bin/sleep\",\"1\"],\"groups\":[\"blue\"]}";
    struct response *response = NULL;

    expect(201, "PUT", "/v1/children/a", in_blue);
    expect(201, "PUT", "/v1/children/b", SPEC);
    expect(200, "PUT", "/v1/groups/red/members/b?dry_run", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/groups/red", NULL);
    expect(201, "PUT", "/v1/groups/red/members/b", NULL);
    expect(200, "PUT", "/v1/groups/red/members/b", NULL);
    expect(201, "PUT", "/v1/groups/red/members/a", NULL);
    expect_problem("not_found", "/name", "PUT", "/v1/groups/red/members/none", NULL);
    expect_problem("invalid", "/group", "PUT", "/v1/groups/RED/members/a", NULL);

    response = expect(200, "GET", "/v1/groups/red", NULL);
    ck_assert_str_eq(text_of(response->json, "name"), "red");
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "members")), 2);
    response = expect(200, "GET", "/v1/groups/red?limit=1", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "members")), 1);
    g_autofree char *next =
        g_strconcat("/v1/groups/red?cursor=", text_of(response->json, "next_cursor"), NULL);
    response = expect(200, "GET", next, NULL);
    ck_assert_str_eq(text_of(cJSON_GetObjectItem(response->json, "members")->child, "name"), "b");
    ck_assert_ptr_null(text_of(response->json, "next_cursor"));
    response = expect(200, "GET", "/v1/groups/red?state=running", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "members")), 0);
    expect(201, "PUT", "/v1/names/aa", "{\"address\":\"192.0.2.1\",\"ttl_ms\":600000}");
    response = expect(200, "GET", "/v1/names?limit=2", NULL);
    ck_assert_str_eq(text_of(cJSON_GetObjectItem(response->json, "items")->child->next, "name"),
                     "aa");
    g_autofree char *rest =
        g_strconcat("/v1/names?cursor=", text_of(response->json, "next_cursor"), NULL);
    response = expect(200, "GET", rest, NULL);
    ck_assert_str_eq(text_of(cJSON_GetObjectItem(response->json, "items")->child, "name"), "b");
    response = expect(200, "GET", "/v1/groups", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 2);
    response = expect(200, "GET", "/v1/children?group=red&limit=1000", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 2);
    response = expect(200, "GET", "/v1/children/a", NULL);
    ck_assert_str_eq(
        cJSON_GetArrayItem(cJSON_GetObjectItem(response->json, "groups"), 1)->valuestring, "red");

    expect_problem("conflict", NULL, "DELETE", "/v1/groups/blue/members/a", NULL);
    expect(204, "DELETE", "/v1/groups/red/members/a", NULL);
    expect_problem("not_found", NULL, "DELETE", "/v1/groups/red/members/a", NULL);
    expect(202, "DELETE", "/v1/children/b", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/groups/red", NULL);
}
END_TEST

START_TEST(a_blocking_query_on_a_group_returns_when_a_member_leaves)
{
    expect(201, "PUT", "/v1/children/a", SPEC);
    settle("a");
    struct response *response = expect(201, "PUT", "/v1/groups/red/members/a", NULL);
    g_autofree char *path = g_strdup_printf(
        "/v1/groups/red?wait_ms=600000&index=%" G_GUINT64_FORMAT, index_of(response));
    struct async_request *async = send_async("GET", path, NULL);
    wait_for_waiting(1);
    expect(201, "PUT", "/v1/children/other", SPEC);
    ck_assert(!async_is_done(async));
    expect(204, "DELETE", "/v1/groups/red/members/a", NULL);
    ck_assert_uint_eq(async_wait(async)->status, 404);
}
END_TEST

START_TEST(an_idempotency_key_makes_a_post_happen_once)
{
    const char *key = "Idempotency-Key: k-1\r\n", *path = "/v1/applications/default/children";
    const char *body = "{\"name\":\"a\",\"command\":[\"/bin/true\"]}";
    ck_assert_uint_eq(send_request("POST", path, key, body)->status, 201);
    ck_assert_uint_eq(send_request("POST", path, key, body)->status, 201);
    ck_assert_uint_eq(send_request("POST", path, "", body)->status, 409);
    ck_assert_uint_eq(
        send_request("POST", path, key, "{\"name\":\"b\",\"command\":[\"/bin/true\"]}")->status,
        409);
}
END_TEST

START_TEST(a_list_comes_in_pages_and_by_filters)
{
    struct response *response = NULL;
    for (int i = 0; i < 5; i++) {
        g_autofree char *path = g_strdup_printf("/v1/children/c-%d", i);
        expect(201, "PUT", path,
               i == 3 ? "{\"command\":[\"/bin/true\"],\"groups\":[\"odd\"]}" : SPEC);
    }
    g_autofree char *path = g_strdup("/v1/children?limit=2");
    GString *names = g_string_new(NULL);
    for (int page = 0; page < 3; page++) {
        response = expect(200, "GET", path, NULL);
        const cJSON *item = NULL;
        cJSON_ArrayForEach(item, cJSON_GetObjectItem(response->json, "items"))
        {
            g_string_append(names, text_of(item, "spec/name"));
        }
        g_free(path);
        path = g_strdup_printf("/v1/children?limit=2&cursor=%s",
                               text_of(response->json, "next_cursor"));
    }
    ck_assert_str_eq(names->str, "c-0c-1c-2c-3c-4");
    ck_assert_ptr_null(text_of(response->json, "next_cursor"));
    g_string_free(names, TRUE);
    response = expect(200, "GET", "/v1/children?group=odd", NULL);
    ck_assert_str_eq(text_of(response->json, "items/0/spec/name"), "c-3");
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 1);
    response = expect(200, "GET", "/v1/children?prefix=c-4&state=pending&application=c-4", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 1);
    response = expect(200, "GET", "/v1/children?state=running", NULL);
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "items")), 0);
}
END_TEST

START_TEST(a_manifest_is_applied_whole_or_not_at_all)
{
    const char *good = "{\"application\":\"m\",\"strategy\":\"one_for_one\",\"prune\":true,"
                       "\"children\":[{\"name\":\"w\",\"command\":[\"/bin/true\"],\"count\":2}]}";
    const char *less = "{\"application\":\"m\",\"strategy\":\"one_for_one\",\"prune\":true,"
                       "\"children\":[{\"name\":\"w\",\"command\":[\"/bin/true\"],\"count\":1}]}";
    struct response *response = expect(200, "POST", "/v1/apply?dry_run", good);

    ck_assert_str_eq(text_of(response->json, "plan/0/action"), "create");
    ck_assert_str_eq(text_of(response->json, "applications/0/action"), "create");
    expect_problem("not_found", NULL, "GET", "/v1/children/w-0", NULL);
    expect(200, "POST", "/v1/apply", good);
    response = expect(200, "POST", "/v1/apply", good);
    ck_assert_str_eq(text_of(response->json, "applications/0/action"), "none");
    response = expect(200, "POST", "/v1/apply?dry_run",
                      "{\"application\":\"m\",\"strategy\":\"one_for_all\",\"children\":[]}");
    ck_assert_str_eq(text_of(response->json, "applications/0/action"), "update");
    expect(200, "GET", "/v1/children/w-1", NULL);
    response = expect(200, "POST", "/v1/apply", less);
    ck_assert_str_eq(text_of(response->json, "plan/0/action"), "update");
    ck_assert_double_eq(number_of(response->json, "plan/0/previous_count"), 2);
    ck_assert_double_eq(number_of(response->json, "plan/0/count"), 1);
    expect_problem("not_found", NULL, "GET", "/v1/children/w-1", NULL);
    expect_problem("precondition", NULL, "POST", "/v1/apply?if_index=1", good);
    expect_problem("invalid", NULL, "POST", "/v1/apply",
                   "{\"application\":\"m\",\"strategy\":\"one_for_one\",\"children\":["
                   "{\"name\":\"x\",\"command\":[\"/bin/true\"]},{\"name\":\"y\"}]}");
    expect_problem("not_found", NULL, "GET", "/v1/children/x", NULL);
}
END_TEST

START_TEST(the_server_reports_its_health)
{
    struct response *response = expect(200, "GET", "/v1/cluster", NULL);
    ck_assert_double_eq(number_of(response->json, "leader/id"), 1);
    ck_assert_str_eq(text_of(response->json, "servers/0/role"), "voter");
    ck_assert_str_eq(text_of(response->json, "libraft"), "0.15.0");
    ck_assert_str_eq(expect(200, "GET", "/livez", NULL)->body, "ok\n");
    ck_assert_ptr_nonnull(strstr(expect(200, "GET", "/readyz", NULL)->body, "[+] leader: ok"));
    expect(200, "GET", "/v1/cluster/self", NULL);
    expect_problem("conflict", NULL, "POST", "/v1/cluster/transfer", NULL); /* it is alone */
    response = expect(200, "GET", "/metrics", NULL);
    ck_assert_ptr_nonnull(strstr(response->body, "brood_leader 1\n"));
    ck_assert_ptr_nonnull(
        strstr(response->body, "brood_raft_guard_interventions_total{hazard=\"H3\"} 0\n"));
    ck_assert_ptr_nonnull(strstr(response->body, "route=\"/v1/cluster\",status=\"2xx\"} "));
    ck_assert_ptr_null(strstr(response->body, "brood_child_up"));
    response = expect(200, "GET", "/openapi.json", NULL);
    ck_assert_str_eq(text_of(response->json, "info/title"), "brood");
    response = expect(200, "GET", "/", NULL);
    ck_assert_ptr_nonnull(
        strstr(header(response, "Content-Security-Policy"), "default-src 'none'"));
    ck_assert_str_eq(header(response, "X-Content-Type-Options"), "nosniff");
    expect_problem("not_found", NULL, "GET", "/nothing.js", NULL);
    response = send_request("GET", "/v1/children?pretty", "X-Request-Id: r.1\r\n", NULL);
    ck_assert_str_eq(header(response, "X-Request-Id"), "r.1");
    ck_assert_ptr_nonnull(strstr(response->body, "\n  \"items\": []"));
    response = send_request("HEAD", "/v1/cluster", "", NULL);
    ck_assert_uint_eq(response->status, 200);
    ck_assert_str_eq(response->body, "");
}
END_TEST

START_TEST(a_failure_text_cut_within_a_character_is_still_utf8)
{
    g_autoptr(GString) why = g_string_new(NULL);
    while (why->len < 1000)
        g_string_append(why, "é"); /* two bytes each; an odd number of bytes is kept */
    api_fail(why->str);
    struct response *response = expect(200, "GET", "/v1/cluster?stale", NULL);
    ck_assert_str_eq(text_of(response->json, "problems/0/code"), "server_failed");
    ck_assert(g_utf8_validate(response->body, -1, NULL));
    ck_assert(g_str_has_suffix(text_of(response->json, "problems/0/detail"), "é\uFFFD"));
}
END_TEST

START_TEST(metrics_name_each_child_on_request)
{
    expect(201, "PUT", "/v1/children/a", "{\"name\":\"a\",\"command\":[\"/bin/true\"]}");
    expect(201, "PUT", "/v1/children/b", "{\"name\":\"b\",\"command\":[\"/bin/true\"]}");
    expect(200, "POST", "/v1/children/b/stop", NULL);
    struct response *response = expect(200, "GET", "/metrics?children", NULL);
    ck_assert_ptr_nonnull(
        strstr(response->body, "\nbrood_child_up{name=\"a\",application=\"a\"} 0\n"));
    ck_assert_ptr_null(strstr(response->body, "brood_child_up{name=\"b\""));
    ck_assert_ptr_nonnull(
        strstr(response->body, "\nbrood_child_restarts_total{name=\"b\",application=\"b\"} 0\n"));
}
END_TEST

START_TEST(a_problem_is_both_listed_and_a_metric)
{
    expect(201, "PUT", "/v1/children/web", SPEC);
    settle("web"); /* there is no node */
    struct response *response = expect(200, "GET", "/v1/problems", NULL);
    ck_assert_str_eq(text_of(response->json, "items/0/id"), "child/web");
    response = expect(200, "GET", "/v1/status", NULL);
    ck_assert_str_eq(text_of(response->json, "problems/0/id"), "child/web");
    const char *text = expect(200, "GET", "/metrics", NULL)->body;
    ck_assert_ptr_nonnull(strstr(text, "\nbrood_problems{code=\"child_down\"} 1\n"));
    ck_assert_ptr_nonnull(strstr(text,
                                 "\nbrood_problem{id=\"child/web\",code=\"child_down\","
                                 "subject_type=\"child\",subject=\"web\",severity=\"error\"} 1\n"));
    expect(200, "POST", "/v1/children/web/stop", NULL);
    ck_assert_ptr_null(text_of(expect(200, "GET", "/v1/problems", NULL)->json, "items/0/id"));
    ck_assert_ptr_null(strstr(expect(200, "GET", "/metrics", NULL)->body, "child_down"));
}
END_TEST

TCase *resources_tests(void)
{
    TCase *tests = tcase_create("resources");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, api_open, api_close);
    tcase_add_test(tests, a_child_is_created_changed_and_removed);
    tcase_add_test(tests, conditional_requests_check_their_preconditions);
    tcase_add_test(tests, a_dry_run_changes_nothing);
    tcase_add_test(tests, a_supervisor_starts_children_within_its_limit);
    tcase_add_test(tests, a_supervisor_shows_its_limits_its_plan_and_its_counts);
    tcase_add_test(tests, a_placement_is_explained);
    tcase_add_test(tests, children_join_groups_and_leave_them);
    tcase_add_test(tests, a_blocking_query_on_a_group_returns_when_a_member_leaves);
    tcase_add_test(tests, an_idempotency_key_makes_a_post_happen_once);
    tcase_add_test(tests, a_list_comes_in_pages_and_by_filters);
    tcase_add_test(tests, a_manifest_is_applied_whole_or_not_at_all);
    tcase_add_test(tests, the_server_reports_its_health);
    tcase_add_test(tests, a_failure_text_cut_within_a_character_is_still_utf8);
    tcase_add_test(tests, a_problem_is_both_listed_and_a_metric);
    tcase_add_test(tests, metrics_name_each_child_on_request);
    return tests;
}
