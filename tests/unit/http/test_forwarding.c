#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

static size_t leader;

/* Three servers, and requests go to a follower. */
static void set_up(void)
{
    api_open_three();
    leader = api_leader();
    api_select_server(leader + 1);
}

/* Waits until the selected server has all that a response showed. */
static struct response *read_after(const struct response *written, const char *path)
{
    g_autofree char *query =
        g_strdup_printf("%s?stale&min_index=%" G_GUINT64_FORMAT, path, index_of(written));
    return expect(200, "GET", query, NULL);
}

START_TEST(a_follower_forwards_writes_and_serves_current_reads)
{
    struct response *response = expect(201, "PUT", "/v1/children/web", SPEC);

    ck_assert_ptr_nonnull(header(response, "ETag"));
    ck_assert_str_eq(text_of(read_after(response, "/v1/children/web")->json, "spec/name"), "web");
    expect(200, "GET", "/v1/children/web", NULL);
    response = send_request("GET", "/v1/names/web", "X-Request-Id: mine\r\n", NULL);
    ck_assert_str_eq(header(response, "X-Request-Id"), "mine");
    ck_assert_str_eq(header(response, "X-Brood-Last-Contact-Ms"), "0");
    ck_assert_uint_eq(send_request("PUT", "/v1/children/web", "If-None-Match: *\r\n", SPEC)->status,
                      412);
    expect_problem("invalid", "/command", "PUT", "/v1/children/bad", "{}");
    expect_problem("not_found", NULL, "GET", "/v1/children/bad", NULL);
    expect_problem("not_found", NULL, "DELETE", "/v1/children/bad", NULL);
    response = expect_problem("conflict", NULL, "GET", "/v1/names/web?wait=running", NULL);
    ck_assert_str_eq(text_of(response->json, "child/spec/name"), "web");
}
END_TEST

START_TEST(a_follower_shows_its_own_state_on_request)
{
    struct response *written = expect(201, "PUT", "/v1/children/web", SPEC);
    struct response *response = read_after(written, "/v1/names/web");

    ck_assert_uint_ge(index_of(response), 1);
    ck_assert_ptr_nonnull(header(response, "X-Brood-Leader"));
    ck_assert_str_ne(header(response, "X-Brood-Leader"), "");
    response = expect(200, "GET", "/v1/events?follow=false", NULL); /* alike on every server */
    ck_assert_ptr_nonnull(strstr(response->body, "\"type\":\"created\""));
    expect(200, "GET", "/v1/nodes?stale", NULL);
    response = expect(200, "GET", "/v1/status?stale", NULL); /* it cannot know that all is well */
    ck_assert(cJSON_IsFalse(cJSON_GetObjectItem(response->json, "ok")));
    while ((response = send_request("GET", "/readyz", "", NULL))->status == 503)
        g_usleep(10 * 1000); /* it is catching up; the test has a time limit */
    ck_assert_ptr_nonnull(strstr(response->body, "[+] leader: ok"));
    ck_assert_ptr_nonnull(strstr(response->body, "[+] log: ok"));
}
END_TEST

START_TEST(a_blocking_query_works_through_a_follower)
{
    struct response *response = expect(201, "PUT", "/v1/children/web", SPEC);
    g_autofree char *path = g_strdup_printf(
        "/v1/children?prefix=db&wait_ms=600000&index=%" G_GUINT64_FORMAT, index_of(response));
    g_autofree char *stale = g_strdup_printf("%s&stale", path);
    struct async_request *async = send_async("GET", path, NULL);
    struct async_request *wants_stale = send_async("GET", stale, NULL);

    expect(201, "PUT", "/v1/children/db", SPEC);
    ck_assert_str_eq(text_of(async_wait(async)->json, "items/0/spec/name"), "db");
    ck_assert_str_eq(text_of(async_wait(wants_stale)->json, "items/0/spec/name"), "db");
}
END_TEST

