#include "agent/messages/channel.h"
#include "lib/base/clock.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/suites.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LONG_MS 600000
#define NONE (-1)

static const char *const responses[] = {"restart", "resume", "ignore", NULL};

static uv_loop_t loop;
static struct channels *channels;
static int child; /* the child's end */
static GString *received;

/* What became of an order. Static in each test: what is still open ends in the tear-down. */
struct result {
    int outcome; /* NONE: nothing yet */
    char type[CHANNEL_TYPE_SIZE];
    char body[256];
    unsigned calls;
};

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct result *result = data;
    result->outcome = (int)outcome;
    result->calls += 1;
    if (line == NULL) return;
    struct json_text value = line->body.size > 0 ? line->body : line->state;
    g_strlcpy(result->type, line->type, sizeof result->type);
    memcpy(result->body, value.text, MIN(value.size, sizeof result->body - 1));
}

static int attach(const char *name, uint64_t epoch, bool adopted)
{
    int pair[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair), 0);
    channels_attach(channels, name, epoch, 1, pair[0], adopted);
    return pair[1];
}

static void set_up(void)
{
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    channels = channels_open(&loop);
    received = g_string_new(NULL);
    child = attach("web", 5, false);
}

static void tear_down(void)
{
    stepped_clock_end();
    channels_close(channels);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    g_string_free(received, TRUE);
    if (child >= 0) close(child);
}

static void listen_to(int fd)
{
    char text[4096];
    for (ssize_t size; (size = read(fd, text, sizeof text)) > 0;)
        g_string_append_len(received, text, size);
}

