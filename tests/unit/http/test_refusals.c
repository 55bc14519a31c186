#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define MIB (1024u * 1024)

START_TEST(unknown_routes_and_methods_are_rejected)
{
    struct response *response = expect_problem("not_found", "", "GET", "/v1/nothing", NULL);
    ck_assert_uint_eq(response->status, 404);
    response = expect_problem("not_allowed", "", "POST", "/v1/children/web", NULL);
    ck_assert_str_eq(header(response, "Allow"), "GET, HEAD, PUT, DELETE");
    expect_problem("not_allowed", "", "BREW", "/v1/children", NULL);
    expect_problem("not_found", "", "GET", "/v1/children/", NULL);
    expect_problem("not_found", "", "POST", "/nothing", NULL);
    expect_problem("invalid", "", "GET", "/v1/children/%00", NULL);
    expect_problem("invalid", "", "GET", "/v1/children/%f", NULL);
}
END_TEST

static const struct {
    const char *path, *code, *field;
} bad_queries[] = {
    {"/v1/children?limt=1", "invalid", "/limt"},
    {"/v1/children?limit=0", "invalid", "/limit"},
    {"/v1/children?limit=1001", "invalid", "/limit"},
    {"/v1/children?limit=1&limit=2", "invalid", ""},
    {"/v1/children?cursor=%21", "invalid", "/cursor"},
    {"/v1/children?state=happy", "invalid", "/state"},
    {"/v1/children?stale=maybe", "invalid", "/stale"},
    {"/v1/children?consistent", "invalid", "/consistent"},
    {"/v1/children?index=x", "invalid", "/index"},
    {"/v1/children?wait_ms=-1", "invalid", "/wait_ms"},
    {"/v1/children/web/logs?stream=all", "invalid", "/stream"},
    {"/v1/children/web/logs?from=", "invalid", "/from"},
    {"/v1/logs?about=web&from=1.2", "invalid", "/from"},
    {"/v1/logs?about=web&from=web-0:1.2,", "invalid", "/from"},
    {"/v1/events?topic=weather", "invalid", "/topic"},
    {"/v1/names/web?wait=stopped", "invalid", "/wait"},
};

START_TEST(invalid_query_parameters_are_rejected)
{
    for (size_t i = 0; i < G_N_ELEMENTS(bad_queries); i++)
        expect_problem(bad_queries[i].code, bad_queries[i].field, "GET", bad_queries[i].path, NULL);
}
END_TEST

START_TEST(invalid_request_bodies_are_rejected)
{
    g_autofree char *deep = g_strnfill(50000, '[');

    expect_problem("invalid", NULL, "PUT", "/v1/children/web", "{");
    expect_problem("invalid", NULL, "PUT", "/v1/children/web", "");
    expect_problem("invalid", NULL, "PUT", "/v1/children/web", "[]");
    expect_problem("invalid", NULL, "PUT", "/v1/children/web", deep);
    expect_problem("invalid", "/comand", "PUT", "/v1/children/web", "{\"comand\":[\"x\"]}");
    expect_problem("invalid", "/shutdown_ms", "PUT", "/v1/children/web",
                   "{\"command\":[\"x\"],\"shutdown_ms\":1e300}");
    expect_problem("invalid", "/name", "PUT", "/v1/children/web",
                   "{\"command\":[\"x\"],\"name\":\"db\"}");
    expect_problem("invalid", NULL, "PUT", "/v1/children/Web", SPEC);
    expect_problem("invalid", "/name", "POST", "/v1/applications/default/children", SPEC);
    expect_problem("invalid", "/fence", "POST", "/v1/names/web/check", "{\"fence\":\"x\"}");
    expect_problem("invalid", "/signal", "POST", "/v1/children/web/signal", "{\"signal\":\"HI\"}");
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL); /* nothing has changed */
    struct response *response =
        send_request("PUT", "/v1/children/web", "Content-Type: text/plain\r\n", SPEC);
    ck_assert_str_eq(text_of(response->json, "code"), "unsupported");
    ck_assert_ptr_null(header(response, "Allow")); /* which would say that PUT is not */
    ck_assert_uint_eq(send_request("PUT", "/v1/children/web", "", SPEC)->status, 201);
}
END_TEST

