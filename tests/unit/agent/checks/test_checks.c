/* The shell of checks on a real loop: sockets and notices of this very process. */
#include "tests/lib/skip.h"
#include "tests/unit/agent/checks/checks_rig.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

START_TEST(a_port_that_takes_connections_is_ready)
{
    serve("");
    await(BROOD__READY__TYPE__TCP);
    run_until(&ready_count, 1, "it is ready");
    stop_serving();
}
END_TEST

static const struct {
    enum { PUBLISHED, LOCAL, UNDECLARED } scope;
    const char *node, *listener;
    const char *reason; /* NULL: it passes */
} addresses[] = {
    {PUBLISHED, "127.0.0.77", "127.0.0.77", NULL},
    {PUBLISHED, "127.0.0.77", "127.0.0.1", "not at its published address 127.0.0.77"},
    {PUBLISHED, "127.0.0.1", "::1", "answers on loopback (::1)"},
    {PUBLISHED, "[::1]", "::1", NULL},
    {PUBLISHED, "[::1]", "127.0.0.1", "not at its published address ::1"},
    {LOCAL, "127.0.0.77", "127.0.0.1", NULL},
    {LOCAL, "127.0.0.77", "::1", NULL},
    {LOCAL, "127.0.0.77", "127.0.0.77", "port "},
    {UNDECLARED, "127.0.0.77", "::1", NULL},
    {UNDECLARED, "127.0.0.77", "127.0.0.77", NULL},
};

START_TEST(a_port_is_checked_where_its_clients_connect)
{
    static char number[8];
    child_checks_set_address(checks, addresses[_i].node);
    if (!serve_at(addresses[_i].listener, "")) {
        ck_assert_ptr_nonnull(strchr(addresses[_i].listener, ':'));
        SKIP("needs IPv6");
    }
    spec.local_ports = &port.key;
    spec.n_local_ports = addresses[_i].scope == LOCAL;
    status.n_ports = addresses[_i].scope != UNDECLARED;
    g_snprintf(number, sizeof number, "%u", port.value);
    if (addresses[_i].reason == NULL) {
        await(BROOD__READY__TYPE__TCP);
        readiness.port = number;
        run_until(&ready_count, 1, "it is ready");
    } else {
        watch_health(BROOD__HEALTH__TYPE__TCP, TEST_TIMEOUT_MS);
        health.port = number;
        run_until(&unhealthy_count, 1, "it has failed");
        expect_last(addresses[_i].reason);
    }
    stop_serving();
}
END_TEST

START_TEST(an_http_check_with_a_status_passes_only_on_that)
{
    serve("HTTP/1.0 200 OK\r\n\r\n");
    readiness.status = 302;
    await(BROOD__READY__TYPE__HTTP);
    run_until(&requests, 3, "it is asked");
    ck_assert_uint_eq(ready_count, 0);
    response = "HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n";
    run_until(&ready_count, 1, "it is ready");
    stop_serving();
}
END_TEST

START_TEST(an_http_check_sends_the_configured_host_header)
{
    serve("HTTP/1.1 200 OK\r\n\r\n");
    static Brood__StringEntry host = {.key = "Host", .value = "shop.example"};
    static Brood__StringEntry *headers[] = {&host};
    readiness.headers = headers;
    readiness.n_headers = 1;
    expected_host = host.value;
    await(BROOD__READY__TYPE__HTTP);
    run_until(&ready_count, 1, "it is ready");
    stop_serving();
}
END_TEST

START_TEST(an_answer_is_read_to_its_end)
{
    g_autofree char *page = g_strnfill(20000, 'x');
    g_autofree char *whole = g_strconcat("HTTP/1.1 200 OK\r\n\r\n", page, NULL);
    serve(whole);
    await(BROOD__READY__TYPE__HTTP);
    run_until(&ready_count, 1, "it is ready");
    stop_serving();
    uv_run(&loop, UV_RUN_NOWAIT);
}
END_TEST

/* A process in a session of its own, which does nothing. */
static pid_t begin_other(void)
{
    int ends[2];
    char byte;
    ck_assert_int_eq(pipe(ends), 0);
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        setsid();
        close(ends[0]);
        close(ends[1]);
        pause();
        _exit(0);
    }
    close(ends[1]);
    ck_assert_int_eq(read(ends[0], &byte, 1), 0); /* it has its session */
    close(ends[0]);
    return pid;
}

START_TEST(a_check_fails_if_another_process_owns_the_port)
{
    status.pid = begin_other(); /* and this process, which serves, is none of the child's */
    serve("HTTP/1.1 200 OK\r\n\r\n");
    watch_health(_i == 0 ? BROOD__HEALTH__TYPE__HTTP : BROOD__HEALTH__TYPE__TCP, TEST_TIMEOUT_MS);
    run_until(&unhealthy_count, 1, "it has failed");
    g_autofree char *who = g_strdup_printf("pid %d (", getpid());
    expect_last(getenv("BROOD_NAME") == NULL ? who : "child '");
    expect_last(", not by this child");
    stop_serving();
    kill(status.pid, SIGKILL);
    ck_assert_int_eq(waitpid(status.pid, NULL, 0), status.pid);
}
END_TEST

START_TEST(a_readiness_timeout_is_reported_with_the_reason)
{
    serve("");
    stop_serving();
    readiness.has_timeout_ms = TRUE;
    readiness.timeout_ms = 200;
    await(BROOD__READY__TYPE__TCP);
    run_until(&unhealthy_count, 1, "its time is over");
    expect_last("not ready within 200 ms: port ");
    expect_last("connection refused");
    ck_assert_uint_eq(ready_count, 0);
}
END_TEST

