/* The routes of services, and what names and groups lead to. The test acts as the only agent. */
#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

#define WEB "/v1/services/web"
#define COMMAND "\"command\":[\"/bin/sleep\",\"1000\"]"

static double session;

/* `entries` are the manifest's children, without the brackets. */
static struct response *apply(const char *entries)
{
    g_autofree char *body = g_strdup_printf(
        "{\"application\":\"shop\",\"update\":{\"stable_ms\":0},\"children\":[%s]}", entries);
    return expect(200, "POST", "/v1/apply", body);
}

static void join_node(void)
{
    const char *body = "{\"id\":\"a1\",\"boot_id\":\"b1\",\"address\":\"10.0.0.1\"}";
    session = number_of(expect(200, "PUT", "/v1/agents/n1", body)->json, "session");
}

/* Follows `path` by blocking queries until its text at `field` is `wanted`, which may be NULL. So
 * each use also shows that the query returns on that change. */
static struct response *await(const char *path, const char *field, const char *wanted)
{
    struct response *response = send_request("GET", path, "", NULL);
    while (g_strcmp0(text_of(response->json, field), wanted) != 0) {
        g_autofree char *next =
            g_strdup_printf("%s?wait_ms=600000&index=%" G_GUINT64_FORMAT, path, index_of(response));
        response = send_request("GET", next, "", NULL);
    }
    return response;
}

static void make_ready(const char *name)
{
    g_autofree char *path = g_strdup_printf("/v1/children/%s", name);
    double epoch = number_of(await(path, "node", "n1")->json, "epoch");
    g_autofree char *body =
        g_strdup_printf("{\"session\":%.0f,\"children\":[{\"name\":\"%s\",\"epoch\":%.0f,"
                        "\"incarnation\":1,\"state\":\"running\",\"pid\":77,\"ready\":true}]}",
                        session, name, epoch);
    expect(200, "POST", "/v1/agents/n1/reports", body);
}

static void expect_names(const char *path, const char *key, const char *wanted)
{
    g_autoptr(GString) names = g_string_new(NULL);
    const cJSON *items = cJSON_GetObjectItem(expect(200, "GET", path, NULL)->json, key), *item;
    cJSON_ArrayForEach(item, items)
    {
        g_string_append_printf(names, "%s%s", names->len > 0 ? " " : "", text_of(item, "name"));
    }
    ck_assert_msg(strcmp(names->str, wanted) == 0, "%s: '%s', not '%s'", path, names->str, wanted);
}

/* Starts a blocking query for changes after the present state. */
static struct async_request *watch(const char *path)
{
    g_autofree char *blocking = g_strdup_printf("%s?wait_ms=600000&index=%" G_GUINT64_FORMAT, path,
                                                index_of(expect(200, "GET", path, NULL)));
    return send_async("GET", blocking, NULL);
}

START_TEST(a_service_is_shown_apart_from_children_of_similar_names)
{
    apply("{\"name\":\"web\",\"count\":2," COMMAND "},{\"name\":\"web-x\"," COMMAND "},"
          "{\"name\":\"db\",\"count\":0," COMMAND "}");
    struct response *response = expect(200, "GET", WEB, NULL);
    ck_assert_double_eq(number_of(response->json, "count"), 2);
    ck_assert_double_eq(number_of(response->json, "ready"), 0);
    response = expect(200, "GET", "/v1/children/web-1", NULL);
    ck_assert_str_eq(text_of(response->json, "spec/name"), "web-1");
    ck_assert_str_eq(text_of(response->json, "spec/service"), "web");
    ck_assert_str_eq(text_of(expect(200, "GET", "/v1/names/web-1", NULL)->json, "service"), "web");

    expect_names("/v1/children?service=web", "items", "web-0 web-1");
    expect_names("/v1/services?application=shop", "items", "db web");
    expect(404, "GET", "/v1/services?application=default", NULL);
    g_autofree char *second = g_strconcat(
        "/v1/services?cursor=",
        text_of(expect(200, "GET", "/v1/services?limit=1", NULL)->json, "next_cursor"), NULL);
    expect_names(second, "items", "web");

    response = expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
    ck_assert_ptr_nonnull(strstr(response->body, "service"));
    response = expect_problem("not_found", NULL, "GET", "/v1/names/web", NULL);
    ck_assert_ptr_nonnull(strstr(response->body, "service"));
    ck_assert_double_eq(number_of(expect(200, "GET", "/v1/services/web-x", NULL)->json, "count"),
                        1);
    expect_problem("conflict", NULL, "POST", "/v1/services/web-x/scale", NULL);
    expect_problem("conflict", NULL, "PUT", "/v1/children/web-0", SPEC);
    expect_problem("not_found", NULL, "POST", "/v1/applications/web-0/rollback", NULL);
    expect_problem("conflict", NULL, "DELETE", "/v1/children/web-0", NULL);
}
END_TEST

