#include "lib/client/endpoints.h"
#include "lib/base/address.h"
#include "lib/base/hash.h"
#include <glib.h>
#include <string.h>

#define HTTPS "https://"
#define WAIT_FIRST_MS 100
#define WAIT_MAX_MS 2000

struct endpoints {
    GPtrArray *urls;     /* "http://host:port"; no duplicates; never empty */
    GPtrArray *given;    /* the initial list, tried again when no server responds */
    GPtrArray *unlisted; /* those of `given` that no update has listed; always in `urls` */
    const char *scheme;  /* with its "://" */
    bool has_proxy;
    guint current;
    char *who;           /* the key of endpoints_spread, or NULL */
    guint failed_in_row; /* since the last success */
    uint64_t wait_ms;    /* before the next round; 0: no round has failed */
    char *tried;         /* a leader that was followed and has not responded, or NULL */
    guint named;         /* how often it has been named since */
};

static bool host_is_valid(const char *host, size_t length)
{
    if (length == 0 || length > 255) return false;
    bool bracketed = host[0] == '[' && host[length - 1] == ']';
    const char *allowed =
        bracketed ? "abcdefABCDEF0123456789:.%" : G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-";
    if (bracketed) {
        host += 1;
        length -= 2;
    }
    for (size_t i = 0; i < length; i++)
        if (strchr(allowed, host[i]) == NULL) return false;
    return length > 0;
}

/* Newly allocated "http://host:port", or NULL when `address` is malformed. */
static char *url_of(const char *scheme, const char *address)
{
    g_autofree char *trimmed = g_strstrip(g_strdup(address));
    const char *rest = trimmed;
    if (g_ascii_strncasecmp(rest, scheme, strlen(scheme)) == 0) rest += strlen(scheme);
    g_autofree char *place = g_strdup(rest);
    size_t length = strlen(place);
    if (length > 0 && place[length - 1] == '/') place[length - 1] = '\0';
    const char *colon = strrchr(place, ':');
    if (colon == NULL || address_read_port(colon + 1) == 0) return NULL;
    if (!host_is_valid(place, (size_t)(colon - place))) return NULL;
    return g_strconcat(scheme, place, NULL);
}

/* Newly allocated "http://host[:port][/path]", or NULL when `address` is not of that form. */
static char *proxy_url_of(const char *scheme, const char *address)
{
    g_autofree char *url = g_strstrip(g_strdup(address));
    if (g_ascii_strncasecmp(url, scheme, strlen(scheme)) != 0) return NULL;
    char *place = url + strlen(scheme);
    if (g_str_has_suffix(place, "/")) place[strlen(place) - 1] = '\0';
    size_t length = strcspn(place, "/");
    const char *path = place + length;
    if (path[strspn(path, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "/._~-")] != '\0') return NULL;
    g_autofree char *authority = g_strndup(place, length);
    g_autofree char *with_port = url_of(scheme, authority);
    if (with_port == NULL && !host_is_valid(place, length)) return NULL;
    return g_strconcat(scheme, place, NULL);
}

static bool has_url(const GPtrArray *urls, const char *url)
{
    return g_ptr_array_find_with_equal_func((GPtrArray *)urls, url, g_str_equal, NULL);
}

static void add_url(GPtrArray *urls, char *url)
{
    if (has_url(urls, url)) g_free(url);
    else g_ptr_array_add(urls, url);
}

static void add_urls(GPtrArray *urls, const GPtrArray *more)
{
    for (guint i = 0; i < more->len; i++)
        add_url(urls, g_strdup(g_ptr_array_index(more, i)));
}

