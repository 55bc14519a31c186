/* Messages to children, where the agent of their node is one that the test plays: what it receives,
 * and what becomes of responds that make no sense. */
#include "tests/lib/timeout.h"
#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"

#include <arpa/inet.h>
#include <glib.h>
#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TALKER                                                                                     \
    "{\"command\":[\"/bin/sleep\",\"1000\"],\"channel\":true,\"groups\":[\"team\"],"               \
    "\"restart_limit\":{\"max\":5}}"

/* The agent's HTTP, in a thread: responds to each request with `response` and keeps its body. */
static struct {
    pthread_t thread;
    int fd;
    unsigned port;
    gboolean ends;
    GMutex mutex;
    char *response; /* NULL: closes the connection instead */
    char *heard;
} agent;

static uint64_t session;

static char *read_request(int fd)
{
    GString *text = g_string_new(NULL);
    char buffer[4096];
    for (;;) {
        const char *end = strstr(text->str, "\r\n\r\n");
        const char *length = strstr(text->str, "Content-Length: ");
        if (end != NULL && length != NULL &&
            text->len >= (size_t)(end + 4 - text->str) + strtoul(length + 16, NULL, 10)) {
            char *body = g_strdup(end + 4);
            g_string_free(text, TRUE);
            return body;
        }
        ssize_t size = read(fd, buffer, sizeof buffer);
        if (size <= 0) break;
        g_string_append_len(text, buffer, size);
    }
    g_string_free(text, TRUE);
    return NULL;
}

static void serve(int fd)
{
    char *body = read_request(fd);
    g_autofree char *response = NULL;

    g_mutex_lock(&agent.mutex);
    g_free(agent.heard);
    agent.heard = body;
    response = g_strdup(agent.response);
    g_mutex_unlock(&agent.mutex);
    if (response != NULL && write(fd, response, strlen(response)) < 0) return;
}

static void *run_agent(void *data)
{
    (void)data;
    while (!g_atomic_int_get(&agent.ends)) {
        struct pollfd polled = {.fd = agent.fd, .events = POLLIN};
        if (poll(&polled, 1, 50) <= 0) continue;
        int fd = accept(agent.fd, NULL, NULL);
        if (fd < 0) continue;
        serve(fd);
        close(fd);
    }
    return NULL;
}

static void respond_with(unsigned status, const char *body)
{
    g_mutex_lock(&agent.mutex);
    g_free(agent.response);
    agent.response = body == NULL ? NULL
                                  : g_strdup_printf("HTTP/1.1 %u X\r\nContent-Length: %zu\r\n"
                                                    "Connection: close\r\n\r\n%s",
                                                    status, strlen(body), body);
    g_mutex_unlock(&agent.mutex);
}

static void open_agent(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    agent.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(agent.fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(agent.fd, 16), 0);
    ck_assert_int_eq(getsockname(agent.fd, (struct sockaddr *)&address, &size), 0);
    agent.port = ntohs(address.sin_port);
    g_atomic_int_set(&agent.ends, 0);
    ck_assert_int_eq(pthread_create(&agent.thread, NULL, run_agent, NULL), 0);
}

/* A child that runs, as far as the servers know. */
static double start_talker(const char *name)
{
    g_autofree char *path = g_strdup_printf("/v1/children/%s", name);
    g_autofree char *body = NULL;
    double epoch = 0;

    expect(201, "PUT", path, TALKER);
    for (int i = 0; i < TEST_TIMEOUT_MS / 20 && !(epoch > 0); i++) {
        epoch = number_of(expect(200, "GET", path, NULL)->json, "epoch");
        g_usleep(20000);
    }
    ck_assert_double_gt(epoch, 0);
    body = g_strdup_printf("{\"session\":%" G_GUINT64_FORMAT
                           ",\"children\":[{\"name\":\"%s\",\"epoch\":%.0f,\"incarnation\":1,"
                           "\"state\":\"running\",\"pid\":77,\"ready\":true}]}",
                           session, name, epoch);
    expect(200, "POST", "/v1/agents/n1/reports", body);
    return epoch;
}

static void set_up(void)
{
    g_autofree char *registration = NULL;
    open_agent();
    api_open();
    registration = g_strdup_printf("{\"id\":\"a1\",\"boot_id\":\"b1\",\"address\":\"10.0.0.1\","
                                   "\"http\":\"127.0.0.1:%u\",\"labels\":{},\"version\":\"0.1\"}",
                                   agent.port);
    session =
        (uint64_t)number_of(expect(200, "PUT", "/v1/agents/n1", registration)->json, "session");
}

static void tear_down(void)
{
    api_close();
    g_atomic_int_set(&agent.ends, 1);
    pthread_join(agent.thread, NULL);
    close(agent.fd);
    g_clear_pointer(&agent.heard, g_free);
    g_clear_pointer(&agent.response, g_free);
}

START_TEST(an_agent_gets_one_request_for_all_of_its_children_with_their_epochs)
{
    double a = start_talker("a"), b = start_talker("b");
    g_autofree char *wanted = g_strdup_printf(
        "{\"call\":true,\"timeout_ms\":70000,\"to\":[{\"name\":\"a\",\"epoch\":%.0f},"
        "{\"name\":\"b\",\"epoch\":%.0f}],\"body\":{\"n\":1.50}}",
        a, b);
    struct response *response = NULL;

    respond_with(200, "{\"replies\":[{\"name\":\"a\",\"status\":\"ok\",\"body\": [1e2] ,\"ms\":1},"
                      "{\"name\":\"b\",\"status\":\"timeout\",\"code\":\"timeout\",\"detail\":\"\","
                      "\"ms\":700}]}");
    response = expect(200, "POST", "/v1/groups/team/call?timeout_ms=70000", "{ \"n\" : 1.50 }");
    ck_assert_str_eq(agent.heard, wanted);
    ck_assert_str_eq(response->body,
                     "{\"replies\":[{\"name\":\"a\",\"status\":\"ok\",\"body\": [1e2] ,\"ms\":1},"
                     "{\"name\":\"b\",\"status\":\"timeout\",\"code\":\"timeout\",\"detail\":\"\","
                     "\"ms\":700}]}");
    response = expect(202, "POST", "/v1/groups/team/messages", "1");
    ck_assert(strstr(agent.heard, "\"call\":false,\"timeout_ms\":5000,") != NULL);
    ck_assert_double_eq(number_of(response->json, "count"), 1);
    ck_assert_str_eq(text_of(response->json, "failed/0/name"), "b");
}
END_TEST

