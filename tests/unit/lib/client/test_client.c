/* The client against a small HTTP server in a thread of its own. */
#include "lib/base/clock.h"
#include "lib/base/threads/resolver.h"
#include "lib/client/client.h"
#include "tests/lib/stepped_clock.h"
#include "tests/unit/lib/client/http_peer.h"
#include "tests/unit/lib/client/suites.h"
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* ---------------------------------------------------------------- the client's side */

struct seen {
    uv_loop_t loop;
    struct client *client;
    struct client_call *call;
    enum client_outcome outcome;
    unsigned status, sent, dones, headers, pauses, closed;
    unsigned status_in_header;
    char *body, *error, *index;
    GString *stream;
    bool cancel_in_body, resume_later;
    uv_timer_t timer;
};

static void on_done(const struct client_response *response, void *data)
{
    struct seen *seen = data;
    seen->dones += 1;
    seen->outcome = response->outcome;
    seen->status = response->status;
    g_free(seen->body);
    g_free(seen->error);
    ck_assert_uint_eq(strlen(response->body), response->size);
    seen->body = g_strdup(response->body);
    seen->error = g_strdup(response->error);
}

static void on_header(struct client_call *call, const char *line, void *data)
{
    struct seen *seen = data;
    seen->headers += 1;
    seen->status_in_header = client_call_status(call);
    if (g_str_has_prefix(line, "X-Brood-Index: ")) {
        g_free(seen->index);
        seen->index = g_strdup(line + strlen("X-Brood-Index: "));
    }
}

static void on_resume_timer(uv_timer_t *timer)
{
    struct seen *seen = timer->data;
    client_resume(seen->call);
}

static bool on_body(struct client_call *call, const char *bytes, size_t size, void *data)
{
    struct seen *seen = data;
    if (seen->cancel_in_body) {
        client_cancel(call);
        ck_assert_uint_eq(seen->dones, 1);
        return true;
    }
    if (seen->resume_later && seen->pauses <= seen->stream->len / 100000) {
        seen->pauses += 1;
        uv_timer_start(&seen->timer, on_resume_timer, 5, 0);
        return false;
    }
    g_string_append_len(seen->stream, bytes, (gssize)size);
    return true;
}

static void on_closed(void *data)
{
    struct seen *seen = data;
    seen->closed += 1;
}

static void seen_open(struct seen *seen)
{
    memset(seen, 0, sizeof *seen);
    ck_assert_int_eq(uv_loop_init(&seen->loop), 0);
    uv_timer_init(&seen->loop, &seen->timer);
    seen->timer.data = seen;
    seen->stream = g_string_new(NULL);
    seen->client = client_open(&seen->loop, NULL);
    ck_assert_ptr_nonnull(seen->client);
}

/* Nothing of the client may be left on the loop afterwards. */
static void seen_close(struct seen *seen)
{
    client_close(seen->client, on_closed, seen);
    uv_close((uv_handle_t *)&seen->timer, NULL);
    uv_run(&seen->loop, UV_RUN_DEFAULT);
    ck_assert_uint_eq(seen->closed, 1);
    ck_assert_int_eq(uv_loop_close(&seen->loop), 0);
    g_string_free(seen->stream, TRUE);
    g_free(seen->body);
    g_free(seen->error);
    g_free(seen->index);
}

static char *url_of(const char *path)
{
    return g_strdup_printf("http://127.0.0.1:%u%s", http_peer_port(), path);
}

static void run_until_done(struct seen *seen, unsigned dones)
{
    while (seen->dones < dones)
        uv_run(&seen->loop, UV_RUN_ONCE);
}

static void send_to(struct seen *seen, struct client_request request, const char *url)
{
    request.url = url;
    request.data = seen;
    request.done = on_done;
    seen->call = client_send(seen->client, &request);
    ck_assert_uint_eq(seen->dones, 0);
}

