#include "lib/base/proxy.h"
#include <arpa/inet.h>
#include <glib.h>

bool proxy_parse_address(const char *text, char address[INET6_ADDRSTRLEN])
{
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, text, &four) == 1) inet_ntop(AF_INET, &four, address, INET6_ADDRSTRLEN);
    else if (inet_pton(AF_INET6, text, &six) != 1) return false;
    else if (IN6_IS_ADDR_V4MAPPED(&six))
        inet_ntop(AF_INET, six.s6_addr + 12, address, INET6_ADDRSTRLEN);
    else inet_ntop(AF_INET6, &six, address, INET6_ADDRSTRLEN);
    return true;
}

bool proxy_find_client(const char *const *trusted, const char *forwarded_for,
                       char address[INET6_ADDRSTRLEN])
{
    if (trusted == NULL || forwarded_for == NULL || !g_strv_contains(trusted, address))
        return false;
    g_auto(GStrv) entries = g_strsplit(forwarded_for, ",", -1);
    for (guint i = g_strv_length(entries); i > 0 && g_strv_contains(trusted, address); i--)
        if (!proxy_parse_address(g_strstrip(entries[i - 1]), address)) break;
    return true;
}
