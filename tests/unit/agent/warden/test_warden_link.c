/* The agent's end of the socket; the test is the warden. */
#include "agent/helpers/warden/request_check.h"
#include "agent/processes/warden_link.h"
#include "lib/base/error.h"
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct {
    uv_loop_t loop;
    struct warden_link *link;
    int warden; /* the other end */
    GString *heard;
    int output[2];
    int channel;
    bool close_on_ready;
} test;

static const struct warden_lease lease = {
    .header = {WARDEN_LEASE, sizeof lease}, .end_ms = 1, .lease_ms = 2};

static void on_hello(const struct warden_hello *message, void *data)
{
    g_string_append_printf(data, "hello %u;", message->child_count);
}

static void take_output(const int output[2])
{
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_ge(output[i], 0);
        ck_assert_int_ne(fcntl(output[i], F_GETFD) & FD_CLOEXEC, 0);
        ck_assert_int_ne(fcntl(output[i], F_GETFL) & O_NONBLOCK, 0);
        if (test.output[i] >= 0) close(test.output[i]);
        test.output[i] = output[i];
    }
}

static void take_channel(int channel)
{
    if (test.channel >= 0) close(test.channel);
    test.channel = channel;
    if (channel < 0) return;
    ck_assert_int_ne(fcntl(channel, F_GETFD) & FD_CLOEXEC, 0);
    ck_assert_int_ne(fcntl(channel, F_GETFL) & O_NONBLOCK, 0);
}

static void on_child(const struct warden_child *message, const int output[2], int channel,
                     void *data)
{
    take_output(output);
    take_channel(channel);
    g_string_append_printf(data, "child %s;", message->identity.name);
}

static void on_ready(void *data)
{
    g_string_append(data, "ready;");
    if (test.close_on_ready) warden_link_close(test.link);
}

static void on_started(const struct warden_started *message, const int output[2], int channel,
                       void *data)
{
    take_output(output);
    take_channel(channel);
    g_string_append_printf(data, "started %s;", message->identity.name);
}

static void on_not_started(const struct warden_not_started *message, void *data)
{
    g_string_append_printf(data, "not started %s;", message->identity.name);
}

static void on_exited(const struct warden_exited *message, void *data)
{
    g_string_append_printf(data, "exited %s;", message->identity.name);
}

static void on_empty(const struct warden_exited *message, void *data)
{
    g_string_append_printf(data, "empty %s;", message->identity.name);
}

static void on_fenced(void *data)
{
    g_string_append(data, "fenced;");
}

static void on_notify(const struct warden_notify *message, int notify, void *data)
{
    ck_assert_int_ne(fcntl(notify, F_GETFD) & FD_CLOEXEC, 0);
    if (test.output[0] >= 0) close(test.output[0]);
    test.output[0] = notify;
    g_string_append_printf(data, "notify %s;", message->identity.name);
}

static void on_lost(void *data)
{
    g_string_append(data, "lost;");
}

static void set_up(void)
{
    int pair[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair), 0);
    uv_loop_init(&test.loop);
    test.heard = g_string_new("");
    test.close_on_ready = false;
    test.warden = pair[1];
    test.output[0] = test.output[1] = test.channel = -1;
    const struct warden_link_hooks hooks = {
        .data = test.heard,
        .hello = on_hello,
        .child = on_child,
        .ready = on_ready,
        .started = on_started,
        .not_started = on_not_started,
        .exited = on_exited,
        .empty = on_empty,
        .fenced = on_fenced,
        .notify = on_notify,
        .lost = on_lost,
    };
    test.link = warden_link_open(&test.loop, pair[0], &hooks, NULL);
    ck_assert_ptr_nonnull(test.link);
}

static void tear_down(void)
{
    if (!test.close_on_ready) warden_link_close(test.link);
    ck_assert_int_eq(uv_run(&test.loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&test.loop), 0);
    if (test.warden >= 0) close(test.warden);
    if (test.output[0] >= 0) close(test.output[0]);
    if (test.output[1] >= 0) close(test.output[1]);
    if (test.channel >= 0) close(test.channel);
    g_string_free(test.heard, TRUE);
}

