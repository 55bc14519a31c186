/* What counts as the use of a process through the proxy. */
#include "proxy/decide/activity.h"
#include "proxy/decide/comebacks.h"
#include "proxy/decide/stream_content.h"
#include "tests/unit/cli/suites.h"

#define PATIENCE_MS 30000

/* Also checks that the result does not depend on how the bytes are split. */
static size_t count_data(enum stream_format format, const char *bytes, size_t size)
{
    struct stream_content whole = {.format = format}, split = whole;
    size_t sum = 0;
    for (size_t i = 0; i < size; i++)
        sum += stream_content_scan(&split, bytes + i, 1);
    ck_assert_uint_eq(stream_content_scan(&whole, bytes, size), sum);
    return sum;
}
#define COUNT_DATA(format, text) count_data(format, text, sizeof text - 1)

START_TEST(heartbeats_are_not_data)
{
    ck_assert_uint_eq(COUNT_DATA(FORMAT_WEBSOCKET, "\x89\x00\x8a\x82maskxy\x89\x01z"), 0);
    ck_assert_uint_eq(COUNT_DATA(FORMAT_WEBSOCKET, "\x89\x00\x81\x02\x89\x00\x8a\x00"), 4);
    ck_assert_uint_eq(COUNT_DATA(FORMAT_WEBSOCKET, "\x82\x7e\x00\x01x\x89\x00"), 5);
    ck_assert_uint_eq(COUNT_DATA(FORMAT_EVENTS, "d\r\n: keepalive\n\n\r\n"), 0);
    ck_assert_uint_gt(COUNT_DATA(FORMAT_EVENTS, ":\n\ndata: 1\n\n"), 0);
    ck_assert_uint_eq(COUNT_DATA(FORMAT_OPAQUE, "\x89\x00"), 2);
}
END_TEST

START_TEST(a_websocket_is_closed_only_between_frames_and_only_once)
{
    struct stream_content content = {.format = FORMAT_WEBSOCKET};
    g_autoptr(GString) output = g_string_new(NULL);
    stream_content_scan(&content, "\x81\x02x", 3);
    stream_content_close(&content, output);
    ck_assert_uint_eq(output->len, 0);
    stream_content_scan(&content, "y", 1);
    stream_content_close(&content, output);
    stream_content_scan(&content, output->str, output->len);
    stream_content_close(&content, output);
    ck_assert_str_eq(output->str, "\x88\x02\x03\xe9");
}
END_TEST

START_TEST(a_stream_keeps_the_place_while_it_has_data_unless_that_is_a_trickle)
{
    bool is_trickle = _i == 0;
    struct activity activity = {};
    uint64_t now_ms = 1000;
    for (; now_ms <= 1000 + PATIENCE_MS; now_ms += 1000) {
        activity_record_data(&activity, is_trickle ? 1 : 1024, true, now_ms);
        bool has_run_out = is_trickle && now_ms == 1000 + PATIENCE_MS;
        ck_assert(activity_keeps_place(&activity, PATIENCE_MS, now_ms) != has_run_out);
    }
    now_ms += ACTIVITY_PAUSE_MS;
    ck_assert(!activity_keeps_place(&activity, PATIENCE_MS, now_ms));
    activity_record_data(&activity, 1, true, now_ms);
    ck_assert(activity_keeps_place(&activity, PATIENCE_MS, now_ms));
}
END_TEST

START_TEST(the_pause_before_a_comeback_doubles_until_somebody_uses_the_key)
{
    static const uint64_t pauses_ms[] = {3000, 6000, 12000, 24000, 48000, 60000, 60000};
    struct comebacks *comebacks = comebacks_new();
    for (unsigned i = 0; i < G_N_ELEMENTS(pauses_ms); i++) {
        comebacks_add(comebacks, "a", i);
        ck_assert_uint_eq(comebacks_wait_ms(comebacks, "a", INITIATOR_PROGRAM, i), pauses_ms[i]);
        ck_assert_uint_eq(comebacks_wait_ms(comebacks, "a", INITIATOR_PAGE, i), 60000);
        ck_assert_uint_eq(comebacks_wait_ms(comebacks, "a", INITIATOR_PERSON, i), 0);
    }
    ck_assert_uint_eq(comebacks_wait_ms(comebacks, "a", INITIATOR_PAGE, 70000), 0);
    comebacks_remove(comebacks, "a");
    comebacks_add(comebacks, "a", 70000);
    ck_assert_uint_eq(comebacks_wait_ms(comebacks, "a", INITIATOR_PROGRAM, 71000), 2000);
    comebacks_free(comebacks);
}
END_TEST

START_TEST(a_series_of_long_polls_keeps_the_place_no_longer_than_one_request)
{
    struct activity activity = {};
    activity_begin_request(&activity, 1000);
    activity_end_request(&activity, true, 26000);
    ck_assert(!activity_keeps_place(&activity, PATIENCE_MS, 26000));
    activity_begin_request(&activity, 26010);
    ck_assert(activity_keeps_place(&activity, PATIENCE_MS, 30999));
    ck_assert(!activity_keeps_place(&activity, PATIENCE_MS, 31000));
    ck_assert(!activity_request_keeps_place(5000, true, PATIENCE_MS));
    ck_assert(activity_request_keeps_place(5000, false, PATIENCE_MS));
    ck_assert(!activity_request_keeps_place(PATIENCE_MS, false, PATIENCE_MS));
    activity_end_request(&activity, false, 32000);
    ck_assert_uint_eq(activity.used_ms, 26010);
}
END_TEST

Suite *activity_suite(void)
{
    Suite *suite = suite_create("activity");
    TCase *tests = tcase_create("activity");
    tcase_add_test(tests, heartbeats_are_not_data);
    tcase_add_test(tests, a_websocket_is_closed_only_between_frames_and_only_once);
    tcase_add_loop_test(tests, a_stream_keeps_the_place_while_it_has_data_unless_that_is_a_trickle,
                        0, 2);
    tcase_add_test(tests, the_pause_before_a_comeback_doubles_until_somebody_uses_the_key);
    tcase_add_test(tests, a_series_of_long_polls_keeps_the_place_no_longer_than_one_request);
    suite_add_tcase(suite, tests);
    return suite;
}
