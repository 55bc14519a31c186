/* timeout.h — how long a test waits for what must happen.
 * It only ends a test that hangs, so it is far longer than a busy machine needs. */
#ifndef BROOD_TESTS_LIB_TIMEOUT_H
#define BROOD_TESTS_LIB_TIMEOUT_H

#define TEST_TIMEOUT_MS 100000

#endif
