/* test_libbrood.c — a program that brood runs, over a real socket of which the test is the agent.
 */
#include "lib/libbrood/brood.h"
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static int agent;
static struct brood *brood;
static char heard[256]; /* what the callbacks were told */

static void set_up(void)
{
    int pair[2];
    char number[16];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    snprintf(number, sizeof number, "%d", pair[1]);
    setenv("BROOD_CHANNEL_FD", number, 1);
    agent = pair[0];
    brood = brood_open();
    ck_assert_ptr_nonnull(brood);
    heard[0] = '\0';
}

static void tear_down(void)
{
    brood_close(brood);
    if (agent >= 0) close(agent);
}

static void say(const char *text)
{
    ck_assert_int_eq(write(agent, text, strlen(text)), strlen(text));
}

static void expect_answer(const char *line)
{
    char text[256] = "";
    for (size_t size = 0; size < sizeof text - 1 && strchr(text, '\n') == NULL; size++)
        ck_assert_int_eq(read(agent, text + size, 1), 1);
    ck_assert_str_eq(text, line);
}

static void expect_event(enum brood_kind kind, uint64_t id, const char *value)
{
    struct brood_event event = {.value = NULL};
    ck_assert_int_eq(brood_receive(brood, &event, 10000), 1);
    ck_assert_int_eq(event.kind, kind);
    ck_assert_uint_eq(event.id, id);
    ck_assert_pstr_eq(event.value, value);
    brood_event_clear(&event);
}

static bool is_readable(void)
{
    return poll(&(struct pollfd){.fd = brood_fd(brood), .events = POLLIN}, 1, 0) == 1;
}

static void step_while_readable(const struct brood_callbacks *callbacks)
{
    while (is_readable())
        ck_assert_int_eq(brood_step(brood, callbacks, 0), 1);
}

START_TEST(the_descriptor_is_readable_while_an_event_is_waiting)
{
    say("{\"type\":\"end_handoff\",\"state\":1}\n{\"type\":\"message\",\"body\":2}\n");
    expect_event(BROOD_END_HANDOFF, 0, "1");
    ck_assert(is_readable());
    expect_event(BROOD_MESSAGE, 0, "2");
    ck_assert(!is_readable());
}
END_TEST

START_TEST(a_call_takes_the_changes_with_it_and_names_the_calls_in_progress)
{
    say("{\"type\":\"message\",\"id\":7,\"from\":\"w/a\",\"body\":1}\n");
    expect_event(BROOD_CALL, 7, "1");
    ck_assert_str_eq(brood_sender(brood), "w/a");
    say("{\"type\":\"alarm\",\"id\":9,\"at\":1}\n");
    expect_event(BROOD_ALARM, 9, NULL);
    ck_assert_ptr_null(brood_sender(brood));
    ck_assert_int_eq(brood_set_state(brood, "90"), 0);
    ck_assert_int_eq(brood_call(brood, &(struct brood_request){.id = 1, .to = "b"}), 0);
    expect_answer("[{\"type\":\"save\",\"calls\":[7,9],\"state\":90},"
                  "{\"type\":\"send\",\"id\":1,\"to\":\"b\",\"body\":null}]\n");
}
END_TEST

START_TEST(opening_fails_without_a_channel)
{
    static const char *const bad[] = {"", "x", "-1", "3x"};
    ck_assert_ptr_null(getenv("BROOD_CHANNEL_FD")); /* its own programs do not see it */
    ck_assert_int_ne(fcntl(brood_fd(brood), F_GETFD) & FD_CLOEXEC, 0);
    ck_assert_ptr_null(brood_open());
    ck_assert_int_eq(errno, ENOENT);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        setenv("BROOD_CHANNEL_FD", bad[i], 1);
        ck_assert_ptr_null(brood_open());
        ck_assert_int_eq(errno, ENOENT);
    }
    setenv("BROOD_CHANNEL_FD", "999", 1);
    ck_assert_ptr_null(brood_open());
    ck_assert_int_eq(errno, EBADF);
}
END_TEST

