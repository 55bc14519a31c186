/* loop_thread.h — a libuv loop that runs in a dedicated thread. */
#ifndef BROOD_AGENT_SESSION_LOOP_THREAD_H
#define BROOD_AGENT_SESSION_LOOP_THREAD_H

#include <glib.h>
#include <uv.h>

struct loop_thread;
/* The loop does not run yet, so the caller can open handles on it. */
struct loop_thread *loop_thread_new(void);
uv_loop_t *loop_thread_loop(struct loop_thread *thread);
/* Starts the thread, which owns the loop from now on. */
bool loop_thread_run(struct loop_thread *thread, GError **error);
/* Waits until all handles of the loop are closed, whether or not the thread was started, and frees
 * `thread`. */
void loop_thread_join(struct loop_thread *thread);

#endif
