#include "http/auth/foreign_agents.h"
#include "lib/base/clock.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

#define REGISTRATION                                                                               \
    "{\"id\":\"a1\",\"boot_id\":\"b1\",\"address\":\"10.0.0.1\",\"http\":\"127.0.0.1:1\","         \
    "\"labels\":{\"zone\":\"a\"},\"version\":\"0.1\"}"

static uint64_t session;

static void join_node(void)
{
    struct response *response = expect(200, "PUT", "/v1/agents/n1", REGISTRATION);
    session = (uint64_t)number_of(response->json, "session");
    ck_assert_uint_gt(session, 0);
    ck_assert_double_eq(number_of(response->json, "lease_ms"), API_LEASE_MS);
    ck_assert(g_str_has_prefix(text_of(response->json, "servers/0"), "127.0.0.1:"));
}

/* The node's assignments after an index, once there is one. */
static struct response *assignments(uint64_t after)
{
    g_autofree char *path =
        g_strdup_printf("/v1/agents/n1/assignments?wait_ms=5000&index=%" G_GUINT64_FORMAT, after);
    return expect(200, "GET", path, NULL);
}

static void report(const char *name, double epoch, const char *fields)
{
    g_autofree char *body = g_strdup_printf("{\"session\":%" G_GUINT64_FORMAT
                                            ",\"children\":[{\"name\":\"%s\",\"epoch\":%.0f,"
                                            "\"incarnation\":1,%s}]}",
                                            session, name, epoch, fields);
    expect(200, "POST", "/v1/agents/n1/reports", body);
}

/* The assignment of a child, once the agent hears of it. */
static const cJSON *assignment_of(const char *name, uint64_t after)
{
    for (uint64_t end_ms = clock_boot_ms() + TEST_TIMEOUT_MS; clock_boot_ms() < end_ms;) {
        struct response *response = assignments(after);
        const cJSON *item = NULL;
        cJSON_ArrayForEach(item, cJSON_GetObjectItem(response->json, "assignments"))
        {
            if (strcmp(text_of(item, "spec/name"), name) == 0) return item;
        }
        after = (uint64_t)number_of(response->json, "index");
    }
    ck_abort_msg("'%s' is not assigned", name);
    return NULL;
}

/* Puts a child and brings it to running; returns its epoch. */
static double start_child(const char *name)
{
    g_autofree char *path = g_strdup_printf("/v1/children/%s", name);
    uint64_t index = index_of(expect(200, "GET", "/v1/nodes/n1", NULL));
    const cJSON *assignment = NULL;
    double epoch = 0;

    expect(201, "PUT", path, SPEC);
    assignment = assignment_of(name, index);
    epoch = number_of(assignment, "epoch");
    ck_assert_str_eq(text_of(assignment, "want"), "up");
    report(name, epoch, "\"state\":\"running\",\"pid\":77,\"ready\":true");
    return epoch;
}

START_TEST(a_node_joins_and_keeps_its_lease)
{
    g_autofree char *lease = NULL, *old = NULL;
    struct response *response = NULL;

    expect_problem("not_found", NULL, "GET", "/v1/agents/n1/assignments", NULL);
    expect_problem("invalid", "/boot_id", "PUT", "/v1/agents/n1", "{\"id\":\"a1\"}");
    expect_problem("invalid", "/witness", "PUT", "/v1/agents/n1",
                   "{\"id\":\"a1\",\"boot_id\":\"b1\",\"address\":\"10.0.0.1\",\"witness\":{"
                   "\"name\":\"n1\"}}");
    join_node();
    lease = g_strdup_printf("{\"session\":%" G_GUINT64_FORMAT "}", session);
    old = g_strdup_printf("{\"session\":%" G_GUINT64_FORMAT "}", session - 1);
    response = expect(200, "POST", "/v1/agents/n1/lease", lease);
    ck_assert_double_eq(number_of(response->json, "duration_ms"), API_LEASE_MS);
    ck_assert_double_eq(number_of(response->json, "parameters/lease_ms"), API_LEASE_MS);
    expect_problem("conflict", NULL, "POST", "/v1/agents/n1/lease", old);
    expect_problem("invalid", "/session", "POST", "/v1/agents/n1/lease", "{}");
    response = expect(200, "GET", "/v1/nodes/n1", NULL);
    ck_assert_str_eq(text_of(response->json, "state"), "ready");
    ck_assert_double_gt(number_of(response->json, "lease_remaining_ms"), 5000);
    ck_assert_str_eq(text_of(response->json, "labels/zone"), "a");
    response = expect(200, "PATCH", "/v1/nodes/n1", "{\"labels\":{\"zone\":\"b\"}}");
    ck_assert_str_eq(text_of(response->json, "labels/zone"), "b");
    expect_problem("invalid", "/label", "PATCH", "/v1/nodes/n1", "{\"label\":1}");
    response = expect(200, "POST", "/v1/nodes/n1/drain", "{\"deadline_ms\":1000}");
    ck_assert_str_eq(text_of(response->json, "state"), "drained"); /* it has no children */
    response = expect(200, "POST", "/v1/nodes/n1/uncordon", NULL);
    ck_assert_str_eq(text_of(response->json, "state"), "ready");
}
END_TEST

