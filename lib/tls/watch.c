#include "lib/tls/watch.h"
#include "lib/base/threads/background.h"
#include <pthread.h>
#include <stdatomic.h>

#define POLL_MS 1000

struct tls_watch {
    struct tls_files files;
    GStringChunk *strings; /* owns the strings of `files` */
    struct periodic *task;
    _Atomic uint64_t requested, completed; /* tickets */

    pthread_mutex_t mutex; /* guards the rest; only the task changes the first two */
    struct tls_credentials *current;
    char *error; /* of the last read; NULL: none */
    void (*reloaded)(void *data);
    void *data;
};

/* Returns whether the credentials have changed. */
static bool read_files(struct tls_watch *watch, GError **error)
{
    struct tls_credentials *former = watch->current;
    struct tls_credentials *found = tls_credentials_read(&watch->files, former, error);
    if (found == NULL) return false;
    bool changed = found != former;
    pthread_mutex_lock(&watch->mutex);
    watch->current = found;
    pthread_mutex_unlock(&watch->mutex);
    tls_credentials_unref(former);
    return changed;
}

static void reload(void *data)
{
    struct tls_watch *watch = data;
    g_autoptr(GError) error = NULL;
    g_autofree char *former_error = watch->error;
    uint64_t ticket = watch->requested;
    if (read_files(watch, &error)) g_message("new credentials are in use");
    else if (error == NULL && former_error != NULL) g_message("the credentials are valid again");
    if (error != NULL && g_strcmp0(former_error, error->message) != 0)
        g_warning("reload failed, so the previous credentials stay in use: %s", error->message);

    pthread_mutex_lock(&watch->mutex);
    watch->error = error != NULL ? g_strdup(error->message) : NULL;
    if (atomic_exchange(&watch->completed, ticket) != ticket && watch->reloaded != NULL)
        watch->reloaded(watch->data);
    pthread_mutex_unlock(&watch->mutex);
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
    pthread_mutex_init(&watch->mutex, NULL);
    GError *failure = NULL;
    read_files(watch, &failure);
    if (failure == NULL)
        watch->task = periodic_start("tls-watch", POLL_MS, reload, watch, &failure);
    if (failure == NULL) return watch;
    g_propagate_error(error, failure);
    tls_watch_close(watch);
    return NULL;
}

void tls_watch_close(struct tls_watch *watch)
{
    if (watch == NULL) return;
    periodic_stop(watch->task);
    tls_credentials_unref(watch->current);
    pthread_mutex_destroy(&watch->mutex);
    g_string_chunk_free(watch->strings);
    g_free(watch->error);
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

void tls_watch_get_error(struct tls_watch *watch, char *text, size_t size)
{
    text[0] = '\0';
    if (watch == NULL) return;
    pthread_mutex_lock(&watch->mutex);
    if (watch->error != NULL) g_strlcpy(text, watch->error, size);
    pthread_mutex_unlock(&watch->mutex);
}

uint64_t tls_watch_reload(struct tls_watch *watch)
{
    if (watch == NULL) return 0;
    uint64_t ticket = ++watch->requested;
    periodic_trigger(watch->task);
    return ticket;
}

bool tls_watch_has_reloaded(struct tls_watch *watch, uint64_t ticket)
{
    return watch->completed >= ticket;
}

void tls_watch_set_listener(struct tls_watch *watch, void (*reloaded)(void *data), void *data)
{
    if (watch == NULL) return;
    pthread_mutex_lock(&watch->mutex);
    watch->reloaded = reloaded;
    watch->data = data;
    pthread_mutex_unlock(&watch->mutex);
}