struct endpoints *endpoints_new(const char *addresses)
{
    if (addresses == NULL) return NULL;
    g_autoptr(GPtrArray) urls = g_ptr_array_new_with_free_func(g_free);
    g_auto(GStrv) parts = g_strsplit(addresses, ",", -1);
    bool tls = g_ascii_strncasecmp(addresses + strspn(addresses, " \t"), HTTPS, strlen(HTTPS)) == 0;
    const char *scheme = tls ? HTTPS : "http://";
    bool has_proxy = false;
    for (size_t i = 0; parts[i] != NULL; i++) {
        char *url = url_of(scheme, parts[i]);
        has_proxy = has_proxy || url == NULL;
        if (url == NULL) url = proxy_url_of(scheme, parts[i]);
        if (url == NULL) return NULL;
        add_url(urls, url);
    }
    if (urls->len == 0) return NULL;
    struct endpoints *endpoints = g_new0(struct endpoints, 1);
    endpoints->urls = g_steal_pointer(&urls);
    endpoints->scheme = scheme;
    endpoints->has_proxy = has_proxy;
    endpoints->given = g_ptr_array_new_with_free_func(g_free);
    add_urls(endpoints->given, endpoints->urls);
    endpoints->unlisted = g_ptr_array_new_with_free_func(g_free);
    add_urls(endpoints->unlisted, endpoints->urls);
    return endpoints;
}

char *endpoints_prefer_tls(const char *addresses)
{
    bool has_scheme = g_strstr_len(addresses, (gssize)strcspn(addresses, ","), "://") != NULL;
    return g_strconcat(has_scheme ? "" : HTTPS, addresses + strspn(addresses, " \t"), NULL);
}

bool endpoints_use_tls(const struct endpoints *endpoints)
{
    return strcmp(endpoints->scheme, HTTPS) == 0;
}

bool endpoints_have_proxy(const struct endpoints *endpoints)
{
    return endpoints->has_proxy;
}

void endpoints_free(struct endpoints *endpoints)
{
    if (endpoints == NULL) return;
    g_ptr_array_unref(endpoints->urls);
    g_ptr_array_unref(endpoints->given);
    g_ptr_array_unref(endpoints->unlisted);
    g_free(endpoints->who);
    g_free(endpoints->tried);
    g_free(endpoints);
}

void endpoints_learn(struct endpoints *endpoints, const char *source, const Brood__Cluster *cluster)
{
    g_assert(g_str_has_prefix(source, endpoints->scheme));
    if (endpoints->has_proxy) return;
    bool source_is_loopback = address_is_loopback(source + strlen(endpoints->scheme));
    for (size_t i = 0; i < cluster->n_servers; i++) {
        const char *address = cluster->servers[i]->http;
        if (address == NULL || (address_is_loopback(address) && !source_is_loopback)) continue;
        char *url = url_of(endpoints->scheme, address);
        if (url != NULL) add_url(endpoints->urls, url);
    }
}

/* ---------------------------------------------------------------- spreading */

/* Rendezvous hashing: of the first `count` addresses, the one with the highest hash of both names.
 */
static void choose_own(struct endpoints *endpoints, guint count)
{
    uint64_t best = 0;
    for (guint i = 0; i < count; i++) {
        uint64_t hash = hash_pair(endpoints->who, g_ptr_array_index(endpoints->urls, i));
        if (i > 0 && hash <= best) continue;
        best = hash;
        endpoints->current = i;
    }
}

void endpoints_spread(struct endpoints *endpoints, const char *who)
{
    g_free(endpoints->who);
    endpoints->who = g_strdup(who);
    choose_own(endpoints, endpoints->urls->len);
}

static bool has_same_urls(const GPtrArray *a, const GPtrArray *b)
{
    bool same = a->len == b->len;
    for (guint i = 0; same && i < a->len; i++)
        same = has_url(b, a->pdata[i]);
    return same;
}

const char *endpoints_current(const struct endpoints *endpoints)
{
    return g_ptr_array_index(endpoints->urls, endpoints->current);
}

bool endpoints_is_unlisted(const struct endpoints *endpoints)
{
    return has_url(endpoints->unlisted, endpoints_current(endpoints));
}

