/* Messages to children, where the agent of their node is one that the test plays: what it receives,
 * and what becomes of responses that make no sense. */
#include "lib/httpd/call_link.h"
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

/* The agent's port, in a thread. */
static struct {
    pthread_t thread;
    int fd;
    unsigned port;
    gboolean ends;
    int received; /* messages; atomic */
} agent;

static uint64_t session;

/* The body of a message is the kind of frame to respond with; a negative number: hang up. */
static void serve(int fd)
{
    static const char upgraded[] =
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " LINK_PROTOCOL
        "\r\n\r\n";
    char bytes[4096] = "";
    struct link_frame frame;
    if (read(fd, bytes, sizeof bytes) <= 0) return;
    send(fd, upgraded, strlen(upgraded), MSG_NOSIGNAL);
    ssize_t size = read(fd, bytes, sizeof bytes - 1);
    if (size <= 0 || link_frame_decode(bytes, (size_t)size, &frame) <= 0) return;
    bytes[size] = '\0';
    int kind = atoi(frame.body.text);
    bool is_repeated = g_atomic_int_add(&agent.received, 1) > 0;
    if (kind < 0) return;
    g_autoptr(GString) output = g_string_new(NULL);
    frame.kind = is_repeated ? FRAME_DONE : (enum frame_kind)kind;
    link_frame_append(output, &frame);
    link_frame_append(output, &(struct link_frame){.kind = FRAME_GOODBYE});
    send(fd, output->str, output->len, MSG_NOSIGNAL);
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
}

START_TEST(only_a_message_that_was_not_delivered_is_sent_again)
{
    static const struct {
        int kind;
        unsigned status;
        int attempts;
        const char *delivered;
    } cases[] = {
        {FRAME_DONE, 200, 1, NULL},       {FRAME_NOT_READY, 200, 2, NULL},
        {FRAME_NO_CHANNEL, 200, 2, NULL}, {FRAME_GOODBYE, 200, 2, NULL},
        {FRAME_BUSY, 429, 1, "no"},       {FRAME_TIMEOUT, 504, 1, "unknown"},
        {FRAME_ENDED, 504, 1, "unknown"}, {FRAME_TOO_LARGE, 413, 1, "unknown"},
        {FRAME_CALL, 504, 1, "unknown"},  {FRAME_KINDS, 504, 1, "unknown"},
        {-1, 504, 1, "unknown"},
    };
    start_talker("a");
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        g_autofree char *body = g_strdup_printf("%d", cases[i].kind);
        g_atomic_int_set(&agent.received, 0);
        struct response *response =
            expect(cases[i].status, "POST", "/v1/names/a/call?timeout_ms=60000", body);
        ck_assert_int_eq(g_atomic_int_get(&agent.received), cases[i].attempts);
        if (cases[i].delivered == NULL) ck_assert_str_eq(response->body, body);
        else ck_assert_str_eq(text_of(response->json, "delivered"), cases[i].delivered);
    }
}
END_TEST

START_TEST(a_message_to_an_unreachable_agent_fails_as_unavailable)
{
    start_talker("a");
    g_atomic_int_set(&agent.ends, 1);
    pthread_join(agent.thread, NULL);
    shutdown(agent.fd, SHUT_RDWR); /* listens no more */
    struct response *response = expect(503, "POST", "/v1/names/a/messages?timeout_ms=200", "1");
    ck_assert_str_eq(text_of(response->json, "delivered"), "no");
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
    tcase_add_test(tests, only_a_message_that_was_not_delivered_is_sent_again);
    tcase_add_test(tests, a_message_to_an_unreachable_agent_fails_as_unavailable);
    tcase_add_test(tests, a_registered_name_has_no_channel);
    tcase_add_test(tests, a_group_with_too_many_members_is_refused);
    return tests;
}
