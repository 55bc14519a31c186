#include "agent/disk_thread.h"
#include <glib.h>

/* A buffered write takes under a millisecond; the kernel's throttling adds tenths of a second. */
#define PATIENCE_US (1 * G_TIME_SPAN_SECOND)

struct disk_thread {
    GThread *thread;
    GMutex mutex;
    GCond changed; /* signalled after unlocking, or the woken thread blocks again at once */
    void (*job)(void *data); /* NULL: idle */
    void *data;
    bool closed;
};

static void *work(void *data)
{
    struct disk_thread *thread = data;
    for (;;) {
        g_mutex_lock(&thread->mutex);
        while (thread->job == NULL && !thread->closed)
            g_cond_wait(&thread->changed, &thread->mutex);
        g_mutex_unlock(&thread->mutex);
        if (thread->job == NULL) return NULL;
        thread->job(thread->data);
        g_mutex_lock(&thread->mutex);
        thread->job = NULL;
        g_mutex_unlock(&thread->mutex);
        g_cond_signal(&thread->changed);
    }
}

struct disk_thread *disk_thread_new(void)
{
    struct disk_thread *thread = g_new0(struct disk_thread, 1);
    g_mutex_init(&thread->mutex);
    g_cond_init(&thread->changed);
    thread->thread = g_thread_new("disk", work, thread);
    return thread;
}

bool disk_thread_close(struct disk_thread *thread)
{
    if (thread == NULL) return true;
    if (disk_thread_is_busy(thread)) return false;
    g_mutex_lock(&thread->mutex);
    thread->closed = true;
    g_mutex_unlock(&thread->mutex);
    g_cond_signal(&thread->changed);
    g_thread_join(thread->thread);
    g_mutex_clear(&thread->mutex);
    g_cond_clear(&thread->changed);
    g_free(thread);
    return true;
}

static bool await_idle(struct disk_thread *thread, gint64 end_us)
{
    g_mutex_lock(&thread->mutex);
    while (thread->job != NULL && g_cond_wait_until(&thread->changed, &thread->mutex, end_us)) {}
    bool is_idle = thread->job == NULL;
    g_mutex_unlock(&thread->mutex);
    return is_idle;
}

bool disk_thread_is_busy(struct disk_thread *thread)
{
    return !await_idle(thread, 0);
}

bool disk_thread_run(struct disk_thread *thread, void (*job)(void *data), void *data)
{
    g_mutex_lock(&thread->mutex);
    g_assert(thread->job == NULL);
    thread->job = job;
    thread->data = data;
    g_mutex_unlock(&thread->mutex);
    g_cond_signal(&thread->changed);
    return await_idle(thread, g_get_monotonic_time() + PATIENCE_US);
}
