/* cases.h — runs the parts of a test program beside each other: most of them wait most of the time.
 *
 * Each in a process of its own, all at once; what they print comes as they end. Both return main's
 * exit code: EXIT_SUCCESS when none failed. */
#ifndef BROOD_TESTS_LIB_CASES_H
#define BROOD_TESTS_LIB_CASES_H

#include <check.h>
#include <stddef.h>

int suites_run(Suite *(*const suites[])(void), size_t count);
/* The cases of one suite, which has this name. */
int cases_run(const char *suite, TCase *(*const cases[])(void), size_t count);

#endif
