#include "agent/agent_http.h"
#include "lib/base/clock.h"
#include "lib/base/files/descriptor_table.h"
#include "lib/base/files/folder.h"
#include "lib/client/client.h"
#include "tests/lib/busy_daemon.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/suites.h"
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static uv_loop_t loop;
static char *directory;
static struct logs *logs;
static struct agent_http *http;
static struct client *client;
static int out_fd, err_fd;

struct got {
    GString *text;
    unsigned status;
    bool done;
};

static bool knows(const char *name, void *data)
{
    (void)data;
    return strcmp(name, "web") == 0 || strcmp(name, "quiet") == 0;
}

static uint64_t ended_epoch; /* of web */

static bool ended(const char *name, uint64_t epoch, void *data)
{
    (void)name;
    (void)data;
    return epoch <= ended_epoch;
}

static void set_up(void)
{
    int out[2], err[2];
    struct agent_http_hooks hooks = {.knows = knows, .ended = ended};
    descriptor_table_enlarge(); /* as the agent does; the limit on readers depends on it */
    ended_epoch = 4;
    directory = g_dir_make_tmp("brood-http-XXXXXX", NULL);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    logs = logs_open(&loop, directory, (struct logs_options){0}, NULL);
    http = agent_http_open(&loop, "127.0.0.1:0", NULL, logs, &hooks, NULL);
    client = client_open(&loop, NULL);
    ck_assert_ptr_nonnull(http);
    ck_assert_int_eq(pipe2(out, O_CLOEXEC | O_NONBLOCK), 0);
    ck_assert_int_eq(pipe2(err, O_CLOEXEC | O_NONBLOCK), 0);
    logs_attach(logs, "web", 5, 1, (int[2]){out[0], err[0]}, NULL);
    out_fd = out[1], err_fd = err[1];
}

static void tear_down(void)
{
    client_close(client, NULL, NULL);
    agent_http_close(http);
    uv_run(&loop, UV_RUN_NOWAIT);
    close(out_fd), close(err_fd);
    uv_run(&loop, UV_RUN_DEFAULT);
    logs_close(logs);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    ck_assert(folder_remove(directory, NULL));
    g_free(directory);
}

