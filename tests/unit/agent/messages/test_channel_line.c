#include "agent/messages/decide/channel_line.h"
#include "tests/unit/agent/suites.h"
#include <string.h>

static struct channel_line good(const char *text)
{
    struct fault fault = {.code = FAULT_NONE};
    g_autoptr(GArray) lines = channel_line_parse(text, strlen(text), &fault);
    ck_assert_msg(lines != NULL, "%s", fault.detail);
    return g_array_index(lines, struct channel_line, lines->len - 1);
}

static void expect_text(struct json_text value, const char *expected)
{
    ck_assert_uint_eq(value.size, strlen(expected));
    ck_assert(memcmp(value.text, expected, value.size) == 0);
}

START_TEST(a_reply_has_its_id_and_its_body_as_it_was_written)
{
    struct channel_line line =
        good("{ \"type\" : \"reply\", \"id\":7, \"body\": {\"n\":12345678901234567890} }");
    ck_assert_str_eq(line.type, "reply");
    ck_assert_uint_eq(line.id, 7);
    expect_text(line.body, "{\"n\":12345678901234567890}");
    ck_assert_uint_eq(line.state.size, 0);
}
END_TEST

START_TEST(an_answer_may_name_no_id)
{
    struct channel_line line = good("{\"type\":\"resume\",\"state\":[1, 2]}");
    ck_assert_str_eq(line.type, "resume");
    ck_assert_uint_eq(line.id, 0);
    expect_text(line.state, "[1, 2]");
    ck_assert_uint_eq(good("{\"type\":\"reply\",\"id\":\"7\"}").id, 0);
    ck_assert_uint_eq(good("{\"type\":\"reply\",\"id\":-1}").id, 0);
    ck_assert_uint_eq(good("{\"type\":\"reply\",\"id\":1e300}").id, 0);
}
END_TEST

START_TEST(malformed_channel_lines_are_rejected)
{
    static const char *const bad[] = {"x",
                                      "7",
                                      "[]",
                                      "[{\"type\":\"save\"},1]",
                                      "[{\"type\":\"save\"},]",
                                      "{\"type\":\"save\",}",
                                      "{\"type\":\"save\"}{}",
                                      "{}",
                                      "{\"type\":7}",
                                      "{\"id\":7}",
                                      "{\"type\":\"reply\"",
                                      "\"}",
                                      "{\"type\":\"\xff\"}",
                                      "{\"type\":\"a type that is much longer than any is\"}"};
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        struct fault fault = {.code = FAULT_NONE};
        ck_assert_msg(channel_line_parse(bad[i], strlen(bad[i]), &fault) == NULL, "%s", bad[i]);
        ck_assert_int_ne(fault.code, FAULT_NONE);
    }
}
END_TEST

START_TEST(a_body_has_at_most_64_kib)
{
    for (int over = 0; over < 2; over++) {
        g_autoptr(GString) text = g_string_new("{\"type\":\"reply\",\"id\":1,\"body\":\"");
        for (size_t i = 0; i < LIMIT_MESSAGE_BYTES - 2 + (size_t)over; i++)
            g_string_append_c(text, 'x');
        g_string_append(text, "\"}");
        ck_assert_int_eq(good(text->str).too_large, over > 0);
    }
}
END_TEST

START_TEST(a_line_is_one_object_and_a_newline)
{
    struct json_text body = {"[1]", 3};
    g_autoptr(GBytes) call = channel_line_make("message", 9, "body", body);
    g_autoptr(GBytes) bare = channel_line_make("begin_handoff", 0, NULL, (struct json_text){0});
    expect_text((struct json_text){g_bytes_get_data(call, NULL), g_bytes_get_size(call)},
                "{\"type\":\"message\",\"id\":9,\"body\":[1]}\n");
    expect_text((struct json_text){g_bytes_get_data(bare, NULL), g_bytes_get_size(bare)},
                "{\"type\":\"begin_handoff\"}\n");
}
END_TEST

START_TEST(no_line_reader_splits_a_value)
{
    const char *value = "[\"a\xe2\x80\xa8\xe2\x80\xa9\xc2\x85\xe2\x82\xac\",\r1]";
    g_autoptr(GBytes) line =
        channel_line_make("message", 0, "body", (struct json_text){value, strlen(value)});
    expect_text((struct json_text){g_bytes_get_data(line, NULL), g_bytes_get_size(line)},
                "{\"type\":\"message\",\"body\":[\"a\\u2028\\u2029\\u0085\xe2\x82\xac\", 1]}\n");
}
END_TEST

START_TEST(each_object_of_a_group_has_its_own_members)
{
    struct channel_line line =
        good("[{\"type\":\"save\",\"state\":1} , {\"type\":\"reply\",\"error\":\"no\"}]");
    expect_text(line.whole, "{\"type\":\"reply\",\"error\":\"no\"}");
    expect_text(line.error, "\"no\"");
    ck_assert_uint_eq(line.state.size, 0);
    ck_assert(good("{\"type\":\"save\",\"calls\":[1,[3]]}").is_invalid);
}
END_TEST

static bool note(const char *text, size_t size, void *data)
{
    g_string_append_len(data, text, (gssize)size);
    g_string_append_c(data, '|');
    return memcmp(text, "stop", MIN(size, 4)) != 0;
}

START_TEST(lines_are_reassembled_from_chunks_of_any_size)
{
    static const char text[] = "one\n\ntwo\nthree\nrest";
    for (size_t piece = 1; piece < sizeof text; piece++) {
        struct channel_reader reader;
        g_autoptr(GString) lines = g_string_new(NULL);
        channel_reader_open(&reader);
        for (size_t at = 0; at < sizeof text - 1; at += piece)
            channel_reader_feed(&reader, text + at, MIN(piece, sizeof text - 1 - at), note, lines);
        ck_assert_str_eq(lines->str, "one|two|three|");
        ck_assert_str_eq(reader.rest->str, "rest");
        channel_reader_close(&reader);
    }
}
END_TEST

START_TEST(a_line_without_an_end_takes_no_more_memory_than_the_longest)
{
    struct channel_reader reader;
    g_autoptr(GString) lines = g_string_new(NULL);
    g_autofree char *block = g_strnfill(1000, 'x');
    channel_reader_open(&reader);
    for (int i = 0; i < 1000; i++) {
        channel_reader_feed(&reader, block, 1000, note, lines);
        ck_assert_uint_le(reader.rest->len, CHANNEL_LINE_BYTES);
    }
    channel_reader_feed(&reader, "\ngood\nstop\nnever\n", 17, note, lines);
    ck_assert_str_eq(lines->str, "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx|good|stop|");
    channel_reader_close(&reader);
}
END_TEST

Suite *suite_channel_line(void)
{
    Suite *suite = suite_create("channel line");
    TCase *tests = tcase_create("all");
    tcase_add_test(tests, a_reply_has_its_id_and_its_body_as_it_was_written);
    tcase_add_test(tests, an_answer_may_name_no_id);
    tcase_add_test(tests, malformed_channel_lines_are_rejected);
    tcase_add_test(tests, a_body_has_at_most_64_kib);
    tcase_add_test(tests, a_line_is_one_object_and_a_newline);
    tcase_add_test(tests, lines_are_reassembled_from_chunks_of_any_size);
    tcase_add_test(tests, a_line_without_an_end_takes_no_more_memory_than_the_longest);
    tcase_add_test(tests, no_line_reader_splits_a_value);
    tcase_add_test(tests, each_object_of_a_group_has_its_own_members);
    suite_add_tcase(suite, tests);
    return suite;
}
