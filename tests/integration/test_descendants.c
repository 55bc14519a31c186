/* The runner's view of a real process tree that changes while it is read. */
#include "agent/helpers/runner/descendants.h"
#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define ROUNDS 200

/* Starts a launcher that forks a daemon and exits. Returns as soon as the daemon exists. */
static pid_t launch(pid_t *daemon)
{
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    pid_t launcher = fork();
    ck_assert_int_ge(launcher, 0);
    if (launcher == 0) {
        pid_t pid = fork();
        if (pid == 0) pause();
        _exit(pid < 0 || write(ends[1], &pid, sizeof pid) != sizeof pid);
    }
    close(ends[1]);
    ck_assert_int_eq(read(ends[0], daemon, sizeof *daemon), sizeof *daemon);
    close(ends[0]);
    return launcher;
}

START_TEST(a_process_is_listed_once_while_its_parent_exits)
{
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    for (int round = 0; round < ROUNDS; round++) {
        pid_t daemon, launcher = launch(&daemon);
        do {
            g_autoptr(GArray) pids = descendants_of(getpid());
            ck_assert(descendants_have(pids, daemon));
            ck_assert_uint_eq(pids->len, 2);
        } while (waitpid(launcher, NULL, WNOHANG) == 0);
        kill(daemon, SIGKILL);
        ck_assert_int_eq(waitpid(daemon, NULL, 0), daemon);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("descendants");
    TCase *tests = tcase_create("races");
    tcase_set_timeout(tests, 120);
    tcase_add_test(tests, a_process_is_listed_once_while_its_parent_exits);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
