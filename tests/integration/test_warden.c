/* What an agent may ask of a warden, with real processes and real cgroups. */
#include "tests/integration/test_warden.h"
#include "lib/model/limits.h"
#include "tests/integration/warden_rig.h"
#include "tests/lib/cases.h"
#include "tests/lib/skip.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MANY 300

START_TEST(the_exit_code_of_a_child_is_reported)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "exit 7");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_gt(started.started.pid, 0);
    ck_assert_int_ge(started.output[1], 0);
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    ck_assert_int_eq(exited.exited.code, 7);
    ck_assert_int_eq(exited.exited.signal, 0);
    ck_assert(!exited.exited.stopped && !exited.exited.fenced);
    struct received empty = rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_int_eq(empty.exited.code, 7);
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}
END_TEST

START_TEST(death_by_a_signal_is_reported_without_an_exit_code)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "kill -9 $$");
    rig_expect(rig, WARDEN_STARTED, "web");
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    ck_assert_int_eq(exited.exited.code, -1);
    ck_assert_int_eq(exited.exited.signal, SIGKILL);
    rig_expect(rig, WARDEN_EMPTY, "web");
    rig_free(rig);
}
END_TEST

static void expect_not_started(const struct rig_child *child, enum warden_step step, int error)
{
    struct rig *rig = rig_open();
    rig_start(rig, child);
    struct received received = rig_expect(rig, WARDEN_NOT_STARTED, child->name);
    ck_assert_uint_eq(received.not_started.step, step);
    ck_assert_int_eq(received.not_started.error, error);
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    ck_assert(rig_is_silent(rig));
    rig_start_script(rig, child->name, "exit 0"); /* nothing of it is in the way */
    rig_expect(rig, WARDEN_STARTED, child->name);
    rig_free(rig);
}

START_TEST(a_failed_start_reports_its_step_and_errno)
{
    static const char *const absent[] = {"/no/such", NULL};
    static const char *const nowhere[] = {"no-such-command", NULL};
    static const char *const no_program[] = {"/etc/passwd", NULL};
    static const char *const directory[] = {"/etc", NULL};
    static const char *const good[] = {"true", NULL};
    expect_not_started(&(struct rig_child){.name = "a", .command = absent}, WARDEN_STEP_EXEC,
                       ENOENT);
    expect_not_started(&(struct rig_child){.name = "b", .command = nowhere}, WARDEN_STEP_EXEC,
                       ENOENT);
    expect_not_started(&(struct rig_child){.name = "c", .command = no_program}, WARDEN_STEP_EXEC,
                       EACCES);
    expect_not_started(&(struct rig_child){.name = "d", .command = directory}, WARDEN_STEP_EXEC,
                       EACCES);
    expect_not_started(&(struct rig_child){.name = "e", .command = good, .directory = "/no/such"},
                       WARDEN_STEP_DIRECTORY, ENOENT);
    expect_not_started(&(struct rig_child){.name = "f", .command = good, .nofile = UINT64_MAX - 1},
                       WARDEN_STEP_LIMITS, EPERM);
    if (geteuid() != 0) SKIP("the failure to change the user needs root");
    expect_not_started(
        &(struct rig_child){.name = "g", .command = good, .set_user = true, .uid = UINT32_MAX},
        WARDEN_STEP_USER, EINVAL);
}
END_TEST

START_TEST(a_child_has_a_clean_environment)
{
    struct rig *rig = rig_open();
    rig_start(rig, &(struct rig_child){
                       .name = "web",
                       .directory = "/usr",
                       .nofile = 77,
                       .command = (const char *[]){"sh", "-c",
                                                   "echo $(ls /proc/self/fd | wc -l) $(pwd) "
                                                   "$(umask) $(ulimit -n) $(readlink /proc/$$/fd/0)"
                                                   " $(grep -c . /proc/$$/environ) $MODE"
                                                   " $(awk '/^Sig(Blk|Ign|Cgt)/ { printf $2 }'"
                                                   " /proc/self/status)"
                                                   " $(awk '{ print $6 }' /proc/$$/stat) $$",
                                                   NULL},
                       .environment = (const char *[]){"MODE=prod", "PATH=/bin:/usr/bin", NULL},
                   });
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    char text[512], expected[512];
    rig_read(started.output[0], text, sizeof text);
    /* ls has 0, 1, 2 and the directory that it reads. */
    snprintf(expected, sizeof expected, "4 /usr 0022 77 /dev/null 2 prod %048d %d %d\n", 0,
             started.started.pid, started.started.pid);
    ck_assert_str_eq(text, expected);
    rig_free(rig);
}
END_TEST

