#include "tls/watch.h"
#include <pthread.h>
#include <signal.h>

#define LOOK_MS 1000

struct tls_watch {
    struct tls_files files;
    GStringChunk *strings; /* of `files` */
    GThread *thread;
    GAsyncQueue *stop; /* any item ends the thread */
    char *fault;       /* as last logged; the thread's */

    pthread_mutex_t mutex;
    struct tls_credentials *current; /* guarded; only the thread changes it */
};

static void look(struct tls_watch *watch)
{
    g_autoptr(GError) error = NULL;
    struct tls_credentials *former = watch->current;
    struct tls_credentials *found = tls_credentials_read(&watch->files, former, &error);
    g_autofree char *logged = g_steal_pointer(&watch->fault);
    if (found == NULL) {
        if (g_strcmp0(logged, error->message) != 0)
            g_warning("HTTPS keeps to the former certificates: %s", error->message);
        watch->fault = g_strdup(error->message);
        return;
    }
    pthread_mutex_lock(&watch->mutex);
    watch->current = found;
    pthread_mutex_unlock(&watch->mutex);
    if (found != former) g_message("HTTPS uses the new certificates");
    tls_credentials_unref(former);
}

static void *run(void *data)
{
    struct tls_watch *watch = data;
    while (g_async_queue_timeout_pop(watch->stop, LOOK_MS * 1000) == NULL)
        look(watch);
    return NULL;
}

/* The thread must take no signal that the others have blocked for later. */
static bool start_thread(struct tls_watch *watch, GError **error)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    watch->thread = g_thread_try_new("tls-watch", run, watch, error);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return watch->thread != NULL;
}

struct tls_watch *tls_watch_open(const struct tls_files *files, GError **error)
{
    struct tls_watch *watch = g_new0(struct tls_watch, 1);
    struct tls_files *own = &watch->files;
    const char **texts[] = {&own->authority, &own->certificate, &own->key, &own->name,
                            &own->address};
    *own = *files;
    watch->strings = g_string_chunk_new(256);
    for (size_t i = 0; i < G_N_ELEMENTS(texts); i++)
        if (*texts[i] != NULL) *texts[i] = g_string_chunk_insert(watch->strings, *texts[i]);
    watch->stop = g_async_queue_new();
    pthread_mutex_init(&watch->mutex, NULL);
    watch->current = tls_credentials_read(files, NULL, error);
    if (watch->current != NULL && start_thread(watch, error)) return watch;
    tls_watch_close(watch);
    return NULL;
}

void tls_watch_close(struct tls_watch *watch)
{
    if (watch == NULL) return;
    g_async_queue_push(watch->stop, watch);
    if (watch->thread != NULL) g_thread_join(watch->thread);
    g_async_queue_unref(watch->stop);
    tls_credentials_unref(watch->current);
    pthread_mutex_destroy(&watch->mutex);
    g_string_chunk_free(watch->strings);
    g_free(watch->fault);
    g_free(watch);
}

struct tls_credentials *tls_watch_current(struct tls_watch *watch)
{
    if (watch == NULL) return NULL;
    pthread_mutex_lock(&watch->mutex);
    struct tls_credentials *current = tls_credentials_ref(watch->current);
    pthread_mutex_unlock(&watch->mutex);
    return current;
}