START_TEST(the_agents_result_for_a_child_is_the_response)
{
    static const struct {
        const char *code;
        unsigned status;
    } codes[] = {{"timeout", 504},   {"unavailable", 503},     {"conflict", 409},
                 {"throttled", 429}, {"unknown_outcome", 504}, {"nonsense", 500}};
    start_talker("a");
    for (size_t i = 0; i < G_N_ELEMENTS(codes); i++) {
        g_autofree char *body =
            g_strdup_printf("{\"replies\":[{\"name\":\"a\",\"status\":\"error\",\"code\":\"%s\","
                            "\"detail\":\"so it is\",\"ms\":1}]}",
                            codes[i].code);
        respond_with(200, body);
        struct response *response = expect(codes[i].status, "POST", "/v1/names/a/call", "1");
        ck_assert_str_eq(text_of(response->json, "detail"), "'a': so it is");
    }
    respond_with(200, "{\"replies\":[{\"name\":\"a\",\"status\":\"ok\",\"body\":7,\"ms\":1}]}");
    ck_assert_str_eq(expect(200, "POST", "/v1/names/a/call", "1")->body, "7");
    expect(202, "POST", "/v1/names/a/messages", "1");
}
END_TEST

START_TEST(a_malformed_agent_response_is_an_error)
{
    static const struct {
        unsigned status;
        const char *body, *code;
    } responses[] = {
        {200, "", "internal"},
        {200, "{}", "internal"},
        {200, "[]", "internal"},
        {200, "{\"replies\":[]}", "internal"},
        {200, "{\"replies\":{}}", "internal"},
        {200, "{\"replies\":[7]}", "internal"},
        {200, "{\"replies\":[{\"name\":\"b\",\"status\":\"ok\",\"body\":1}]}", "internal"},
        {200, "{\"replies\":[{\"name\":\"a\",\"status\":\"ok\",\"body\":1}", "internal"},
        {404, "{}", "unavailable"},
        {429, "{}", "throttled"},
        {500, "", "unavailable"},
        {0, NULL, "unknown_outcome"}, /* it hangs up */
    };
    start_talker("a");
    for (size_t i = 0; i < G_N_ELEMENTS(responses); i++) {
        respond_with(responses[i].status, responses[i].body);
        expect_problem(responses[i].code, NULL, "POST", "/v1/names/a/call", "1");
    }
    respond_with(200, "{}");
    struct response *response = expect(200, "POST", "/v1/groups/team/call", "1");
    ck_assert_str_eq(text_of(response->json, "replies/0/status"), "error");
}
END_TEST

START_TEST(a_message_to_an_unreachable_agent_fails_as_unavailable)
{
    start_talker("a");
    g_atomic_int_set(&agent.ends, 1);
    pthread_join(agent.thread, NULL);
    shutdown(agent.fd, SHUT_RDWR); /* listens no more */
    struct response *response = expect(503, "POST", "/v1/names/a/messages", "1");
    ck_assert_str_eq(text_of(response->json, "code"), "unavailable");
    g_atomic_int_set(&agent.ends, 0);
    ck_assert_int_eq(pthread_create(&agent.thread, NULL, run_agent, NULL), 0);
}
END_TEST

START_TEST(a_registered_name_has_no_channel)
{
    expect(201, "PUT", "/v1/names/outside", "{\"address\":\"10.0.0.9\",\"ttl_ms\":60000}");
    expect_problem("conflict", NULL, "POST", "/v1/names/outside/messages", "1");
    expect_problem("conflict", NULL, "POST", "/v1/names/outside/call", "1");
}
END_TEST

START_TEST(a_group_with_too_many_members_is_refused)
{
    expect(200, "POST", "/v1/apply",
           "{\"children\":[{\"name\":\"m\",\"count\":1000,\"command\":[\"/bin/true\"],"
           "\"groups\":[\"crowd\"]}]}");
    expect(202, "POST", "/v1/groups/crowd/messages", "1"); /* none has a channel */
    expect(201, "PUT", "/v1/children/one-more",
           "{\"command\":[\"/bin/true\"],\"groups\":[\"crowd\"]}");
    expect_problem("limit", NULL, "POST", "/v1/groups/crowd/messages", "1");
    expect_problem("limit", NULL, "POST", "/v1/groups/crowd/call", "1");
}
END_TEST

TCase *messages_tests(void)
{
    TCase *tests = tcase_create("messages");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, an_agent_gets_one_request_for_all_of_its_children_with_their_epochs);
    tcase_add_test(tests, the_agents_result_for_a_child_is_the_response);
    tcase_add_test(tests, a_malformed_agent_response_is_an_error);
    tcase_add_test(tests, a_message_to_an_unreachable_agent_fails_as_unavailable);
    tcase_add_test(tests, a_registered_name_has_no_channel);
    tcase_add_test(tests, a_group_with_too_many_members_is_refused);
    return tests;
}