START_TEST(each_kind_of_line_is_an_event)
{
    struct brood_event none;
    ck_assert_int_eq(brood_receive(brood, &none, 0), 0);
    say("\nnonsense\n{\"no\":\"type\"}\n{\"type\":\"message\",\"body\":{\"a\":1}}\n"
        "{\"type\":\"message\",\"id\":9007199254740990,\"body\":[2]}\n{\"type\":\"begin_"
        "handoff\",");
    expect_event(BROOD_MESSAGE, 0, "{\"a\":1}");
    expect_event(BROOD_CALL, 9007199254740990, "[2]");
    ck_assert_int_eq(brood_receive(brood, &none, 10), 0);
    say("\"id\":8}\n{\"type\":\"end_handoff\",\"state\":7}\n{\"type\":\"resolve_conflict\","
        "\"state\":null}\n{\"type\":\"of_a_later_version\"}\n");
    expect_event(BROOD_BEGIN_HANDOFF, 8, NULL);
    expect_event(BROOD_END_HANDOFF, 0, "7");
    expect_event(BROOD_RESOLVE_CONFLICT, 0, "null");
    expect_event(BROOD_OTHER, 0, NULL);
}
END_TEST

START_TEST(replies_are_written_as_json_lines)
{
    struct brood_event event = {.id = 8};
    const char *value = "{\"delay\":1234}";
    ck_assert_int_eq(brood_reply(brood, &event, value), 0);
    expect_answer("{\"type\":\"reply\",\"id\":8,\"body\":{\"delay\":1234}}\n");
    ck_assert_int_eq(brood_reply(brood, &event, NULL), 0);
    expect_answer("{\"type\":\"reply\",\"id\":8,\"body\":null}\n");
    ck_assert_int_eq(brood_resume(brood, &event, value), 0);
    expect_answer("{\"type\":\"resume\",\"id\":8,\"state\":{\"delay\":1234}}\n");
    ck_assert_int_eq(brood_restart(brood, &event), 0);
    expect_answer("{\"type\":\"restart\",\"id\":8}\n");
    ck_assert_int_eq(brood_ignore(brood, &event), 0);
    expect_answer("{\"type\":\"ignore\",\"id\":8}\n");
}
END_TEST

START_TEST(oversized_replies_fail_and_oversized_messages_are_skipped)
{
    static char large[80 * 1024];
    struct brood_event event = {.id = 1};
    memset(large, 'x', sizeof large - 1);
    ck_assert_int_eq(brood_reply(brood, &event, large), -1);
    ck_assert_int_eq(errno, EMSGSIZE);
    say("{\"type\":\"message\",\"body\":\"");
    for (int i = 0; i < 4; i++) {
        say(large);
        ck_assert_int_eq(brood_receive(brood, &event, 0), 0);
    }
    say("\"}\n{\"type\":\"message\",\"body\":1}\n");
    expect_event(BROOD_MESSAGE, 0, "1");
}
END_TEST

START_TEST(a_closed_channel_fails_receives_and_replies)
{
    struct brood_event event = {.id = 1};
    say("{\"type\":\"message\",\"body\":1}\n{\"rest");
    close(agent);
    agent = -1;
    expect_event(BROOD_MESSAGE, 0, "1");
    ck_assert_int_eq(brood_receive(brood, &event, 10000), -1);
    ck_assert_int_eq(errno, ECONNRESET);
    ck_assert_int_eq(brood_reply(brood, &event, NULL), -1);
    ck_assert_int_eq(errno, EPIPE);
}
END_TEST

static void note(const char *what, const char *text)
{
    size_t size = strlen(heard);
    snprintf(heard + size, sizeof heard - size, "%s %s;", what, text);
}

static void on_message(const char *body, void *data)
{
    note(data, body);
}

static char *on_call(const char *body, void *data)
{
    (void)data;
    return strdup(body);
}

static char *on_begin(const char *reason, void *data)
{
    (void)reason;
    (void)data;
    return strdup("7");
}

