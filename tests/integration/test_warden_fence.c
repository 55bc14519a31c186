/* The lease and what may not outlive it, whether an agent is there or not. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include "tests/lib/skip.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* Tests start their children under a lease that lasts an hour, and then shorten it. The warden's
 * margins are fractions of the lease's length T, so with T = HOUR_MS no stall can exceed them. */
#define KILL_MARGIN_MS (HOUR_MS / 20)
#define STOP_MARGIN_MS (KILL_MARGIN_MS + HOUR_MS / 10)
#define SOON_MS 300
/* Tests of the guardian have to wait out a margin, so their T is short. The exact deadlines are
 * tested in tests/unit/agent/warden and in the simulation. */
#define LEASE_MS 6000

static const char *const sleeper[] = {"sleep", "1000", NULL};
static const char *const stubborn[] = {"sh", "-c", "trap '' TERM; echo 1; sleep 1000; sleep 1000",
                                       NULL};

static pid_t start_fenced(struct rig *rig, const char *name, bool fence, const char *const *command)
{
    rig_start(rig, &(struct rig_child){.name = name,
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .ends_with_lease = fence,
                                       .shutdown_ms = -1,
                                       .command = command});
    struct received started = rig_expect(rig, WARDEN_STARTED, name);
    if (command == stubborn) ck_assert_int_eq(rig_read_number(started.output[0]), 1);
    return started.started.pid;
}

/* Sets a lease of length `lease_ms` that ends in `left_ms`, and returns its end. */
static uint64_t renew(struct rig *rig, uint64_t left_ms, uint64_t lease_ms)
{
    uint64_t end_ms = rig_now_ms() + left_ms;
    rig_renew(rig, end_ms, lease_ms, "");
    return end_ms;
}

static struct rig *open_leased(void)
{
    struct rig *rig = rig_open();
    renew(rig, HOUR_MS, HOUR_MS);
    return rig;
}

/* Halts the warden under a lease of LEASE_MS, and returns the guardian's deadline. */
static uint64_t halt_warden(struct rig *rig)
{
    uint64_t end_ms = renew(rig, LEASE_MS, LEASE_MS);
    kill(rig->warden, SIGSTOP);
    return end_ms - LEASE_MS / 20;
}

static void expect_guardian_to_kill(struct rig *rig, pid_t pid)
{
    uint64_t deadline_ms = halt_warden(rig);
    rig_await_death(pid);
    ck_assert_uint_ge(rig_now_ms(), deadline_ms);
    ck_assert_uint_lt(rig_now_ms(), deadline_ms + LEASE_MS);
    ck_assert(rig_is_alive(rig->warden)); /* its death would have killed the child too */
    kill(rig->warden, SIGCONT);
}

START_TEST(the_fence_holds_while_the_agent_is_halted)
{
    struct rig *rig = open_leased();
    pid_t tame = start_fenced(rig, "tame", true, sleeper);
    pid_t wild = start_fenced(rig, "wild", true, stubborn);
    pid_t held = start_fenced(rig, "held", false, sleeper);
    kill(rig->relay, SIGSTOP); /* and the test reads nothing until a child has died */

    uint64_t end_ms = renew(rig, STOP_MARGIN_MS + SOON_MS, HOUR_MS);
    rig_await_death(tame);
    struct received exited = rig_expect(rig, WARDEN_EXITED, "tame");
    ck_assert_uint_ge(exited.exited.ended_ms, end_ms - STOP_MARGIN_MS);
    ck_assert_int_eq(exited.exited.signal, SIGTERM);
    ck_assert_uint_eq(exited.exited.fenced, 1);
    rig_expect(rig, WARDEN_EMPTY, "tame");

    end_ms = renew(rig, KILL_MARGIN_MS + SOON_MS, HOUR_MS);
    rig_await_death(wild);
    rig_expect(rig, WARDEN_FENCED, NULL);
    exited = rig_expect(rig, WARDEN_EXITED, "wild");
    ck_assert_uint_ge(exited.exited.ended_ms, end_ms - KILL_MARGIN_MS);
    ck_assert_int_eq(exited.exited.signal, SIGKILL);
    ck_assert_uint_eq(exited.exited.fenced, 1);
    rig_expect(rig, WARDEN_EMPTY, "wild");
    ck_assert(rig_is_alive(held));
    kill(rig->relay, SIGCONT);
    rig_free(rig);
}
END_TEST

