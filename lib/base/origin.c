#include "lib/base/origin.h"
#include <glib.h>
#include <string.h>

static bool matches(const char *host, size_t size, const char *name)
{
    bool wildcard = g_str_has_prefix(name, "*.");
    if (wildcard) name++;
    size_t name_size = strcspn(name, ":");
    return (wildcard ? size > name_size : size == name_size) &&
           g_ascii_strncasecmp(host + size - name_size, name, name_size) == 0;
}

bool origin_host_is_known(const char *host, const char *origin, const char *const *names)
{
    if (host == NULL || host[0] == '[') return true;
    size_t size = strcspn(host, ":");
    /* A browser never looks up a host that ends in a number. */
    if (strspn(host, G_CSET_DIGITS ".") == size || matches(host, size, "localhost")) return true;
    if (origin == NULL && memchr(host, '.', size) == NULL) return true;
    for (size_t i = 0; names != NULL && names[i] != NULL; i++)
        if (matches(host, size, names[i])) return true;
    return false;
}

bool origin_is_same(const char *origin, const char *host)
{
    if (origin == NULL) return true;
    const char *site = strstr(origin, "://");
    return site != NULL && host != NULL && g_ascii_strcasecmp(site + strlen("://"), host) == 0;
}

bool origin_is_same_but_for_port(const char *origin, const char *host, const char *fetch_site)
{
    const char *port = origin != NULL ? strrchr(origin, ':') : NULL;
    if (port == NULL || g_strcmp0(fetch_site, "same-origin") != 0) return false;
    g_autofree char *without_port = g_strndup(origin, (size_t)(port - origin));
    return origin_is_same(without_port, host);
}

bool origin_site_is_foreign(const char *fetch_site)
{
    return fetch_site != NULL && strcmp(fetch_site, "same-origin") != 0 &&
           strcmp(fetch_site, "none") != 0;
}