static void on_end(const char *state, void *data)
{
    (void)data;
    note("state", state);
}

START_TEST(the_callback_loop_sends_replies_automatically)
{
    struct brood_callbacks callbacks = {.data = (void *)"message",
                                        .message = on_message,
                                        .call = on_call,
                                        .begin_handoff = on_begin,
                                        .end_handoff = on_end,
                                        .resolve_conflict = on_end};
    say("{\"type\":\"message\",\"body\":1}\n{\"type\":\"message\",\"id\":3,\"body\":\"x\"}\n"
        "{\"type\":\"begin_handoff\",\"id\":4}\n{\"type\":\"end_handoff\",\"state\":[5]}\n"
        "{\"type\":\"resolve_conflict\",\"state\":6}\n{\"type\":\"resolve_conflict\",\"id\":9}\n"
        "{\"type\":\"other\"}\n");
    step_while_readable(&callbacks);
    ck_assert_str_eq(heard, "message 1;state [5];state 6;");
    expect_answer("{\"type\":\"reply\",\"id\":3,\"body\":\"x\"}\n");
    expect_answer("{\"type\":\"resume\",\"id\":4,\"state\":7}\n");
    expect_answer("{\"type\":\"resume\",\"id\":9,\"state\":7}\n");
}
END_TEST

#define OPAQUE "{\"id\":9007199254740993,\"id\":[1e999,\"\\u0000\\\"},\\\\\"]}"

START_TEST(values_pass_unchanged_and_truncated_lines_are_skipped)
{
    say("{\"type\":\"message\",\"id\":2,\"body\":{\"a\":1}\n");
    say("{\"type\":\"message\",\"id\":3,\"body\":" OPAQUE "}\n");
    ck_assert_int_eq(brood_step(brood, &(struct brood_callbacks){.call = on_call}, 10000), 1);
    expect_answer("{\"type\":\"reply\",\"id\":3,\"body\":" OPAQUE "}\n");
    say("{\"type\":\"begin_handoff\",\"id\":4,\"reason\":\"idle\"}\n");
    expect_event(BROOD_BEGIN_HANDOFF, 4, "\"idle\"");
}
END_TEST

START_TEST(an_oversized_reply_does_not_end_the_callback_loop)
{
    dprintf(agent, "{\"type\":\"message\",\"id\":3,\"body\":\"%*s\"}\n", BROOD_BODY_MAX, "");
    ck_assert_int_eq(brood_step(brood, &(struct brood_callbacks){.call = on_call}, 10000), 1);
}
END_TEST

START_TEST(a_call_is_one_line_and_has_a_result_or_an_error)
{
    struct brood_request request = {.id = 2, .to = "ledger", .idempotency_key = "k"};
    ck_assert_int_eq(brood_call(brood, &request), -1);
    ck_assert_int_eq(errno, EINVAL);
    ck_assert_int_eq(brood_read(brood, &request), 0);
    expect_answer("[{\"type\":\"save\",\"calls\":[]},{\"type\":\"call\",\"id\":2,\"to\":\"ledger\","
                  "\"idempotency_key\":\"k\","
                  "\"body\":null}]\n");
    request = (struct brood_request){
        .id = 1, .to = "room", .key = "a\"b", .body = "[1,\n2]", .timeout_ms = 50};
    ck_assert_int_eq(brood_call(brood, &request), 0);
    expect_answer("[{\"type\":\"save\",\"calls\":[]},{\"type\":\"send\",\"id\":1,\"to\":\"room\","
                  "\"key\":\"a\\u0022b\","
                  "\"timeout_ms\":50,\"body\":[1, 2]}]\n");
    say("{\"type\":\"result\",\"id\":1,\"body\":{\"error\":1}}\n");
    expect_event(BROOD_RESULT, 1, "{\"error\":1}");
    say("{\"type\":\"result\",\"id\":2,\"error\":{}}\n");
    expect_event(BROOD_FAILURE, 2, "{}");
    say("{\"type\":\"result\",\"id\":1,\"body\":0}\n"); /* a new agent has repeated the call */
    expect_event(BROOD_OTHER, 1, "0");
}
END_TEST

