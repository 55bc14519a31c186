/* test_message_request.c — POST /v1/messages of the agent's HTTP, over real sockets to children
 * that the test plays. */
#include "agent/agent_http.h"
#include "lib/base/clock.h"
#include "lib/client/client.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/suites.h"
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHILDREN 2

static uv_loop_t loop;
static char *directory;
static struct logs *logs;
static struct channels *channels;
static struct agent_http *http;
static struct client *client;
static int children[CHILDREN]; /* c0, c1: epoch 5 */

struct got {
    GString *text;
    unsigned status;
    bool done;
};

static bool knows(const char *name, void *data)
{
    (void)data;
    return name[0] == 'c';
}

static bool runs(const char *name, uint64_t epoch, void *data)
{
    (void)data;
    return name[0] == 'c' && epoch == 5;
}

static void set_up(void)
{
    stepped_clock_begin();
    directory = g_dir_make_tmp("brood-messages-XXXXXX", NULL);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    logs = logs_open(&loop, directory, (struct logs_options){0}, NULL);
    channels = channels_open(&loop);
    struct agent_http_hooks hooks = {.knows = knows, .runs = runs, .channels = channels};
    http = agent_http_open(&loop, "127.0.0.1:0", NULL, logs, &hooks, NULL);
    client = client_open(&loop, NULL);
    ck_assert_ptr_nonnull(http);
    for (int i = 0; i < CHILDREN; i++) {
        char name[4] = {'c', (char)('0' + i)};
        int pair[2];
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair),
                         0);
        channels_attach(channels, name, 5, 1, pair[0], false);
        children[i] = pair[1];
    }
}

static void tear_down(void)
{
    stepped_clock_end();
    client_close(client, NULL, NULL);
    agent_http_close(http);
    channels_close(channels);
    uv_run(&loop, UV_RUN_DEFAULT);
    logs_close(logs);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    rmdir(directory);
    g_free(directory);
    for (int i = 0; i < CHILDREN; i++)
        close(children[i]);
}

