#include "lib/model/limits.h"
#include "tests/lib/busy_daemon.h"
#include "tests/lib/timeout.h"
#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A change of the child's meta, each time another one. */
static void touch(const char *name)
{
    static int times;
    g_autofree char *path = g_strdup_printf("/v1/children/%s", name);
    g_autofree char *spec = g_strdup_printf(
        "{\"command\":[\"/bin/sleep\",\"1000\"],\"meta\":{\"note\":\"%d\"}}", ++times);
    struct response *response = send_request("PUT", path, "", spec);
    ck_assert_msg(response->status == 200 || response->status == 201, "%s", response->body);
}

/* The index once the leader has nothing more to say about the children. */
static uint64_t settled_index(void)
{
    for (int i = 0; i < TEST_TIMEOUT_MS / 20; i++) {
        struct response *response = expect(200, "GET", "/v1/children", NULL);
        const cJSON *item = NULL;
        bool settled = true;
        cJSON_ArrayForEach(item, cJSON_GetObjectItem(response->json, "items"))
        {
            settled = settled && *text_of(item, "reason") != '\0';
        }
        if (settled) return index_of(response);
        usleep(20000);
    }
    ck_abort_msg("the children do not settle");
    return 0;
}

static char *blocking(const char *path, uint64_t index, unsigned wait_ms)
{
    return g_strdup_printf("%s%cindex=%" G_GUINT64_FORMAT "&wait_ms=%u", path,
                           strchr(path, '?') == NULL ? '?' : '&', index, wait_ms);
}

START_TEST(a_blocking_query_responds_when_its_own_result_changes)
{
    touch("web");
    touch("db");
    uint64_t index = settled_index();
    g_autofree char *one = blocking("/v1/children/web", index, LIMIT_WAIT_MS);
    g_autofree char *list = blocking("/v1/children?prefix=w", index, LIMIT_WAIT_MS);
    g_autofree char *whereis = blocking("/v1/names/web?stale", index, LIMIT_WAIT_MS);
    struct async_request *async[3] = {send_async("GET", one, NULL), send_async("GET", list, NULL),
                                      send_async("GET", whereis, NULL)};

    wait_for_waiting(3);
    touch("db"); /* another's */
    usleep(100000);
    for (size_t i = 0; i < 3; i++)
        ck_assert(!async_is_done(async[i]));
    touch("web");
    for (size_t i = 0; i < 3; i++) {
        struct response *response = async_wait(async[i]);
        ck_assert_uint_eq(response->status, 200);
        ck_assert_uint_gt(index_of(response), index);
    }
}
END_TEST

START_TEST(a_blocking_query_responds_at_once_when_it_is_behind_and_at_its_time_limit)
{
    touch("web");
    uint64_t index = settled_index();
    g_autofree char *behind = blocking("/v1/children/web", 1, LIMIT_WAIT_MS);
    g_autofree char *limit = blocking("/v1/children/web", index, 200);
    /* If this blocked, it would outlast the test's timeout. */
    ck_assert_uint_eq(index_of(expect(200, "GET", behind, NULL)), index);
    gint64 start_us = g_get_monotonic_time();
    ck_assert_uint_eq(index_of(expect(200, "GET", limit, NULL)), index);
    ck_assert_int_ge(g_get_monotonic_time() - start_us, 190000);
}
END_TEST

START_TEST(a_blocking_query_learns_that_its_child_has_gone)
{
    touch("web");
    uint64_t index = settled_index();
    g_autofree char *path = blocking("/v1/children/web", index, LIMIT_WAIT_MS);
    struct async_request *async = send_async("GET", path, NULL);
    wait_for_waiting(1);
    expect(202, "DELETE", "/v1/children/web", NULL);
    ck_assert_uint_eq(async_wait(async)->status, 404);
    /* And later, from the same place, at once. */
    expect(404, "GET", path, NULL);
}
END_TEST

START_TEST(an_index_can_be_waited_for)
{
    touch("web");
    uint64_t index = settled_index();
    g_autofree char *now =
        g_strdup_printf("/v1/children/web?stale&min_index=%" G_GUINT64_FORMAT, index);
    g_autofree char *soon =
        g_strdup_printf("/v1/children/web?stale&min_index=%" G_GUINT64_FORMAT, index + 1);
    expect(200, "GET", now, NULL);
    struct async_request *async = send_async("GET", soon, NULL);
    touch("db");
    ck_assert_uint_ge(index_of(async_wait(async)), index + 1);
    expect_problem("timeout", "/min_index", "GET",
                   "/v1/children/web?stale&min_index=1000000&wait_ms=50", NULL);
    expect(200, "GET", "/v1/children/web", NULL);
}
END_TEST

START_TEST(events_are_streamed_as_server_sent_events)
{
    touch("web");
    uint64_t index = settled_index();
    g_autofree char *request =
        g_strdup_printf("GET /v1/events?after=%" G_GUINT64_FORMAT
                        "&topic=child HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n",
                        index);
    int fd = api_connect();
    send_text(fd, request);
    g_autofree char *head = read_until(fd, "retry: 1000");
    ck_assert_ptr_nonnull(strstr(head, "Content-Type: text/event-stream"));
    touch("db");
    g_autofree char *text = read_until(fd, "\"name\":\"db\"");
    g_autofree char *id = g_strdup_printf("id: %" G_GUINT64_FORMAT "\n", index + 1);
    ck_assert_ptr_nonnull(strstr(text, id));
    ck_assert_ptr_nonnull(strstr(text, "\"type\":\"created\""));
    close(fd);
}
END_TEST