static void fail_and_refund(uint64_t id, bool ok, const char *value, void *data)
{
    snprintf(heard, sizeof heard, "%d %d %s", (int)id, ok, value);
    brood_set_error(brood, "closed", "");
    ck_assert_int_eq(brood_reply(brood, &(struct brood_event){.id = 2}, NULL), 0);
    if (*(const bool *)data) ck_assert_int_eq(brood_set_state(brood, "1"), 0);
}

static void refund_undelivered(const char *value, void *data)
{
    (void)value, (void)data;
    ck_assert_int_eq(brood_set_state(brood, "2"), 0);
}

START_TEST(a_refusal_goes_on_to_the_other_callback_only_if_the_first_has_changed_nothing)
{
    bool refunds = _i == 1;
    ck_assert_int_eq(brood_call(brood, &(struct brood_request){.id = 1, .to = "a"}), 0);
    say("{\"type\":\"undelivered\",\"id\":9,\"body\":{\"body\":{\"error\":0},\"error\":[7]},\"send_"
        "id\":1}\n");
    step_while_readable(&(struct brood_callbacks){
        .data = &refunds, .result = fail_and_refund, .undelivered = refund_undelivered});
    ck_assert_str_eq(heard, "1 0 [7]");
    ck_assert_str_eq(brood_state(brood), refunds ? "1" : "2");
}
END_TEST

START_TEST(a_change_is_sent_once_with_the_next_reply_or_save)
{
    struct brood_event call = {.id = 8};
    ck_assert_int_eq(brood_set_state(brood, "1"), 0);
    ck_assert_int_eq(brood_set_state(brood, "2"), 0);
    brood_set_alarm(brood, 1800000000000);
    ck_assert_int_eq(brood_reply(brood, &call, "3"), 0);
    expect_answer(
        "{\"type\":\"reply\",\"id\":8,\"body\":3,\"state\":2,\"alarm_at\":1800000000000}\n");
    ck_assert_int_eq(brood_reply(brood, &call, "3"), 0);
    expect_answer("{\"type\":\"reply\",\"id\":8,\"body\":3}\n");
    brood_set_alarm(brood, 0);
    ck_assert_int_eq(brood_save(brood, 5), 0);
    expect_answer("{\"type\":\"save\",\"id\":5,\"calls\":[],\"alarm_at\":null}\n");
    ck_assert_int_eq(brood_set_state(brood, NULL), 0);
    ck_assert_int_eq(brood_restart(brood, &call), 0);
    expect_answer("{\"type\":\"save\",\"calls\":[],\"state\":null}\n");
    expect_answer("{\"type\":\"restart\",\"id\":8}\n");
}
END_TEST

static void store_message(const char *body, void *data)
{
    ck_assert_int_eq(brood_set_state(data, body), 0);
}

static void repeat_alarm(void *data)
{
    brood_set_alarm(data, 60);
}

static void on_saved(uint64_t id, void *data)
{
    (void)data;
    snprintf(heard, sizeof heard, "saved %d", (int)id);
}

START_TEST(the_callback_loop_sends_what_a_callback_has_set)
{
    struct brood_callbacks callbacks = {
        .data = brood, .message = store_message, .alarm = repeat_alarm, .saved = on_saved};
    say("{\"type\":\"saved\",\"id\":5}\n{\"type\":\"message\",\"body\":1}\n");
    step_while_readable(&callbacks);
    expect_answer("{\"type\":\"save\",\"calls\":[],\"state\":1}\n");
    say("{\"type\":\"alarm\",\"id\":9,\"at\":30}\n");
    step_while_readable(&callbacks);
    expect_answer("{\"type\":\"reply\",\"id\":9,\"body\":null,\"alarm_at\":60}\n");
    ck_assert_str_eq(heard, "saved 5");
}
END_TEST

