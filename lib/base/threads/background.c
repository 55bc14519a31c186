#include "lib/base/threads/background.h"
#include "lib/base/lock_scope.h"

sigset_t background_block_signals(void)
{
    /* If one of these is blocked, the kernel skips the handler that flushes the log. */
    static const int crashes[] = {SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (size_t i = 0; i < G_N_ELEMENTS(crashes); i++)
        sigdelset(&blocked, crashes[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    return before;
}

GThread *background_thread_start(const char *name, GThreadFunc run, void *data, GError **error)
{
    sigset_t before = background_block_signals();
    GThread *thread;
    if (error != NULL) thread = g_thread_try_new(name, run, data, error);
    else thread = g_thread_new(name, run, data);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return thread;
}

struct periodic {
    unsigned pause_ms;
    void (*run)(void *data);
    void *data;
    GThread *thread;
    GMutex mutex; /* guards the rest */
    GCond changed;
    bool triggered, stopping;
};

/* False: the task is to stop. */
static bool pause_until_due(struct periodic *periodic)
{
    gint64 end_us = g_get_monotonic_time() + periodic->pause_ms * G_TIME_SPAN_MILLISECOND;
    g_mutex_lock(&periodic->mutex);
    while (!periodic->triggered && !periodic->stopping)
        if (!g_cond_wait_until(&periodic->changed, &periodic->mutex, end_us)) break;
    periodic->triggered = false;
    bool stopping = periodic->stopping;
    g_mutex_unlock(&periodic->mutex);
    return !stopping;
}

static void *run_periodically(void *data)
{
    struct periodic *periodic = data;
    while (pause_until_due(periodic))
        periodic->run(periodic->data);
    return NULL;
}

static void raise_flag(struct periodic *periodic, bool *flag)
{
    LOCK_SCOPE(&periodic->mutex);
    *flag = true;
    g_cond_signal(&periodic->changed);
}

struct periodic *periodic_start(const char *name, unsigned pause_ms, void (*run)(void *data),
                                void *data, GError **error)
{
    struct periodic *periodic = g_new(struct periodic, 1);
    *periodic = (struct periodic){.pause_ms = pause_ms, .run = run, .data = data};
    g_mutex_init(&periodic->mutex);
    g_cond_init(&periodic->changed);
    periodic->thread = background_thread_start(name, run_periodically, periodic, error);
    if (periodic->thread != NULL) return periodic;
    periodic_stop(periodic);
    return NULL;
}

void periodic_trigger(struct periodic *periodic)
{
    raise_flag(periodic, &periodic->triggered);
}

void periodic_stop(struct periodic *periodic)
{
    if (periodic == NULL) return;
    raise_flag(periodic, &periodic->stopping);
    if (periodic->thread != NULL) g_thread_join(periodic->thread);
    g_cond_clear(&periodic->changed);
    g_mutex_clear(&periodic->mutex);
    g_free(periodic);
}