START_TEST(oversized_request_bodies_are_rejected)
{
    g_autofree char *large = g_strnfill(2 * MIB, ' ');
    struct response *response = expect_problem("too_large", "", "PUT", "/v1/children/web", large);
    ck_assert_uint_eq(response->status, 413);
    /* The size is only known as it comes. */
    int fd = api_connect();
    send_text(fd, "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n");
    g_autofree char *chunk = g_strdup_printf("%x\r\n%.*s\r\n", MIB, (int)MIB, large);
    send_text(fd, chunk);
    send_text(fd, chunk);
    send_text(fd, "0\r\n\r\n");
    free(read_until(fd, "too_large"));
    close(fd);
    /* A client that sends Expect is refused at once. */
    fd = api_connect();
    send_text(fd, "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nContent-Length: 90000000\r\n"
                  "Expect: 100-continue\r\n\r\n");
    g_autofree char *refusal = read_until(fd, "too_large");
    ck_assert_ptr_null(strstr(refusal, "100 Continue"));
    close(fd);
}
END_TEST

START_TEST(cross_origin_requests_are_forbidden)
{
    struct response *response =
        send_request("PUT", "/v1/children/web", "Origin: http://elsewhere.example\r\n", SPEC);
    ck_assert_uint_eq(response->status, 403);
    ck_assert_str_eq(text_of(response->json, "code"), "forbidden");
    ck_assert_uint_eq(
        send_request("GET", "/v1/children", "Origin: http://elsewhere.example\r\n", NULL)->status,
        403);
    ck_assert_uint_eq(
        send_request("PUT", "/v1/children/web", "Origin: http://127.0.0.1\r\n", SPEC)->status, 201);
}
END_TEST

START_TEST(malformed_http_requests_have_no_effect)
{
    static const char *const broken[] = {
        "\x01\x02\r\n\r\n",
        "GET\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: x\r\nContent-Length: -5\r\n\r\n",
        "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
        "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n",
        "GET http://x/v1/children HTTP/1.1\r\nHost: x\r\n\r\n",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(broken); i++) {
        int fd = api_connect();
        send_text(fd, broken[i]);
        shutdown(fd, SHUT_WR);
        close(fd);
    }
    expect(200, "GET", "/livez", NULL);
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
}
END_TEST

START_TEST(a_client_that_closes_with_its_last_bytes_is_let_go)
{
    static const char *const unfinished[] = {
        "GET /v1/chil",
        "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
        "GET /v1/children?index=1000000&wait_ms=600000 HTTP/1.1\r\nHost: x\r\n\r\n",
    };
    int fds[G_N_ELEMENTS(unfinished)];
    char part[4096];

    for (size_t i = 0; i < G_N_ELEMENTS(fds); i++) {
        fds[i] = api_connect();
        send_text(fds[i], unfinished[i]);
        shutdown(fds[i], SHUT_WR);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(fds); i++) { /* the test's time limit is the deadline */
        while (recv(fds[i], part, sizeof part, 0) > 0) {}
        close(fds[i]);
    }
}
END_TEST

/* As a server sees it that was halted meanwhile: the whole request, and the end of its connection.
 */
START_TEST(a_write_whose_client_has_gone_is_not_begun)
{
    static const char text[] =
        "PUT /v1/children/web HTTP/1.1\r\nHost: x\r\nContent-Length: 25\r\n\r\n"
        "{\"command\":[\"/bin/true\"]}";
    g_autoptr(GString) response = g_string_new(NULL);
    char part[4096];
    int fd = api_connect();

    ck_assert_int_eq(send(fd, text, sizeof text - 1, MSG_MORE), sizeof text - 1);
    ck_assert_int_eq(shutdown(fd, SHUT_WR), 0); /* with the bytes that waited for more */
    for (ssize_t size = 0; (size = recv(fd, part, sizeof part, 0)) > 0;)
        g_string_append_len(response, part, size);
    close(fd);
    ck_assert_msg(g_str_has_prefix(response->str, "HTTP/1.1 503 "), "%s", response->str);
    ck_assert_msg(strstr(response->str, "was not executed") != NULL, "%s", response->str);
    expect_problem("not_found", NULL, "GET", "/v1/children/web", NULL);
}
END_TEST

TCase *refusals_tests(void)
{
    TCase *tests = tcase_create("refusals");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, api_open, api_close);
    tcase_add_test(tests, unknown_routes_and_methods_are_rejected);
    tcase_add_test(tests, invalid_query_parameters_are_rejected);
    tcase_add_test(tests, invalid_request_bodies_are_rejected);
    tcase_add_test(tests, oversized_request_bodies_are_rejected);
    tcase_add_test(tests, cross_origin_requests_are_forbidden);
    tcase_add_test(tests, malformed_http_requests_have_no_effect);
    tcase_add_test(tests, a_client_that_closes_with_its_last_bytes_is_let_go);
    tcase_add_test(tests, a_write_whose_client_has_gone_is_not_begun);
    return tests;
}
