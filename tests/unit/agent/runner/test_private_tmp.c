/* Two runners of one name that create their private directories at the same time. */
#include "agent/helpers/runner/exec_context.h"
#include <check.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

static struct exec_context first;
static struct exec_context second;
static int locks_until_second;

int __real_flock(int fd, int operation);
int __wrap_flock(int fd, int operation);

/* Runs the second runner while the first has a directory that it has not locked yet. */
int __wrap_flock(int fd, int operation)
{
    if (operation == LOCK_EX) {
        locks_until_second -= 1;
        struct start_failure failure;
        if (locks_until_second == 0) ck_assert(private_tmp_make(&second, &failure));
    }
    return __real_flock(fd, operation);
}

START_TEST(a_start_survives_the_sweep_of_another_runner)
{
    g_autofree char *name = g_strdup_printf("race%d", (int)getpid());
    static Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    spec.name = name;
    first.spec = &spec;
    second.spec = &spec;
    locks_until_second = 1;

    struct start_failure failure;
    ck_assert(private_tmp_make(&first, &failure));
    ck_assert(g_file_test(first.tmps[0].source, G_FILE_TEST_IS_DIR));
    ck_assert(g_file_test(second.tmps[0].source, G_FILE_TEST_IS_DIR));
    private_tmp_remove(&first);
    private_tmp_remove(&second);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("private_tmp");
    TCase *tests = tcase_create("private_tmp");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_start_survives_the_sweep_of_another_runner);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
