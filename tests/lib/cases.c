#include "tests/lib/cases.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

/* Suites, or the cases of one. */
struct parts {
    Suite *(*const *suites)(void);
    const char *name;
    TCase *(*const *cases)(void);
};

static Suite *make_part(const struct parts *parts, size_t i)
{
    if (parts->suites != NULL) return parts->suites[i]();
    Suite *suite = suite_create(parts->name);
    suite_add_tcase(suite, parts->cases[i]());
    return suite;
}

static int run_part(const struct parts *parts, size_t i)
{
    SRunner *runner = srunner_create(make_part(parts, i));
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int run_parts(const struct parts *parts, size_t count)
{
    size_t running = 0;
    int result = EXIT_SUCCESS, status;
    setvbuf(stdout, NULL, _IOLBF, 0); /* whole lines of each */
    for (; running < count; running++) {
        pid_t pid = fork();
        if (pid == 0) exit(run_part(parts, running));
        if (pid < 0) {
            perror("fork");
            result = EXIT_FAILURE;
            break;
        }
    }
    for (; running > 0; running--)
        if (wait(&status) < 0 || status != 0) result = EXIT_FAILURE;
    return result;
}

int suites_run(Suite *(*const suites[])(void), size_t count)
{
    return run_parts(&(struct parts){.suites = suites}, count);
}

int cases_run(const char *suite, TCase *(*const cases[])(void), size_t count)
{
    return run_parts(&(struct parts){.name = suite, .cases = cases}, count);
}
