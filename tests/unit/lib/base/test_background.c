/* Periodic tasks and pools of jobs. */
#include "lib/base/threads/background.h"
#include "lib/base/threads/job_pool.h"
#include "tests/unit/lib/base/suites.h"

#include <signal.h>

#define HOUR_MS 3600000

/* A task or a job that announces each run, and then blocks until it is allowed to return. */
struct probe {
    GAsyncQueue *began, *allowed, *ended;
    GThread *done_in;
    bool abandoned;
};

static struct probe probe;

static void set_up(void)
{
    probe = (struct probe){
        .began = g_async_queue_new(), .allowed = g_async_queue_new(), .ended = g_async_queue_new()};
}

static void run(void *data)
{
    g_async_queue_push(probe.began, data);
    g_async_queue_pop(probe.allowed);
}

static void allow(void)
{
    g_async_queue_push(probe.allowed, &probe);
}

static void on_done(void *data, bool abandoned)
{
    probe.done_in = g_thread_self();
    probe.abandoned = abandoned;
    g_async_queue_push(probe.ended, data);
}

static void *read_mask(void *mask)
{
    pthread_sigmask(SIG_SETMASK, NULL, mask);
    return NULL;
}

START_TEST(a_background_thread_receives_only_the_signals_of_a_crash)
{
    sigset_t mask;
    g_thread_join(background_thread_start("test", read_mask, &mask, NULL));
    ck_assert(sigismember(&mask, SIGTERM) && sigismember(&mask, SIGPIPE));
    ck_assert(!sigismember(&mask, SIGSEGV) && !sigismember(&mask, SIGTRAP));
    read_mask(&mask);
    ck_assert(!sigismember(&mask, SIGTERM));
}
END_TEST

static void announce(void *data)
{
    g_async_queue_push(probe.began, data);
}

START_TEST(a_periodic_task_runs_again_and_again)
{
    struct periodic *periodic = periodic_start("test", 1, announce, &probe, NULL);
    for (int i = 0; i < 3; i++)
        g_async_queue_pop(probe.began);
    periodic_stop(periodic);
}
END_TEST

START_TEST(a_trigger_during_a_run_causes_another_and_a_stop_ends_the_pause)
{
    struct periodic *periodic = periodic_start("test", HOUR_MS, run, &probe, NULL);
    for (int i = 0; i < 2; i++) {
        periodic_trigger(periodic);
        if (i > 0) allow();
        g_async_queue_pop(probe.began);
    }
    allow();
    periodic_stop(periodic);
    ck_assert_int_eq(g_async_queue_length(probe.began), 0);
}
END_TEST

START_TEST(a_job_keeps_its_loop_alive_and_ends_on_it)
{
    uv_loop_t loop;
    uv_loop_init(&loop);
    struct job_pool *pool = job_pool_open(&loop, 2);
    ck_assert(!uv_loop_alive(&loop));
    job_pool_submit(pool, run, on_done, &probe);
    ck_assert(uv_loop_alive(&loop));
    allow();
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert(probe.done_in == g_thread_self() && !probe.abandoned);
    job_pool_close(pool);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

/* The pool is closed while the job hangs, or after it has run but before the loop has seen that. */
START_TEST(closing_abandons_a_job_and_does_not_wait_for_it)
{
    uv_loop_t loop;
    uv_loop_init(&loop);
    struct job_pool *pool = job_pool_open(&loop, 1);
    job_pool_submit(pool, run, on_done, &probe);
    if (_i == 1) {
        allow();
        ck_assert(job_pool_wait(pool, JOB_POOL_FOREVER));
    }
    job_pool_close(pool);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    allow();
    g_async_queue_pop(probe.ended);
    ck_assert(probe.abandoned);
}
END_TEST

START_TEST(the_wait_for_a_job_that_hangs_times_out)
{
    struct job_pool *pool = job_pool_open(NULL, JOB_POOL_DEDICATED);
    ck_assert(job_pool_wait(pool, 0));
    job_pool_submit(pool, run, NULL, &probe);
    ck_assert(!job_pool_wait(pool, 10));
    allow();
    ck_assert(job_pool_wait(pool, HOUR_MS));
    job_pool_close(pool);
}
END_TEST

TCase *background_tests(void)
{
    TCase *tests = tcase_create("background");
    tcase_add_checked_fixture(tests, set_up, NULL);
    tcase_add_test(tests, a_background_thread_receives_only_the_signals_of_a_crash);
    tcase_add_test(tests, a_periodic_task_runs_again_and_again);
    tcase_add_test(tests, a_trigger_during_a_run_causes_another_and_a_stop_ends_the_pause);
    tcase_add_test(tests, a_job_keeps_its_loop_alive_and_ends_on_it);
    tcase_add_loop_test(tests, closing_abandons_a_job_and_does_not_wait_for_it, 0, 2);
    tcase_add_test(tests, the_wait_for_a_job_that_hangs_times_out);
    return tests;
}