START_TEST(a_follower_redirects_on_request)
{
    struct response *response = send_request("PUT", "/v1/children/web?redirect", "", SPEC);
    ck_assert_uint_eq(response->status, 307);
    ck_assert(g_str_has_suffix(header(response, "Location"), "/v1/children/web?redirect"));
    ck_assert_ptr_nonnull(strstr(header(response, "Location"), header(response, "X-Brood-Leader")));
    api_select_server(leader); /* where it leads to */
    expect(201, "PUT", "/v1/children/web?redirect", SPEC);
}
END_TEST

START_TEST(leadership_can_be_handed_over_where_others_vote)
{
    expect(202, "POST", "/v1/cluster/transfer?dry_run", NULL);
}
END_TEST

START_TEST(nothing_is_forwarded_twice)
{
    struct response *response =
        send_request("PUT", "/v1/children/web", "X-Brood-Forwarded: 9\r\n", SPEC);
    ck_assert_uint_eq(response->status, 503);
    ck_assert_str_eq(text_of(response->json, "code"), "no_leader");
    ck_assert_str_eq(header(response, "Retry-After"), "1");
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
}
END_TEST

START_TEST(a_request_forwarded_in_another_term_is_rejected)
{
    double term = number_of(expect(200, "GET", "/v1/cluster", NULL)->json, "term");
    g_autofree char *now = g_strdup_printf("X-Brood-Forwarded: 9\r\nX-Brood-Term: %.0f\r\n", term);
    g_autofree char *before =
        g_strdup_printf("X-Brood-Forwarded: 9\r\nX-Brood-Term: %.0f\r\n", term - 1);

    api_select_server(leader);
    struct response *response = send_request("PUT", "/v1/children/web", before, SPEC);
    ck_assert_uint_eq(response->status, 503);
    ck_assert_str_eq(text_of(response->json, "code"), "no_leader");
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
    ck_assert_uint_eq(send_request("PUT", "/v1/children/web", now, SPEC)->status, 201);
    ck_assert_uint_eq(send_request("GET", "/v1/children/web", before, NULL)->status, 503);
    ck_assert_uint_eq(send_request("GET", "/v1/children/web", now, NULL)->status, 200);
}
END_TEST

START_TEST(agents_may_use_any_server)
{
    struct response *response = expect(
        200, "PUT", "/v1/agents/n1",
        "{\"id\":\"a1\",\"boot_id\":\"b1\",\"address\":\"10.0.0.1\",\"http\":\"127.0.0.1:1\"}");
    g_autofree char *lease =
        g_strdup_printf("{\"session\":%.0f}", number_of(response->json, "session"));
    g_autofree char *assignments = g_strdup_printf(
        "/v1/agents/n1/assignments?index=0&min_index=%.0f", number_of(response->json, "index"));

    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "servers")), 3);
    expect(200, "POST", "/v1/agents/n1/lease", lease);
    response = expect(200, "GET", assignments, NULL); /* this server's own */
    ck_assert_int_eq(cJSON_GetArraySize(cJSON_GetObjectItem(response->json, "assignments")), 0);
}
END_TEST

/* It may be behind, and cannot know that the index is of another cluster. */
START_TEST(only_a_current_server_says_that_an_index_is_ahead)
{
    static const char path[] = "/v1/events?after=1000000";
    expect_problem("unavailable", "/after", "GET", path, NULL);
    expect_problem("ahead", "/index", "GET", "/v1/children?index=1000000", NULL);
    api_select_server(leader);
    expect_problem("ahead", "/after", "GET", path, NULL);
}
END_TEST

TCase *forwarding_tests(void)
{
    TCase *tests = tcase_create("forwarding");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, api_close);
    tcase_add_test(tests, a_follower_forwards_writes_and_serves_current_reads);
    tcase_add_test(tests, a_follower_shows_its_own_state_on_request);
    tcase_add_test(tests, a_blocking_query_works_through_a_follower);
    tcase_add_test(tests, a_follower_redirects_on_request);
    tcase_add_test(tests, leadership_can_be_handed_over_where_others_vote);
    tcase_add_test(tests, nothing_is_forwarded_twice);
    tcase_add_test(tests, a_request_forwarded_in_another_term_is_rejected);
    tcase_add_test(tests, agents_may_use_any_server);
    tcase_add_test(tests, only_a_current_server_says_that_an_index_is_ahead);
    return tests;
}