START_TEST(the_fence_holds_while_there_is_no_agent)
{
    struct rig *rig = rig_open();
    for (int i = 0; i < 5; i++) { /* until the next one comes after 2 s only */
        rig_lose_agent(rig);
        rig_await_ready(rig);
    }
    renew(rig, HOUR_MS, HOUR_MS);
    pid_t wild = start_fenced(rig, "wild", true, stubborn);
    uint64_t end_ms = renew(rig, KILL_MARGIN_MS + SOON_MS, HOUR_MS);
    rig_lose_agent(rig);
    rig_await_death(wild);
    rig_await_agent(rig);
    ck_assert_uint_eq(rig->hello.lease.end_ms, end_ms);
    struct received child = rig_expect(rig, WARDEN_CHILD, "wild");
    ck_assert_uint_eq(child.child.ended, 1);
    rig_expect(rig, WARDEN_READY, NULL);
    struct received exited = rig_expect(rig, WARDEN_EXITED, "wild");
    ck_assert_uint_eq(exited.exited.fenced, 1);
    rig_expect(rig, WARDEN_EMPTY, "wild");
    rig_free(rig);
}
END_TEST

/* As when it waits for a disk, or somebody has sent SIGSTOP to all that is called brood: the
 * guardian's own deadline holds. */
START_TEST(the_fence_holds_while_the_warden_is_halted)
{
    struct rig *rig = open_leased();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    pid_t wild = start_fenced(rig, "wild", true, stubborn);
    pid_t held = start_fenced(rig, "held", false, sleeper);
    renew(rig, LEASE_MS - SOON_MS, LEASE_MS); /* the next renewal must postpone this deadline */
    expect_guardian_to_kill(rig, wild);
    ck_assert(rig_is_alive(held));
    /* Once more with another lease: the guardian is there still. */
    for (int i = 0; i < 3; i++) { /* EXITED, EMPTY and FENCED, in the order of signal and timer */
        struct received received;
        ck_assert(rig_receive(rig, &received));
    }
    renew(rig, HOUR_MS, HOUR_MS);
    expect_guardian_to_kill(rig, start_fenced(rig, "again", true, stubborn));
    ck_assert(rig_is_alive(held));
    rig_free(rig);
}
END_TEST

