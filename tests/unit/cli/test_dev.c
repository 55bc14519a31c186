/* What `brood dev` starts, and how it deals with processes. */
#include "cli/dev_unit.h"
#include "lib/base/files/folder.h"
#include "tests/unit/cli/suites.h"
#include <errno.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static char *folder;

static void make_folder(void)
{
    folder = g_dir_make_tmp("brood-test-XXXXXX", NULL);
    ck_assert_ptr_nonnull(folder);
}

static void remove_folder(void)
{
    ck_assert(folder_remove(folder, NULL));
    ck_assert(!g_file_test(folder, G_FILE_TEST_EXISTS));
    g_free(folder);
}

static void expect_arguments(const struct dev_settings *settings, enum dev_kind kind,
                             unsigned number, const char *expected)
{
    g_auto(GStrv) arguments = dev_unit_arguments(settings, kind, number, "/bin/brood");
    g_autofree char *text = g_strjoinv(" ", arguments);
    ck_assert_str_eq(text, expected);
}

START_TEST(servers_and_agents_get_their_own_ports_and_files)
{
    struct dev_settings settings = {
        .servers = 2, .agents = 4, .http_port = 4700, .lease_ms = 3000, .directory = (char *)"/d"};
    expect_arguments(&settings, DEV_SERVER, 2,
                     "/bin/brood server --id 2 --data-dir /d/server-2 --http 127.0.0.1:4710 "
                     "--raft 127.0.0.1:4711 "
                     "--bootstrap-expect 2 --join 127.0.0.1:4700,127.0.0.1:4710 --lease-ms 3000 "
                     "--election-ms 200 --heartbeat-ms 20 --pid-file /d/server-2.pid");
    expect_arguments(
        &settings, DEV_AGENT, 4,
        "/bin/brood agent --name n4 --servers 127.0.0.1:4700,127.0.0.1:4710 --data-dir "
        "/d/agent-n4 --http 127.0.0.1:4732 --label zone=a --agent-pid-file "
        "/d/agent-n4.pid --warden-pid-file /d/warden-n4.pid");
    expect_arguments(
        &settings, DEV_PROXY, 1,
        "/bin/brood proxy --server 127.0.0.1:4700,127.0.0.1:4710 --listen 127.0.0.1:4703");
    settings.servers = 1;
    settings.election_ms = "900";
    expect_arguments(&settings, DEV_SERVER, 1,
                     "/bin/brood server --id 1 --data-dir /d/server-1 --http 127.0.0.1:4700 --raft "
                     "127.0.0.1:4701 --bootstrap-expect 1 "
                     "--lease-ms 3000 --election-ms 900 --heartbeat-ms 20 --pid-file "
                     "/d/server-1.pid");
}
END_TEST

START_TEST(no_two_processes_share_a_port)
{
    struct dev_settings settings = {.http_port = 4700};
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    for (unsigned i = 1; i <= DEV_UNITS_MAX; i++) {
        unsigned http = dev_http_port(&settings, DEV_SERVER, i);
        unsigned agent = dev_http_port(&settings, DEV_AGENT, i);
        ck_assert(g_hash_table_add(seen, GUINT_TO_POINTER(http)));
        ck_assert(g_hash_table_add(seen, GUINT_TO_POINTER(http + 1)));
        ck_assert(g_hash_table_add(seen, GUINT_TO_POINTER(agent)));
    }
}
END_TEST

static pid_t start_shell(const char *script, const char *log)
{
    char *arguments[] = {(char *)"/bin/sh", (char *)"-c", (char *)script, NULL};
    pid_t pid = dev_process_start(arguments, log, NULL);
    ck_assert_int_gt(pid, 0);
    return pid;
}

START_TEST(process_output_is_appended_to_its_log)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    g_autofree char *text = NULL;
    for (int i = 0; i < 2; i++) {
        int status = -1;
        pid_t pid = start_shell("echo out; echo err >&2; read x; exit 7", log);
        ck_assert_int_eq(waitpid(pid, &status, 0), pid);
        ck_assert(WIFEXITED(status) && WEXITSTATUS(status) == 7);
    }
    ck_assert(g_file_get_contents(log, &text, NULL, NULL));
    ck_assert_str_eq(text, "out\nerr\nout\nerr\n");
}
END_TEST

START_TEST(a_missing_program_is_reported_in_the_log)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    g_autofree char *text = NULL;
    char *arguments[] = {(char *)"/no/such", (char *)"server", NULL};
    int status = -1;
    pid_t pid = dev_process_start(arguments, log, NULL);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(WEXITSTATUS(status), 127);
    ck_assert(g_file_get_contents(log, &text, NULL, NULL));
    ck_assert_ptr_nonnull(strstr(text, "No such file"));
}
END_TEST

