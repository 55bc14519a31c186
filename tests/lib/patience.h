/* patience.h — how long a test waits for what must happen.
 * It ends what hangs, and decides nothing else: far more than a busy machine needs. */
#ifndef BROOD_TESTS_LIB_PATIENCE_H
#define BROOD_TESTS_LIB_PATIENCE_H

#define PATIENCE_MS 100000

#endif
