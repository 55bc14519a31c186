/* waits.h — records the blocking calls in progress (disk, name service), so that the renewer can
 * report why the agent is stalled. Any thread; never blocks. */
#ifndef BROOD_BASE_THREADS_WAITS_H
#define BROOD_BASE_THREADS_WAITS_H

#include <stddef.h>
#include <stdint.h>

#define WAITS_TEXT_SIZE 128

/* `what` describes the activity, such as "looking up user 'web'", and is truncated if too long.
 * Returns a number for waits_end, or 0 if the table is full and the call is not recorded. */
unsigned waits_begin(const char *what, ...) __attribute__((format(printf, 1, 2)));
void waits_end(unsigned number);
/* Returns the duration of the oldest call in progress and copies its description. Returns 0 and ""
 * if there is none. */
uint64_t waits_longest(char text[static WAITS_TEXT_SIZE]);

/* Whether a thread of this process is in uninterruptible sleep, as on a stalled disk. SIGKILL would
 * then not end the process, and no new agent could replace it. Reads /proc. */
bool waits_any_uninterruptible(void);

#endif
