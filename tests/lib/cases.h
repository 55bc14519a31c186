/* cases.h — runs the parts of a test program in parallel, because they mostly wait.
 *
 * Each part runs in its own process, and its output is printed when it exits. Both functions return
 * the exit code for main: EXIT_SUCCESS if no part failed. */
#ifndef BROOD_TESTS_LIB_CASES_H
#define BROOD_TESTS_LIB_CASES_H

#include <check.h>
#include <stddef.h>

int suites_run(Suite *(*const suites[])(void), size_t count);
/* The cases of one suite, which has this name. */
int cases_run(const char *suite, TCase *(*const cases[])(void), size_t count);

#endif