START_TEST(a_response_arrives_complete)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/x?y=1");
    send_to(&seen, (struct client_request){.method = "GET", .on_header = on_header}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_RESPONDED);
    ck_assert_uint_eq(seen.status, 200);
    ck_assert_str_eq(seen.body, "GET /x [] ");
    ck_assert_str_eq(seen.index, "17");
    ck_assert_uint_eq(seen.status_in_header, 200);
    seen_close(&seen);
}
END_TEST

static _Atomic(const char *) peer_address; /* of "peer.test"; NULL: the name server fails */
static _Atomic bool lookup_takes_signals;

/* Replaces libc's, as the name server for "peer.test". */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **found)
{
    typeof(getaddrinfo) *real = __extension__(typeof(real)) dlsym(RTLD_NEXT, "getaddrinfo");
    if (g_strcmp0(name, "peer.test") != 0) return real(name, service, hints, found);
    sigset_t blocked;
    pthread_sigmask(SIG_SETMASK, NULL, &blocked);
    if (!sigismember(&blocked, SIGTERM)) lookup_takes_signals = true;
    name = peer_address;
    return name != NULL ? real(name, service, hints, found) : EAI_AGAIN;
}

static bool reaches_peer_by_name(void)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = g_strdup_printf("http://peer.test:%u/x", http_peer_port());
    send_to(&seen, (struct client_request){.method = "GET", .connect_timeout_ms = 20000}, url);
    run_until_done(&seen, 1);
    seen_close(&seen);
    return seen.status == 200;
}

START_TEST(a_name_follows_its_host_and_outlasts_the_name_server)
{
    peer_address = "224.0.0.1"; /* TCP cannot connect to a multicast address */
    ck_assert(!reaches_peer_by_name());
    peer_address = "127.0.0.1";
    while (!reaches_peer_by_name())
        g_usleep(50000);
    peer_address = NULL;
    for (struct resolution known = {0}; known.code != EAI_AGAIN; g_usleep(50000)) {
        known = resolver_find("peer.test");
        g_strfreev(known.addresses);
    }
    ck_assert(reaches_peer_by_name());
    ck_assert(!lookup_takes_signals);
}
END_TEST

START_TEST(any_status_is_a_response)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/missing");
    send_to(&seen, (struct client_request){.method = "GET"}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_RESPONDED);
    ck_assert_uint_eq(seen.status, 404);
    ck_assert_str_eq(seen.body, "no such thing");
    seen_close(&seen);
}
END_TEST

static const struct {
    const char *method, *body, *header, *expected;
} exchanges[] = {
    {"POST", "{\"a\":1}", NULL, "POST /e [application/json] {\"a\":1}"},
    {"PUT", "x", "Content-Type: text/plain", "PUT /e [text/plain] x"},
    {"POST", NULL, NULL, "POST /e [] "},
    {"PUT", NULL, NULL, "PUT /e [] "},
    {"DELETE", NULL, NULL, "DELETE /e [] "},
    {"PATCH", "{}", NULL, "PATCH /e [application/json] {}"},
    {"GET", NULL, NULL, "GET /e [] "},
    {"HEAD", NULL, NULL, ""},
};

START_TEST(methods_and_bodies_arrive_as_they_are)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/e");
    const char *headers[] = {exchanges[_i].header, NULL};
    const char *body = exchanges[_i].body;
    send_to(&seen,
            (struct client_request){.method = exchanges[_i].method,
                                    .body = body,
                                    .body_size = body == NULL ? 0 : strlen(body),
                                    .headers = headers},
            url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_RESPONDED);
    ck_assert_str_eq(seen.body, exchanges[_i].expected);
    seen_close(&seen);
}
END_TEST

START_TEST(a_large_body_is_sent_whole)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/e");
    g_autofree char *body = g_strnfill(3 * 1024 * 1024, 'x');
    send_to(&seen, (struct client_request){.method = "PUT", .body = body, .body_size = 3u << 20},
            url);
    memset(body, 'y', 3u << 20); /* it was copied */
    run_until_done(&seen, 1);
    ck_assert_uint_eq(strlen(seen.body), strlen("PUT /e [application/json] ") + (3u << 20));
    ck_assert_ptr_null(strchr(seen.body, 'y'));
    seen_close(&seen);
}
END_TEST