START_TEST(a_warden_that_stays_halted_is_killed_after_its_fence)
{
    struct rig *rig = open_leased();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    pid_t web = start_fenced(rig, "web", true, sleeper);
    uint64_t fenced_ms = halt_warden(rig);
    rig_await_death(web);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    ck_assert_uint_ge(rig_now_ms(), fenced_ms + 4000); /* not one that was halted for a moment */
    rig_lose_agent(rig);
    rig_start_warden(rig);
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

START_TEST(a_warden_that_stays_halted_is_killed_although_it_had_nothing_to_fence)
{
    struct rig *rig = open_leased();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    start_fenced(rig, "held", false, sleeper);
    halt_warden(rig);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    rig_lose_agent(rig);
    rig_start_warden(rig);
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

START_TEST(a_warden_that_runs_again_in_time_is_not_killed)
{
    struct rig *rig = open_leased();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    expect_guardian_to_kill(rig, start_fenced(rig, "web", true, stubborn));
    /* Without a lease, and without anything to do: it answers all the same. */
    for (int i = 0; i < 80; i++) {
        usleep(100000);
        ck_assert(rig_is_alive(rig->warden));
    }
    rig_free(rig);
}
END_TEST

START_TEST(a_queued_start_is_rejected_after_the_lease_expires)
{
    struct rig *rig = rig_open();
    uint64_t end_ms = renew(rig, 1000, 1000);
    kill(rig->warden, SIGSTOP);
    rig_start(
        rig, &(struct rig_child){
                 .name = "late", .ends_with_lease = _i != 0, .shutdown_ms = 0, .command = sleeper});
    while (rig_now_ms() < end_ms)
        usleep(10000);
    kill(rig->warden, SIGCONT);
    struct received received;
    do {
        ck_assert(rig_receive(rig, &received));
        ck_assert(received.header.kind != WARDEN_STARTED);
    } while (received.header.kind != WARDEN_NOT_STARTED);
    ck_assert_uint_eq(received.not_started.step, WARDEN_STEP_LEASE);
    rig_free(rig);
}
END_TEST

START_TEST(a_child_that_outlives_the_lease_is_restarted_after_it)
{
    struct rig *rig = rig_open();
    rig_lease(rig, rig_now_ms() + 1, LEASE_MS);
    rig_expect(rig, WARDEN_FENCED, NULL);
    rig_start(
        rig, &(struct rig_child){.name = "held", .epoch = 1, .incarnation = 2, .command = sleeper});
    rig_expect(rig, WARDEN_STARTED, "held");
    rig_free(rig);
}
END_TEST

/* ---- what cannot be killed, and the watchdog */

static char fifo[64];

static int open_fifo(void)
{
    snprintf(fifo, sizeof fifo, "/tmp/brood-test-watchdog-%d", getpid());
    ck_assert_int_eq(mkfifo(fifo, 0600), 0);
    int device = open(fifo, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    ck_assert_int_ge(device, 0);
    return device;
}

/* How many times it was fed since the last call; *stopped: the device was told to stop. */
static unsigned count_feeds(int device, bool *stopped)
{
    char bytes[64];
    unsigned count = 0;
    *stopped = false;
    for (ssize_t size; (size = read(device, bytes, sizeof bytes)) > 0;) {
        for (ssize_t i = 0; i < size; i++) {
            *stopped = bytes[i] == 'V';
            count += bytes[i] != 'V';
        }
    }
    return count;
}

static void await_feed(int device)
{
    bool stopped;
    uint64_t latest_ms = rig_now_ms() + TEST_TIMEOUT_MS;
    while (count_feeds(device, &stopped) == 0) {
        ck_assert_uint_lt(rig_now_ms(), latest_ms);
        usleep(10000);
    }
}

START_TEST(the_watchdog_is_fed_until_a_clean_leave)
{
    int device = open_fifo();
    struct rig *rig = rig_new_watched(fifo, false);
    rig_await_ready(rig);
    ck_assert_uint_eq(rig->watchdog_state.is_open, 1);
    ck_assert_uint_eq(rig->watchdog_state.timeout_s, 0); /* a FIFO is no watchdog */
    await_feed(device);
    await_feed(device);
    kill(rig->warden, SIGTERM);
    rig_lose_agent(rig);
    ck_assert_int_eq(rig_await_exit(rig), 0);
    bool stopped;
    count_feeds(device, &stopped);
    ck_assert(stopped);
    rig_free(rig);
    close(device);
    unlink(fifo);
}
END_TEST

/* The second time the child ends with the lease. */
START_TEST(a_leave_disarms_the_watchdog_once_nothing_needs_the_fence)
{
    int device = open_fifo();
    struct rig *rig = rig_new_watched(fifo, false);
    rig_await_ready(rig);
    rig_lease(rig, rig_now_ms() + HOUR_MS, LEASE_MS);
    start_fenced(rig, "web", _i == 1, sleeper);
    kill(rig->warden, SIGTERM);
    if (_i == 1) {
        for (int feeds = 0; feeds < 3; feeds++)
            await_feed(device);
        rig_stop(rig, "web", 0, 0);
        rig_expect(rig, WARDEN_EXITED, "web");
        rig_expect(rig, WARDEN_EMPTY, "web");
    }
    ck_assert_uint_eq(rig_expect(rig, WARDEN_WATCHDOG, NULL).watchdog.is_open, 0);
    bool stopped;
    count_feeds(device, &stopped);
    ck_assert(stopped);
    rig_free(rig);
    close(device);
    unlink(fifo);
}
END_TEST

/* Dead, but never reaped by its parent, which has left the session: without cgroups the kernel
 * counts it to the session for ever. */
static const char *const undead[] = {"python3", "-c",
                                     "import os, time\n"
                                     "main = os.getpid()\n"
                                     "if os.fork() == 0:\n"
                                     "    if os.fork() == 0:\n"
                                     "        time.sleep(1000)\n"
                                     "    os.setsid()\n"
                                     "    print(os.getpid(), flush=True)\n"
                                     "time.sleep(1000)\n",
                                     NULL};

START_TEST(an_unkillable_process_is_reported_and_starves_the_watchdog)
{
    int device = open_fifo();
    struct rig *rig = rig_new_watched(fifo, true);
    rig_await_ready(rig);
    await_feed(device);
    renew(rig, HOUR_MS, HOUR_MS);
    rig_start(rig, &(struct rig_child){.name = "undead",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .ends_with_lease = true,
                                       .shutdown_ms = 0,
                                       .command = undead});
    struct received started = rig_expect(rig, WARDEN_STARTED, "undead");
    pid_t keeper = (pid_t)rig_read_number(started.output[0]);
    renew(rig, KILL_MARGIN_MS, HOUR_MS);
    rig_expect(rig, WARDEN_FENCED, NULL);
    rig_expect(rig, WARDEN_EXITED, "undead");
    uint64_t end_ms = renew(rig, SOON_MS, LEASE_MS);
    rig_expect(rig, WARDEN_FENCED, NULL);
    rig_expect(rig, WARDEN_UNKILLABLE, "undead");
    ck_assert_uint_ge(rig_now_ms(), end_ms);
    ck_assert_uint_eq(rig_expect(rig, WARDEN_WATCHDOG, NULL).watchdog.starved, 1);
    bool stopped;
    count_feeds(device, &stopped);
    usleep(2500000); /* what must not happen can only be waited for */
    ck_assert_uint_eq(count_feeds(device, &stopped), 0);
    /* The next agent hears of it as well. */
    rig_lose_agent(rig);
    rig_await_agent(rig);
    ck_assert_uint_eq(rig->watchdog_state.starved, 1);
    rig_expect(rig, WARDEN_CHILD, "undead");
    rig_expect(rig, WARDEN_READY, NULL);
    rig_expect(rig, WARDEN_EXITED, "undead");
    rig_expect(rig, WARDEN_UNKILLABLE, "undead");
    kill(keeper, SIGKILL); /* now somebody reaps it */
    rig_expect(rig, WARDEN_EMPTY, "undead");
    await_feed(device);
    rig_free(rig);
    close(device);
    unlink(fifo);
}
END_TEST

/* To the warden, a traced process lives until its tracer has waited for it. */
START_TEST(a_leave_disarms_a_starved_watchdog_if_the_process_ends_after_all)
{
    int device = open_fifo();
    struct rig *rig = rig_new_watched(fifo, false);
    rig_await_ready(rig);
    rig_lease(rig, rig_now_ms() + HOUR_MS, LEASE_MS);
    rig_start(rig, &(struct rig_child){.name = "web",
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .ends_with_lease = true,
                                       .command = sleeper});
    pid_t pid = rig_expect(rig, WARDEN_STARTED, "web").started.pid;
    if (ptrace(PTRACE_SEIZE, pid, NULL, NULL) == 0) {
        rig_lease(rig, rig_now_ms() + SOON_MS, LEASE_MS);
        rig_expect(rig, WARDEN_FENCED, NULL);
        rig_expect(rig, WARDEN_UNKILLABLE, "web");
        ck_assert_uint_eq(rig_expect(rig, WARDEN_WATCHDOG, NULL).watchdog.starved, 1);
        struct warden_header shutdown = warden_header(WARDEN_SHUTDOWN, sizeof shutdown);
        rig_send(rig, &shutdown, sizeof shutdown);
        rig_lose_agent(rig);
        ck_assert_int_eq(waitpid(pid, NULL, __WALL), pid);
        ck_assert_int_eq(rig_await_exit(rig), 1); /* its agent was killed */
        bool stopped;
        count_feeds(device, &stopped);
        ck_assert(stopped);
    }
    rig_free(rig);
    close(device);
    unlink(fifo);
}
END_TEST

/* Makes the data directory the cgroup of a former warden. Plain files stand in for its leftover
 * `entry`, which cannot be killed. */
static void leave_unkillable(const struct rig *rig, const char *entry)
{
    char command[512];
    snprintf(command, sizeof command,
             "cd %s && sed -i '1c %s' warden.cgroup && mkdir %s && : >cgroup.kill &&"
             " echo populated 1 | tee %s/cgroup.events >cgroup.events",
             rig->directory, rig->directory, entry, entry);
    ck_assert_int_eq(system(command), 0);
}

START_TEST(only_a_fenced_leftover_of_a_former_warden_starves_the_watchdog)
{
    static const char *const entries[] = {"held.1.1", WARDEN_FENCED_PREFIX "web.1.1"};
    struct rig *rig = rig_open();
    if (rig->hello.weak) {
        rig_free(rig);
        SKIP("needs cgroups");
    }
    char path[128];
    struct stat killed = {.st_size = 0};
    kill(rig->warden, SIGKILL);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    rig_lose_agent(rig);
    leave_unkillable(rig, entries[_i]);
    int device = open_fifo();
    rig->watchdog = fifo;
    rig_start_warden(rig);
    snprintf(path, sizeof path, "%s/cgroup.kill", rig->directory);
    while (stat(path, &killed) == 0 && killed.st_size == 0)
        usleep(1000);
    kill(rig->warden, SIGTERM);
    ck_assert_int_eq(rig_await_exit(rig), 1);
    bool stopped, fed = count_feeds(device, &stopped) > 0;
    ck_assert(fed == (_i == 0) && stopped == (_i == 0));
    snprintf(path, sizeof path, "rm -r %s/%s", rig->directory, entries[_i]);
    ck_assert_int_eq(system(path), 0);
    snprintf(path, sizeof path, "%s/cgroup.events", rig->directory);
    ck_assert_int_eq(unlink(path), 0);
    rig_start_warden(rig); /* to remove the cgroups of the first */
    rig_await_ready(rig);
    rig_free(rig);
    close(device);
    unlink(fifo);
}
END_TEST

START_TEST(a_renewal_moves_the_fence)
{
    struct rig *rig = open_leased();
    pid_t wild = start_fenced(rig, "wild", true, stubborn);
    /* The child ignores the stop signal, so the warden has to go on to the kill by itself. */
    renew(rig, LEASE_MS - SOON_MS, LEASE_MS);
    uint64_t end_ms = renew(rig, LEASE_MS, LEASE_MS);
    rig_await_death(wild);
    ck_assert_uint_ge(rig_now_ms(), end_ms - LEASE_MS / 10);
    rig_free(rig);
}
END_TEST

static void expect_refused(struct rig *rig, const char *name)
{
    rig_start(rig,
              &(struct rig_child){
                  .name = name, .ends_with_lease = true, .shutdown_ms = -1, .command = sleeper});
    struct received refused = rig_expect(rig, WARDEN_NOT_STARTED, name);
    ck_assert_uint_eq(refused.not_started.step, WARDEN_STEP_LEASE);
}

START_TEST(a_start_is_rejected_if_too_little_of_the_lease_remains)
{
    struct rig *rig = rig_open();
    expect_refused(rig, "early"); /* no lease yet */
    start_fenced(rig, "held", false, sleeper);
    /* Not yet the time of the kill, but it would be stopped at once. */
    rig_lease(rig, rig_now_ms() + STOP_MARGIN_MS, HOUR_MS);
    expect_refused(rig, "margin");
    rig_lease(rig, rig_now_ms() + KILL_MARGIN_MS, HOUR_MS);
    rig_expect(rig, WARDEN_FENCED, NULL);
    expect_refused(rig, "late");
    rig_lease(rig, rig_now_ms() + 1, LEASE_MS); /* over before anything can be done */
    rig_expect(rig, WARDEN_FENCED, NULL);
    expect_refused(rig, "past");
    ck_assert_uint_eq(rig->hello.lease.end_ms, 0);
    rig_free(rig);
}
END_TEST

START_TEST(a_lease_that_no_cluster_can_grant_is_refused)
{
    struct rig *rig = rig_open();
    rig_renew(rig, UINT64_MAX / 2, LEASE_MS, "");
    expect_refused(rig, "web");
    rig_free(rig);
}
END_TEST

/* The second time the warden is halted, and its guardian has to wake up earlier. */
START_TEST(a_shorter_lease_brings_the_fence_forward)
{
    struct rig *rig = open_leased();
    bool halts = _i == 1 && !rig->hello.weak;
    pid_t wild = start_fenced(rig, "wild", true, stubborn);
    uint64_t end_ms = renew(rig, 1000, LEASE_MS);
    if (halts) kill(rig->warden, SIGSTOP);
    rig_await_death(wild);
    ck_assert_uint_ge(rig_now_ms(), end_ms - LEASE_MS / 10);
    kill(rig->warden, SIGCONT);
    rig_free(rig);
}
END_TEST

START_TEST(the_next_agent_receives_the_last_lease_with_its_note)
{
    struct rig *rig = rig_open();
    uint64_t end_ms = rig_now_ms() + HOUR_MS;
    rig_renew(rig, end_ms, LEASE_MS, "first");
    rig_renew(rig, end_ms, LEASE_MS, "second");
    rig_lose_agent(rig);
    rig_await_ready(rig);
    ck_assert_uint_eq(rig->hello.lease.end_ms, end_ms);
    ck_assert_uint_eq(rig->hello.lease.lease_ms, LEASE_MS);
    ck_assert_uint_eq(rig->hello.lease.note_size, strlen("second"));
    ck_assert_mem_eq(rig->hello.lease.note, "second", strlen("second"));
    rig_free(rig);
}
END_TEST

/* It was saved before the renewal, which may have shortened it. */
START_TEST(a_lease_on_the_main_socket_is_ignored_after_a_renewal)
{
    struct rig *rig = rig_open();
    rig_renew(rig, rig_now_ms(), LEASE_MS, "");
    rig_expect(rig, WARDEN_FENCED, NULL);
    rig_lease(rig, rig_now_ms() + HOUR_MS, LEASE_MS);
    expect_refused(rig, "web");
    rig_free(rig);
}
END_TEST

static TCase *open_case(const char *name)
{
    TCase *tests = tcase_create(name);
    tcase_set_timeout(tests, 60);
    return tests;
}

TCase *test_warden_fence(void)
{
    TCase *fence = open_case("fence");
    tcase_add_test(fence, the_fence_holds_while_the_agent_is_halted);
    tcase_add_test(fence, the_fence_holds_while_there_is_no_agent);
    tcase_add_test(fence, a_warden_that_stays_halted_is_killed_although_it_had_nothing_to_fence);
    return fence;
}

TCase *test_warden_guardian(void)
{
    TCase *guardian = open_case("guardian");
    tcase_add_test(guardian, the_fence_holds_while_the_warden_is_halted);
    tcase_add_test(guardian, a_warden_that_stays_halted_is_killed_after_its_fence);
    return guardian;
}

TCase *test_warden_halted(void)
{
    TCase *halted = open_case("halted");
    tcase_add_test(halted, a_warden_that_runs_again_in_time_is_not_killed);
    return halted;
}

TCase *test_warden_lease(void)
{
    TCase *lease = open_case("lease");
    tcase_add_loop_test(lease, a_queued_start_is_rejected_after_the_lease_expires, 0, 2);
    tcase_add_test(lease, a_child_that_outlives_the_lease_is_restarted_after_it);
    tcase_add_test(lease, a_renewal_moves_the_fence);
    tcase_add_test(lease, a_start_is_rejected_if_too_little_of_the_lease_remains);
    tcase_add_test(lease, a_lease_that_no_cluster_can_grant_is_refused);
    tcase_add_loop_test(lease, a_shorter_lease_brings_the_fence_forward, 0, 2);
    tcase_add_test(lease, the_next_agent_receives_the_last_lease_with_its_note);
    tcase_add_test(lease, a_lease_on_the_main_socket_is_ignored_after_a_renewal);
    return lease;
}

TCase *test_warden_watchdog(void)
{
    TCase *watchdog = open_case("watchdog");
    tcase_add_test(watchdog, the_watchdog_is_fed_until_a_clean_leave);
    tcase_add_loop_test(watchdog, a_leave_disarms_the_watchdog_once_nothing_needs_the_fence, 0, 2);
    tcase_add_test(watchdog, an_unkillable_process_is_reported_and_starves_the_watchdog);
    tcase_add_test(watchdog, a_leave_disarms_a_starved_watchdog_if_the_process_ends_after_all);
    tcase_add_loop_test(watchdog, only_a_fenced_leftover_of_a_former_warden_starves_the_watchdog, 0,
                        2);
    return watchdog;
}