static void turn(void)
{
    uv_run(&test.loop, UV_RUN_NOWAIT);
}

static void say(void *message, size_t size, uint32_t kind, const int *descriptors, size_t count)
{
    *(struct warden_header *)message = (struct warden_header){.kind = kind, .size = (uint32_t)size};
    struct iovec part = {.iov_base = message, .iov_len = size};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(4 * sizeof(int))];
    } control;
    memset(&control, 0, sizeof control);
    if (count > 0) {
        control.header.cmsg_len = CMSG_LEN(count * sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), descriptors, count * sizeof(int));
        header.msg_control = &control;
        header.msg_controllen = CMSG_SPACE(count * sizeof(int));
    }
    ck_assert_int_eq(sendmsg(test.warden, &header, 0), size);
}

START_TEST(the_notify_socket_is_passed_to_its_hook)
{
    struct warden_notify notify = {.identity.name = "web"};
    int pair[2], more[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, pair), 0);
    ck_assert_int_eq(pipe(more), 0);
    say(&notify, sizeof notify, WARDEN_NOTIFY, (int[]){pair[0], more[1]}, 2);
    close(more[1]);
    turn();
    ck_assert_str_eq(test.heard->str, "notify web;");
    char text[8] = "";
    ck_assert_int_eq(read(more[0], text, 1), 0); /* what else came was closed */
    ck_assert_int_eq(write(pair[1], "READY=1", 7), 7);
    ck_assert_int_eq(read(test.output[0], text, sizeof text), 7);
    say(&notify, sizeof notify, WARDEN_NOTIFY, NULL, 0); /* no descriptor: no notices */
    turn();
    ck_assert_str_eq(test.heard->str, "notify web;");
    close(pair[0]), close(pair[1]), close(more[0]);
}
END_TEST

START_TEST(each_message_reaches_its_hook)
{
    struct warden_hello hello = {.child_count = 1};
    struct warden_child child = {.identity.name = "web"};
    struct warden_started started = {.identity.name = "db"};
    struct warden_not_started not_started = {.identity.name = "no"};
    struct warden_exited exited = {.identity.name = "web"};
    struct warden_header header;
    int first[2], second[2];
    char text[8] = "";
    ck_assert_int_eq(pipe(first), 0);
    ck_assert_int_eq(pipe(second), 0);
    say(&hello, sizeof hello, WARDEN_HELLO, NULL, 0);
    say(&child, sizeof child, WARDEN_CHILD, (int[]){first[0], second[0]}, 2);
    say(&header, sizeof header, WARDEN_READY, NULL, 0);
    turn();
    ck_assert_int_eq(write(first[1], "out", 3), 3);
    ck_assert_int_eq(write(second[1], "err", 3), 3);
    ck_assert_int_eq(read(test.output[0], text, sizeof text), 3);
    ck_assert_str_eq(text, "out");
    ck_assert_int_eq(read(test.output[1], text, sizeof text), 3);
    ck_assert_str_eq(text, "err");
    ck_assert_int_eq(read(test.output[1], text, sizeof text), -1); /* not blocked */
    say(&started, sizeof started, WARDEN_STARTED, (int[]){first[0], second[0]}, 2);
    say(&not_started, sizeof not_started, WARDEN_NOT_STARTED, NULL, 0);
    say(&exited, sizeof exited, WARDEN_EXITED, NULL, 0);
    say(&exited, sizeof exited, WARDEN_EMPTY, NULL, 0);
    say(&header, sizeof header, WARDEN_FENCED, NULL, 0);
    turn();
    close(test.warden);
    test.warden = -1;
    turn();
    turn();
    ck_assert_str_eq(test.heard->str, "hello 1;child web;ready;started db;not started no;"
                                      "exited web;empty web;fenced;lost;");
    for (int i = 0; i < 2; i++) {
        close(first[i]);
        close(second[i]);
    }
    ck_assert(!warden_link_lease(test.link, &lease));
    GError *error = NULL;
    ck_assert(!warden_link_announce(test.link, WARDEN_SERVING, &error));
    ck_assert(error_is(error, ERROR_DISCONNECTED));
    g_error_free(error);
}
END_TEST