char **endpoints_urls(const struct endpoints *endpoints, const char *path)
{
    guint count = endpoints->urls->len;
    char **urls = g_new0(char *, count + 1);
    for (guint i = 0; i < count; i++)
        urls[i] = g_strconcat(endpoints->urls->pdata[(endpoints->current + i) % count], path, NULL);
    return urls;
}

uint64_t endpoints_failed(struct endpoints *endpoints)
{
    endpoints->current = (endpoints->current + 1) % endpoints->urls->len;
    endpoints->failed_in_row += 1;
    if (endpoints->failed_in_row < endpoints->urls->len) return 0;
    endpoints->failed_in_row = 0;
    add_urls(endpoints->urls, endpoints->given);
    endpoints->wait_ms =
        endpoints->wait_ms == 0 ? WAIT_FIRST_MS : MIN(endpoints->wait_ms * 2, WAIT_MAX_MS);
    return endpoints->wait_ms;
}

void endpoints_succeeded(struct endpoints *endpoints)
{
    endpoints->failed_in_row = 0;
    endpoints->wait_ms = 0;
}

void endpoints_select(struct endpoints *endpoints, const char *url)
{
    guint found;
    if (g_ptr_array_find_with_equal_func(endpoints->urls, url, g_str_equal, &found))
        endpoints->current = found;
}

/* Every lease grant repeats the list, so this is the usual case. */
static bool is_unchanged(const struct endpoints *endpoints, const char *const *addresses,
                         size_t count)
{
    size_t scheme_length = strlen(endpoints->scheme);
    bool same = count + endpoints->unlisted->len == endpoints->urls->len;
    for (size_t i = 0; same && i < count; i++)
        same = g_strcmp0((char *)endpoints->urls->pdata[i] + scheme_length, addresses[i]) == 0;
    return same;
}

void endpoints_follow(struct endpoints *endpoints, const char *leader)
{
    GPtrArray *urls = endpoints->urls;
    guint at = 0;
    while (at < urls->len &&
           g_strcmp0((char *)urls->pdata[at] + strlen(endpoints->scheme), leader) != 0)
        at++;
    if (at == urls->len) return;
    bool in_vain = at != endpoints->current && g_strcmp0(endpoints->tried, leader) == 0;
    if (in_vain) {
        endpoints->named++;
        if (endpoints->named < ENDPOINTS_FOLLOW_AGAIN) return;
    }
    g_clear_pointer(&endpoints->tried, g_free);
    if (at == endpoints->current) return;
    endpoints->tried = g_strdup(leader);
    endpoints->named = 0;
    char *url = g_ptr_array_steal_index(urls, at);
    if (at < endpoints->current) endpoints->current -= 1;
    g_ptr_array_insert(urls, (gint)endpoints->current, url);
}

void endpoints_update(struct endpoints *endpoints, const char *const *addresses, size_t count)
{
    if (is_unchanged(endpoints, addresses, count)) return;
    g_autoptr(GPtrArray) urls = g_ptr_array_new_with_free_func(g_free);
    for (size_t i = 0; i < count; i++) {
        char *url = addresses[i] == NULL ? NULL : url_of(endpoints->scheme, addresses[i]);
        if (url != NULL) add_url(urls, url);
    }
    guint listed = urls->len;
    if (listed == 0) return;
    for (guint i = endpoints->unlisted->len; i-- > 0;)
        if (has_url(urls, endpoints->unlisted->pdata[i]))
            g_ptr_array_remove_index(endpoints->unlisted, i);
    add_urls(urls, endpoints->unlisted);
    bool is_another = !has_same_urls(urls, endpoints->urls);
    guint current = 0;
    if (!g_ptr_array_find_with_equal_func(urls, endpoints_current(endpoints), g_str_equal,
                                          &current)) {
        current = 0;
    }
    g_ptr_array_unref(endpoints->urls);
    endpoints->urls = g_steal_pointer(&urls);
    endpoints->current = current;
    if (endpoints->who != NULL && is_another) choose_own(endpoints, listed);
    endpoints->failed_in_row = MIN(endpoints->failed_in_row, endpoints->urls->len - 1);
}
