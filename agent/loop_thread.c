#include "agent/loop_thread.h"
#include "base/error.h"
#include <signal.h>

struct loop_thread {
    uv_loop_t loop;
    uv_thread_t thread;
    bool runs;
};

struct loop_thread *loop_thread_new(void)
{
    struct loop_thread *thread = g_new0(struct loop_thread, 1);
    uv_loop_init(&thread->loop);
    return thread;
}

uv_loop_t *loop_thread_loop(struct loop_thread *thread)
{
    return &thread->loop;
}

static void run(void *data)
{
    struct loop_thread *thread = data;
    uv_run(&thread->loop, UV_RUN_DEFAULT);
}

/* The new thread blocks all signals; the main thread handles them. */
bool loop_thread_run(struct loop_thread *thread, GError **error)
{
    g_assert(!thread->runs);
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int status = uv_thread_create(&thread->thread, run, thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    thread->runs = status == 0;
    if (status != 0) error_set(error, ERROR_AGAIN, "start a thread: %s", uv_strerror(status));
    return thread->runs;
}

void loop_thread_join(struct loop_thread *thread)
{
    if (thread->runs) uv_thread_join(&thread->thread);
    else uv_run(&thread->loop, UV_RUN_DEFAULT);
    uv_loop_close(&thread->loop);
    g_free(thread);
}