START_TEST(a_channel_comes_with_the_output)
{
    struct warden_child child = {.identity.name = "web"};
    struct warden_started started = {.identity.name = "web"};
    int ends[2], channel[2];
    char text[8] = "";
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, channel), 0);
    say(&child, sizeof child, WARDEN_CHILD, (int[]){ends[0], ends[0], channel[0]}, 3);
    turn();
    ck_assert_int_eq(write(test.channel, "ask", 3), 3);
    ck_assert_int_eq(read(channel[1], text, sizeof text), 3);
    ck_assert_str_eq(text, "ask");
    say(&started, sizeof started, WARDEN_STARTED, (int[]){ends[0], ends[0]}, 2);
    turn();
    ck_assert_str_eq(test.heard->str, "child web;started web;");
    ck_assert_int_eq(test.channel, -1);
    for (int i = 0; i < 2; i++) {
        close(ends[i]);
        close(channel[i]);
    }
}
END_TEST

START_TEST(missing_output_descriptors_read_as_end_of_file)
{
    struct warden_child child = {.identity.name = "web"};
    char text[8];
    say(&child, sizeof child, WARDEN_CHILD, NULL, 0);
    turn();
    ck_assert_str_eq(test.heard->str, "child web;");
    ck_assert_int_eq(read(test.output[0], text, sizeof text), 0);
    ck_assert_int_eq(read(test.output[1], text, sizeof text), 0);
}
END_TEST

static void ignore_line(const char *domain, GLogLevelFlags level, const char *line, void *data)
{
    (void)domain, (void)level, (void)line, (void)data;
}

START_TEST(malformed_messages_are_dropped_without_leaking_descriptors)
{
    static alignas(8) char bytes[8192];
    struct warden_header header;
    int descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC);
    g_log_set_default_handler(ignore_line, NULL);
    say(bytes, sizeof bytes, WARDEN_HELLO, NULL, 0);
    say(bytes, 300, WARDEN_CHILD, (int[]){descriptor, descriptor}, 2);
    say(bytes, sizeof(struct warden_exited), 99, (int[]){descriptor}, 1);
    say(bytes, sizeof(struct warden_exited), WARDEN_START, NULL, 0);
    ck_assert_int_eq(send(test.warden, bytes, 1, 0), 1);
    say(&header, sizeof header, WARDEN_READY, (int[]){descriptor, descriptor}, 2);
    turn();
    ck_assert_str_eq(test.heard->str, "ready;");
    int next = open("/dev/null", O_RDONLY | O_CLOEXEC);
    ck_assert_int_eq(next, descriptor + 1); /* none of those descriptors was kept */
    close(descriptor);
    close(next);
}
END_TEST

START_TEST(a_hook_may_close_the_link)
{
    struct warden_header header;
    test.close_on_ready = true;
    say(&header, sizeof header, WARDEN_READY, NULL, 0);
    say(&header, sizeof header, WARDEN_FENCED, NULL, 0);
    turn();
    ck_assert_str_eq(test.heard->str, "ready;");
}
END_TEST

static char *arguments[] = {(char[]){"sleep"}, (char[]){"1"}, NULL};
static char *variables[] = {(char[]){"A=b"}, NULL};
static const struct launch_request example = {
    .message = {.identity = {.name = "web", .epoch = 7, .incarnation = 2, .slot = 3},
                .set_user = 1,
                .uid = 5,
                .gid = 6,
                .groups = {6, 7},
                .group_count = 2,
                .umask = 022,
                .ends_with_lease = 1,
                .shutdown_ms = 5000,
                .stop_signal = 15},
    .arguments = arguments,
    .variables = variables,
    .directory = "/srv",
};

