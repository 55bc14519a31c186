#include "http/core/thread_state.h"

uint64_t http_thread_now_ms(struct http_thread *thread)
{
    return uv_now(&thread->loop);
}

const struct server_status *http_thread_status(struct http_thread *thread)
{
    uint64_t now_ms = uv_now(&thread->loop);
    if (!thread->status_known || thread->status_at_ms != now_ms) {
        server_status_get(thread->plane->status, &thread->status);
        thread->status_known = true;
        thread->status_at_ms = now_ms;
    }
    return &thread->status;
}
