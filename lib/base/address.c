#include "lib/base/address.h"
#include <arpa/inet.h>
#include <glib.h>
#include <string.h>

uint16_t address_read_port(const char *text)
{
    guint64 port;
    bool valid = strlen(text) < ADDRESS_PORT_SIZE &&
                 g_ascii_string_to_unsigned(text, 10, 1, UINT16_MAX, &port, NULL);
    return valid ? (uint16_t)port : 0;
}

bool address_split(const char *address, char host[ADDRESS_HOST_SIZE], char port[ADDRESS_PORT_SIZE])
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL || address_read_port(colon + 1) == 0) return false;
    const char *from = address, *to = colon;
    bool bracketed = to - from > 2 && from[0] == '[' && to[-1] == ']';
    if (bracketed) {
        from++;
        to--;
    }
    size_t size = (size_t)(to - from);
    if (size == 0 || size >= ADDRESS_HOST_SIZE) return false;
    /* Without brackets, the last part of an IPv6 address looks like a port. */
    if (!bracketed && memchr(from, ':', size) != NULL) return false;
    memcpy(host, from, size);
    host[size] = '\0';
    if (strpbrk(host, "[]") != NULL) return false;
    g_strlcpy(port, colon + 1, ADDRESS_PORT_SIZE);
    return true;
}

/* Does not allocate: it runs for every HTTP request. */
static bool is_dotted_quad_of_127(const char *host)
{
    if (strncmp(host, "127", 3) != 0) return false;
    const char *rest = host + 3;
    for (int part = 0; part < 3; part++) {
        size_t size = *rest == '.' ? strspn(rest + 1, "0123456789") : 0;
        if (size == 0 || size > 3) return false;
        rest += 1 + size;
    }
    return *rest == '\0';
}

bool address_host_is_loopback(const char *host)
{
    return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
           is_dotted_quad_of_127(host);
}

bool address_is_loopback(const char *address)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    return address_split(address, host, port) && address_host_is_loopback(host);
}

bool address_is_host(const char *host, size_t size)
{
    bool bracketed = size > 2 && host[0] == '[' && host[size - 1] == ']';
    size_t from = bracketed ? 1 : 0, to = bracketed ? size - 1 : size;
    for (size_t i = from; i < to; i++) {
        bool allowed = bracketed ? g_ascii_isxdigit(host[i]) || strchr(":.%", host[i]) != NULL
                                 : g_ascii_isalnum(host[i]) || strchr(".-_", host[i]) != NULL;
        if (!allowed) return false;
    }
    return to > from && size < 240;
}

bool address_is_wildcard(const char *address)
{
    return g_str_has_prefix(address, "0.0.0.0:") || g_str_has_prefix(address, "[::]:");
}

bool address_is_reachable(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon != NULL && address_is_host(address, (size_t)(colon - address)) &&
           address_read_port(colon + 1) != 0 && !address_is_wildcard(address);
}

struct in6_addr address_parse_mapped(const char *text)
{
    struct in6_addr parsed = IN6ADDR_ANY_INIT;
    if (text == NULL) return parsed;
    g_autofree char *mapped = g_strconcat(strchr(text, ':') == NULL ? "::ffff:" : "", text, NULL);
    inet_pton(AF_INET6, mapped, &parsed);
    return parsed;
}

char *address_without_brackets(const char *host)
{
    bool has_brackets = host[0] == '[' && g_str_has_suffix(host, "]");
    return has_brackets ? g_strndup(host + 1, strlen(host) - 2) : g_strdup(host);
}