START_TEST(encoded_requests_pass_the_validation_of_the_warden)
{
    static alignas(8) char bytes[WARDEN_MESSAGE_SIZE_MAX];
    static struct request_strings strings;
    ck_assert(warden_link_start(test.link, &example, NULL));
    ssize_t size = recv(test.warden, bytes, sizeof bytes, 0);
    ck_assert_int_gt(size, 0);
    const char *fault = request_check(bytes, (size_t)size, &strings);
    ck_assert_msg(fault == NULL, "%s", fault);
    const struct warden_start *start = (const struct warden_start *)bytes;
    ck_assert_str_eq(start->identity.name, "web");
    ck_assert_uint_eq(start->identity.slot, 0);
    ck_assert_uint_eq(start->identity.epoch, 7);
    ck_assert_uint_eq(start->groups[1], 7);
    ck_assert_uint_eq(start->ends_with_lease, 1);
    ck_assert_str_eq(strings.arguments[1], "1");
    ck_assert_ptr_null(strings.arguments[2]);
    ck_assert_str_eq(strings.variables[0], "A=b");
    ck_assert_str_eq(strings.directory, "/srv");
    ck_assert(warden_link_forget(test.link, &example.message.identity));
    ck_assert(warden_link_stop(test.link, &example.message.identity, 15, -1));
    ck_assert(warden_link_signal(test.link, &example.message.identity, 1));
    ck_assert(warden_link_lease(test.link, &lease));
    ck_assert(warden_link_announce(test.link, WARDEN_SHUTDOWN, NULL));
    for (int i = 0; i < 5; i++) {
        size = recv(test.warden, bytes, sizeof bytes, 0);
        fault = request_check(bytes, (size_t)size, &strings);
        ck_assert_msg(fault == NULL, "%s", fault);
    }
}
END_TEST

START_TEST(a_lease_whose_note_is_too_long_is_refused)
{
    struct warden_lease message = lease;
    message.note_size = WARDEN_NOTE_SIZE;
    ck_assert_ptr_null(request_check(&message, sizeof message, NULL));
    message.note_size += 1;
    ck_assert_ptr_nonnull(request_check(&message, sizeof message, NULL));
}
END_TEST

START_TEST(an_oversized_start_request_is_rejected)
{
    GError *error = NULL;
    struct launch_request start = example;
    g_autofree char *large = g_strnfill(WARDEN_MESSAGE_SIZE_MAX, 'x');
    start.arguments = (char *[]){arguments[0], large, NULL};
    ck_assert(!warden_link_start(test.link, &start, &error));
    ck_assert(error_is(error, ERROR_TOO_LARGE));
    g_clear_error(&error);
    start = example;
    char *many[LIMIT_EXEC_STRINGS + 2] = {NULL};
    for (size_t i = 0; i <= LIMIT_EXEC_STRINGS; i++)
        many[i] = variables[0];
    start.variables = many;
    ck_assert(!warden_link_start(test.link, &start, &error));
    g_clear_error(&error);
    char byte;
    ck_assert_int_eq(recv(test.warden, &byte, 1, MSG_DONTWAIT), -1);
    ck_assert_int_eq(errno, EAGAIN);
}
END_TEST

/* The next message, once the link has had a turn if there is none. */
static ssize_t hear(void *message, size_t size)
{
    ssize_t got = recv(test.warden, message, size, MSG_DONTWAIT);
    if (got >= 0) return got;
    turn();
    return recv(test.warden, message, size, MSG_DONTWAIT);
}