/* A port that nobody listens on: bound, so that nobody else takes it, and not listening. */
static int silent_socket(unsigned *silent_port, bool listening)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, size), 0);
    if (listening) ck_assert_int_eq(listen(fd, 8), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    *silent_port = ntohs(address.sin_port);
    return fd;
}

START_TEST(a_refused_connection_is_unreachable)
{
    struct seen seen;
    seen_open(&seen);
    unsigned silent = 0;
    int fd = silent_socket(&silent, false);
    g_autofree char *url = g_strdup_printf("http://127.0.0.1:%u/", silent);
    send_to(&seen, (struct client_request){.method = "POST", .body = "x", .body_size = 1}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_UNREACHABLE);
    ck_assert_uint_eq(seen.status, 0);
    ck_assert_uint_gt(strlen(seen.error), 0);
    ck_assert_str_eq(seen.body, "");
    close(fd);
    seen_close(&seen);
}
END_TEST

START_TEST(a_malformed_url_is_unreachable)
{
    struct seen seen;
    seen_open(&seen);
    send_to(&seen, (struct client_request){.method = "GET"}, "http://a b\r\n/");
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_UNREACHABLE);
    seen_close(&seen);
}
END_TEST

static void run_until_readable(struct seen *seen, int fd)
{
    while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 1) != 1)
        uv_run(&seen->loop, UV_RUN_NOWAIT);
}

START_TEST(a_silent_server_is_broken_after_the_time_limit)
{
    struct seen seen;
    seen_open(&seen);
    unsigned silent = 0;
    int fd = silent_socket(&silent, true);
    g_autofree char *url = g_strdup_printf("http://127.0.0.1:%u/", silent);
    stepped_clock_begin(); /* the limit must not expire before the request is sent */
    send_to(&seen, (struct client_request){.method = "GET", .timeout_ms = 100}, url);
    run_until_readable(&seen, fd);
    int connection = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
    ck_assert_int_ge(connection, 0);
    run_until_readable(&seen, connection);
    ck_assert_uint_eq(seen.dones, 0);
    stepped_clock_end();
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_BROKEN);
    close(connection);
    close(fd);
    seen_close(&seen);
}
END_TEST

static void send_paced(struct seen *seen, const char *url, unsigned count)
{
    const struct client_request request = {
        .method = "GET", .connect_timeout_ms = 600000, .is_paced = true};
    for (unsigned i = 0; i < count; i++)
        send_to(seen, request, url);
}

START_TEST(a_paced_request_waits_for_slow_handshakes_but_not_for_ever)
{
    struct seen seen;
    seen_open(&seen);
    unsigned silent = 0;
    int fd = silent_socket(&silent, true), connections[CLIENT_PACED_MAX + 1];
    g_autofree char *url = g_strdup_printf("https://127.0.0.1:%u/", silent);
    uint64_t begun_ms = clock_boot_ms();
    send_paced(&seen, url, G_N_ELEMENTS(connections));
    for (size_t i = 0; i < G_N_ELEMENTS(connections); i++) {
        run_until_readable(&seen, fd);
        connections[i] = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
    }
    ck_assert_uint_ge(clock_boot_ms() - begun_ms, CLIENT_PACED_WAIT_MS);
    send_paced(&seen, url, 2);
    client_cancel(seen.call);
    seen_close(&seen);
    ck_assert_uint_eq(seen.dones, G_N_ELEMENTS(connections) + 2);
    for (size_t i = 0; i < G_N_ELEMENTS(connections); i++)
        close(connections[i]);
    close(fd);
}
END_TEST

struct breaker {
    int fd;
    unsigned accepted;
};