START_TEST(requests_reach_all_replicas_or_name_their_rollout)
{
    apply("{\"name\":\"web\",\"count\":0," COMMAND "}");
    struct response *response = expect(200, "POST", WEB "/scale?dry_run", "{\"count\":3}");
    ck_assert_str_eq(text_of(response->json, "action"), "update");
    ck_assert_ptr_null(text_of(response->json, "rollout"));
    expect_problem("invalid", "/count", "POST", WEB "/scale", "{}");
    expect_problem("invalid", "/pace/stable_ms", "POST", WEB "/scale",
                   "{\"count\":3,\"pace\":{\"stable_ms\":-1}}");
    response = send_request("POST", WEB "/scale", "If-Match: \"1\"\r\n", "{\"count\":3}");
    ck_assert_uint_eq(response->status, 412);
    ck_assert_double_eq(number_of(response->json, "service/count"), 0);
    response = expect(200, "POST", WEB "/scale", "{\"count\":3}");
    ck_assert_ptr_nonnull(text_of(response->json, "rollout"));
    ck_assert_double_eq(number_of(expect(200, "GET", WEB, NULL)->json, "count"), 3);

    expect(200, "POST", "/v1/workloads", "{\"verb\":\"stop\",\"names\":[\"web\"]}");
    ck_assert_str_eq(text_of(expect(200, "GET", WEB, NULL)->json, "desired"), "stopped");
    ck_assert_str_eq(text_of(expect(200, "GET", "/v1/children/web-0", NULL)->json, "desired"),
                     "stopped");
    expect(200, "DELETE", WEB "?dry_run", NULL);
    expect(202, "DELETE", WEB, NULL);
    expect_problem("not_found", NULL, "GET", WEB, NULL);
    expect_names("/v1/children", "items", "");
    response = expect(200, "GET", "/v1/events?topic=service&follow=false", NULL);
    ck_assert_ptr_nonnull(strstr(response->body, "\"scaled\""));
    ck_assert_ptr_null(strstr(response->body, "web-0"));
}
END_TEST

