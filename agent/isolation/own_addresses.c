#include "agent/isolation/own_addresses.h"
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <stdbool.h>

#define LINK_LOCAL_IP4 0xa9fe /* 169.254 */

static bool format_address(const struct sockaddr *address, char text[static INET6_ADDRSTRLEN])
{
    if (address == NULL) return false;
    if (address->sa_family == AF_INET) {
        const struct in_addr *four = &((const struct sockaddr_in *)(const void *)address)->sin_addr;
        uint32_t number = ntohl(four->s_addr);
        if (number >> 24 == IN_LOOPBACKNET || number >> 16 == LINK_LOCAL_IP4) return false;
        return inet_ntop(AF_INET, four, text, INET6_ADDRSTRLEN) != NULL;
    }
    if (address->sa_family != AF_INET6) return false;
    const struct in6_addr *six = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
    if (IN6_IS_ADDR_LOOPBACK(six) || IN6_IS_ADDR_LINKLOCAL(six)) return false;
    return inet_ntop(AF_INET6, six, text, INET6_ADDRSTRLEN) != NULL;
}

GPtrArray *own_addresses_list(void)
{
    struct ifaddrs *first;
    if (getifaddrs(&first) != 0) return NULL;
    GPtrArray *addresses = g_ptr_array_new_with_free_func(g_free);
    for (const struct ifaddrs *each = first; each != NULL; each = each->ifa_next) {
        char text[INET6_ADDRSTRLEN];
        if (format_address(each->ifa_addr, text)) g_ptr_array_add(addresses, g_strdup(text));
    }
    freeifaddrs(first);
    return addresses;
}