/* Answers the first request of a connection, and hangs up on the second; then listens no more. */
static void *break_connection(void *data)
{
    struct breaker *breaker = data;
    static const char text[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    char buffer[4096];
    int fd = accept4(breaker->fd, NULL, NULL, SOCK_CLOEXEC);
    breaker->accepted += 1;
    if (read(fd, buffer, sizeof buffer) > 0) {
        ssize_t written = write(fd, text, sizeof text - 1);
        if (written > 0 && read(fd, buffer, sizeof buffer) > 0) {
            close(breaker->fd);
            close(fd);
        }
    }
    return NULL;
}

START_TEST(a_write_whose_kept_connection_breaks_is_not_sent_again)
{
    struct seen seen;
    seen_open(&seen);
    struct breaker breaker = {0};
    unsigned its_port = 0;
    breaker.fd = silent_socket(&its_port, true);
    pthread_t thread;
    pthread_create(&thread, NULL, break_connection, &breaker);
    g_autofree char *url = g_strdup_printf("http://127.0.0.1:%u/", its_port);
    send_to(&seen, (struct client_request){.method = "GET"}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_RESPONDED);
    seen.dones = 0;
    send_to(&seen, (struct client_request){.method = "POST", .body = "x", .body_size = 1}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_BROKEN);
    pthread_join(thread, NULL);
    ck_assert_uint_eq(breaker.accepted, 1);
    seen_close(&seen);
}
END_TEST

START_TEST(a_stream_comes_in_parts_and_may_be_paused)
{
    struct seen seen;
    seen_open(&seen);
    seen.resume_later = true;
    g_autofree char *url = url_of("/long");
    send_to(&seen,
            (struct client_request){.method = "GET", .on_body = on_body, .on_header = on_header},
            url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_RESPONDED);
    ck_assert_uint_ge(seen.pauses, 10);
    ck_assert_str_eq(seen.body, "");
    ck_assert_uint_eq(seen.stream->len, HTTP_PEER_LONG_BODY);
    for (size_t i = 0; i < HTTP_PEER_LONG_BODY; i++)
        if (seen.stream->str[i] != (char)('a' + i % 26)) ck_abort_msg("byte %zu is wrong", i);
    seen_close(&seen);
}
END_TEST

START_TEST(a_response_longer_than_allowed_is_broken)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/long");
    send_to(&seen, (struct client_request){.method = "GET", .body_size_max = 1000}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_BROKEN);
    ck_assert_str_eq(seen.error, "the response exceeds the size limit");
    seen_close(&seen);
}
END_TEST

START_TEST(a_call_can_be_cancelled_from_its_own_body)
{
    struct seen seen;
    seen_open(&seen);
    seen.cancel_in_body = true;
    g_autofree char *url = url_of("/long");
    send_to(&seen, (struct client_request){.method = "GET", .on_body = on_body}, url);
    run_until_done(&seen, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_CANCELLED);
    seen_close(&seen);
    ck_assert_uint_eq(seen.dones, 1);
}
END_TEST

START_TEST(cancel_calls_done_before_it_returns)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/e");
    send_to(&seen, (struct client_request){.method = "GET"}, url);
    client_cancel(seen.call);
    ck_assert_uint_eq(seen.dones, 1);
    ck_assert_int_eq(seen.outcome, CLIENT_CANCELLED);
    seen_close(&seen);
    ck_assert_uint_eq(seen.dones, 1);
}
END_TEST

START_TEST(closing_the_client_cancels_pending_requests)
{
    struct seen seen;
    seen_open(&seen);
    unsigned silent = 0;
    int fd = silent_socket(&silent, true);
    g_autofree char *url = g_strdup_printf("http://127.0.0.1:%u/", silent);
    struct client_request request = {.method = "GET", .url = url, .done = on_done, .data = &seen};
    for (int i = 0; i < 20; i++)
        client_send(seen.client, &request);
    for (int i = 0; i < 10; i++)
        uv_run(&seen.loop, UV_RUN_NOWAIT);
    seen_close(&seen);
    ck_assert_uint_eq(seen.dones, 20);
    close(fd);
}
END_TEST