static const struct {
    const char *response, *reason;
} bad_responses[] = {
    {"HTTP/1.1 500 Oh\r\n\r\n", "status 500"},
    {"HTTP/1.1 503 Oh\r\nContent-Length: 8\r\n\r\n300 s\nbehind\n", "status 503: 300 s behind"},
    {"HTTP/1.1 301 Moved\r\n\r\n", "status 301: a redirect does not pass"},
    {"SSH-2.0-OpenSSH_9.2\r\n", "invalid HTTP response"},
    {"HTTP/1.1 2", "connection closed without a response"},
    {NULL, "no response within 300 ms"},
};

START_TEST(a_failing_http_check_is_reported_with_the_reason)
{
    serve(bad_responses[_i].response);
    watch_health(BROOD__HEALTH__TYPE__HTTP,
                 bad_responses[_i].response == NULL ? 300 : TEST_TIMEOUT_MS);
    run_until(&unhealthy_count, 1, "it has failed");
    expect_last("health check failed 2 times in a row; last error: GET :");
    expect_last(bad_responses[_i].reason);
    stop_serving();
}
END_TEST
/* The child's end of a socket that is attached for it. */
static int attach(void)
{
    int ends[2];
    struct warden_identity identity = {.name = "web", .epoch = 5, .incarnation = 1};
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends), 0);
    ck_assert_int_eq(setsockopt(ends[0], SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)), 0);
    child_checks_attach(checks, &identity, ends[0]);
    return ends[1];
}

START_TEST(a_notification_from_the_child_is_accepted)
{
    await(BROOD__READY__TYPE__NOTIFY);
    int end = attach();
    ck_assert_int_gt(send(end, "STATUS=here", 11, 0), 0);
    run_until(&text_count, 1, "its status");
    ck_assert_str_eq(last, "here");
    ck_assert_int_gt(send(end, "READY=1", 7, 0), 0);
    run_until(&ready_count, 1, "it is ready");
    close(end);
}
END_TEST

START_TEST(a_notification_from_another_process_is_ignored)
{
    status.pid = 1;
    readiness.has_timeout_ms = TRUE;
    readiness.timeout_ms = 300;
    await(BROOD__READY__TYPE__NOTIFY);
    int end = attach();
    ck_assert_int_gt(send(end, "READY=1\nSTATUS=a lie", 20, 0), 0);
    run_until(&unhealthy_count, 1, "its time is over");
    ck_assert_uint_eq(ready_count + text_count, 0);
    close(end);
}
END_TEST

START_TEST(a_descriptor_sent_with_a_notification_is_closed)
{
    int pipe_ends[2];
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control = {.space = {0}};
    await(BROOD__READY__TYPE__NOTIFY);
    int end = attach();
    ck_assert_int_eq(pipe(pipe_ends), 0);
    struct iovec part = {.iov_base = "BARRIER=1\nSTATUS=x", .iov_len = 18};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    control.header.cmsg_len = CMSG_LEN(sizeof(int));
    control.header.cmsg_level = SOL_SOCKET;
    control.header.cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(&control.header), &pipe_ends[1], sizeof(int));
    ck_assert_int_gt(sendmsg(end, &message, 0), 0);
    close(pipe_ends[1]);
    run_until(&text_count, 1, "its status");
    char byte;
    ck_assert_int_eq(read(pipe_ends[0], &byte, 1), 0); /* nobody has the other end any more */
    close(pipe_ends[0]);
    close(end);
}
END_TEST

START_TEST(a_notification_for_an_earlier_incarnation_is_ignored)
{
    await(BROOD__READY__TYPE__NOTIFY);
    int end = attach();
    status.incarnation = watched.incarnation = 2;
    child_checks_update(checks, "web");
    ck_assert_int_le(send(end, "READY=1", 7, MSG_NOSIGNAL), 7);
    uv_run(&loop, UV_RUN_NOWAIT);
    uv_run(&loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(ready_count, 0);
    watched.watch = WATCH_NOTHING;
    child_checks_update(checks, "web");
    close(end);
}
END_TEST

Suite *suite_checks(void)
{
    Suite *suite = suite_create("checks");
    TCase *tests = tcase_create("checks");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, checks_rig_set_up, checks_rig_tear_down);
    tcase_add_test(tests, a_port_that_takes_connections_is_ready);
    tcase_add_loop_test(tests, a_port_is_checked_where_its_clients_connect, 0,
                        (int)G_N_ELEMENTS(addresses));
    tcase_add_test(tests, an_http_check_with_a_status_passes_only_on_that);
    tcase_add_test(tests, an_http_check_sends_the_configured_host_header);
    tcase_add_test(tests, an_answer_is_read_to_its_end);
    tcase_add_loop_test(tests, a_check_fails_if_another_process_owns_the_port, 0, 2);
    tcase_add_test(tests, a_readiness_timeout_is_reported_with_the_reason);
    tcase_add_loop_test(tests, a_failing_http_check_is_reported_with_the_reason, 0,
                        (int)G_N_ELEMENTS(bad_responses));
    tcase_add_test(tests, a_notification_from_the_child_is_accepted);
    tcase_add_test(tests, a_notification_from_another_process_is_ignored);
    tcase_add_test(tests, a_descriptor_sent_with_a_notification_is_closed);
    tcase_add_test(tests, a_notification_for_an_earlier_incarnation_is_ignored);
    suite_add_tcase(suite, tests);
    return suite;
}