#define UNTIL(condition)                                                                           \
    do {                                                                                           \
        uint64_t limit_ms = clock_boot_ms() + TEST_TIMEOUT_MS;                                     \
        while (!(condition)) {                                                                     \
            ck_assert_msg(clock_boot_ms() < limit_ms, "%s did not come", #condition);              \
            uv_run(&loop, UV_RUN_ONCE);                                                            \
        }                                                                                          \
    } while (0)

static bool on_body(struct client_call *call, const char *bytes, size_t size, void *data)
{
    struct got *got = data;
    got->status = client_call_status(call);
    g_string_append_len(got->text, bytes, (gssize)size);
    return true;
}

static void on_done(const struct client_response *response, void *data)
{
    struct got *got = data;
    if (response->outcome == CLIENT_RESPONDED) got->status = response->status;
    got->done = true;
}

static struct client_call *send_request(const char *method, const char *path, struct got *got)
{
    g_autofree char *url = g_strdup_printf("http://%s%s", agent_http_address(http), path);
    *got = (struct got){.text = g_string_new(NULL)};
    struct client_request request = {
        .method = method, .url = url, .data = got, .on_body = on_body, .done = on_done};
    return client_send(client, &request);
}

static void expect_response(const char *method, const char *path, unsigned status,
                            const char *part_of_text)
{
    struct got got;
    send_request(method, path, &got);
    UNTIL(got.done);
    ck_assert_uint_eq(got.status, status);
    ck_assert_msg(strstr(got.text->str, part_of_text) != NULL, "%s: %s", path, got.text->str);
    g_string_free(got.text, TRUE);
}

static void write_text(int fd, const char *text)
{
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
}

START_TEST(livez_responds_with_ok)
{
    expect_response("GET", "/livez", 200, "ok\n");
}
END_TEST

START_TEST(a_busy_http_server_does_not_starve_the_event_loop)
{
    busy_daemon_set(true);
    expect_response("GET", "/livez", 200, "ok\n"); /* the client that asks is one of them */
    busy_daemon_set(false);
}
END_TEST

START_TEST(the_tail_of_a_stream_is_read)
{
    write_text(out_fd, "one\ntwo\nthree\n");
    struct got got;
    uv_run(&loop, UV_RUN_ONCE);
    while (!logs_settle(logs, "web")) {}
    send_request("GET", "/v1/children/web/logs?stream=stdout&tail=2", &got);
    UNTIL(got.done);
    ck_assert_str_eq(got.text->str, "two\nthree\n");
    g_string_free(got.text, TRUE);
}
END_TEST

START_TEST(invalid_requests_are_rejected_with_the_field)
{
    expect_response("GET", "/v1/children/other/logs", 404, "child not found");
    expect_response("GET", "/v1/children/..%2f..%2fetc/logs", 400, "invalid child name");
    expect_response("GET", "/v1/children/web/logs?tail=-1", 400, "\"field\":\"/tail\"");
    expect_response("GET", "/v1/children/web/logs?tail=99999999999999999999", 400, "/tail");
    expect_response("GET", "/v1/children/web/logs?stream=stdin", 400, "\"field\":\"/stream\"");
    expect_response("GET", "/v1/children/web/logs?epoch=x", 400, "\"field\":\"/epoch\"");
    expect_response("POST", "/v1/children/web/logs", 405, "only GET");
    expect_response("GET", "/v1/children/web", 404, "path not found");
    expect_response("GET", "/", 404, "path not found");
}
END_TEST

START_TEST(a_child_without_output_yet_has_an_empty_text)
{
    expect_response("GET", "/v1/children/quiet/logs", 200, "");
}
END_TEST

START_TEST(a_follower_gets_each_line_as_it_comes)
{
    struct got got;
    struct client_call *call =
        send_request("GET", "/v1/children/web/logs?follow&stream=both", &got);
    for (int i = 0; i < 20; i++) /* the first ones may come before it is followed */
        uv_run(&loop, UV_RUN_NOWAIT);
    write_text(out_fd, "one\n");
    UNTIL(strcmp(got.text->str, "one\n") == 0);
    write_text(err_fd, "two\n");
    UNTIL(strcmp(got.text->str, "one\ntwo\n") == 0);
    write_text(out_fd, "half");
    UNTIL(strcmp(got.text->str, "one\ntwo\nhalf") == 0);
    ck_assert(!got.done);
    client_cancel(call);
    g_string_free(got.text, TRUE);
}
END_TEST

START_TEST(a_followed_log_ends_with_its_epoch)
{
    static const char *const paths[] = {"/v1/children/web/logs?follow&until=5",
                                        "/v1/children/web/logs?follow&epoch=5"};
    struct got gots[2];
    int next_out[2];
    write_text(out_fd, "one\n");
    for (int i = 0; i < 2; i++) {
        send_request("GET", paths[i], &gots[i]);
        UNTIL(strcmp(gots[i].text->str, "one\n") == 0);
    }
    ended_epoch = 5; /* that it has ended is known before its last words are read */
    logs_notify(logs, "web");
    for (int i = 0; i < 20; i++)
        uv_run(&loop, UV_RUN_NOWAIT);
    ck_assert(!gots[0].done && !gots[1].done);
    ck_assert_int_eq(pipe2(next_out, O_CLOEXEC | O_NONBLOCK), 0);
    logs_attach(logs, "web", 6, 1, (int[2]){next_out[0], -1}, NULL);
    write_text(next_out[1], "of the next epoch\n");
    ck_assert_int_eq(write(out_fd, "two\n", 4), 4);
    close(out_fd), close(err_fd);
    for (int i = 0; i < 2; i++) {
        UNTIL(gots[i].done);
        ck_assert_uint_eq(gots[i].status, 200);
        ck_assert_str_eq(gots[i].text->str, "one\ntwo\n");
        g_string_free(gots[i].text, TRUE);
    }
    out_fd = next_out[1], err_fd = dup(out_fd);
}
END_TEST

START_TEST(many_followers_and_readers_do_not_disturb_each_other)
{
    enum { FOLLOWERS = 130 }; /* more than the 128 at which libmicrohttpd's own loop stalls */
    struct got gots[FOLLOWERS];
    struct client_call *calls[FOLLOWERS];
    unsigned complete = 0;
    for (unsigned i = 0; i < FOLLOWERS; i++)
        calls[i] = send_request("GET", "/v1/children/web/logs?follow&tail=5", &gots[i]);
    write_text(out_fd, "line\n");
    uint64_t limit_ms = clock_boot_ms() + 2 * TEST_TIMEOUT_MS;
    while (complete < FOLLOWERS && clock_boot_ms() < limit_ms) {
        uv_run(&loop, UV_RUN_ONCE);
        for (complete = 0; complete < FOLLOWERS; complete++)
            if (strcmp(gots[complete].text->str, "line\n") != 0) break;
    }
    ck_assert_uint_eq(complete, FOLLOWERS);
    expect_response("GET", "/livez", 200, "ok");
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        client_cancel(calls[i]);
        g_string_free(gots[i].text, TRUE);
    }
}
END_TEST

START_TEST(closing_the_server_ends_followed_logs)
{
    struct got got;
    write_text(out_fd, "one\n");
    send_request("GET", "/v1/children/web/logs?follow", &got);
    UNTIL(strcmp(got.text->str, "one\n") == 0);
    agent_http_close(http);
    http = NULL;
    UNTIL(got.done);
    g_string_free(got.text, TRUE);
}
END_TEST

START_TEST(an_invalid_listen_address_is_an_error)
{
    static const char *const addresses[] = {"nonsense", ":80", "127.0.0.1:notaport",
                                            "127.0.0.1:99999", "203.0.113.1:0"};
    for (size_t i = 0; i < G_N_ELEMENTS(addresses); i++) {
        g_autoptr(GError) error = NULL;
        struct agent_http_hooks hooks = {.knows = knows};
        ck_assert_ptr_null(agent_http_open(&loop, addresses[i], NULL, logs, &hooks, &error));
        ck_assert(g_str_has_prefix(error->message, "cannot listen for HTTP on '"));
    }
}
END_TEST

Suite *suite_agent_http(void)
{
    Suite *suite = suite_create("agent_http");
    TCase *output = tcase_create("output");
    tcase_set_timeout(output, 30);
    tcase_add_checked_fixture(output, set_up, tear_down);
    tcase_add_test(output, livez_responds_with_ok);
    tcase_add_test(output, a_busy_http_server_does_not_starve_the_event_loop);
    tcase_add_test(output, the_tail_of_a_stream_is_read);
    tcase_add_test(output, invalid_requests_are_rejected_with_the_field);
    tcase_add_test(output, a_child_without_output_yet_has_an_empty_text);
    tcase_add_test(output, a_follower_gets_each_line_as_it_comes);
    tcase_add_test(output, a_followed_log_ends_with_its_epoch);
    tcase_add_test(output, many_followers_and_readers_do_not_disturb_each_other);
    tcase_add_test(output, closing_the_server_ends_followed_logs);
    tcase_add_test(output, an_invalid_listen_address_is_an_error);
    suite_add_tcase(suite, output);
    return suite;
}