#define UNTIL(condition)                                                                           \
    do {                                                                                           \
        uint64_t limit_ms = clock_boot_ms() + TEST_TIMEOUT_MS;                                     \
        while (!(condition)) {                                                                     \
            ck_assert_msg(clock_boot_ms() < limit_ms, "%s did not come", #condition);              \
            uv_run(&loop, UV_RUN_NOWAIT);                                                          \
            if (child >= 0) listen_to(child);                                                      \
            stepped_clock_sleep(1);                                                                \
        }                                                                                          \
    } while (0)

static struct channel_request order_of(const char *type, const char *key, const char *value,
                                       struct result *result)
{
    *result = (struct result){.outcome = NONE};
    return (struct channel_request){
        .name = "web",
        .epoch = 5,
        .type = type,
        .key = key,
        .value = {value, value == NULL ? 0 : strlen(value)},
        .timeout_ms = LONG_MS,
        .done = on_done,
        .data = result,
    };
}

static struct channel_call *call(const char *body, struct result *result)
{
    struct channel_request request = order_of("message", "body", body, result);
    enum channel_outcome refusal = CHANNEL_DONE;
    struct channel_call *call = channel_call(channels, &request, &refusal);
    ck_assert_ptr_nonnull(call);
    return call;
}

static void write_text(const char *text)
{
    ck_assert_int_eq(write(child, text, strlen(text)), strlen(text));
}

/* The id in the `nth` line that the child has heard. */
static uint64_t id_received(unsigned nth)
{
    const char *at = received->str;
    for (unsigned i = 0; i <= nth; i++) {
        at = strstr(at, "\"id\":");
        ck_assert_ptr_nonnull(at);
        at += strlen("\"id\":");
    }
    return g_ascii_strtoull(at, NULL, 10);
}

static void reply(uint64_t id, const char *body)
{
    g_autofree char *text = g_strdup_printf(
        "{\"type\":\"reply\",\"id\":%" G_GUINT64_FORMAT ",\"body\":%s}\n", id, body);
    write_text(text);
}

START_TEST(a_message_is_done_once_it_was_given_to_the_socket)
{
    static struct result result;
    struct channel_request request = order_of("message", "body", "{\"a\":1}", &result);
    enum channel_outcome refusal;
    ck_assert_ptr_nonnull(channel_send(channels, &request, &refusal));
    ck_assert_int_eq(result.outcome, NONE); /* never before the function has returned */
    UNTIL(result.outcome != NONE);
    ck_assert_int_eq(result.outcome, CHANNEL_DONE);
    UNTIL(received->len > 0);
    ck_assert_str_eq(received->str, "{\"type\":\"message\",\"body\":{\"a\":1}}\n");
}
END_TEST

START_TEST(each_call_gets_the_reply_with_its_id)
{
    static struct result first, second;
    call("1", &first);
    call("2", &second);
    UNTIL(strstr(received->str, "\"body\":2}\n") != NULL);
    uint64_t first_id = id_received(0), second_id = id_received(1);
    ck_assert_uint_ne(first_id, second_id);
    reply(second_id, "\"two\"");
    UNTIL(second.outcome != NONE);
    ck_assert_int_eq(first.outcome, NONE);
    reply(first_id, "\"one\"");
    reply(first_id, "\"again\"");
    UNTIL(first.outcome != NONE);
    ck_assert_str_eq(first.body, "\"one\"");
    ck_assert_str_eq(second.body, "\"two\"");
    ck_assert_uint_eq(first.calls + second.calls, 2);
}
END_TEST

START_TEST(a_question_takes_the_next_answer_of_its_types)
{
    static struct result result, called;
    struct channel_request request = order_of("begin_handoff", NULL, NULL, &result);
    enum channel_outcome refusal;
    ck_assert_ptr_nonnull(channel_request(channels, &request, responses, &refusal));
    call("0", &called);
    UNTIL(strstr(received->str, "\"body\":0}\n") != NULL);
    write_text("{\"type\":\"other\"}\nnothing\n{\"type\":\"resume\",\"id\":1,\"state\":0}\n");
    write_text("{\"type\":\"resume\",\"state\":{\"delay\":7}}\n");
    UNTIL(result.outcome != NONE);
    ck_assert_int_eq(result.outcome, CHANNEL_DONE);
    ck_assert_str_eq(result.type, "resume");
    ck_assert_str_eq(result.body, "{\"delay\":7}"); /* not what answered an older question */
    ck_assert_int_eq(called.outcome, NONE);
}
END_TEST

START_TEST(a_child_that_does_not_answer_is_not_waited_for)
{
    static struct result result, next;
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal;
    stepped_clock_begin();
    request.timeout_ms = 500;
    ck_assert_ptr_nonnull(channel_call(channels, &request, &refusal));
    UNTIL(strstr(received->str, "\"body\":1}\n") != NULL); /* it is not told what comes too late */
    UNTIL(result.outcome != NONE);
    ck_assert_int_eq(result.outcome, CHANNEL_TIMEOUT);
    call("2", &next);
    UNTIL(strstr(received->str, "\"body\":2}\n") != NULL);
    reply(id_received(0), "\"late\"");
    reply(id_received(1), "\"in time\"");
    UNTIL(next.outcome != NONE);
    ck_assert_str_eq(next.body, "\"in time\"");
    ck_assert_uint_eq(result.calls, 1);
}
END_TEST

enum { SENDER_TIMES_OUT, SENDER_CANCELS, SENDER_IS_ONE_WAY, SENDER_KINDS };

START_TEST(a_child_is_in_use_until_its_reply_although_nobody_waits_for_that)
{
    static struct result result;
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal;
    stepped_clock_begin();
    request.timeout_ms = 500;
    request.needs_reply = true;
    struct channel_call *line = _i == SENDER_IS_ONE_WAY
                                    ? channel_send(channels, &request, &refusal)
                                    : channel_call(channels, &request, &refusal);
    UNTIL(strstr(received->str, "\"body\":1}\n") != NULL);
    if (_i == SENDER_CANCELS) channel_cancel(line);
    uint64_t late_ms = clock_boot_ms() + 2 * request.timeout_ms;
    UNTIL(clock_boot_ms() >= late_ms);
    int told[] = {CHANNEL_TIMEOUT, NONE, CHANNEL_DONE};
    ck_assert_int_eq(result.outcome, told[_i]);
    channel_expire_calls(channels, "web");
    ck_assert(channel_is_in_use(channels, "web") && channel_has_calls(channels, "web"));
    reply(id_received(0), "null");
    UNTIL(!channel_is_in_use(channels, "web"));
    ck_assert_uint_eq(result.calls, _i == SENDER_CANCELS ? 0 : 1);
}
END_TEST

START_TEST(a_child_that_never_replies_gets_a_bounded_number_of_calls)
{
    static struct result result;
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal;
    request.timeout_ms = 0;
    request.is_idempotent = true; /* so it is not withdrawn */
    for (unsigned i = 0; i < CHANNEL_CALLS_MAX - 1; i++)
        channel_cancel(channel_call(channels, &request, &refusal));
    ck_assert_ptr_nonnull(channel_call(channels, &request, &refusal));
    ck_assert_ptr_null(channel_call(channels, &request, &refusal));
    ck_assert_int_eq(refusal, CHANNEL_BUSY);
    UNTIL(received->len > 0);
    ck_assert_int_eq(result.outcome, NONE);
    channels_end(channels, "web", 5, 1);
    ck_assert_int_eq(result.outcome, CHANNEL_ENDED);
    ck_assert_uint_eq(channels_take_cut_off(channels, "web"), 1);
}
END_TEST

START_TEST(a_child_that_does_not_read_gets_no_more_than_the_bound)
{
    g_autofree char *body = g_strnfill(60000, '1');
    enum { MANY = 40 };
    static struct result result[MANY];
    unsigned taken = 0;
    enum channel_outcome refusal = CHANNEL_DONE;
    stepped_clock_begin();
    for (; taken < MANY; taken++) {
        struct channel_request request = order_of("message", "body", body, &result[taken]);
        request.timeout_ms = 500;
        if (channel_send(channels, &request, &refusal) == NULL) break;
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_lt(taken, MANY);
    ck_assert_int_eq(refusal, CHANNEL_BUSY);
    int quiet = child;
    child = -1; /* it does not read */
    for (unsigned i = 0; i < taken; i++)
        UNTIL(result[i].outcome != NONE);
    child = quiet;
    ck_assert_int_eq(result[0].outcome, CHANNEL_DONE);
    ck_assert_int_eq(result[taken - 1].outcome, CHANNEL_TIMEOUT);
    /* It reads again: whole lines only, and none of those that were dropped. */
    static struct result last;
    struct channel_request request = order_of("message", "body", "\"last\"", &last);
    ck_assert_ptr_nonnull(channel_send(channels, &request, &refusal));
    UNTIL(g_str_has_suffix(received->str, "\"last\"}\n"));
    g_auto(GStrv) lines = g_strsplit(received->str, "\n", -1);
    unsigned count = g_strv_length(lines) - 1;
    ck_assert_uint_lt(count, taken);
    for (unsigned i = 0; i < count; i++)
        ck_assert(g_str_has_prefix(lines[i], "{\"type\"") && g_str_has_suffix(lines[i], "}"));
}
END_TEST

START_TEST(a_refused_call_returns_the_reason)
{
    static struct result result;
    g_autofree char *large = g_strnfill(LIMIT_MESSAGE_BYTES + 1, '1');
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal = CHANNEL_DONE;
    request.epoch = 4;
    ck_assert_ptr_null(channel_call(channels, &request, &refusal));
    ck_assert_int_eq(refusal, CHANNEL_NONE);
    request.epoch = 0;
    ck_assert_ptr_nonnull(channel_call(channels, &request, &refusal));
    request.name = "db";
    ck_assert_ptr_null(channel_call(channels, &request, &refusal));
    ck_assert_int_eq(refusal, CHANNEL_NONE);
    request = order_of("message", "body", large, &result);
    ck_assert_ptr_null(channel_call(channels, &request, &refusal));
    ck_assert_int_eq(refusal, CHANNEL_TOO_LARGE);
}
END_TEST

START_TEST(a_reply_sent_just_before_exit_is_delivered)
{
    static struct result responded, lost;
    call("1", &responded);
    call("2", &lost);
    UNTIL(strstr(received->str, "\"body\":2}\n") != NULL);
    reply(id_received(0), "\"bye\"");
    close(child);
    child = -1;
    channels_end(channels, "web", 5, 1);
    ck_assert_int_eq(responded.outcome, CHANNEL_DONE);
    ck_assert_str_eq(responded.body, "\"bye\"");
    ck_assert_int_eq(lost.outcome, CHANNEL_ENDED);
}
END_TEST

START_TEST(calls_fail_after_the_child_closes_its_channel)
{
    static struct result result;
    call("1", &result);
    close(child);
    child = -1;
    UNTIL(result.outcome != NONE);
    ck_assert_int_eq(result.outcome, CHANNEL_CLOSED); /* it was never written */
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal;
    ck_assert_ptr_null(channel_send(channels, &request, &refusal));
    ck_assert_int_eq(refusal, CHANNEL_NONE);
}
END_TEST

START_TEST(the_channel_of_a_new_process_replaces_the_old_one)
{
    static struct result result, next;
    call("1", &result);
    int former = child;
    child = attach("web", 6, false);
    ck_assert_int_eq(result.outcome, CHANNEL_CLOSED); /* it was never written */
    close(former);
    channels_end(channels, "web", 5, 1); /* late news */
    struct channel_request request = order_of("message", "body", "2", &next);
    enum channel_outcome refusal;
    request.epoch = 6;
    ck_assert_ptr_nonnull(channel_send(channels, &request, &refusal));
    UNTIL(next.outcome == CHANNEL_DONE);
}
END_TEST

START_TEST(a_line_that_was_cut_off_by_the_death_of_an_agent_ends)
{
    static struct result result;
    close(child);
    child = attach("db", 9, true);
    struct channel_request request = order_of("message", "body", "1", &result);
    enum channel_outcome refusal;
    request.name = "db";
    request.epoch = 9;
    ck_assert_ptr_nonnull(channel_send(channels, &request, &refusal));
    UNTIL(result.outcome == CHANNEL_DONE);
    UNTIL(received->len > 1);
    ck_assert_str_eq(received->str, "\n{\"type\":\"message\",\"body\":1}\n");
}
END_TEST

START_TEST(a_cancelled_call_is_not_sent)
{
    static struct result cancelled, result;
    channel_cancel(call("1", &cancelled));
    call("2", &result);
    UNTIL(strstr(received->str, "\"body\":2}\n") != NULL);
    ck_assert_ptr_null(strstr(received->str, "\"body\":1"));
    ck_assert_uint_eq(cancelled.calls, 0);
}
END_TEST

/* The loop must get its turns, and the line that counts must come. */
START_TEST(a_child_that_floods_is_listened_to_at_a_bounded_rate)
{
    static struct result result;
    g_autofree char *line = g_strnfill(50000, 'x');
    line[49999] = '\n';
    call("1", &result);
    UNTIL(received->len > 0);
    size_t written = 0, at = 0;
    uint64_t begin_ms = clock_boot_ms();
    while (written < 4 * CHANNEL_READ_BYTES) {
        ssize_t size = write(child, line + at, 50000 - at);
        if (size > 0) {
            written += (size_t)size;
            at = (at + (size_t)size) % 50000;
        }
        uv_run(&loop, UV_RUN_NOWAIT);
        ck_assert_uint_lt(clock_boot_ms() - begin_ms, TEST_TIMEOUT_MS);
    }
    ck_assert_uint_ge(clock_boot_ms() - begin_ms, 2 * CHANNEL_READ_MS);
    while (at != 0) {
        ssize_t size = write(child, line + at, 50000 - at);
        if (size > 0) at = (at + (size_t)size) % 50000;
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    g_autofree char *response = g_strdup_printf(
        "{\"type\":\"reply\",\"id\":%" G_GUINT64_FORMAT ",\"body\":1}\n", id_received(0));
    while (write(child, response, strlen(response)) < 0)
        uv_run(&loop, UV_RUN_NOWAIT);
    UNTIL(result.outcome == CHANNEL_DONE);
}
END_TEST

Suite *suite_channel(void)
{
    Suite *suite = suite_create("channel");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_message_is_done_once_it_was_given_to_the_socket);
    tcase_add_test(tests, each_call_gets_the_reply_with_its_id);
    tcase_add_test(tests, a_question_takes_the_next_answer_of_its_types);
    tcase_add_test(tests, a_child_that_does_not_answer_is_not_waited_for);
    tcase_add_loop_test(tests, a_child_is_in_use_until_its_reply_although_nobody_waits_for_that, 0,
                        SENDER_KINDS);
    tcase_add_test(tests, a_child_that_never_replies_gets_a_bounded_number_of_calls);
    tcase_add_test(tests, a_child_that_does_not_read_gets_no_more_than_the_bound);
    tcase_add_test(tests, a_refused_call_returns_the_reason);
    tcase_add_test(tests, a_reply_sent_just_before_exit_is_delivered);
    tcase_add_test(tests, calls_fail_after_the_child_closes_its_channel);
    tcase_add_test(tests, the_channel_of_a_new_process_replaces_the_old_one);
    tcase_add_test(tests, a_line_that_was_cut_off_by_the_death_of_an_agent_ends);
    tcase_add_test(tests, a_cancelled_call_is_not_sent);
    tcase_add_test(tests, a_child_that_floods_is_listened_to_at_a_bounded_rate);
    suite_add_tcase(suite, tests);
    return suite;
}
