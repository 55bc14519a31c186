#include "agent/isolation/own_addresses.h"
#include <errno.h>
#include <linux/rtnetlink.h>
#include <string.h>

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
    if (message.header.nlmsg_type == RTM_NEWROUTE) return message.route.rtm_type != RTN_UNICAST;
    int error; /* the first member of struct nlmsgerr */
    memcpy(&error, &message.route, sizeof error);
    return error != -ENETUNREACH && error != -EHOSTUNREACH;
}
