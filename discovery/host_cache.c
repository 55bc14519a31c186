#include "discovery/host_cache.h"
#include "lib/base/handles.h"
#include "lib/base/threads/resolver.h"
#include <arpa/inet.h>
#include <string.h>

#define WARNED_MAX 4096
/* After this long, a group is answered without the member whose look-up has not ended. */
#define PENDING_MS 1000

struct host_cache {
    uv_timer_t poll;
    GStrv addresses;    /* of the last result */
    GHashTable *warned; /* the names whose failure has been logged */
    void (*updated)(void *data);
    void *data;
};

/* getaddrinfo would read the legacy forms of inet_aton as addresses: 010.0.0.1 as 8.0.0.1. */
static bool is_host_name(const char *text)
{
    struct in_addr address;
    return text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789._-")] == '\0' &&
           inet_aton(text, &address) == 0;
}

static void warn_once(struct host_cache *cache, const char *name, int code)
{
    if (g_hash_table_size(cache->warned) == WARNED_MAX) g_hash_table_remove_all(cache->warned);
    if (!g_hash_table_add(cache->warned, g_strdup(name))) return;
    g_autofree char *shown = g_strescape(name, NULL);
    g_warning("cannot resolve host '%s': %s", shown,
              is_host_name(name) ? gai_strerror(code) : "not a valid IP address or host name");
}

static void on_poll(uv_timer_t *timer)
{
    struct host_cache *cache = timer->data;
    cache->updated(cache->data);
}

static struct host find(const char *name, void *data)
{
    static const char *const none[] = {NULL};
    struct host_cache *cache = data;
    struct resolution known =
        is_host_name(name) ? resolver_find(name) : (struct resolution){.code = EAI_NONAME};
    g_strfreev(cache->addresses);
    cache->addresses = known.addresses;
    if (known.code == 0) g_hash_table_remove(cache->warned, name);
    else if (known.code != EAI_INPROGRESS) warn_once(cache, name, known.code);
    if (known.code == EAI_NONAME || known.code == EAI_NODATA)
        return (struct host){HOST_KNOWN, none};
    if (known.addresses != NULL)
        return (struct host){HOST_KNOWN, (const char *const *)known.addresses};
    if (known.code != EAI_INPROGRESS || known.age_ms >= PENDING_MS)
        return (struct host){.outcome = HOST_FAILED};
    if (!uv_is_active((uv_handle_t *)&cache->poll))
        uv_timer_start(&cache->poll, on_poll, RESOLVER_POLL_MS, 0);
    return (struct host){.outcome = HOST_PENDING};
}

struct hosts_source host_cache_source(struct host_cache *cache)
{
    return (struct hosts_source){find, cache};
}

struct host_cache *host_cache_open(uv_loop_t *loop, void (*updated)(void *data), void *data)
{
    struct host_cache *cache = g_new(struct host_cache, 1);
    *cache =
        (struct host_cache){.warned = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
                            .updated = updated,
                            .data = data};
    uv_timer_init(loop, &cache->poll);
    cache->poll.data = cache;
    return cache;
}

void host_cache_close(struct host_cache *cache)
{
    g_strfreev(cache->addresses);
    g_hash_table_destroy(cache->warned);
    HANDLES_CLOSE(g_free, cache, &cache->poll);
}
