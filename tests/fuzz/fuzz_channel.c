/* fuzz_channel.c — what a hostile child says over its channel, as any bytes, to the agent's real
 * end of it: while a call and a question are under way. Each ends exactly once; what it is answered
 * with is whole JSON within its bound; nothing is left open. The servers accept every change that
 * the agent would send, because one invalid change would block all of its reports.
 *
 * In an input the byte 1 stands for the id of the call, 2 for that of the question. */
#include "agent/messages/channel.h"
#include "agent/messages/decide/state_writer.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "tests/fuzz/fuzz.h"
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define TURNS 4 /* of the loop, in which all that was written is read */

static uv_loop_t loop;
static struct channels *channels;
static uint64_t epoch;

struct told {
    unsigned times;
};

/* Most inputs are worth a line in the log: a million help nobody. */
static void ignore_line(const char *domain, GLogLevelFlags level, const char *text, void *data)
{
    (void)domain, (void)level, (void)text, (void)data;
}

static void check_value(struct json_text value)
{
    if (value.size == 0) return;
    g_assert(json_check(value.text, value.size, NULL) && value.size <= LIMIT_MESSAGE_BYTES);
    size_t size = 0;
    g_autofree char *compact = json_text_compact(value.text, value.size, &size);
    g_assert(json_check(compact, size, NULL) && strchr(compact, '\n') == NULL);
}

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct told *told = data;
    told->times += 1;
    g_assert((outcome == CHANNEL_DONE) == (line != NULL));
    g_assert(outcome != CHANNEL_TIMEOUT);
    if (line == NULL) return;
    check_value(line->body);
    check_value(line->error);
    check_value(line->state);
}

static void on_lines(const struct channel_origin *origin, const GArray *lines, void *writer)
{
    (void)origin;
    state_writer_take_lines(writer, lines, &(struct line_context){.date_ms = 1000});
    if (!state_writer_has_request(writer, 0)) return;
    message_autofree Brood__StateRequest *request = state_writer_begin_request(writer);
    g_assert(stored_state_check(request->change, NULL));
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations)
        g_assert(inbox_operation_check(operation, NULL));
    state_writer_fail_request(writer, true);
}

static void turn(void)
{
    for (int i = 0; i < TURNS; i++)
        uv_run(&loop, UV_RUN_NOWAIT);
}

/* The id in what the child has been asked last. */
static uint64_t hear_id(int child)
{
    char text[256] = "";
    turn();
    g_assert(recv(child, text, sizeof text - 1, MSG_DONTWAIT) > 0);
    return g_ascii_strtoull(strstr(text, "\"id\":") + 5, NULL, 10);
}

static void say(int child, const uint8_t *data, size_t size, const uint64_t ids[2])
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < size; i++)
        if (data[i] == 1 || data[i] == 2)
            g_string_append_printf(text, "%" G_GUINT64_FORMAT, ids[data[i] - 1]);
        else g_string_append_c(text, (char)data[i]);
    size_t piece = text->len % 97 + 1; /* of any size, for the lines to come in parts */
    for (size_t at = 0; at < text->len; at += piece) {
        size_t length = MIN(piece, text->len - at);
        g_assert(send(child, text->str + at, length, MSG_NOSIGNAL) >= 0);
        if (piece > 16) uv_run(&loop, UV_RUN_NOWAIT);
    }
    g_string_free(text, TRUE);
    turn();
}

static int any_descriptor(void)
{
    return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const answers[] = {"restart", "resume", "ignore", NULL};
    static int highest = -1;
    struct told called = {0}, asked = {0};
    enum channel_outcome refusal;
    int pair[2];
    uint64_t ids[2];
    if (channels == NULL) {
        g_log_set_handler(G_LOG_DOMAIN, G_LOG_LEVEL_MESSAGE | G_LOG_LEVEL_WARNING, ignore_line,
                          NULL);
        uv_loop_init(&loop);
        channels = channels_open(&loop);
    }
    epoch += 1;
    g_assert(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0);
    g_assert(fcntl(pair[0], F_SETFL, O_NONBLOCK) == 0);
    struct state_writer *writer = state_writer_new(true);
    Brood__StateResponse loaded = BROOD__STATE_RESPONSE__INIT;
    loaded.stored = &(Brood__StoredState)BROOD__STORED_STATE__INIT;
    state_writer_load(writer, &loaded);
    channels_set_observer(channels, &(struct channel_observer){.data = writer, .lines = on_lines});
    channels_attach(channels, "fuzz", epoch, 1, pair[0], false);
    struct channel_request request = {.name = "fuzz",
                                      .epoch = epoch,
                                      .type = "message",
                                      .timeout_ms = 600000,
                                      .is_idempotent = true,
                                      .done = on_done,
                                      .data = &called};
    g_assert(channel_call(channels, &request, &refusal) != NULL);
    ids[0] = hear_id(pair[1]);
    if (size % 2 == 0) state_writer_begin_call(writer, ids[0], "0123456789abcdef0123456789abcdef");
    else state_writer_begin_message(writer, ids[0], (struct message_id){1, 1});
    request.is_idempotent = false;
    request.is_handoff = true;
    request.type = "begin_handoff";
    request.data = &asked;
    g_assert(channel_request(channels, &request, answers, &refusal) != NULL);
    ids[1] = hear_id(pair[1]);
    say(pair[1], data, size, ids);
    close(pair[1]);
    channels_end(channels, "fuzz", epoch, 1);
    state_writer_free(writer);
    g_assert(called.times == 1 && asked.times == 1);
    turn();
    /* Everything that was opened is closed: the next descriptor is where it always was. */
    int next = any_descriptor();
    if (highest < 0) highest = next;
    g_assert(next <= highest);
    close(next);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "[{\"type\":\"save\",\"calls\":[\1, 5]},{\"type\":\"send\",\"to\":\"a\",\"body\":2}]\n",
        "[{\"type\":\"reply\",\"id\":\1,\"error\":{\"code\":\"exception\"},\"delete\":true}]\n",
        "{\"type\":\"send\",\"id\":4,\"to\":\"a\",\"key\":\"b\",\"body\":[],\"state\":0}\n",
        "{\"type\":\"reply\",\"id\":\1,\"body\":12,\"state\":{\"n\": [1]},\"alarm_at\":1.5e12}\n",
        "{\"type\":\"save\",\"id\":3,\"state\":\"\\n\",\"alarm_at\":null}\n",
        "{\"type\":\"reply\",\"id\":\1,\"body\":{\"a\":[1,2,{\"b\":\"c\"}]}}\n",
        "{\"type\":\"reply\",\"id\":\1,\"body\":[1, \"]\", {\"x\" : [ ] } , null]}\n",
        "\nrest of a line\"}\n{\"type\":\"resume\",\"id\":\2,\"state\":12345678901234567890}\n",
        "{\"type\":\"restart\"}\n{\"type\":\"reply\",\"id\":\2}\n{\"type\":\"reply\",\"id\":\1}\n",
        "{\"state\":\"\\u0041\\\\\",\"body\":\"\\\"\",\"id\":\2,\"type\":\"ignore\"}\n",
        "{\"type\":\"reply\",\"body\":{\"body\":1,\"id\":9},\"id\":\1}\n{\"type\":\"resume\"}\n",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}