START_TEST(a_new_secret_and_a_rollback_each_make_a_release)
{
    const char *secret = "{\"secrets\":{\"B\":\"hunter2\",\"A\":\"hunter2\"}}";
    apply("{\"name\":\"web\",\"count\":0,\"meta\":{\"note\":\"one\"}," COMMAND "}");
    apply("{\"name\":\"web\",\"count\":0,\"meta\":{\"note\":\"two\"}," COMMAND "}");
    ck_assert_ptr_nonnull(text_of(expect(200, "PATCH", WEB, secret)->json, "rollout"));
    struct response *response = expect(200, "PATCH", WEB, secret);
    ck_assert_str_eq(text_of(response->json, "action"), "none");
    ck_assert_ptr_null(text_of(response->json, "rollout"));
    expect_problem("invalid", "/to", "POST", "/v1/applications/web/rollback", "{\"to\":0}");
    expect(200, "POST", "/v1/applications/web/rollback", "{\"to\":1}");

    response = expect(200, "GET", "/v1/applications/web", NULL);
    ck_assert_double_eq(number_of(response->json, "release/number"), 4);
    ck_assert_double_eq(number_of(response->json, "release/returns_to"), 1);
    ck_assert_ptr_nonnull(text_of(response->json, "secrets/0/changed_at"));
    ck_assert_ptr_null(strstr(response->body, "hunter2"));
    response = expect(200, "GET", "/v1/applications/web/releases/3", NULL);
    ck_assert_ptr_null(strstr(response->body, "hunter2"));
    response = expect(200, "GET", "/v1/applications/web/releases/2", NULL);
    ck_assert_str_eq(text_of(response->json, "changes/0/diff/0/to"), "two");
    expect_problem("not_found", NULL, "GET", "/v1/applications/web/releases/5", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/applications/web/releases/0", NULL);
}
END_TEST

START_TEST(blocking_queries_on_a_service_return_when_a_replica_changes)
{
    static const char *const paths[] = {WEB, "/v1/services", "/v1/names/web/members",
                                        "/v1/groups/web"};
    struct async_request *watches[G_N_ELEMENTS(paths)];
    join_node();
    apply("{\"name\":\"web\",\"count\":1," COMMAND "}");
    make_ready("web-0");
    await(WEB, "rollout", NULL);
    ck_assert_ptr_nonnull(
        strstr(expect(200, "GET", "/metrics", NULL)->body,
               "brood_service_replicas_ready{name=\"web\",application=\"shop\"} 1"));

    for (size_t i = 0; i < G_N_ELEMENTS(paths); i++)
        watches[i] = watch(paths[i]);
    wait_for_waiting(G_N_ELEMENTS(paths));
    expect(200, "POST", "/v1/children/web-0/stop", NULL);
    ck_assert_double_eq(number_of(async_wait(watches[0])->json, "ready"), 0);
    ck_assert_double_eq(number_of(async_wait(watches[1])->json, "items/0/ready"), 0);
    ck_assert_str_eq(text_of(async_wait(watches[2])->json, "members/0/state"), "stopping");
    ck_assert_str_eq(text_of(async_wait(watches[3])->json, "members/0/state"), "stopping");
}
END_TEST

START_TEST(a_service_is_found_as_the_group_of_its_name)
{
    apply("{\"name\":\"web\",\"count\":2," COMMAND "},{\"name\":\"web-x\"," COMMAND "},"
          "{\"name\":\"idle\",\"count\":0," COMMAND "},{\"name\":\"a\"," COMMAND "},"
          "{\"name\":\"z\"," COMMAND "}");
    expect_names("/v1/groups/web", "members", "web-0 web-1");
    expect(201, "PUT", "/v1/groups/web/members/a", NULL);
    expect(201, "PUT", "/v1/groups/web/members/web-0", NULL);
    expect(201, "PUT", "/v1/groups/web/members/z", NULL);
    expect_names("/v1/groups/web", "members", "a web-0 web-1 z");
    expect_names("/v1/names/web/members", "members", "a web-0 web-1 z");
    g_autofree char *second = g_strconcat(
        "/v1/names/web/members?limit=1&cursor=",
        text_of(expect(200, "GET", "/v1/names/web/members?limit=2", NULL)->json, "next_cursor"),
        NULL);
    expect_names(second, "members", "web-1");
    struct response *response = expect(200, "POST", "/v1/groups/web/call", "{}");
    ck_assert_str_eq(text_of(response->json, "replies/2/name"), "web-1");

    expect(201, "PUT", "/v1/names/db", "{\"address\":\"10.0.0.9\"}");
    expect_names("/v1/names/db/members", "members", "db");
    expect_names("/v1/names/web-1/members", "members", "web-1");
    expect_names("/v1/names/idle/members", "members", "");
    expect_problem("not_found", NULL, "GET", "/v1/names/nobody/members", NULL);
}
END_TEST

START_TEST(a_name_leads_to_the_surge_replica_while_its_child_is_replaced)
{
    join_node();
    apply("{\"name\":\"web\",\"update\":{\"start_first\":true}," COMMAND "}");
    make_ready("web");
    await("/v1/rollouts", "items/0/state", "succeeded");
    apply("{\"name\":\"web\",\"update\":{\"start_first\":true},\"env\":{\"V\":\"2\"}," COMMAND "}");
    await("/v1/children/web.next", "node", "n1");
    expect_names("/v1/names/web/members", "members", "web");
    make_ready("web.next");
    await("/v1/names/web/members", "members/0/name", "web.next");

    struct async_request *members = watch("/v1/names/web/members");
    wait_for_waiting(1);
    expect(200, "POST", "/v1/children/web.next/stop", NULL);
    ck_assert_str_eq(text_of(async_wait(members)->json, "members/0/name"), "web");
}
END_TEST

START_TEST(a_name_stays_available_while_its_child_becomes_a_service)
{
    join_node();
    apply("{\"name\":\"web\"," COMMAND "}");
    make_ready("web");
    await("/v1/rollouts", "items/0/state", "succeeded");
    apply("{\"name\":\"web\",\"count\":1," COMMAND "}");
    struct response *response = expect(200, "GET", "/v1/names/web/members", NULL);
    ck_assert_str_eq(text_of(response->json, "members/0/name"), "web");
    ck_assert_str_eq(text_of(response->json, "members/0/state"), "running");
    make_ready("web-0");
    response = await("/v1/names/web/members", "members/0/name", "web-0");
    ck_assert_str_eq(text_of(response->json, "members/0/state"), "running");
}
END_TEST

TCase *services_tests(void)
{
    TCase *tests = tcase_create("services");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, api_open, api_close);
    tcase_add_test(tests, a_service_is_shown_apart_from_children_of_similar_names);
    tcase_add_test(tests, requests_reach_all_replicas_or_name_their_rollout);
    tcase_add_test(tests, a_new_secret_and_a_rollback_each_make_a_release);
    tcase_add_test(tests, blocking_queries_on_a_service_return_when_a_replica_changes);
    tcase_add_test(tests, a_service_is_found_as_the_group_of_its_name);
    tcase_add_test(tests, a_name_leads_to_the_surge_replica_while_its_child_is_replaced);
    tcase_add_test(tests, a_name_stays_available_while_its_child_becomes_a_service);
    return tests;
}