START_TEST(privilege_drop_is_irreversible)
{
    if (geteuid() != 0) SKIP("needs root");
    struct rig *rig = rig_open();
    rig_start(rig,
              &(struct rig_child){
                  .name = "web",
                  .set_user = true,
                  .uid = 65534,
                  .command = (const char *[]){"sh", "-c", "id -u; id -g; id -G; sleep 1000", NULL},
              });
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(rig_read_number(started.output[0]), 65534);
    /* The change of user must not have undone the death signal. */
    kill(rig->warden, SIGKILL);
    rig_await_death(started.started.pid);
    ck_assert_int_eq(rig_await_exit(rig), -SIGKILL);
    close(rig->relay_line);
    close(rig->socket);
    rig_start_warden(rig);
    rig_await_ready(rig);
    rig_free(rig);
}
END_TEST

START_TEST(a_script_without_an_interpreter_is_for_the_shell)
{
    struct rig *rig = rig_open();
    char path[128];
    snprintf(path, sizeof path, "%s/script", rig->directory);
    FILE *script = fopen(path, "we");
    fputs("exit $1\n", script);
    fclose(script);
    chmod(path, 0755);
    rig_start(rig,
              &(struct rig_child){.name = "web", .command = (const char *[]){path, "9", NULL}});
    rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 9);
    rig_free(rig);
}
END_TEST

/* Two processes that ignore SIGTERM, one of them in a session of its own. */
#define STUBBORN                                                                                   \
    "trap '' TERM; (setsid sh -c 'echo $$; sleep 1000; sleep 1000' &); sleep 0.01;"                \
    " sleep 1000; sleep 1000"

START_TEST(a_stop_kills_a_daemon_that_ignores_sigterm)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", STUBBORN);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    ck_assert(rig_is_alive(daemon));
    uint64_t asked_ms = rig_now_ms();
    rig_stop(rig, "web", SIGTERM, 200);
    struct received exited = rig_expect(rig, WARDEN_EXITED, "web");
    ck_assert_uint_ge(rig_now_ms() - asked_ms, 200);
    ck_assert_int_eq(exited.exited.signal, SIGKILL);
    ck_assert(exited.exited.stopped);
    rig_expect(rig, WARDEN_EMPTY, "web");
    /* Without cgroups a session of its own is out of reach. */
    if (rig->hello.weak) kill(-daemon, SIGKILL);
    else ck_assert(!rig_is_alive(daemon));
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}
END_TEST

START_TEST(leftover_processes_are_killed_when_the_main_process_exits)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "trap 'exit 3' USR1; setsid sh -c 'echo $$; sleep 1000' & wait");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t daemon = (pid_t)rig_read_number(started.output[0]);
    kill(started.started.pid, SIGUSR1);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code, 3);
    rig_expect(rig, WARDEN_EMPTY, "web");
    /* Without cgroups a session of its own is out of reach. */
    if (rig->hello.weak) kill(-daemon, SIGKILL);
    else ck_assert(!rig_is_alive(daemon));
    rig_free(rig);
}
END_TEST

START_TEST(a_paused_child_gets_its_stop_signal)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "kill -STOP $$; sleep 1000");
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_stop(rig, "web", SIGTERM, -1);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.signal, SIGTERM);
    rig_free(rig);
}
END_TEST

START_TEST(a_stop_can_kill_at_once_and_a_signal_can_be_sent)
{
    struct rig *rig = rig_open();
    rig_start_script(rig, "web", "trap 'echo 5' HUP; echo 1; while :; do sleep 0.01; done");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_eq(rig_read_number(started.output[0]), 1);
    struct warden_signal message = {.header = {WARDEN_SIGNAL, sizeof message},
                                    .identity = {.name = "web", .epoch = 1, .incarnation = 1},
                                    .signal = SIGHUP};
    rig_send(rig, &message, sizeof message);
    ck_assert_int_eq(rig_read_number(started.output[0]), 5);
    rig_stop(rig, "web", 0, 0);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.signal, SIGKILL);
    rig_expect(rig, WARDEN_EMPTY, "web");
    rig_free(rig);
}
END_TEST

START_TEST(nested_cgroups_are_removed_with_their_child)
{
    struct rig *rig = rig_open();
    if (rig->hello.weak || geteuid() != 0) {
        rig_free(rig);
        SKIP("needs root and cgroups");
    }
    char script[1024];
    snprintf(script, sizeof script,
             "cd %s/web.1.1 && mkdir -p a/b/c a/d e && (echo 0 > a/b/c/cgroup.procs; "
             "setsid sleep 1000 & echo $!); sleep 1000",
             rig->hello.cgroup);
    rig_start_script(rig, "web", script);
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t inner = (pid_t)rig_read_number(started.output[0]);
    kill(started.started.pid, SIGKILL);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert(!rig_is_alive(inner));
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}
END_TEST

