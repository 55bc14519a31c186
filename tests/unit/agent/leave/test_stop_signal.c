/* test_stop_signal.c — no signal that asks the agent to end is forgotten. */
#include "agent/leave/stop_signal.h"
#include "tests/unit/agent/suites.h"

#include <signal.h>

static void on_signal(bool of_warden, void *data)
{
    int *received = data;
    ck_assert(!of_warden);
    if (++*received == 1) raise(SIGTERM);
    else stop_signal_close();
}

START_TEST(a_signal_raised_during_the_callback_is_delivered)
{
    uv_loop_t loop;
    int received = 0;
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    stop_signal_open(&loop, on_signal, &received);
    raise(SIGTERM);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(received, 2);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

Suite *suite_stop_signal(void)
{
    Suite *suite = suite_create("stop_signal");
    TCase *tests = tcase_create("stop_signal");
    tcase_add_test(tests, a_signal_raised_during_the_callback_is_delivered);
    suite_add_tcase(suite, tests);
    return suite;
}
