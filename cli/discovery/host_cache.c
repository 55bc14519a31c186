#include "cli/discovery/host_cache.h"
#include "lib/base/threads/job_pool.h"
#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>

#define ENTRIES_MAX 4096
#define THREADS_MAX 8
#define REFRESH_MS 5000 /* getaddrinfo does not tell the TTL */
/* After this long, a group is answered without the member whose look-up has not ended. */
#define PENDING_MS 1000
#define ADDRESSES_MAX 32 /* of one name */

struct entry {
    char *name;
    GList link;
    GStrv addresses;    /* NULL: the resolver has never answered */
    bool is_looking_up; /* then the entry is not evicted, which also bounds the queue of jobs */
    bool warned;
    uint64_t opened_ms, refresh_ms; /* refresh_ms is 0 until the first look-up has ended */
};

struct host_cache {
    uv_loop_t *loop;
    struct job_pool *pool;
    GHashTable *entries; /* name → struct entry */
    GQueue by_use;       /* struct entry, the least recently used first */
    void (*updated)(void *data);
    void *data;
};

/* The job's thread uses only `name`, `code` and `addresses`, because it may outlive the cache. */
struct lookup {
    struct host_cache *cache;
    char *name;
    int code;
    GStrv addresses;
};

/* getaddrinfo would read the legacy forms of inet_aton as addresses: 010.0.0.1 as 8.0.0.1. */
static bool is_host_name(const char *text)
{
    struct in_addr address;
    return text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789._-")] == '\0' &&
           inet_aton(text, &address) == 0;
}

static void run_lookup(void *data)
{
    struct lookup *lookup = data;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    lookup->code =
        is_host_name(lookup->name) ? getaddrinfo(lookup->name, NULL, &hints, &found) : EAI_NONAME;
    if (lookup->code != 0 && lookup->code != EAI_NONAME && lookup->code != EAI_NODATA) return;
    lookup->addresses = g_new0(char *, ADDRESSES_MAX + 1);
    if (lookup->code != 0) return;
    size_t count = 0;
    for (const struct addrinfo *at = found; at != NULL && count < ADDRESSES_MAX; at = at->ai_next) {
        char text[INET6_ADDRSTRLEN];
        if (uv_ip_name(at->ai_addr, text, sizeof text) == 0)
            lookup->addresses[count++] = g_strdup(text);
    }
    freeaddrinfo(found);
}

static void store_result(struct host_cache *cache, struct lookup *lookup)
{
    struct entry *entry = g_hash_table_lookup(cache->entries, lookup->name);
    entry->is_looking_up = false;
    entry->refresh_ms = uv_now(cache->loop) + REFRESH_MS;
    if (lookup->code != 0 && !entry->warned) {
        g_autofree char *shown = g_strescape(entry->name, NULL);
        g_warning("cannot resolve host '%s': %s", shown,
                  is_host_name(entry->name) ? gai_strerror(lookup->code)
                                            : "not a valid IP address or host name");
    }
    entry->warned = lookup->code != 0;
    if (lookup->addresses != NULL) {
        g_strfreev(entry->addresses);
        entry->addresses = g_steal_pointer(&lookup->addresses);
    }
    cache->updated(cache->data);
}

static void on_lookup_done(void *data, bool abandoned)
{
    struct lookup *lookup = data;
    if (!abandoned) store_result(lookup->cache, lookup);
    g_strfreev(lookup->addresses);
    g_free(lookup->name);
    g_free(lookup);
}

static void entry_free(void *data)
{
    struct entry *entry = data;
    g_strfreev(entry->addresses);
    g_free(entry->name);
    g_free(entry);
}

/* Returns NULL if the cache is full and its oldest entry cannot be evicted yet. */
static struct entry *entry_add(struct host_cache *cache, const char *name)
{
    if (cache->by_use.length == ENTRIES_MAX) {
        struct entry *oldest = g_queue_peek_head(&cache->by_use);
        if (oldest->is_looking_up) return NULL;
        g_queue_unlink(&cache->by_use, &oldest->link);
        g_hash_table_remove(cache->entries, oldest->name);
    }
    struct entry *entry = g_new0(struct entry, 1);
    entry->name = g_strdup(name);
    entry->link.data = entry;
    entry->opened_ms = uv_now(cache->loop);
    g_hash_table_insert(cache->entries, entry->name, entry);
    return entry;
}

static struct host find(const char *name, void *data)
{
    struct host_cache *cache = data;
    uint64_t now_ms = uv_now(cache->loop);
    struct entry *entry = g_hash_table_lookup(cache->entries, name);
    if (entry != NULL) g_queue_unlink(&cache->by_use, &entry->link);
    else entry = entry_add(cache, name);
    if (entry == NULL) return (struct host){.outcome = HOST_FAILED};
    g_queue_push_tail_link(&cache->by_use, &entry->link);
    if (!entry->is_looking_up && now_ms >= entry->refresh_ms) {
        struct lookup *lookup = g_new(struct lookup, 1);
        *lookup = (struct lookup){.cache = cache, .name = g_strdup(name)};
        entry->is_looking_up = true;
        job_pool_submit(cache->pool, run_lookup, on_lookup_done, lookup);
    }
    if (entry->addresses != NULL)
        return (struct host){HOST_KNOWN, (const char *const *)entry->addresses};
    bool is_pending = entry->refresh_ms == 0 && now_ms - entry->opened_ms < PENDING_MS;
    return (struct host){.outcome = is_pending ? HOST_PENDING : HOST_FAILED};
}

struct hosts_source host_cache_source(struct host_cache *cache)
{
    return (struct hosts_source){find, cache};
}

struct host_cache *host_cache_open(uv_loop_t *loop, void (*updated)(void *data), void *data)
{
    struct host_cache *cache = g_new(struct host_cache, 1);
    *cache = (struct host_cache){
        .loop = loop,
        .pool = job_pool_open(loop, THREADS_MAX),
        .entries = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, entry_free),
        .updated = updated,
        .data = data};
    return cache;
}

void host_cache_close(struct host_cache *cache)
{
    job_pool_close(cache->pool);
    g_hash_table_destroy(cache->entries);
    g_free(cache);
}