START_TEST(the_first_event_has_the_stored_alarm)
{
    struct brood_event event;
    say("{\"type\":\"end_handoff\",\"alarm_at\":1800000000000,\"state\":{\"alarm_at\":1}}\n");
    ck_assert_int_eq(brood_receive(brood, &event, 10000), 1);
    ck_assert_int_eq(event.alarm_at_ms, 1800000000000);
    brood_event_clear(&event);
}
END_TEST

START_TEST(an_oversized_state_fails_its_reply)
{
    static char large[BROOD_BODY_MAX + 2];
    memset(large, '1', sizeof large - 1);
    ck_assert_int_eq(brood_set_state(brood, large), -1);
    ck_assert_int_eq(brood_reply(brood, &(struct brood_event){.id = 1}, NULL), -1);
    ck_assert_int_eq(errno, EMSGSIZE);
}
END_TEST

START_TEST(without_callbacks_every_question_has_an_answer)
{
    struct brood_callbacks callbacks = {.data = NULL};
    say("{\"type\":\"message\",\"body\":1}\n{\"type\":\"message\",\"id\":3,\"body\":1}\n"
        "{\"type\":\"begin_handoff\",\"id\":4}\n{\"type\":\"end_handoff\",\"state\":1}\n"
        "{\"type\":\"resolve_conflict\",\"state\":1}\n");
    step_while_readable(&callbacks);
    expect_answer("{\"type\":\"reply\",\"id\":3,\"body\":null}\n");
    expect_answer("{\"type\":\"restart\",\"id\":4}\n");
}
END_TEST

START_TEST(notify_writes_to_the_notify_socket_if_it_is_set)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char text[64] = "";
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    unsetenv("NOTIFY_SOCKET");
    ck_assert(!brood_notify("READY=1"));
    ck_assert_int_eq(errno, 0);
    int size =
        snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "brood-test-%d", (int)getpid());
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address,
                          (socklen_t)(sizeof address.sun_family + 1 + (size_t)size)),
                     0);
    char path[64];
    snprintf(path, sizeof path, "@brood-test-%d", (int)getpid());
    setenv("NOTIFY_SOCKET", path, 1);
    ck_assert(brood_notify("READY=1"));
    ck_assert_int_eq(read(fd, text, sizeof text), 7);
    ck_assert_str_eq(text, "READY=1");
    setenv("NOTIFY_SOCKET", "/no/such/socket", 1);
    ck_assert(!brood_notify("READY=1"));
    ck_assert_int_ne(errno, 0);
    close(fd);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("libbrood");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, opening_fails_without_a_channel);
    tcase_add_test(tests, each_kind_of_line_is_an_event);
    tcase_add_test(tests, replies_are_written_as_json_lines);
    tcase_add_test(tests, oversized_replies_fail_and_oversized_messages_are_skipped);
    tcase_add_test(tests, a_closed_channel_fails_receives_and_replies);
    tcase_add_test(tests, the_callback_loop_sends_replies_automatically);
    tcase_add_test(tests, without_callbacks_every_question_has_an_answer);
    tcase_add_test(tests, notify_writes_to_the_notify_socket_if_it_is_set);
    tcase_add_test(tests, values_pass_unchanged_and_truncated_lines_are_skipped);
    tcase_add_test(tests, an_oversized_reply_does_not_end_the_callback_loop);
    tcase_add_test(tests, a_call_is_one_line_and_has_a_result_or_an_error);
    tcase_add_test(tests, a_change_is_sent_once_with_the_next_reply_or_save);
    tcase_add_test(tests, the_callback_loop_sends_what_a_callback_has_set);
    tcase_add_test(tests, the_first_event_has_the_stored_alarm);
    tcase_add_test(tests, an_oversized_state_fails_its_reply);
    tcase_add_loop_test(
        tests, a_refusal_goes_on_to_the_other_callback_only_if_the_first_has_changed_nothing, 0, 2);
    tcase_add_test(tests, the_descriptor_is_readable_while_an_event_is_waiting);
    tcase_add_test(tests, a_call_takes_the_changes_with_it_and_names_the_calls_in_progress);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