START_TEST(events_come_as_lines_and_can_be_resumed)
{
    touch("web");
    touch("web");
    settled_index();
    struct response *response = expect(200, "GET", "/v1/events?follow=false&name=web", NULL);
    ck_assert_ptr_nonnull(strstr(response->body, "\"type\":\"created\""));
    ck_assert_ptr_nonnull(strstr(response->body, "\"type\":\"updated\""));
    response = expect(200, "GET", "/v1/children/web/events", NULL);
    ck_assert_str_eq(text_of(response->json, "items/0/type"), "created");
    g_autofree char *path =
        g_strdup_printf("/v1/events?follow=false&after=%" G_GUINT64_FORMAT, settled_index());
    response = expect(200, "GET", path, NULL);
    ck_assert_ptr_null(strstr(response->body, "\"type\""));
}
END_TEST

START_TEST(an_index_that_was_lost_in_a_recovery_is_refused)
{
    static const char *const requests[][2] = {
        {"/v1/children?index=", "/index"},
        {"/v1/children?stale&min_index=", "/min_index"},
        {"/v1/events?follow=false&after=", "/after"},
        {"/v1/children/web/events?after=", "/after"},
    };
    touch("web");
    uint64_t copied = settled_index();
    api_begin_era();
    struct response *cluster = expect(200, "GET", "/v1/cluster", NULL);
    ck_assert_uint_eq((uint64_t)number_of(cluster->json, "era"), 2);
    ck_assert(cJSON_IsTrue(cJSON_GetObjectItem(cluster->json, "settling")));
    for (size_t i = 0; i < G_N_ELEMENTS(requests); i++) {
        /* Beyond what the server itself may have written since the list was read. */
        g_autofree char *lost =
            g_strdup_printf("%s%" G_GUINT64_FORMAT, requests[i][0], copied + 1000);
        expect_problem("conflict", requests[i][1], "GET", lost, NULL);
    }
    uint64_t index = index_of(expect(200, "GET", "/v1/children", NULL));
    g_autofree char *present = blocking("/v1/children", index, 50);
    expect(200, "GET", present, NULL);
}
END_TEST

/* Without a node the wait fails after a second. But now nothing is started anywhere, and that
 * passes. */
START_TEST(a_wait_for_running_continues_while_a_recovery_settles)
{
    expect_problem("conflict", NULL, "PUT", "/v1/children/web?wait=running&timeout_ms=600000",
                   SPEC);
    api_begin_era();
    expect_problem("timeout", NULL, "PUT", "/v1/children/web?wait=running&timeout_ms=2500", SPEC);
}
END_TEST

START_TEST(an_index_above_the_present_one_is_served_at_once)
{
    static const char *const paths[] = {"/v1/children?index=1000000", "/v1/nodes?index=1000000",
                                        "/v1/events?after=1000000"};
    for (size_t i = 0; i < G_N_ELEMENTS(paths); i++) {
        struct response *response = expect(409, "GET", paths[i], NULL);
        ck_assert_str_eq(text_of(response->json, "code"), "ahead");
        ck_assert_str_eq(text_of(response->json, "field"), i < 2 ? "/index" : "/after");
    }
}
END_TEST

START_TEST(many_connections_are_all_served)
{
    enum { connections = 256 };
    int fds[connections];
    touch("web");
    for (int i = 0; i < connections; i++)
        fds[i] = api_connect();
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < connections; i++)
            send_text(fds[i], "GET /v1/names/web?stale HTTP/1.1\r\nHost: x\r\n\r\n");
        for (int i = 0; i < connections; i++)
            free(read_until(fds[i], "\"local_ports\":{}}"));
    }
    for (int i = 0; i < connections; i++)
        close(fds[i]);
}
END_TEST

/* The response to a write comes from another thread, through the loop. */
START_TEST(a_write_is_served_while_libmicrohttpd_has_more_to_do)
{
    busy_daemon_set(true);
    touch("web");
    busy_daemon_set(false);
}
END_TEST

START_TEST(the_server_closes_with_blocked_requests_open)
{
    touch("web");
    uint64_t index = settled_index();
    g_autofree char *request =
        g_strdup_printf("GET /v1/children/web?wait_ms=60000&index=%" G_GUINT64_FORMAT
                        " HTTP/1.1\r\nHost: x\r\n\r\n",
                        index);
    int waiting = api_connect(), following = api_connect();
    send_text(waiting, request);
    send_text(following, "GET /v1/events HTTP/1.1\r\nHost: x\r\n\r\n");
    free(read_until(following, "created"));
    /* The fixture closes the server while both are open. */
}
END_TEST

TCase *reading_tests(void)
{
    TCase *tests = tcase_create("reading");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, api_open, api_close);
    tcase_add_test(tests, a_blocking_query_responds_when_its_own_result_changes);
    tcase_add_test(tests,
                   a_blocking_query_responds_at_once_when_it_is_behind_and_at_its_time_limit);
    tcase_add_test(tests, a_blocking_query_learns_that_its_child_has_gone);
    tcase_add_test(tests, an_index_can_be_waited_for);
    tcase_add_test(tests, events_are_streamed_as_server_sent_events);
    tcase_add_test(tests, events_come_as_lines_and_can_be_resumed);
    tcase_add_test(tests, an_index_that_was_lost_in_a_recovery_is_refused);
    tcase_add_test(tests, a_wait_for_running_continues_while_a_recovery_settles);
    tcase_add_test(tests, an_index_above_the_present_one_is_served_at_once);
    tcase_add_test(tests, many_connections_are_all_served);
    tcase_add_test(tests, a_write_is_served_while_libmicrohttpd_has_more_to_do);
    tcase_add_test(tests, the_server_closes_with_blocked_requests_open);
    return tests;
}