START_TEST(a_second_start_of_a_running_name_is_rejected)
{
    struct rig *rig = rig_open();
    static const char *const command[] = {"sleep", "1000", NULL};
    struct rig_child child = {.name = "web", .epoch = 1, .incarnation = 1, .command = command};
    rig_start(rig, &child);
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_start(rig, &child); /* the same: told nothing new */
    child.epoch = 2;
    rig_start(rig, &child);
    struct received refused = rig_expect(rig, WARDEN_NOT_STARTED, "web");
    ck_assert_uint_eq(refused.not_started.identity.epoch, 2);
    ck_assert_uint_eq(refused.not_started.step, WARDEN_STEP_TABLE);
    ck_assert_int_eq(refused.not_started.error, EEXIST);
    rig_stop(rig, "web", SIGTERM, -1);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    rig_start(rig, &child);
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_free(rig);
}
END_TEST

START_TEST(three_hundred_children_fit_into_little_memory)
{
    struct rig *rig = rig_open();
    long before_kib = rig_memory_kib(rig->warden, "VmRSS");
    pid_t pids[MANY];
    char name[32];
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(name, sizeof name, "web-%u", i);
        rig_start(rig, &(struct rig_child){.name = name,
                                           .command = (const char *[]){"sleep", "1000", NULL}});
    }
    for (unsigned i = 0; i < MANY; i++) {
        struct received started = rig_expect(rig, WARDEN_STARTED, NULL);
        pids[i] = started.started.pid;
        close(started.output[0]);
        close(started.output[1]);
    }
    long after_kib = rig_memory_kib(rig->warden, "VmRSS");
    if (!SANITIZED) ck_assert_int_le(after_kib - before_kib, 64 + MANY);
    for (unsigned i = 0; i < MANY; i++)
        kill(pids[i], SIGKILL);
    unsigned exited = 0, empty = 0;
    while (empty < MANY) {
        struct received received;
        ck_assert(rig_receive(rig, &received));
        if (received.header.kind == WARDEN_EXITED) exited++;
        if (received.header.kind == WARDEN_EMPTY) empty++;
        ck_assert_int_eq(received.exited.signal, SIGKILL);
        ck_assert_uint_le(empty, exited);
    }
    ck_assert_uint_eq(exited, MANY);
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}
END_TEST

START_TEST(without_cgroups_the_whole_session_of_a_child_is_killed)
{
    struct rig *rig = rig_new_weak();
    rig_await_ready(rig);
    ck_assert_uint_eq(rig->hello.weak, 1);
    ck_assert_str_eq(rig->hello.cgroup, "");
    rig_start_script(rig, "web",
                     "trap '' TERM; sh -c 'sleep 1000; sleep 1' & echo $!; sleep 1000;"
                     " sleep 1000");
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    pid_t second = (pid_t)rig_read_number(started.output[0]);
    rig_stop(rig, "web", SIGTERM, 100);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.signal, SIGKILL);
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert(!rig_is_alive(second));
    rig_start_script(rig, "db", "sleep 1000 & echo $!; exit 4");
    started = rig_expect(rig, WARDEN_STARTED, "db");
    second = (pid_t)rig_read_number(started.output[0]);
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "db").exited.code, 4);
    rig_expect(rig, WARDEN_EMPTY, "db");
    ck_assert(!rig_is_alive(second));
    rig_free(rig);
}
END_TEST

/* Sends `size` bytes of a message that is good but for what `spoil` did to it. */
static void send_spoilt(struct rig *rig, void (*spoil)(struct warden_start *start), size_t size)
{
    static alignas(8) char buffer[WARDEN_MESSAGE_SIZE_MAX];
    memset(buffer, 'x', sizeof buffer);
    size_t packed = rig_pack_start(
        &(struct rig_child){.name = "bad", .command = (const char *[]){"true", NULL}}, buffer);
    spoil((struct warden_start *)buffer);
    rig_send(rig, buffer, size == 0 ? packed : size);
}

static void no_change(struct warden_start *start)
{
    (void)start;
}
static void unknown_kind(struct warden_start *start)
{
    start->header.kind = 4711;
}
static void news_kind(struct warden_start *start)
{
    start->header.kind = WARDEN_EMPTY;
}
static void no_command(struct warden_start *start)
{
    start->argument_count = 0;
}
static void fewer_arguments(struct warden_start *start)
{
    start->variable_count = 0;
}
static void more_arguments(struct warden_start *start)
{
    start->argument_count = 3;
}
static void many_arguments(struct warden_start *start)
{
    start->argument_count = UINT32_MAX;
}
static void many_variables(struct warden_start *start)
{
    start->variable_count = 100000;
}
static void many_groups(struct warden_start *start)
{
    start->group_count = 65;
}
static void odd_umask(struct warden_start *start)
{
    start->umask = 01000;
}
static void odd_signal(struct warden_start *start)
{
    start->stop_signal = 0;
}
static void odd_time(struct warden_start *start)
{
    start->shutdown_ms = INT64_MIN;
}
static void no_name(struct warden_start *start)
{
    start->identity.name[0] = '\0';
}
static void path_name(struct warden_start *start)
{
    strcpy(start->identity.name, "../etc");
}
static void endless_name(struct warden_start *start)
{
    memset(start->identity.name, 'a', WARDEN_NAME_SIZE);
}
static void a_stop(struct warden_start *start)
{
    start->header.kind = WARDEN_STOP;
}
static void says_all(struct warden_start *start)
{
    start->header.size = WARDEN_MESSAGE_SIZE_MAX;
}

