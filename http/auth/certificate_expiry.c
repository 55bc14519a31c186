#include "http/auth/certificate_expiry.h"
#include "model/limits.h"
#include <pthread.h>

struct agent_certificates {
    pthread_mutex_t mutex;
    GHashTable *by_node; /* struct tls_identity */
};

struct agent_certificates *agent_certificates_new(void)
{
    struct agent_certificates *certificates = g_new(struct agent_certificates, 1);
    pthread_mutex_init(&certificates->mutex, NULL);
    certificates->by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return certificates;
}

void agent_certificates_free(struct agent_certificates *certificates)
{
    g_hash_table_unref(certificates->by_node);
    pthread_mutex_destroy(&certificates->mutex);
    g_free(certificates);
}

void agent_certificates_note(struct agent_certificates *certificates, const char *node,
                             const struct tls_identity *shown)
{
    GHashTable *by_node = certificates->by_node;
    pthread_mutex_lock(&certificates->mutex);
    /* Removed nodes pile up; the others are back with their next renewal. */
    if (g_hash_table_size(by_node) > 2 * LIMIT_NODES) g_hash_table_remove_all(by_node);
    if (shown->role != TLS_AGENT) g_hash_table_remove(by_node, node);
    else g_hash_table_insert(by_node, g_strdup(node), g_memdup2(shown, sizeof *shown));
    pthread_mutex_unlock(&certificates->mutex);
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