static void send_next(const struct client_response *response, void *data)
{
    struct seen *seen = data;
    ck_assert_int_eq(response->outcome, CLIENT_RESPONDED);
    seen->dones += 1;
    if (seen->sent >= 200) return;
    seen->sent += 1;
    g_autofree char *url = url_of("/next");
    struct client_request request = {
        .method = "POST", .url = url, .body = "x", .body_size = 1, .done = send_next, .data = seen};
    client_send(seen->client, &request);
}

START_TEST(the_done_callback_may_send_another_request)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/first");
    struct client_request request = {.method = "GET", .url = url, .done = send_next, .data = &seen};
    for (seen.sent = 0; seen.sent < 4; seen.sent++)
        client_send(seen.client, &request);
    run_until_done(&seen, 200);
    seen_close(&seen);
}
END_TEST

static void close_client(const struct client_response *response, void *data)
{
    (void)response;
    struct seen *seen = data;
    seen->dones += 1;
    if (seen->dones == 1) client_close(seen->client, on_closed, seen);
}

START_TEST(the_done_callback_may_close_the_client)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/e");
    struct client_request request = {
        .method = "GET", .url = url, .done = close_client, .data = &seen};
    for (int i = 0; i < 3; i++)
        client_send(seen.client, &request);
    while (seen.closed == 0)
        uv_run(&seen.loop, UV_RUN_ONCE);
    ck_assert_uint_eq(seen.dones, 3);
    uv_close((uv_handle_t *)&seen.timer, NULL);
    uv_run(&seen.loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&seen.loop), 0);
    g_string_free(seen.stream, TRUE);
}
END_TEST

START_TEST(every_descriptor_is_close_on_exec)
{
    struct seen seen;
    seen_open(&seen);
    g_autofree char *url = url_of("/e");
    send_to(&seen, (struct client_request){.method = "GET"}, url);
    run_until_done(&seen, 1);
    DIR *directory = opendir("/proc/self/fd");
    for (struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory)) {
        int fd = atoi(entry->d_name);
        if (fd <= STDERR_FILENO) continue;
        ck_assert_msg(fcntl(fd, F_GETFD) & FD_CLOEXEC, "descriptor %d stays open", fd);
    }
    closedir(directory);
    seen_close(&seen);
}
END_TEST

Suite *client_suite(void)
{
    Suite *suite = suite_create("client");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, http_peer_open, http_peer_close);
    tcase_add_test(all, a_response_arrives_complete);
    tcase_add_test(all, a_name_follows_its_host_and_outlasts_the_name_server);
    tcase_add_test(all, a_paced_request_waits_for_slow_handshakes_but_not_for_ever);
    tcase_add_test(all, any_status_is_a_response);
    tcase_add_loop_test(all, methods_and_bodies_arrive_as_they_are, 0,
                        sizeof exchanges / sizeof exchanges[0]);
    tcase_add_test(all, a_large_body_is_sent_whole);
    tcase_add_test(all, a_refused_connection_is_unreachable);
    tcase_add_test(all, a_malformed_url_is_unreachable);
    tcase_add_test(all, a_silent_server_is_broken_after_the_time_limit);
    tcase_add_test(all, a_write_whose_kept_connection_breaks_is_not_sent_again);
    tcase_add_test(all, a_stream_comes_in_parts_and_may_be_paused);
    tcase_add_test(all, a_response_longer_than_allowed_is_broken);
    tcase_add_test(all, a_call_can_be_cancelled_from_its_own_body);
    tcase_add_test(all, cancel_calls_done_before_it_returns);
    tcase_add_test(all, closing_the_client_cancels_pending_requests);
    tcase_add_test(all, the_done_callback_may_send_another_request);
    tcase_add_test(all, the_done_callback_may_close_the_client);
    tcase_add_test(all, every_descriptor_is_close_on_exec);
    suite_add_tcase(suite, all);
    return suite;
}
