/* How the processes of a child end: all are asked, and all have their time. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define PATIENT_MS 60000 /* a stop that takes so long has waited in vain */

static void start(struct rig *rig, const char *script, int64_t shutdown_ms)
{
    rig_start(rig,
              &(struct rig_child){.name = "web",
                                  .epoch = 1,
                                  .incarnation = 1,
                                  .shutdown_ms = shutdown_ms,
                                  .command = (const char *[]){"/bin/bash", "-c", script, NULL}});
}

static void expect_line(int output, const char *expected)
{
    char text[16];
    rig_read(output, text, strlen(expected) + 1);
    ck_assert_str_eq(text, expected);
}

/* A start script that does not exec, and a worker that needs a moment. */
#define WORKER                                                                                     \
    "bash -c 'trap \"sleep 0.2; echo saved; exit\" TERM; echo up; while :; do sleep 0.05; done'"

static void the_worker_of_a_script_has_time(struct rig *rig)
{
    start(rig, WORKER "; echo script", PATIENT_MS);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    expect_line(started.output[0], "up\n");
    rig_stop(rig, "web", SIGTERM, PATIENT_MS);
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    ck_assert_int_eq(exited.exited.signal, SIGTERM);
    ck_assert_uint_ge(exited.exited.leftover_count, 1);
    ck_assert_ptr_nonnull(strstr(exited.exited.leftover_names, "(pid "));
    expect_line(started.output[0], "saved\n");
    ck_assert_uint_eq(rig_expect(rig, WARDEN_EMPTY, "web").exited.late, 0);
    rig_free(rig);
}

START_TEST(a_stop_signals_the_workers_of_a_script_and_waits_for_them)
{
    the_worker_of_a_script_has_time(rig_open());
}
END_TEST

START_TEST(a_stop_signals_the_workers_of_a_script_without_cgroups)
{
    struct rig *rig = rig_new_weak();
    rig_await_ready(rig);
    the_worker_of_a_script_has_time(rig);
}
END_TEST

START_TEST(leftover_processes_get_a_grace_period_after_a_clean_exit)
{
    struct rig *rig = rig_open();
    start(rig, "trap 'exit 0' USR1; " WORKER " & wait", PATIENT_MS);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    expect_line(started.output[0], "up\n");
    kill(started.started.pid, SIGUSR1);
    ck_assert_uint_ge(rig_expect(rig, WARDEN_EXITED, "web").exited.leftover_count, 1);
    expect_line(started.output[0], "saved\n");
    ck_assert_int_eq(rig_expect(rig, WARDEN_EMPTY, "web").exited.sent_signal, SIGTERM);
    rig_free(rig);
}
END_TEST

START_TEST(subprocesses_get_no_signal_while_the_main_process_lives)
{
    struct rig *rig = rig_open();
    start(rig, "trap 'exit 0' TERM; (echo up; exec sleep 1000)", PATIENT_MS);
    expect_line(rig_expect(rig, WARDEN_STARTED, "web").output[0], "up\n");
    rig_stop(rig, "web", SIGTERM, 1000);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.signal, SIGKILL);
    ck_assert_uint_eq(rig_expect(rig, WARDEN_EMPTY, "web").exited.late, 1);
    rig_free(rig);
}
END_TEST

/* What it has begun in answer to the signal is not cut short, until its time is over. */
START_TEST(a_child_that_exceeds_its_stop_timeout_is_killed_and_reported)
{
    struct rig *rig = rig_open();
    start(rig, "trap 'sleep 1000; echo saved' TERM; echo up; while :; do sleep 0.05; done",
          PATIENT_MS);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    expect_line(started.output[0], "up\n");
    rig_stop(rig, "web", SIGTERM, 600);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.signal, SIGKILL);
    struct received empty = rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_uint_eq(empty.exited.late, 1);
    ck_assert_int_eq(empty.exited.sent_signal, SIGTERM);
    ck_assert_int_eq(empty.exited.limit_ms, 600);
    rig_free(rig);
}
END_TEST

START_TEST(a_stop_can_be_given_more_time_and_then_less)
{
    struct rig *rig = rig_open();
    start(rig, "trap 'echo asked' TERM; echo up; while :; do sleep 0.05; done", PATIENT_MS);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    expect_line(started.output[0], "up\n");
    kill(rig->warden, SIGSTOP); /* so that it reads both requests together */
    rig_stop(rig, "web", SIGTERM, 1500);
    struct warden_stop more = {.header = {.kind = WARDEN_STOP, .size = sizeof more},
                               .identity = {.name = "web", .epoch = 1, .incarnation = 1},
                               .extend = 1,
                               .kill_after_ms = PATIENT_MS};
    rig_send(rig, &more, sizeof more);
    kill(rig->warden, SIGCONT);
    expect_line(started.output[0], "asked\n");
    usleep(2000000); /* nothing happens */
    ck_assert(rig_is_alive(started.started.pid));
    rig_stop(rig, "web", SIGTERM, 100); /* the same signal is not sent twice */
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    char text[16];
    rig_read(started.output[0], text, sizeof text);
    ck_assert_str_eq(text, "");
    rig_free(rig);
}
END_TEST

TCase *test_warden_stop(void)
{
    TCase *stop = tcase_create("stop");
    tcase_set_timeout(stop, 120);
    tcase_add_test(stop, a_stop_signals_the_workers_of_a_script_and_waits_for_them);
    tcase_add_test(stop, a_stop_signals_the_workers_of_a_script_without_cgroups);
    tcase_add_test(stop, leftover_processes_get_a_grace_period_after_a_clean_exit);
    tcase_add_test(stop, subprocesses_get_no_signal_while_the_main_process_lives);
    tcase_add_test(stop, a_child_that_exceeds_its_stop_timeout_is_killed_and_reported);
    tcase_add_test(stop, a_stop_can_be_given_more_time_and_then_less);
    return stop;
}
