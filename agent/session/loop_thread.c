#include "agent/session/loop_thread.h"
#include "lib/base/threads/background.h"

struct loop_thread {
    uv_loop_t loop;
    GThread *thread; /* NULL: it does not run */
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

static void *run(void *loop)
{
    uv_run(loop, UV_RUN_DEFAULT);
    return NULL;
}

bool loop_thread_run(struct loop_thread *thread, GError **error)
{
    g_assert(thread->thread == NULL);
    thread->thread = background_thread_start("loop", run, &thread->loop, error);
    return thread->thread != NULL;
}

void loop_thread_join(struct loop_thread *thread)
{
    if (thread->thread != NULL) g_thread_join(thread->thread);
    else uv_run(&thread->loop, UV_RUN_DEFAULT);
    uv_loop_close(&thread->loop);
    g_free(thread);
}
