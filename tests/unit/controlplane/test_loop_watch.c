#include "controlplane/consensus/loop_watch.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

static unsigned warnings;
static char *last_warning;

static GLogWriterOutput record_warning(GLogLevelFlags level, const GLogField *fields, gsize count,
                                       gpointer data)
{
    (void)data;
    for (gsize i = 0; i < count && level == G_LOG_LEVEL_WARNING; i++) {
        if (strcmp(fields[i].key, "MESSAGE") != 0) continue;
        warnings++;
        g_free(last_warning);
        last_warning = g_strdup(fields[i].value);
    }
    return G_LOG_WRITER_HANDLED;
}

struct busy {
    struct loop_watch *watch;
    unsigned ms;
};

static void be_busy(uv_timer_t *timer)
{
    const struct busy *busy = timer->data;
    uint64_t end = uv_hrtime() + busy->ms * (uint64_t)1000000;
    loop_watch_begin(busy->watch, LOOP_SNAPSHOT);
    while (uv_hrtime() < end) {}
    loop_watch_begin(busy->watch, LOOP_OTHER);
}

static void do_nothing(uv_timer_t *timer)
{
    (void)timer;
}

/* One wait of `wait_ms`, then work of `work_ms`, then one more turn. Returns the microseconds
 * spent outside the wait, which include any stall of the process. */
static uint64_t run_turns(uint64_t wait_ms, unsigned work_ms, unsigned limit_ms,
                          uint64_t *longest_us)
{
    uv_loop_t loop;
    uv_timer_t timer;
    uint64_t began_ns = uv_hrtime();
    uv_loop_init(&loop);
    struct busy busy = {.watch = loop_watch_open(&loop, limit_ms), .ms = work_ms};
    uv_timer_init(&loop, &timer);
    timer.data = &busy;
    /* The first turn is not measured, so get it over with. */
    uv_timer_start(&timer, do_nothing, UINT32_MAX, 0);
    uv_run(&loop, UV_RUN_NOWAIT);
    uv_timer_start(&timer, be_busy, wait_ms, 0);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_timer_start(&timer, do_nothing, 0, 0); /* a loop without anything to do takes no turn */
    uv_run(&loop, UV_RUN_NOWAIT);
    *longest_us = loop_watch_longest_us(busy.watch);
    uint64_t awake_ns = uv_hrtime() - began_ns - uv_metrics_idle_time(&loop);
    loop_watch_close(busy.watch);
    uv_close((uv_handle_t *)&timer, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    loop_watch_free(busy.watch);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    return awake_ns / 1000;
}

START_TEST(a_slow_loop_iteration_is_logged_with_its_activities)
{
    uint64_t longest_us = 0;
    g_log_set_writer_func(record_warning, NULL, NULL);
    run_turns(0, 60, 20, &longest_us);
    ck_assert_uint_ge(warnings, 1);
    ck_assert_ptr_nonnull(strstr(last_warning, "the event loop was blocked for "));
    ck_assert_ptr_nonnull(strstr(last_warning, "taking a snapshot "));
    ck_assert_uint_ge(longest_us, 60000);
}
END_TEST

START_TEST(a_wait_for_events_is_no_long_turn)
{
    uint64_t longest_us = 0;
    g_log_set_writer_func(record_warning, NULL, NULL);
    uint64_t awake_us = run_turns(300, 0, 100, &longest_us);
    ck_assert_uint_le(longest_us, awake_us);
    ck_assert_uint_le(warnings, awake_us / 100000);
}
END_TEST

START_TEST(the_warning_sorts_activities_by_time_and_omits_short_ones)
{
    uint64_t spent_us[LOOP_WORKS] = {
        [LOOP_OTHER] = 30000, [LOOP_APPLYING] = 200000, [LOOP_PROPOSING] = 300};
    g_autofree char *sentence = loop_watch_sentence(230400, 199000, spent_us);
    ck_assert_str_eq(sentence, "the event loop was blocked for 230 ms (199 ms of CPU time): "
                               "applying entries 200 ms, log, network and timers 30 ms");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("loop_watch");
    TCase *tests = tcase_create("loop_watch");
    tcase_set_timeout(tests, 30);
    tcase_add_test(tests, a_slow_loop_iteration_is_logged_with_its_activities);
    tcase_add_test(tests, a_wait_for_events_is_no_long_turn);
    tcase_add_test(tests, the_warning_sorts_activities_by_time_and_omits_short_ones);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