static const char *reason_after_renewal(const char *findings)
{
    g_autofree char *lease =
        g_strdup_printf("{\"session\":%" G_GUINT64_FORMAT ",\"findings\":%s}", session, findings);
    expect(200, "POST", "/v1/agents/n1/lease", lease);
    return text_of(expect(200, "GET", "/v1/nodes/n1", NULL)->json, "reason");
}

START_TEST(an_unkillable_process_is_the_reason_of_its_node_until_it_exits)
{
    join_node();
    ck_assert_str_eq(reason_after_renewal("{\"unkillable_child\":\"db\"}"),
                     "a process of 'db' cannot be killed");
    ck_assert_str_eq(reason_after_renewal("null"), "");
}
END_TEST

START_TEST(an_agent_fetches_assignments_and_reports_statuses)
{
    double epoch = 0;
    struct response *response = NULL;
    struct async_request *async = NULL;
    uint64_t index = 0;

    join_node();
    expect(201, "PUT", "/v1/children/db", SPEC);
    async = send_async("GET", "/v1/names/web?wait=running&timeout_ms=600000", NULL);
    ck_assert_uint_eq(async_wait(async)->status, 404); /* there is nothing to wait for */
    epoch = start_child("web");
    response = expect(200, "GET", "/v1/names/web?wait=running", NULL);
    ck_assert_str_eq(text_of(response->json, "address"), "10.0.0.1");
    ck_assert_double_eq(number_of(response->json, "fence"), epoch * 65536 + 1);
    g_autofree char *fence = g_strdup_printf("{\"fence\":%.0f}", epoch * 65536 + 1);
    response = expect(200, "POST", "/v1/names/web/check", fence);
    ck_assert(cJSON_IsTrue(cJSON_GetObjectItem(response->json, "current")));
    response = expect(200, "POST", "/v1/names/web/check", "{\"fence\":1}");
    ck_assert(cJSON_IsFalse(cJSON_GetObjectItem(response->json, "current")));
    assignment_of("db",
                  0); /* assigned, and not started yet: it has no token that could be current */
    response = expect(200, "POST", "/v1/names/db/check", "{\"fence\":0}");
    ck_assert(cJSON_IsFalse(cJSON_GetObjectItem(response->json, "current")));
    expect(200, "POST", "/v1/children/web/signal", "{\"signal\":\"SIGHUP\"}");

    index = index_of(expect(200, "GET", "/v1/children/web", NULL));
    async = send_async("POST", "/v1/children/web/stop?wait=stopped&timeout_ms=600000", NULL);
    ck_assert_str_eq(text_of(assignment_of("web", index), "want"), "down");
    ck_assert(!async_is_done(async));
    response = expect(200, "GET", "/v1/names/web", NULL);
    ck_assert_str_eq(text_of(response->json, "state"), "stopping");
    ck_assert(cJSON_IsFalse(cJSON_GetObjectItem(response->json, "ready")));
    report("web", epoch, "\"state\":\"stopped\",\"ended\":true");
    response = async_wait(async);
    ck_assert_uint_eq(response->status, 200);
    ck_assert_str_eq(text_of(response->json, "state"), "stopped");
}
END_TEST

