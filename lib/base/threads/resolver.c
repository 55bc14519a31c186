#include "lib/base/threads/resolver.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/background.h"
#include <string.h>

#define ENTRIES_MAX 16384
#define THREADS_MAX 16
#define ADDRESSES_MAX 32 /* of one name */
/* getaddrinfo does not return the TTL, and a server's name may be pointed at another machine. */
#define REFRESH_MS 1000
#define PEEK_REFRESH_MS 60000

struct entry {
    GList link; /* in cache.by_use */
    GStrv addresses;
    int code;
    bool is_looking_up; /* then the entry is not evicted, which also bounds the queue of lookups */
    uint64_t added_ms, looked_up_ms;
    char name[];
};

/* It lives as long as the process, because a lookup cannot be interrupted. */
static struct {
    GMutex mutex;
    GThreadPool *pool;
    GHashTable *entries; /* name → struct entry */
    GQueue by_use;       /* the least recently used first */
} cache;

static struct resolution resolve(const char *host, int flags)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};
    struct addrinfo *found = NULL;
    struct resolution result = {.code = getaddrinfo(host, NULL, &hints, &found)};
    if (result.code != 0) return result;
    size_t count = 0;
    result.addresses = g_new0(char *, ADDRESSES_MAX + 1);
    for (const struct addrinfo *at = found; at != NULL && count < ADDRESSES_MAX; at = at->ai_next) {
        char text[NI_MAXHOST] = "";
        getnameinfo(at->ai_addr, at->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST);
        result.addresses[count++] = g_strdup(text);
    }
    freeaddrinfo(found);
    return result;
}

static void run_lookup(void *data, void *unused)
{
    (void)unused;
    struct entry *entry = data;
    struct resolution result = resolve(entry->name, 0);
    LOCK_SCOPE(&cache.mutex);
    entry->is_looking_up = false;
    entry->looked_up_ms = clock_boot_ms();
    entry->code = result.code;
    if (result.addresses == NULL) return;
    g_strfreev(entry->addresses);
    entry->addresses = result.addresses;
}

static void start_lookup(struct entry *entry)
{
    sigset_t before = background_block_signals();
    if (cache.pool == NULL)
        cache.pool = g_thread_pool_new(run_lookup, NULL, THREADS_MAX, FALSE, NULL);
    entry->is_looking_up = true;
    g_thread_pool_push(cache.pool, entry, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Returns NULL if the cache is full and its oldest entry cannot be evicted yet. */
static struct entry *entry_add(const char *name)
{
    if (cache.by_use.length == ENTRIES_MAX) {
        struct entry *oldest = g_queue_peek_head(&cache.by_use);
        if (oldest->is_looking_up) return NULL;
        g_queue_unlink(&cache.by_use, &oldest->link);
        g_strfreev(oldest->addresses);
        g_hash_table_remove(cache.entries, oldest->name);
    }
    size_t size = strlen(name) + 1;
    struct entry *entry = g_malloc0(sizeof *entry + size);
    entry->link.data = entry;
    entry->code = EAI_INPROGRESS;
    entry->added_ms = clock_boot_ms();
    g_hash_table_insert(cache.entries, memcpy(entry->name, name, size), entry);
    return entry;
}

static struct resolution find(const char *host, uint64_t refresh_ms)
{
    if (g_hostname_is_ip_address(host)) return resolve(host, AI_NUMERICHOST);
    if (g_str_has_suffix(host, ".localhost")) host = "localhost"; /* RFC 6761, section 6.3 */
    LOCK_SCOPE(&cache.mutex);
    if (cache.entries == NULL)
        cache.entries = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, g_free);
    struct entry *entry = g_hash_table_lookup(cache.entries, host);
    if (entry != NULL) g_queue_unlink(&cache.by_use, &entry->link);
    else entry = entry_add(host);
    if (entry == NULL) return (struct resolution){.code = EAI_AGAIN};
    g_queue_push_tail_link(&cache.by_use, &entry->link);
    uint64_t now_ms = clock_boot_ms();
    if (entry->addresses == NULL) refresh_ms = entry->code == EAI_INPROGRESS ? 0 : REFRESH_MS;
    if (!entry->is_looking_up && now_ms >= entry->looked_up_ms + refresh_ms) start_lookup(entry);
    return (struct resolution){g_strdupv(entry->addresses), entry->code, now_ms - entry->added_ms};
}

struct resolution resolver_find(const char *host)
{
    return find(host, REFRESH_MS);
}

struct resolution resolver_peek(const char *host)
{
    return find(host, PEEK_REFRESH_MS);
}

int resolver_pick(const char *address, struct sockaddr_storage *picked)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (!address_split(address, host, port)) return EAI_NONAME;
    struct resolution known = resolver_find(host);
    g_auto(GStrv) addresses = known.addresses;
    if (addresses == NULL) return known.code;
    const char *chosen = addresses[g_random_int_range(0, (int)g_strv_length(addresses))];
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int code = getaddrinfo(chosen, port, &hints, &found);
    if (code != 0) return code;
    memcpy(picked, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return 0;
}

void resolver_prefetch(const char *address)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (address_split(address, host, port) && !g_hostname_is_ip_address(host))
        g_strfreev(resolver_peek(host).addresses);
}

char *resolver_peek_one(const char *host)
{
    if (host == NULL) return NULL;
    g_auto(GStrv) addresses = resolver_peek(host).addresses;
    if (addresses == NULL) return NULL;
    for (size_t i = 0; addresses[i] != NULL; i++)
        if (strchr(addresses[i], ':') == NULL) return g_strdup(addresses[i]);
    return g_strdup(addresses[0]);
}
