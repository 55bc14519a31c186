#include "controlplane/peers/peer_addresses.h"
#include "controlplane/peers/peer_hello.h"
#include "lib/base/address.h"
#include <glib.h>
#include <pthread.h>

struct entry {
    uint64_t id;
    char address[PEER_ADDRESS_SOURCES][PEER_ADDRESS_SIZE]; /* "": unknown */
    unsigned next;                                         /* the source to try next */
};

struct peer_addresses {
    pthread_mutex_t mutex;
    GQueue entries; /* the most recently noted first */
};

struct peer_addresses *peer_addresses_new(void)
{
    struct peer_addresses *addresses = g_new0(struct peer_addresses, 1);
    pthread_mutex_init(&addresses->mutex, NULL);
    return addresses;
}

void peer_addresses_free(struct peer_addresses *addresses)
{
    if (addresses == NULL) return;
    g_queue_clear_full(&addresses->entries, g_free);
    pthread_mutex_destroy(&addresses->mutex);
    g_free(addresses);
}

static struct entry *find_entry(const struct peer_addresses *addresses, uint64_t id)
{
    for (const GList *link = addresses->entries.head; link != NULL; link = link->next) {
        struct entry *entry = link->data;
        if (entry->id == id) return entry;
    }
    return NULL;
}

void peer_addresses_record(struct peer_addresses *addresses, uint64_t id,
                           enum peer_address_source source, const char *address)
{
    if (addresses == NULL || address == NULL || !address_is_reachable(address)) return;
    pthread_mutex_lock(&addresses->mutex);
    struct entry *entry = find_entry(addresses, id);
    if (entry != NULL) g_queue_remove(&addresses->entries, entry);
    else entry = g_new0(struct entry, 1);
    entry->id = id;
    g_strlcpy(entry->address[source], address, PEER_ADDRESS_SIZE);
    if (source == PEER_ADDRESS_CONFIRMED) entry->next = source;
    g_queue_push_head(&addresses->entries, entry);
    if (addresses->entries.length > PEER_ADDRESSES_MAX)
        g_free(g_queue_pop_tail(&addresses->entries));
    pthread_mutex_unlock(&addresses->mutex);
}

char *peer_addresses_next(struct peer_addresses *addresses, uint64_t id)
{
    char *found = NULL;
    pthread_mutex_lock(&addresses->mutex);
    struct entry *entry = find_entry(addresses, id);
    /* Every entry has at least one address. */
    while (entry != NULL && found == NULL) {
        const char *address = entry->address[entry->next];
        if (address[0] != '\0') found = g_strdup(address);
        entry->next = (entry->next + 1) % PEER_ADDRESS_SOURCES;
    }
    pthread_mutex_unlock(&addresses->mutex);
    return found;
}
