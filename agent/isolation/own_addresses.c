#include "agent/isolation/own_addresses.h"
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <string.h>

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

int own_addresses_open(void)
{
    return socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE);
}

/* This is `ip route get`; see rtnetlink(7). The kernel answers before send(2) returns. */
bool own_addresses_include(int routes, const struct in6_addr *address)
{
    struct {
        struct nlmsghdr header;
        struct rtmsg route;
        struct rtattr attribute;
        uint8_t destination[sizeof *address];
    } message = {.header = {.nlmsg_type = RTM_GETROUTE, .nlmsg_flags = NLM_F_REQUEST},
                 .attribute.rta_type = RTA_DST};
    bool is_ip4 = IN6_IS_ADDR_V4MAPPED(address);
    size_t size = is_ip4 ? sizeof(in_addr_t) : sizeof *address;
    message.route.rtm_family = is_ip4 ? AF_INET : AF_INET6;
    message.attribute.rta_len = (unsigned short)RTA_LENGTH(size);
    message.header.nlmsg_len = (uint32_t)NLMSG_LENGTH(sizeof message.route + RTA_LENGTH(size));
    memcpy(message.destination, address->s6_addr + sizeof *address - size, size);
    if (send(routes, &message, message.header.nlmsg_len, 0) < 0) return true;
    if (recv(routes, &message, sizeof message, 0) < (ssize_t)NLMSG_LENGTH(sizeof message.route))
        return true;
    return message.header.nlmsg_type != RTM_NEWROUTE || message.route.rtm_type != RTN_UNICAST;
}
