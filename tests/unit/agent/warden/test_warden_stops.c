/* How the warden stops children, where there are no cgroups; what it asks of others is noted. */
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/members.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define LEASE_MS 3600000 /* so that no stall reaches a deadline */

static unsigned looks; /* at all processes of the machine */
static uint64_t tick_ms;

bool cgroup_is_weak(void)
{
    return true;
}

void members_signal(const struct process *process, int number)
{
    (void)process, (void)number;
    looks++;
}

unsigned members_name(const struct process *process, char *text, size_t size)
{
    (void)process, (void)text, (void)size;
    looks++;
    return 0;
}

void process_kill(struct process *process)
{
    if (!process->kill_sent) process->end->killed_ms = tick_ms;
    process->kill_sent = true;
}

void process_report_unkillable(struct process *process)
{
    process->unkillable = true;
}

void guardian_set_deadline(uint64_t deadline_ms, bool fence_suspended)
{
    (void)fence_suspended;
    (void)deadline_ms;
}

void freeze_interrupt(const struct process *process)
{
    (void)process;
}

void link_notify_fenced(void)
{
}

void log_line(enum log_level level, const char *format, ...)
{
    (void)level;
    (void)format;
}

void loop_wake_at(uint64_t time_ms)
{
    (void)time_ms;
}

/* Its main process has ended, and has left `pid`, which leads the group. */
static struct process *add_left(pid_t pid)
{
    struct process *process = table_insert(&(struct warden_identity){.name = "web"}, NULL);
    process->state = PROCESS_EXITED;
    process->pid = pid;
    process->ends_with_lease = true;
    process->shutdown_ms = -1;
    process->stop_signal = SIGTERM;
    return process;
}

static pid_t start_sleeper(void)
{
    signal(SIGTERM, SIG_DFL); /* libcheck handles it */
    pid_t pid = fork();
    if (pid == 0)
        for (;;)
            pause();
    setpgid(pid, pid);
    return pid;
}

static void lease_until(uint64_t end_ms)
{
    fence_set_lease(&(struct warden_lease){.end_ms = end_ms, .lease_ms = LEASE_MS});
}

START_TEST(fencing_signals_a_child_without_scanning_all_processes)
{
    pid_t pid = start_sleeper();
    struct process *process = add_left(pid);
    int status;
    lease_until(clock_boot_ms() + LEASE_MS / 10); /* time to stop, but not to kill */
    stop_on_tick(clock_boot_ms());
    ck_assert(process->fenced);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(WTERMSIG(status), SIGTERM);
    stop_rest(process);
    ck_assert_uint_eq(looks, 0);
}
END_TEST

START_TEST(a_stop_scans_for_descendants_if_the_lease_leaves_time)
{
    struct process *process = add_left(start_sleeper());
    lease_until(clock_boot_ms() + LEASE_MS);
    stop_rest(process);
    ck_assert_uint_gt(looks, 0);
    kill(process->pid, SIGKILL);
}
END_TEST

START_TEST(a_leave_sets_a_deadline_for_an_unlimited_stop)
{
    struct process *process = add_left(start_sleeper());
    struct warden_stop stop = {.identity = {.name = "web"}, .signal = SIGTERM, .kill_after_ms = -1};
    stop_child(&stop);
    ck_assert_uint_eq(process->end->kill_ms, NEVER_MS);
    stop_all();
    uint64_t kill_ms = process->end->kill_ms;
    ck_assert_uint_lt(kill_ms, clock_boot_ms() + 3600000);
    stop_all(); /* which is said again and again */
    ck_assert_uint_eq(process->end->kill_ms, kill_ms);
    kill(process->pid, SIGKILL);
}
END_TEST

static void tick(uint64_t now_ms)
{
    tick_ms = now_ms;
    stop_on_tick(now_ms);
}

/* Nothing ever ends it. */
static struct process *add_stuck(uint64_t lease_end_ms)
{
    struct process *process = add_left(0);
    process->shutdown_ms = 0; /* so it gets no real signal */
    lease_until(lease_end_ms);
    return process;
}

/* The second time a restart has killed it before, and it has been reported. */
START_TEST(a_killed_process_that_outlives_the_lease_is_unkillable)
{
    uint64_t end_ms = clock_boot_ms() + LEASE_MS;
    struct process *process = add_stuck(end_ms);
    if (_i == 1) {
        stop_child(&(struct warden_stop){.identity = {.name = "web"}});
        process_report_unkillable(process);
    }
    tick(end_ms - LEASE_MS / 20);
    tick(end_ms - 1);
    ck_assert(!fence_has_unkillable());
    tick(end_ms);
    ck_assert(fence_has_unkillable());
    lease_until(end_ms + LEASE_MS);
    tick(end_ms + 1);
    ck_assert(fence_has_unkillable());
    process->state = PROCESS_ENDED;
    ck_assert(!fence_has_unkillable());
}
END_TEST

/* The servers wait for its end, so it runs nowhere else. The second time its policy is `hold`. */
START_TEST(an_unkillable_process_that_needed_no_fence_does_not_count)
{
    uint64_t end_ms = clock_boot_ms() + LEASE_MS;
    struct process *process = add_stuck(end_ms);
    process->ends_with_lease = _i == 0;
    tick(end_ms - LEASE_MS / 20);
    process_kill(process);
    process_report_unkillable(process);
    if (_i == 0) lease_until(end_ms + LEASE_MS);
    tick(end_ms + 1);
    ck_assert(!fence_has_unkillable());
}
END_TEST

/* As after a suspend. */
START_TEST(a_kill_after_the_end_of_the_lease_is_given_time)
{
    uint64_t end_ms = clock_boot_ms() + LEASE_MS, resumed_ms = end_ms + 60000;
    struct process *process = add_stuck(end_ms);
    tick(resumed_ms);
    tick(resumed_ms + LEASE_MS / 20 - 1);
    ck_assert(process->kill_sent && !process->unkillable && !fence_has_unkillable());
    tick(resumed_ms + LEASE_MS / 20);
    ck_assert(fence_has_unkillable());
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("warden's stops");
    TCase *stops = tcase_create("stops");
    tcase_add_test(stops, fencing_signals_a_child_without_scanning_all_processes);
    tcase_add_test(stops, a_stop_scans_for_descendants_if_the_lease_leaves_time);
    tcase_add_test(stops, a_leave_sets_a_deadline_for_an_unlimited_stop);
    tcase_add_loop_test(stops, a_killed_process_that_outlives_the_lease_is_unkillable, 0, 2);
    tcase_add_loop_test(stops, an_unkillable_process_that_needed_no_fence_does_not_count, 0, 2);
    tcase_add_test(stops, a_kill_after_the_end_of_the_lease_is_given_time);
    suite_add_tcase(suite, stops);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