START_TEST(a_wait_that_cannot_succeed_fails_with_the_reason)
{
    double epoch = 0;
    struct response *response = NULL;
    struct async_request *async = NULL;

    response = expect_problem("conflict", NULL, "PUT", "/v1/children/web?wait=running", SPEC);
    ck_assert_str_eq(text_of(response->json, "child/spec/name"),
                     "web"); /* it is there all the same */
    ck_assert_ptr_nonnull(strstr(text_of(response->json, "detail"), "no node"));
    expect(200, "DELETE", "/v1/children/web?wait", NULL);
    join_node();
    epoch = start_child("web");
    expect_problem("timeout", NULL, "POST", "/v1/children/web/stop?wait=stopped&timeout_ms=100",
                   NULL);
    async = send_async("DELETE", "/v1/children/web?wait&timeout_ms=600000", NULL);
    wait_for_waiting(1);
    report("web", epoch, "\"state\":\"stopped\",\"ended\":true");
    ck_assert_uint_eq(async_wait(async)->status, 200);
    epoch = start_child("bad");
    async = send_async("GET", "/v1/names/bad?wait=running&timeout_ms=600000", NULL);
    ck_assert_uint_eq(async_wait(async)->status, 200);
    report(
        "bad", epoch,
        "\"state\":\"failed\",\"ended\":true,\"failure\":\"bad_command\",\"reason\":\"no such\"");
    response = expect_problem("conflict", NULL, "GET", "/v1/names/bad?wait=running", NULL);
    ck_assert_ptr_nonnull(strstr(text_of(response->json, "detail"), "no such"));
}
END_TEST

START_TEST(a_wait_that_times_out_before_stability_names_stable_ms)
{
    join_node();
    g_autoptr(GDateTime) now = g_date_time_new_now_utc();
    g_autofree char *time = g_date_time_format_iso8601(now);
    g_autofree char *fields =
        g_strdup_printf("\"state\":\"running\",\"pid\":78,\"started_at\":\"%s\"", time);
    report("web", start_child("web"), fields);
    struct response *response =
        expect_problem("timeout", NULL, "PUT",
                       "/v1/children/web?wait=running&timeout_ms=100&stable_ms=60000", SPEC);
    ck_assert_ptr_nonnull(strstr(text_of(response->json, "detail"), "stable_ms"));
}
END_TEST

START_TEST(a_reading_wait_outlasts_a_backoff_but_not_a_completion)
{
    join_node();
    report("job", start_child("job"), "\"state\":\"completed\",\"ended\":true");
    expect_problem("conflict", NULL, "GET", "/v1/names/job?wait=running", NULL);
    report("web", start_child("web"),
           "\"state\":\"backoff\",\"ended\":true,\"limit_reached\":true,\"reason\":\"often\"");
    expect_problem("timeout", NULL, "GET", "/v1/names/web?wait=running&timeout_ms=100", NULL);
    expect_problem("conflict", NULL, "PUT", "/v1/children/web?wait=running", SPEC);
}
END_TEST

START_TEST(a_log_request_fails_without_the_child_or_its_agent)
{
    join_node();
    expect_problem("not_found", NULL, "GET", "/v1/children/web/logs", NULL);
    start_child("web");
    struct response *response =
        expect_problem("unavailable", NULL, "GET", "/v1/children/web/logs", NULL);
    ck_assert_str_eq(header(response, "Retry-After"), "1");
}
END_TEST

START_TEST(a_mass_placement_holds_back_only_new_children)
{
    join_node();
    double epoch = start_child("web");
    g_autofree char *poll =
        g_strdup_printf("/v1/agents/n1/assignments?wait_ms=5000&index=%.0f", epoch - 1);
    api_exhaust_assignment_budget();
    int64_t began_us = g_get_monotonic_time();
    expect(200, "GET", poll, NULL);
    ck_assert_int_ge(g_get_monotonic_time() - began_us, 500000);

    /* The clock advances by less than that delay, so a poll that stays held never returns. */
    api_exhaust_assignment_budget();
    stepped_clock_begin();
    struct async_request *held = send_async("GET", poll, NULL);
    expect(200, "POST", "/v1/children/web/restart", NULL);
    stepped_clock_sleep(300);
    ck_assert_str_eq(text_of(async_wait(held)->json, "assignments/0/want"), "down");
    stepped_clock_end();

    /* Nor is a child held back that is placed again, as after the loss of a node. */
    report("web", epoch, "\"state\":\"stopped\",\"ended\":true");
    ck_assert_double_gt(number_of(assignment_of("web", (uint64_t)epoch), "epoch"), epoch);
    api_exhaust_assignment_budget();
    stepped_clock_begin();
    ck_assert_str_eq(text_of(expect(200, "GET", poll, NULL)->json, "assignments/0/want"), "up");
    stepped_clock_end();
}
END_TEST

