/* disk_thread.h — file I/O with a timeout. A job runs in a thread of its own while the caller
 * waits, but only for a second: a stalled disk must not stall the loop. One caller at a time. */
#ifndef BROOD_AGENT_DISK_THREAD_H
#define BROOD_AGENT_DISK_THREAD_H

#include <stdbool.h>

struct disk_thread;
struct disk_thread *disk_thread_new(void);
/* Frees it, unless it is busy: then false, and the job's data must stay until the process exits.
 * Takes NULL. */
bool disk_thread_close(struct disk_thread *thread);

/* Runs `job` in the thread, which must not be busy. False if it takes more than a second: the job
 * then goes on, and `data` is its own for as long as the thread is busy. */
bool disk_thread_run(struct disk_thread *thread, void (*job)(void *data), void *data);
bool disk_thread_is_busy(struct disk_thread *thread);

#endif
