/* Commands that check a child, as real processes. */
#include "tests/lib/skip.h"
#include "tests/unit/agent/checks/checks_rig.h"
#include "tests/unit/agent/suites.h"
#include <errno.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char *bad[] = {"/bin/sh", "-c", "exit 3"};
static char *killed[] = {"/bin/sh", "-c", "kill -9 $$"};
static char *hanging[] = {"/bin/sh", "-c", "sleep 600 & sleep 600"};
static char *missing[] = {"no-such-program"};
static char *talking[] = {"/bin/sh", "-c", "seq 200000; echo 'it is 300 s behind' >&2; exit 1"};

static const struct {
    char **command;
    size_t count;
    const char *reason;
} bad_commands[] = {
    {bad, 3, "command '/bin/sh' exited with code 3"},
    {killed, 3, "command '/bin/sh' was killed by signal SIGKILL"},
    {hanging, 3, "command '/bin/sh' timed out after 300 ms"},
    {missing, 1,
     "command 'no-such-program' exited with code 127: brood-runner: command 'no-such-program' "
     "not found in PATH"},
    {talking, 3, "command '/bin/sh' exited with code 1: it is 300 s behind"},
};

static void run_command(char **command, size_t count, int64_t timeout_ms)
{
    health.command = command;
    health.n_command = count;
    watch_health(BROOD__HEALTH__TYPE__COMMAND, timeout_ms);
}

START_TEST(a_failing_check_command_is_reported_with_the_reason)
{
    run_command(bad_commands[_i].command, bad_commands[_i].count,
                bad_commands[_i].command == hanging ? 300 : TEST_TIMEOUT_MS);
    run_until(&unhealthy_count, 1, "it has failed");
    expect_last(bad_commands[_i].reason);
}
END_TEST

START_TEST(a_successful_check_command_makes_the_child_ready)
{
    g_autofree char *path = g_build_filename(directory, "loaded", NULL);
    char *testing[] = {(char[]){"test"}, (char[]){"-e"}, path};
    readiness.command = testing;
    readiness.n_command = G_N_ELEMENTS(testing);
    await(BROOD__READY__TYPE__COMMAND);
    run_for(100);
    ck_assert_uint_eq(ready_count, 0);
    ck_assert(g_file_set_contents(path, "", -1, NULL));
    run_until(&ready_count, 1, "it is ready");
}
END_TEST

START_TEST(a_command_runs_as_the_childs_user)
{
    char *testing[] = {(char[]){"/bin/sh"}, (char[]){"-c"},
                       (char[]){"test $(id -u):$(id -g) = 4000123456:7"}};
    if (geteuid() != 0) SKIP("needs root");
    ck_assert_int_eq(chmod(directory, 0711), 0);
    spec.user = (char[]){"4000123456:7"};
    readiness.command = testing;
    readiness.n_command = G_N_ELEMENTS(testing);
    await(BROOD__READY__TYPE__COMMAND);
    run_until(&ready_count, 1, "it is ready");
}
END_TEST

START_TEST(a_check_command_fails_if_its_user_does_not_exist)
{
    spec.user = (char[]){"no-such-user"};
    run_command(bad, G_N_ELEMENTS(bad), TEST_TIMEOUT_MS);
    run_until(&unhealthy_count, 1, "it has failed");
    expect_last("user 'no-such-user' does not exist");
}
END_TEST

/* Its pid, once it is there. */
static pid_t read_pid(const char *path)
{
    g_autofree char *text = NULL;
    for (int round = 0; round < TEST_TIMEOUT_MS / 10; round++) {
        g_free(g_steal_pointer(&text));
        if (g_file_get_contents(path, &text, NULL, NULL) && strchr(text, '\n') != NULL)
            return (pid_t)atoi(text);
        run_for(10);
    }
    ck_abort_msg("no pid in time");
}

/* Also what it has begun in a session of its own; whether it ended by itself or was late. */
START_TEST(subprocesses_of_a_check_command_are_killed_with_it)
{
    g_autofree char *path = g_build_filename(directory, "helper", NULL);
    /* Only the first check starts a helper, so that the file keeps its pid. */
    g_autofree char *text = g_strdup_printf(
        "test -e %s || setsid sh -c 'echo $$ >%s.new; mv %s.new %s; exec sleep 600' & "
        "until test -e %s; do sleep 0.01; done; %s",
        path, path, path, path, path, _i == 0 ? "exit 4" : "sleep 600");
    char *leaving[] = {(char[]){"/bin/sh"}, (char[]){"-c"}, text};
    run_command(leaving, G_N_ELEMENTS(leaving), 3000);
    health.failures = 1000;
    child_checks_update(checks, "web");
    pid_t helper = read_pid(path);
    for (int round = 0; round < TEST_TIMEOUT_MS / 10 && kill(helper, 0) == 0; round++)
        run_for(10);
    ck_assert(kill(helper, 0) != 0 && errno == ESRCH);
}
END_TEST

START_TEST(a_script_without_an_interpreter_is_run_by_the_shell)
{
    g_autofree char *path = g_build_filename(directory, "script", NULL);
    char *command[] = {path, (char[]){"5"}};
    ck_assert(g_file_set_contents(path, "exit $1\n", -1, NULL));
    ck_assert_int_eq(chmod(path, 0755), 0);
    run_command(command, G_N_ELEMENTS(command), TEST_TIMEOUT_MS);
    run_until(&unhealthy_count, 1, "it has failed");
    expect_last("exited with code 5");
}
END_TEST

START_TEST(a_check_command_gets_the_environment_of_the_child)
{
    char *path = g_build_filename(directory, "seen", NULL);
    char *seeing[] = {"sh", "-c", "test \"$BROOD_NAME\" = web && echo x >>\"$1\"", "sh", path};
    run_command(seeing, G_N_ELEMENTS(seeing), TEST_TIMEOUT_MS);
    g_autofree char *text = NULL;
    for (int round = 0; round < TEST_TIMEOUT_MS / 50; round++) {
        g_free(g_steal_pointer(&text));
        if (g_file_get_contents(path, &text, NULL, NULL) && strlen(text) >= 6) break;
        run_for(50);
    }
    ck_assert_msg(text != NULL && strlen(text) >= 6, "it did not run three times");
    ck_assert_uint_eq(unhealthy_count, 0);
    g_free(path);
}
END_TEST

Suite *suite_check_command(void)
{
    Suite *suite = suite_create("check command");
    TCase *tests = tcase_create("check command");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, checks_rig_set_up, checks_rig_tear_down);
    tcase_add_loop_test(tests, a_failing_check_command_is_reported_with_the_reason, 0,
                        (int)G_N_ELEMENTS(bad_commands));
    tcase_add_test(tests, a_successful_check_command_makes_the_child_ready);
    tcase_add_test(tests, a_command_runs_as_the_childs_user);
    tcase_add_test(tests, a_check_command_fails_if_its_user_does_not_exist);
    tcase_add_loop_test(tests, subprocesses_of_a_check_command_are_killed_with_it, 0, 2);
    tcase_add_test(tests, a_script_without_an_interpreter_is_run_by_the_shell);
    tcase_add_test(tests, a_check_command_gets_the_environment_of_the_child);
    suite_add_tcase(suite, tests);
    return suite;
}