#define UNTIL(condition)                                                                           \
    do {                                                                                           \
        uint64_t limit_ms = clock_boot_ms() + TEST_TIMEOUT_MS;                                     \
        while (!(condition)) {                                                                     \
            ck_assert_msg(clock_boot_ms() < limit_ms, "%s did not come", #condition);              \
            uv_run(&loop, UV_RUN_NOWAIT);                                                          \
            stepped_clock_sleep(1);                                                                \
        }                                                                                          \
    } while (0)

static void on_done(const struct client_response *response, void *data)
{
    struct got *got = data;
    if (response->outcome == CLIENT_RESPONDED) {
        got->status = response->status;
        g_string_append_len(got->text, response->body, (gssize)response->size);
    }
    got->done = true;
}

static struct client_call *post(const char *body, struct got *got)
{
    g_autofree char *url = g_strdup_printf("http://%s/v1/messages", agent_http_address(http));
    *got = (struct got){.text = g_string_new(NULL)};
    return client_send(client, &(struct client_request){.method = "POST",
                                                        .url = url,
                                                        .body = body,
                                                        .body_size = strlen(body),
                                                        .data = got,
                                                        .done = on_done});
}

/* The next line that a child hears. */
static char *read_line(int child)
{
    GString *line = g_string_new(NULL);
    char byte = 0;
    while (byte != '\n') {
        UNTIL(read(child, &byte, 1) == 1);
        g_string_append_c(line, byte);
    }
    return g_string_free(line, FALSE);
}

static void reply_to(int child, const char *line, const char *body)
{
    const char *id = strstr(line, "\"id\":");
    ck_assert_ptr_nonnull(id);
    g_autofree char *text =
        g_strdup_printf("{\"type\":\"reply\",\"id\":%" G_GUINT64_FORMAT ",\"body\":%s}\n",
                        g_ascii_strtoull(id + 5, NULL, 10), body);
    ck_assert_int_eq(write(child, text, strlen(text)), strlen(text));
}

static void expect_text(struct got *got, unsigned status, const char *part)
{
    UNTIL(got->done);
    ck_assert_uint_eq(got->status, status);
    ck_assert_msg(strstr(got->text->str, part) != NULL, "%s", got->text->str);
    g_string_free(got->text, TRUE);
}

START_TEST(each_child_that_is_called_answers_for_itself)
{
    struct got got;
    post("{\"call\":true,\"timeout_ms\":400,\"to\":[{\"name\":\"c0\",\"epoch\":5},"
         "{\"name\":\"c1\",\"epoch\":5},{\"name\":\"c0\",\"epoch\":4},{\"name\":\"c9\",\"epoch\":5}"
         "],"
         "\"body\":{\"n\":  12345678901234567890}}",
         &got);
    g_autofree char *line = read_line(children[0]);
    ck_assert_msg(g_str_has_suffix(line, "\"body\":{\"n\":12345678901234567890}}\n"), "%s", line);
    reply_to(children[0], line, "[0.10]");
    UNTIL(got.done);
    ck_assert_uint_eq(got.status, 200);
    ck_assert(g_str_has_prefix(
        got.text->str, "{\"replies\":[{\"name\":\"c0\",\"status\":\"ok\",\"body\":[0.10],\"ms\":"));
    ck_assert(strstr(got.text->str,
                     "{\"name\":\"c1\",\"status\":\"timeout\",\"code\":\"timeout\"") != NULL);
    ck_assert(strstr(got.text->str, "{\"name\":\"c0\",\"status\":\"not_running\"") != NULL);
    expect_text(&got, 200, "{\"name\":\"c9\",\"status\":\"error\",\"code\":\"conflict\"");
}
END_TEST

START_TEST(a_message_is_answered_once_the_socket_has_it)
{
    struct got got;
    post("{\"call\":false,\"timeout_ms\":60000,\"to\":[{\"name\":\"c0\",\"epoch\":5}],"
         "\"body\":\"hi\"}",
         &got);
    expect_text(&got, 200, "{\"replies\":[{\"name\":\"c0\",\"status\":\"ok\",\"ms\":");
    g_autofree char *line = read_line(children[0]);
    ck_assert_str_eq(line, "{\"type\":\"message\",\"body\":\"hi\"}\n");
}
END_TEST

START_TEST(a_process_that_ends_leaves_the_outcome_unknown)
{
    struct got got;
    post("{\"call\":true,\"timeout_ms\":60000,\"to\":[{\"name\":\"c0\",\"epoch\":5}],\"body\":1}",
         &got);
    g_free(read_line(children[0]));
    channels_end(channels, "c0", 5, 1);
    expect_text(&got, 200, "\"status\":\"error\",\"code\":\"unknown_outcome\"");
}
END_TEST

START_TEST(a_cancelled_call_does_not_affect_the_next_one)
{
    struct got got;
    struct client_call *call =
        post("{\"call\":true,\"timeout_ms\":600000,\"to\":[{\"name\":\"c0\",\"epoch\":5}],"
             "\"body\":1}",
             &got);
    g_free(read_line(children[0]));
    client_cancel(call);
    g_string_free(got.text, TRUE);
    /* The next one is served, and the fixture's end finds all closed. */
    post("{\"call\":true,\"timeout_ms\":60000,\"to\":[{\"name\":\"c0\",\"epoch\":5}],\"body\":2}",
         &got);
    g_autofree char *line = read_line(children[0]);
    reply_to(children[0], line, "3");
    expect_text(&got, 200, "\"body\":3");
}
END_TEST

START_TEST(closing_the_server_ends_pending_calls)
{
    struct got got;
    post("{\"call\":true,\"timeout_ms\":600000,\"to\":[{\"name\":\"c0\",\"epoch\":5}],\"body\":1}",
         &got);
    g_free(read_line(children[0]));
    agent_http_close(http);
    http = NULL;
    UNTIL(got.done);
    g_string_free(got.text, TRUE);
}
END_TEST

START_TEST(invalid_message_requests_are_rejected)
{
    static const struct {
        const char *body, *part;
    } bad[] = {
        {"", "the input is empty"},
        {"x", "invalid JSON"},
        {"{}", "timeout_ms"},
        {"{\"timeout_ms\":1}", "\"field\":\"/to\""},
        {"{\"timeout_ms\":1,\"to\":[]}", "\"field\":\"/to\""},
        {"{\"timeout_ms\":1,\"to\":[{\"name\":\"../x\",\"epoch\":1}],\"body\":1}", "/to"},
        {"{\"timeout_ms\":1,\"to\":[{\"name\":\"c0\"}],\"body\":1}", "/to"},
        {"{\"timeout_ms\":1,\"to\":[{\"name\":\"c0\",\"epoch\":5}]}", "\"field\":\"/body\""},
        {"{\"timeout_ms\":1e12,\"to\":[{\"name\":\"c0\",\"epoch\":5}],\"body\":1}", "/timeout_ms"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        struct got got;
        post(bad[i].body, &got);
        expect_text(&got, 400, bad[i].part);
    }
    struct got got;
    g_autofree char *large = g_strnfill(600000, ' ');
    post(large, &got);
    expect_text(&got, 413, "too large");
}
END_TEST

Suite *suite_message_request(void)
{
    Suite *suite = suite_create("message request");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, each_child_that_is_called_answers_for_itself);
    tcase_add_test(tests, a_message_is_answered_once_the_socket_has_it);
    tcase_add_test(tests, a_process_that_ends_leaves_the_outcome_unknown);
    tcase_add_test(tests, a_cancelled_call_does_not_affect_the_next_one);
    tcase_add_test(tests, closing_the_server_ends_pending_calls);
    tcase_add_test(tests, invalid_message_requests_are_rejected);
    suite_add_tcase(suite, tests);
    return suite;
}
