#include "lib/base/threads/job_pool.h"
#include "lib/base/lock_scope.h"

#include <glib.h>

/* Reference-counted: one reference is the owner's, and each job has one until it has run. */
struct job_pool {
    GThreadPool *threads;
    uv_loop_t *loop;
    uv_async_t wake;
    unsigned undelivered; /* jobs whose `done` has not been called; the loop's */
    GMutex mutex;         /* guards the rest */
    GCond idle;
    unsigned running; /* or waiting for a thread */
    GQueue finished;  /* struct job */
    bool closed;
};

struct job {
    void (*run)(void *data);
    void (*done)(void *data, bool abandoned);
    void *data;
};

static void pool_clear(void *data)
{
    struct job_pool *pool = data;
    g_cond_clear(&pool->idle);
    g_mutex_clear(&pool->mutex);
}

static void finish(struct job *job, bool abandoned)
{
    if (job->done != NULL) job->done(job->data, abandoned);
    g_free(job);
}

static void run_job(void *item, void *data)
{
    struct job *job = item;
    struct job_pool *pool = data;
    job->run(job->data);
    g_mutex_lock(&pool->mutex);
    bool for_loop = pool->loop != NULL && !pool->closed;
    if (for_loop) {
        g_queue_push_tail(&pool->finished, job);
        uv_async_send(&pool->wake);
    }
    pool->running--;
    g_mutex_unlock(&pool->mutex);
    g_cond_broadcast(&pool->idle); /* after unlocking, or the woken thread blocks again at once */
    if (!for_loop) finish(job, true);
    g_atomic_rc_box_release_full(pool, pool_clear);
}

/* Only the jobs that have finished by now, so that a chain of jobs cannot starve the loop. */
static void deliver(struct job_pool *pool)
{
    g_mutex_lock(&pool->mutex);
    GQueue finished = pool->finished;
    g_queue_init(&pool->finished);
    g_mutex_unlock(&pool->mutex);
    for (struct job *job; (job = g_queue_pop_head(&finished)) != NULL;) {
        if (--pool->undelivered == 0) uv_unref((uv_handle_t *)&pool->wake);
        finish(job, pool->closed);
    }
}

static void on_wake(uv_async_t *wake)
{
    deliver(wake->data);
}

struct job_pool *job_pool_open(uv_loop_t *loop, int threads_max)
{
    struct job_pool *pool = g_atomic_rc_box_new0(struct job_pool);
    bool dedicated = threads_max == JOB_POOL_DEDICATED;
    g_mutex_init(&pool->mutex);
    g_cond_init(&pool->idle);
    pool->threads = g_thread_pool_new(run_job, pool, dedicated ? 1 : threads_max, dedicated, NULL);
    pool->loop = loop;
    if (loop != NULL) {
        uv_async_init(loop, &pool->wake, on_wake);
        uv_unref((uv_handle_t *)&pool->wake);
        pool->wake.data = pool;
    }
    return pool;
}

void job_pool_submit(struct job_pool *pool, void (*run)(void *data),
                     void (*done)(void *data, bool abandoned), void *data)
{
    g_assert(pool->loop != NULL || done == NULL);
    struct job *job = g_new(struct job, 1);
    *job = (struct job){run, done, data};
    if (pool->loop != NULL) {
        if (pool->undelivered == 0) uv_ref((uv_handle_t *)&pool->wake);
        pool->undelivered++;
    }
    g_atomic_rc_box_acquire(pool);
    g_mutex_lock(&pool->mutex);
    pool->running++;
    g_mutex_unlock(&pool->mutex);
    /* If no thread can be started, the job stays queued for the next one. */
    g_thread_pool_push(pool->threads, job, NULL);
}

bool job_pool_wait(struct job_pool *pool, int64_t timeout_ms)
{
    gint64 end_us = g_get_monotonic_time() + timeout_ms * G_TIME_SPAN_MILLISECOND;
    LOCK_SCOPE(&pool->mutex);
    while (pool->running > 0)
        if (timeout_ms == JOB_POOL_FOREVER) g_cond_wait(&pool->idle, &pool->mutex);
        else if (!g_cond_wait_until(&pool->idle, &pool->mutex, end_us)) break;
    return pool->running == 0;
}

static void on_closed(uv_handle_t *wake)
{
    g_atomic_rc_box_release_full(wake->data, pool_clear);
}

void job_pool_close(struct job_pool *pool)
{
    if (pool == NULL) return;
    g_mutex_lock(&pool->mutex);
    pool->closed = true;
    g_mutex_unlock(&pool->mutex);
    g_thread_pool_free(pool->threads, FALSE, FALSE);
    if (pool->loop == NULL) {
        g_atomic_rc_box_release_full(pool, pool_clear);
        return;
    }
    deliver(pool);
    uv_close((uv_handle_t *)&pool->wake, on_closed);
}
