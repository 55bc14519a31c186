#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "tests/unit/lib/base/suites.h"
#include <glib.h>

static void track_time(void *at_ms)
{
    *(uint64_t *)at_ms = clock_boot_ms();
}

/* Sets a deadline twice and runs the loop. Returns when it expired, or 0. */
static uint64_t expiry_ms(uint64_t first_ms, uint64_t second_ms)
{
    uv_loop_t loop;
    struct deadline deadline;
    uint64_t at_ms = 0;
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    deadline_open(&deadline, &loop, track_time, &at_ms);
    deadline_set(&deadline, first_ms);
    deadline_set(&deadline, second_ms);
    ck_assert_uint_eq(at_ms, 0); /* only the loop calls back */
    uv_run(&loop, UV_RUN_DEFAULT);
    deadline_close(&deadline);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    return at_ms;
}

START_TEST(the_last_time_set_counts_even_beyond_one_step)
{
    uint64_t due_ms = clock_boot_ms() + 1100;
    ck_assert_uint_ge(expiry_ms(1, due_ms), due_ms);
}
END_TEST

START_TEST(a_stopped_deadline_does_not_expire)
{
    ck_assert_uint_eq(expiry_ms(1, UINT64_MAX), 0);
}
END_TEST

START_TEST(a_timer_that_fires_late_grants_the_whole_limit_again)
{
    uv_loop_t loop;
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    ck_assert_uint_eq(deadline_grace_ms(&loop, uv_now(&loop) - 99, 5000), 1);
    ck_assert_uint_eq(deadline_grace_ms(&loop, uv_now(&loop) - 100, 5000), 5000);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

TCase *deadline_tests(void)
{
    TCase *tests = tcase_create("deadline");
    tcase_add_test(tests, the_last_time_set_counts_even_beyond_one_step);
    tcase_add_test(tests, a_stopped_deadline_does_not_expire);
    tcase_add_test(tests, a_timer_that_fires_late_grants_the_whole_limit_again);
    return tests;
}
