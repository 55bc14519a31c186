#include "tests/simulation/fake_http_thread.h"
#include "http/agents/evictor.h"
#include "http/core/thread_state.h"

uint64_t http_thread_now_ms(struct http_thread *thread)
{
    return uv_now(&thread->loop);
}

const struct server_status *http_thread_status(struct http_thread *thread)
{
    server_status_get(thread->plane->status, &thread->status);
    return &thread->status;
}

static void notify_evictor(void *data)
{
    struct http_thread *thread = data;
    thread->state_changed = false;
    evictor_notify(thread->evictor);
}

struct http_thread *fake_http_thread_new(struct controlplane *plane, struct process *process)
{
    struct http_thread *thread = g_new0(struct http_thread, 1);
    thread->plane = plane;
    loop_owner_set(process);
    uv_loop_init(&thread->loop);
    thread->evictor = evictor_open(thread);
    return thread;
}

uv_loop_t *fake_http_thread_loop(struct http_thread *thread)
{
    return &thread->loop;
}

void fake_http_thread_notify(struct http_thread *thread)
{
    if (thread->state_changed) return;
    thread->state_changed = true;
    loop_turn_in(&thread->loop, 0, notify_evictor, NULL, thread);
}

void fake_http_thread_free(struct http_thread *thread)
{
    evictor_close(thread->evictor);
    uv_run(&thread->loop, UV_RUN_DEFAULT);
    loop_free(&thread->loop);
    g_free(thread);
}