START_TEST(only_a_live_child_of_ours_is_adopted)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    g_autofree char *file = g_build_filename(folder, "pid", NULL);
    ck_assert_int_eq(dev_process_adopted(file), 0);
    pid_t pid = start_shell("read x < /dev/full; exec sleep 1000", log);
    g_autofree char *text = g_strdup_printf("%d\n", (int)pid);
    ck_assert(g_file_set_contents(file, text, -1, NULL));
    ck_assert_int_eq(dev_process_adopted(file), pid);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    siginfo_t info;
    ck_assert_int_eq(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
    ck_assert_int_eq(dev_process_adopted(file), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    ck_assert_int_eq(dev_process_adopted(file), 0);
    ck_assert(g_file_set_contents(file, "1\n", -1, NULL));
    ck_assert_int_eq(dev_process_adopted(file), 0);
    ck_assert(g_file_set_contents(file, "nonsense", -1, NULL));
    ck_assert_int_eq(dev_process_adopted(file), 0);
}
END_TEST

START_TEST(a_process_of_an_earlier_run_is_known_by_its_command_line)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    g_autofree char *file = g_build_filename(folder, "pid", NULL);
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    ck_assert_int_eq(dev_process_leftover(file, "x"), 0);
    pid_t pid = start_shell("echo ready; sleep 1000; :", log);
    g_autofree char *text = g_strdup_printf("%d\n", (int)pid);
    ck_assert(g_file_set_contents(file, text, -1, NULL));
    g_autofree char *written = NULL;
    for (gsize size = 0; size == 0; g_usleep(1000)) { /* until it has become the shell */
        g_clear_pointer(&written, g_free);
        ck_assert(g_file_get_contents(log, &written, &size, NULL));
    }
    ck_assert_int_eq(dev_process_leftover(file, "-c"), pid);
    ck_assert_int_eq(dev_process_leftover(file, "/some/other/data"), 0);
    ck_assert_int_eq(dev_process_leftover(file, "sleep"), 0); /* whole words alone */
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    ck_assert_int_eq(dev_process_leftover(file, "-c"), 0);
    ck_assert(dev_process_kill_rest());
}
END_TEST

START_TEST(a_guarded_process_is_terminated_when_its_keeper_dies)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    pid_t guarded = start_shell("exec sleep 1000", log);
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    pid_t keeper = fork();
    if (keeper == 0) {
        dev_process_guard(guarded);
        ck_assert_int_eq((int)write(ends[1], "x", 1), 1);
        pause();
        _exit(0);
    }
    char one;
    ck_assert_int_eq((int)read(ends[0], &one, 1), 1);
    ck_assert_int_eq(waitpid(guarded, NULL, WNOHANG), 0);
    ck_assert_int_eq(kill(keeper, SIGKILL), 0);
    int status = 0;
    ck_assert_int_eq(waitpid(guarded, &status, 0), guarded);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
    ck_assert(dev_process_kill_rest());
}
END_TEST

START_TEST(cleanup_kills_all_remaining_descendants)
{
    g_autofree char *log = g_build_filename(folder, "log", NULL);
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    start_shell("trap '' TERM; (setsid sleep 1000 &); (sleep 1000 &); sleep 1000", log);
    start_shell("exec sleep 1000", log);
    ck_assert(dev_process_kill_rest());
    ck_assert_int_eq(waitpid(-1, NULL, WNOHANG), -1);
    ck_assert_int_eq(errno, ECHILD);
}
END_TEST

Suite *dev_suite(void)
{
    Suite *suite = suite_create("dev");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, make_folder, remove_folder);
    tcase_set_timeout(all, 20);
    tcase_add_test(all, servers_and_agents_get_their_own_ports_and_files);
    tcase_add_test(all, no_two_processes_share_a_port);
    tcase_add_test(all, process_output_is_appended_to_its_log);
    tcase_add_test(all, a_missing_program_is_reported_in_the_log);
    tcase_add_test(all, only_a_live_child_of_ours_is_adopted);
    tcase_add_test(all, a_process_of_an_earlier_run_is_known_by_its_command_line);
    tcase_add_test(all, a_guarded_process_is_terminated_when_its_keeper_dies);
    tcase_add_test(all, cleanup_kills_all_remaining_descendants);
    suite_add_tcase(suite, all);
    return suite;
}
