#include "http/auth/certificate_expiry.h"
#include "lib/model/limits.h"
#include "lib/tls/watch.h"
#include <pthread.h>
#include <string.h>

struct agent_certificates {
    pthread_mutex_t mutex;
    GHashTable *by_node; /* struct tls_identity */
    GHashTable *errors;  /* by node; strings */
};

struct agent_certificates *agent_certificates_new(void)
{
    struct agent_certificates *certificates = g_new(struct agent_certificates, 1);
    pthread_mutex_init(&certificates->mutex, NULL);
    certificates->by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    certificates->errors = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return certificates;
}

void agent_certificates_free(struct agent_certificates *certificates)
{
    g_hash_table_unref(certificates->by_node);
    g_hash_table_unref(certificates->errors);
    pthread_mutex_destroy(&certificates->mutex);
    g_free(certificates);
}

void agent_certificates_note(struct agent_certificates *certificates, const char *node,
                             const struct tls_identity *shown, const char *error)
{
    GHashTable *by_node = certificates->by_node, *errors = certificates->errors;
    char *text =
        error != NULL ? g_utf8_make_valid(error, (gssize)strnlen(error, TLS_ERROR_SIZE)) : NULL;
    pthread_mutex_lock(&certificates->mutex);
    /* Entries of removed nodes accumulate. Live nodes are added again at their next renewal. */
    if (g_hash_table_size(by_node) > 2 * LIMIT_NODES) g_hash_table_remove_all(by_node);
    if (shown->role != TLS_AGENT) g_hash_table_remove(by_node, node);
    else g_hash_table_insert(by_node, g_strdup(node), g_memdup2(shown, sizeof *shown));
    if (g_hash_table_size(errors) > 2 * LIMIT_NODES) g_hash_table_remove_all(errors);
    if (text == NULL) g_hash_table_remove(errors, node);
    else g_hash_table_insert(errors, g_strdup(node), text);
    pthread_mutex_unlock(&certificates->mutex);
}

int64_t agent_certificates_get(struct agent_certificates *certificates, const char *node,
                               char **error)
{
    pthread_mutex_lock(&certificates->mutex);
    const struct tls_identity *shown = g_hash_table_lookup(certificates->by_node, node);
    int64_t expires_s = shown != NULL ? shown->expires_s : 0;
    *error = g_strdup(g_hash_table_lookup(certificates->errors, node));
    pthread_mutex_unlock(&certificates->mutex);
    return expires_s;
}

struct tls_identity agent_certificates_first(struct agent_certificates *certificates,
                                             const struct state *state)
{
    struct tls_identity first = {.role = TLS_NOBODY, .expires_s = INT64_MAX};
    GHashTableIter each;
    pthread_mutex_lock(&certificates->mutex);
    g_hash_table_iter_init(&each, certificates->by_node);
    for (void *node, *value; g_hash_table_iter_next(&each, &node, &value);) {
        const struct tls_identity *next = value;
        if (next->expires_s < first.expires_s && state_node(state, node) != NULL) first = *next;
    }
    pthread_mutex_unlock(&certificates->mutex);
    return first;
}
