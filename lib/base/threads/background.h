/* background.h — threads beside the main loop, and periodic tasks. Work that is done once is a job
 * instead: see job_pool.h. */
#ifndef BROOD_BASE_THREADS_BACKGROUND_H
#define BROOD_BASE_THREADS_BACKGROUND_H

#include <glib.h>
#include <signal.h>

/* Starts a thread that blocks all signals but those of a crash, so that it never receives one that
 * the main thread has blocked for later. End it with g_thread_join. NULL with `error`; if `error`
 * is NULL, a failure ends the process. */
GThread *background_thread_start(const char *name, GThreadFunc run, void *data, GError **error);
/* Blocks those signals in the calling thread, so that threads which a library starts inherit the
 * mask. Returns the previous mask, for pthread_sigmask. */
sigset_t background_block_signals(void);

struct periodic;
/* Calls `run(data)` in a thread of its own, where it may block, after each pause of `pause_ms`.
 * Errors as for background_thread_start. */
struct periodic *periodic_start(const char *name, unsigned pause_ms, void (*run)(void *data),
                                void *data, GError **error);
/* Ends the current pause, or skips the next one: a run begins after this call. Any thread. */
void periodic_trigger(struct periodic *periodic);
/* Waits for a run in progress, and frees the task. Accepts NULL. */
void periodic_stop(struct periodic *periodic);

#endif