START_TEST(requests_are_queued_in_order_while_the_socket_is_full)
{
    for (int i = 1; i <= 5000; i++)
        ck_assert(warden_link_signal(test.link, &example.message.identity, i));
    struct warden_signal message;
    for (int i = 1; i <= 5000; i++) {
        ck_assert_int_eq(hear(&message, sizeof message), sizeof message);
        ck_assert_int_eq(message.signal, i);
    }
    turn();
    ck_assert(warden_link_signal(test.link, &example.message.identity, 5001)); /* at once again */
    ck_assert_int_eq(recv(test.warden, &message, sizeof message, MSG_DONTWAIT), sizeof message);
}
END_TEST

/* Or a warden that needs longer for them than the lease lasts would end what it has just started.
 */
START_TEST(a_lease_does_not_wait_for_a_thousand_starts)
{
    static alignas(8) char bytes[WARDEN_MESSAGE_SIZE_MAX];
    unsigned before = 0, after = 0;
    for (int i = 0; i < 1000; i++)
        ck_assert(warden_link_start(test.link, &example, NULL));
    ck_assert(warden_link_lease(test.link, &lease));
    while (hear(bytes, sizeof bytes) > 0 && ((struct warden_header *)bytes)->kind != WARDEN_LEASE)
        before += 1;
    while (hear(bytes, sizeof bytes) > 0)
        after += 1;
    ck_assert_uint_eq(before + after, 1000);
    ck_assert_uint_le(before, 30);
}
END_TEST

START_TEST(waiting_starts_go_out_without_a_turn_of_the_loop)
{
    unsigned sent = 0, heard = 0;
    for (; !warden_link_is_behind(test.link); sent++)
        ck_assert(sent < 1000 && warden_link_start(test.link, &example, NULL));
    while (recv(test.warden, &(char){0}, 1, MSG_DONTWAIT) > 0)
        heard += 1;
    ck_assert_uint_eq(heard, sent - 1);
    ck_assert(!warden_link_is_read(test.link)); /* one is in the queue */
    ck_assert(warden_link_start(test.link, &example, NULL));
    ck_assert(!warden_link_is_behind(test.link));
    ck_assert(!warden_link_is_read(test.link)); /* two are in the socket */
    while (recv(test.warden, &(char){0}, 1, MSG_DONTWAIT) > 0)
        heard += 1;
    ck_assert_uint_eq(heard, sent + 1);
    ck_assert(warden_link_is_read(test.link));
}
END_TEST

START_TEST(only_the_socket_of_a_warden_is_taken)
{
    GError *error = NULL;
    const struct warden_link_hooks hooks = {.data = NULL};
    ck_assert_ptr_null(warden_link_open(&test.loop, -1, &hooks, &error));
    g_clear_error(&error);
    int file = open("/dev/null", O_RDONLY | O_CLOEXEC);
    ck_assert_ptr_null(warden_link_open(&test.loop, file, &hooks, &error));
    ck_assert(error_is(error, ERROR_FAILED));
    g_clear_error(&error);
    ck_assert_int_eq(fcntl(file, F_GETFD), -1); /* taken over all the same */
    warden_link_close(NULL);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("warden link");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, each_message_reaches_its_hook);
    tcase_add_test(tests, the_notify_socket_is_passed_to_its_hook);
    tcase_add_test(tests, a_channel_comes_with_the_output);
    tcase_add_test(tests, missing_output_descriptors_read_as_end_of_file);
    tcase_add_test(tests, malformed_messages_are_dropped_without_leaking_descriptors);
    tcase_add_test(tests, a_hook_may_close_the_link);
    tcase_add_test(tests, encoded_requests_pass_the_validation_of_the_warden);
    tcase_add_test(tests, an_oversized_start_request_is_rejected);
    tcase_add_test(tests, a_lease_whose_note_is_too_long_is_refused);
    tcase_add_test(tests, requests_are_queued_in_order_while_the_socket_is_full);
    tcase_add_test(tests, a_lease_does_not_wait_for_a_thousand_starts);
    tcase_add_test(tests, waiting_starts_go_out_without_a_turn_of_the_loop);
    tcase_add_test(tests, only_the_socket_of_a_warden_is_taken);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
