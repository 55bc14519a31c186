/* skip.h — reports tests that cannot run on this machine.
 *
 * Check has no result for a skipped test, and counts it as passed. These macros write a line that
 * begins with "SKIPPED" to the program's log, and ./runtests prints those lines. */
#ifndef BROOD_TESTS_LIB_SKIP_H
#define BROOD_TESTS_LIB_SKIP_H

#include <stdio.h>

/* Reports that the calling function omits tests or checks, and why. */
#define REPORT_SKIP(reason) fprintf(stderr, "SKIPPED %s:%d: %s\n", __FILE__, __LINE__, reason)

/* Reports the reason, and returns from the test. */
#define SKIP(reason)                                                                               \
    do {                                                                                           \
        REPORT_SKIP(reason);                                                                       \
        return;                                                                                    \
    } while (0)

#endif
