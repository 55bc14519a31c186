/* Freezes of real processes. Each test runs with cgroups (_i == 0) and without. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROUNDS 20
#define QUIET_US 10000 /* in which a process that was missed would write */

/* The main process, its child, and an orphan in another session each append to a file. They start a
 * program for each byte, so that a freeze meets forks and exits. */
static const char *const files[] = {"main", "child", "orphan"};
#define FILE_COUNT (sizeof files / sizeof files[0])
#define WRITERS                                                                                    \
    "export write='exec >>$0; while [ -e $0 ]; do /bin/echo; done';"                               \
    "sh -c \"$write\" child & (setsid sh -c \"$write\" orphan &); exec sh -c \"$write\" main"

static struct rig *open_rig(bool weak)
{
    struct rig *rig = weak ? rig_new_weak() : rig_new();
    rig_await_ready(rig);
    return rig;
}

static pid_t start(struct rig *rig, const char *script, bool ends_with_lease)
{
    rig_start(rig,
              &(struct rig_child){.name = "web",
                                  .directory = rig->directory,
                                  .epoch = 1,
                                  .incarnation = 1,
                                  .ends_with_lease = ends_with_lease,
                                  .command = (const char *[]){"/bin/sh", "-c", script, NULL},
                                  .environment = (const char *[]){"PATH=/usr/bin:/bin", NULL}});
    return rig_expect(rig, WARDEN_STARTED, "web").started.pid;
}

static uint32_t ask(struct rig *rig, enum warden_message_kind kind)
{
    struct warden_freeze request = {.header = warden_header(kind, sizeof request), .name = "web"};
    rig_send(rig, &request, sizeof request);
    return rig_expect(rig, kind == WARDEN_FREEZE ? WARDEN_FROZEN : WARDEN_THAWED, "web")
        .freeze.result;
}

static off_t size_of(const struct rig *rig, const char *file)
{
    char path[128];
    struct stat status;
    snprintf(path, sizeof path, "%s/%s", rig->directory, file);
    return stat(path, &status) == 0 ? status.st_size : 0;
}

static off_t total_size(const struct rig *rig)
{
    off_t total = 0;
    for (size_t i = 0; i < FILE_COUNT; i++)
        total += size_of(rig, files[i]);
    return total;
}

/* The test's timeout bounds the wait. */
static void await_writes(const struct rig *rig)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        off_t before = size_of(rig, files[i]);
        while (size_of(rig, files[i]) == before)
            usleep(1000);
    }
}

START_TEST(no_process_of_a_frozen_child_writes_and_all_continue_afterwards)
{
    struct rig *rig = open_rig(_i);
    start(rig, WRITERS, false);
    for (unsigned round = 0; round < ROUNDS; round++) {
        await_writes(rig);
        ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
        off_t frozen_size = total_size(rig);
        usleep(QUIET_US);
        ck_assert_int_eq(total_size(rig), frozen_size);
        ck_assert_uint_eq(ask(rig, WARDEN_THAW), WARDEN_FREEZE_OK);
    }
    rig_free(rig);
}
END_TEST

START_TEST(the_death_of_the_agent_thaws)
{
    struct rig *rig = open_rig(_i);
    start(rig, WRITERS, false);
    await_writes(rig);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    rig_lose_agent(rig);
    await_writes(rig);
    rig_await_ready(rig);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    rig_free(rig);
}
END_TEST

START_TEST(a_new_warden_kills_what_a_dead_one_left_frozen)
{
    struct rig *rig = open_rig(_i);
    start(rig, "setsid sleep 1000 & echo $! >pid; exec sleep 1000", false);
    while (size_of(rig, "pid") == 0)
        usleep(1000);
    char path[128];
    snprintf(path, sizeof path, "%s/pid", rig->directory);
    pid_t left = (pid_t)rig_read_number(open(path, O_RDONLY | O_CLOEXEC));
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    kill(rig->warden, SIGKILL);
    rig_await_exit(rig);
    rig_start_warden(rig);
    rig_await_ready(rig);
    rig_await_death(left);
    rig_free(rig);
}
END_TEST

START_TEST(a_stop_thaws_the_child_and_voids_the_freeze)
{
    struct rig *rig = open_rig(_i);
    start(rig, "trap 'exit 7' TERM; echo >main; while :; do sleep 0.05; done", false);
    while (size_of(rig, "main") == 0)
        usleep(1000);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    rig_stop(rig, "web", SIGTERM, -1);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 7);
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_uint_eq(ask(rig, WARDEN_THAW), WARDEN_FREEZE_INTERRUPTED);
    rig_free(rig);
}
END_TEST

START_TEST(the_fence_kills_a_frozen_child)
{
    struct rig *rig = open_rig(_i);
    rig_lease(rig, rig_now_ms() + HOUR_MS, HOUR_MS);
    pid_t pid = start(rig, "exec sleep 1000", true);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    rig_lease(rig, rig_now_ms(), HOUR_MS);
    rig_await_death(pid);
    rig_free(rig);
}
END_TEST

START_TEST(a_start_voids_the_freeze_of_a_child_that_had_no_process)
{
    struct rig *rig = open_rig(_i);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    ck_assert_uint_eq(ask(rig, WARDEN_THAW), WARDEN_FREEZE_OK);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    start(rig, "exec sleep 1000", false);
    ck_assert_uint_eq(ask(rig, WARDEN_THAW), WARDEN_FREEZE_INTERRUPTED);
    rig_free(rig);
}
END_TEST

START_TEST(a_signal_from_elsewhere_voids_a_freeze_only_without_cgroups)
{
    struct rig *rig = open_rig(_i);
    pid_t pid = start(rig, "exec sleep 1000", false);
    ck_assert_uint_eq(ask(rig, WARDEN_FREEZE), WARDEN_FREEZE_OK);
    kill(pid, SIGCONT);
    ck_assert_uint_eq(ask(rig, WARDEN_THAW),
                      rig->hello.weak ? WARDEN_FREEZE_INTERRUPTED : WARDEN_FREEZE_OK);
    rig_free(rig);
}
END_TEST

TCase *test_warden_freeze(void)
{
    TCase *freeze = tcase_create("freeze");
    tcase_set_timeout(freeze, 120);
    tcase_add_loop_test(freeze, no_process_of_a_frozen_child_writes_and_all_continue_afterwards, 0,
                        2);
    tcase_add_loop_test(freeze, the_death_of_the_agent_thaws, 0, 2);
    tcase_add_loop_test(freeze, a_new_warden_kills_what_a_dead_one_left_frozen, 0, 2);
    tcase_add_loop_test(freeze, a_stop_thaws_the_child_and_voids_the_freeze, 0, 2);
    tcase_add_loop_test(freeze, the_fence_kills_a_frozen_child, 0, 2);
    tcase_add_loop_test(freeze, a_start_voids_the_freeze_of_a_child_that_had_no_process, 0, 2);
    tcase_add_loop_test(freeze, a_signal_from_elsewhere_voids_a_freeze_only_without_cgroups, 0, 2);
    return freeze;
}
