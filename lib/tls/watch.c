#include "lib/tls/watch.h"
#include "lib/base/threads/background.h"
#include "lib/tls/peer_secret.h"
#include <pthread.h>
#include <stdatomic.h>

#define POLL_MS 1000

struct tls_watch {
    struct tls_files files;
    const char *secret_file;
    GStringChunk *strings; /* owns the strings of `files` and `secret_file` */
    struct periodic *task;
    _Atomic uint64_t requested, completed; /* tickets */

    pthread_mutex_t mutex; /* guards the rest; only the task changes the first three */
    struct tls_credentials *current;
    GPtrArray *secrets;
    char *error; /* of the last read; NULL: none */
    void (*reloaded)(void *data);
    void *data;
};

/* Certificates and secrets are replaced independently, so that an unusable secret cannot keep an
 * expiring certificate in use. Returns whether either has changed. */
static bool read_files(struct tls_watch *watch, GError **error)
{
    g_autoptr(GPtrArray) secrets = NULL;
    g_autoptr(tls_credentials) found = NULL;
    if (watch->secret_file != NULL)
        secrets = peer_secrets_read(watch->secret_file, watch->secrets, error);
    if (watch->files.authority != NULL)
        found = tls_credentials_read(&watch->files, watch->current, *error == NULL ? error : NULL);
    bool new_secrets = secrets != NULL && secrets != watch->secrets;
    bool new_certificates = found != NULL && found != watch->current;
    /* The replaced ones are released after the lock. */
    G_GNUC_UNUSED g_autoptr(GPtrArray) old_secrets = new_secrets ? watch->secrets : NULL;
    G_GNUC_UNUSED g_autoptr(tls_credentials) old_certificates =
        new_certificates ? watch->current : NULL;
    pthread_mutex_lock(&watch->mutex);
    if (new_secrets) watch->secrets = g_steal_pointer(&secrets);
    if (new_certificates) watch->current = g_steal_pointer(&found);
    pthread_mutex_unlock(&watch->mutex);
    return new_secrets || new_certificates;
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

struct tls_watch *tls_watch_open_with_secret(const struct tls_files *files, const char *secret_file,
                                             GError **error)
{
    struct tls_watch *watch = g_new0(struct tls_watch, 1);
    struct tls_files *own = &watch->files;
    const char **texts[] = {&own->authority, &own->certificate, &own->key,
                            &own->name,      &own->address,     &watch->secret_file};
    *own = *files;
    watch->secret_file = secret_file;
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

struct tls_watch *tls_watch_open(const struct tls_files *files, GError **error)
{
    return tls_watch_open_with_secret(files, NULL, error);
}

void tls_watch_close(struct tls_watch *watch)
{
    if (watch == NULL) return;
    periodic_stop(watch->task);
    tls_credentials_unref(watch->current);
    g_clear_pointer(&watch->secrets, g_ptr_array_unref);
    pthread_mutex_destroy(&watch->mutex);
    g_string_chunk_free(watch->strings);
    g_free(watch->error);
    g_free(watch);
}

struct tls_credentials *tls_watch_current(struct tls_watch *watch)
{
    if (watch == NULL) return NULL;
    pthread_mutex_lock(&watch->mutex);
    struct tls_credentials *current =
        watch->current != NULL ? tls_credentials_ref(watch->current) : NULL;
    pthread_mutex_unlock(&watch->mutex);
    return current;
}

GPtrArray *tls_watch_secrets(struct tls_watch *watch)
{
    if (watch == NULL) return NULL;
    pthread_mutex_lock(&watch->mutex);
    GPtrArray *secrets = watch->secrets != NULL ? g_ptr_array_ref(watch->secrets) : NULL;
    pthread_mutex_unlock(&watch->mutex);
    return secrets;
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
