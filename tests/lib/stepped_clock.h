/* stepped_clock.h — makes the timeouts of code under test independent of the machine's load.
 *
 * Linking stepped_clock.c replaces clock_gettime in the whole program, including libuv, GLib and
 * libcurl. While stepping is on, the monotonic and boot clocks advance only in stepped_clock_sleep.
 * A stall of the process then expires no timeout, and a test may assert how much time has passed.
 *
 * Call these functions from the test's thread. Any thread may read the clocks. */
#ifndef BROOD_TESTS_LIB_STEPPED_CLOCK_H
#define BROOD_TESTS_LIB_STEPPED_CLOCK_H

/* Turns stepping on. The test must then poll: a blocking wait for a timer would never return. */
void stepped_clock_begin(void);
/* Sleeps, and advances the clocks by the real time since the last step, but by at most 10 ms more
 * than `duration_ms`. */
void stepped_clock_sleep(unsigned duration_ms);
/* Turns stepping off, if it is on. The clocks jump forward to the real time. */
void stepped_clock_end(void);

#endif