START_TEST(a_poll_blocks_again_after_an_assignment_that_ended_unseen)
{
    join_node();
    double epoch = start_child("web");
    uint64_t stop_index = index_of(expect(200, "POST", "/v1/children/web/stop", NULL));
    report("web", epoch, "\"state\":\"stopped\",\"ended\":true");

    const cJSON *empty = assignments((uint64_t)epoch)->json;
    uint64_t index = (uint64_t)number_of(empty, "index");
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(empty, "assignments")), 0);
    ck_assert_uint_ge(index, stop_index);

    g_autofree char *poll =
        g_strdup_printf("/v1/agents/n1/assignments?wait_ms=600000&index=%" G_GUINT64_FORMAT, index);
    struct async_request *blocked = send_async("GET", poll, NULL);
    wait_for_waiting(1);
    expect(201, "PUT", "/v1/children/db", SPEC);
    ck_assert_str_eq(text_of(async_wait(blocked)->json, "assignments/0/spec/name"), "db");
}
END_TEST

START_TEST(an_agent_of_another_cluster_is_refused_on_every_route)
{
    static const char *const requests[][3] = {
        {"PUT", "/v1/agents/n1", REGISTRATION},
        {"POST", "/v1/agents/n1/lease", "{\"session\":1}"},
        {"GET", "/v1/agents/n1/assignments", NULL},
        {"POST", "/v1/agents/n1/reports", "{\"session\":1}"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(requests); i++) {
        struct response *response = send_request(requests[i][0], requests[i][1],
                                                 "X-Brood-Cluster: 0123\r\n", requests[i][2]);
        ck_assert_uint_eq(response->status, 421);
        ck_assert_str_eq(text_of(response->json, "code"), "wrong_cluster");
    }
    expect(404, "GET", "/v1/nodes/n1", NULL);
    ck_assert_uint_eq(
        send_request("PUT", "/v1/agents/n1", "X-Brood-Cluster: a b\r\n", REGISTRATION)->status,
        400);

    const cJSON *cluster = expect(200, "GET", "/v1/cluster", NULL)->json;
    ck_assert_str_eq(text_of(cluster, "problems/0/code"), "foreign_agents");
    ck_assert_ptr_nonnull(strstr(text_of(cluster, "problems/0/detail"),
                                 "node n1 at 127.0.0.1 belongs to cluster 0123"));
    g_autofree char *id = g_strdup(text_of(cluster, "cluster_id"));
    g_autofree char *header = g_strdup_printf("X-Brood-Cluster: %s\r\n", id);
    struct response *response = send_request("PUT", "/v1/agents/n1", header, REGISTRATION);
    ck_assert_uint_eq(response->status, 200);
    ck_assert_str_eq(text_of(response->json, "cluster_id"), id);
}
END_TEST

START_TEST(foreign_agents_are_reported_temporarily_and_by_authentication)
{
    struct foreign_agents *agents = foreign_agents_new();
    const struct agent_claim claim = {"n1", "other", "10.0.0.1", .authenticated = false};
    struct fault fault;
    ck_assert(!foreign_agents_check(agents, &claim, "", 1000, &fault));
    ck_assert_int_eq(fault.code, FAULT_NO_LEADER);
    ck_assert_ptr_null(foreign_agents_describe(agents, false, 1000));
    ck_assert(!foreign_agents_check(agents, &claim, "own", 1000, &fault));
    g_autofree char *text = foreign_agents_describe(agents, false, 1000);
    ck_assert_ptr_nonnull(text);
    ck_assert_ptr_null(foreign_agents_describe(agents, true, 1000));
    ck_assert_ptr_null(foreign_agents_describe(agents, false, 1000 + FOREIGN_AGENTS_REPORT_MS));
    foreign_agents_free(agents);
}
END_TEST

TCase *agents_tests(void)
{
    TCase *tests = tcase_create("agents");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, api_open, api_close);
    tcase_add_test(tests, a_node_joins_and_keeps_its_lease);
    tcase_add_test(tests, an_unkillable_process_is_the_reason_of_its_node_until_it_exits);
    tcase_add_test(tests, an_agent_fetches_assignments_and_reports_statuses);
    tcase_add_test(tests, a_wait_that_cannot_succeed_fails_with_the_reason);
    tcase_add_test(tests, a_wait_that_times_out_before_stability_names_stable_ms);
    tcase_add_test(tests, a_reading_wait_outlasts_a_backoff_but_not_a_completion);
    tcase_add_test(tests, a_mass_placement_holds_back_only_new_children);
    tcase_add_test(tests, a_poll_blocks_again_after_an_assignment_that_ended_unseen);
    tcase_add_test(tests, an_agent_of_another_cluster_is_refused_on_every_route);
    tcase_add_test(tests, foreign_agents_are_reported_temporarily_and_by_authentication);
    tcase_add_test(tests, a_log_request_fails_without_the_child_or_its_agent);
    return tests;
}