START_TEST(the_warden_ignores_malformed_requests)
{
    struct rig *rig = rig_open();
    static char large[WARDEN_MESSAGE_SIZE_MAX + 1000];
    for (size_t size = 1; size < sizeof(struct warden_start) + 4; size++)
        send_spoilt(rig, no_change, size);
    void (*const spoilers[])(struct warden_start *) = {
        unknown_kind,   news_kind,    no_command, fewer_arguments, more_arguments, many_arguments,
        many_variables, many_groups,  odd_umask,  odd_signal,      odd_time,       no_name,
        path_name,      endless_name, a_stop,     says_all};
    for (size_t i = 0; i < sizeof spoilers / sizeof spoilers[0]; i++)
        send_spoilt(rig, spoilers[i], 0);
    send_spoilt(rig, says_all, WARDEN_MESSAGE_SIZE_MAX); /* strings without an end */
    rig_send(rig, large, sizeof large);
    rig_stop(rig, "unknown", SIGTERM, 0);
    rig_stop(rig, "unknown", -1, 0);
    rig_stop(rig, "unknown", SIGTERM, -2);
    rig_lease(rig, rig_now_ms(), 0);
    rig_lease(rig, rig_now_ms(), UINT64_MAX);
    ck_assert(rig_is_silent(rig));
    rig_start_script(rig, "web", "exit 0");
    rig_expect(rig, WARDEN_STARTED, "web");
    rig_free(rig);
}
END_TEST

START_TEST(the_largest_command_fits)
{
    struct rig *rig = rig_open();
    static char filler[LIMIT_EXEC_BYTES];
    memset(filler, 'x', sizeof filler - 64);
    rig_start(rig, &(struct rig_child){
                       .name = "web",
                       .command = (const char *[]){"sh", "-c", "exit ${#1}", "sh", filler, NULL}});
    rig_expect(rig, WARDEN_STARTED, "web");
    ck_assert_int_eq(rig_expect(rig, WARDEN_EXITED, "web").exited.code,
                     (int)((sizeof filler - 64) % 256));
    rig_free(rig);
}
END_TEST

static TCase *test_warden_children(void)
{
    TCase *children = tcase_create("children");
    tcase_set_timeout(children, 60);
    tcase_add_test(children, the_exit_code_of_a_child_is_reported);
    tcase_add_test(children, death_by_a_signal_is_reported_without_an_exit_code);
    tcase_add_test(children, a_failed_start_reports_its_step_and_errno);
    tcase_add_test(children, a_child_has_a_clean_environment);
    tcase_add_test(children, privilege_drop_is_irreversible);
    tcase_add_test(children, a_script_without_an_interpreter_is_for_the_shell);
    tcase_add_test(children, a_stop_kills_a_daemon_that_ignores_sigterm);
    tcase_add_test(children, leftover_processes_are_killed_when_the_main_process_exits);
    tcase_add_test(children, a_paused_child_gets_its_stop_signal);
    tcase_add_test(children, a_stop_can_kill_at_once_and_a_signal_can_be_sent);
    tcase_add_test(children, nested_cgroups_are_removed_with_their_child);
    tcase_add_test(children, a_second_start_of_a_running_name_is_rejected);
    tcase_add_test(children, three_hundred_children_fit_into_little_memory);
    tcase_add_test(children, without_cgroups_the_whole_session_of_a_child_is_killed);
    tcase_add_test(children, the_warden_ignores_malformed_requests);
    tcase_add_test(children, the_largest_command_fits);
    return children;
}

int main(int argc, char **argv)
{
    rig_main(argc, argv);
    TCase *(*const cases[])(void) = {
        test_warden_fence,    test_warden_guardian, test_warden_halted, test_warden_watchdog,
        test_warden_lease,    test_warden_loss,     test_warden_limits, test_warden_notify,
        test_warden_children, test_warden_output,   test_warden_stop,   test_warden_freeze,
    };
    return cases_run("warden", cases, sizeof cases / sizeof cases[0]);
}
