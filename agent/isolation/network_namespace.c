#include "agent/isolation/network_namespace.h"
#include "agent/isolation/decide/gateway_program.h"
#include "lib/base/files/autoclose.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <linux/if_tun.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/route.h>
#include <sched.h>
#include <string.h>
#include <sys/ioctl.h>

#define INTERFACE "eth0"
#define DOCUMENTATION_IP6 "2001:db8::1"

/* The kernel's struct in6_ifreq, whose header conflicts with those of libc. */
struct ip6_address_request {
    struct in6_addr address;
    uint32_t prefix_bits;
    int interface;
};

/* The functions that follow take any socket as `control`, and return false with errno. */

static struct ifreq request_for(const char *interface)
{
    struct ifreq request = {0};
    g_strlcpy(request.ifr_name, interface, sizeof request.ifr_name);
    return request;
}

static bool bring_up(int control, const char *interface)
{
    struct ifreq request = request_for(interface);
    request.ifr_flags = IFF_UP | IFF_NOARP;
    return ioctl(control, SIOCSIFFLAGS, &request) == 0;
}

static bool set_ip4(int control, unsigned long operation, const char *interface,
                    struct in_addr value)
{
    struct ifreq request = request_for(interface);
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = value};
    memcpy(&request.ifr_addr, &address, sizeof address);
    return ioctl(control, (unsigned)operation, &request) == 0;
}

/* With `is_default`, also routes all addresses to the interface. */
static bool add_ip6(const char *interface, const struct in6_addr *address, bool is_default)
{
    autoclose int control = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (control < 0) return false;
    struct ip6_address_request request = {*address, 128, (int)if_nametoindex(interface)};
    struct in6_rtmsg route = {.rtmsg_flags = RTF_UP, .rtmsg_ifindex = request.interface};
    bool is_added = ioctl(control, SIOCSIFADDR, &request) == 0 || errno == EEXIST;
    if (is_added && is_default) is_added = ioctl(control, SIOCADDRT, &route) == 0;
    return is_added;
}

bool network_namespace_add_local_address(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET6)
        return add_ip6("lo", &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr,
                       false);
    struct in_addr four = ((const struct sockaddr_in *)(const void *)address)->sin_addr;
    if (ntohl(four.s_addr) >> 24 == IN_LOOPBACKNET) return true;
    autoclose int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (control < 0 || !set_ip4(control, SIOCSIFADDR, "lo:node", four)) return false;
    return set_ip4(control, SIOCSIFNETMASK, "lo:node", (struct in_addr){INADDR_BROADCAST});
}

/* Connecting a datagram socket only looks up the route. */
bool network_namespace_has_ip6(void)
{
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(1)};
    inet_pton(AF_INET6, DOCUMENTATION_IP6, &address.sin6_addr);
    autoclose int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return false;
    return connect(fd, (struct sockaddr *)&address, sizeof address) == 0;
}

static bool create_tun(int *tun)
{
    struct ifreq request = request_for(INTERFACE);
    request.ifr_flags = IFF_TUN | IFF_NO_PI;
    *tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (*tun < 0 || ioctl(*tun, TUNSETIFF, &request) != 0) return false;
    /* The device then ends with the namespace, in the background, and not in our close(2). */
    return ioctl(*tun, TUNSETPERSIST, 1) == 0;
}

/* Without one, the kernel sends no router solicitation, which would start the gateway. There is a
 * sysctl for this too, but finding it takes time in proportion to the number of namespaces. */
static void disable_link_local_address(void)
{
    struct {
        struct nlmsghdr header;
        struct ifinfomsg link;
        struct rtattr name_header;
        char name[RTA_ALIGN(sizeof INTERFACE)];
        struct rtattr families, ip6, mode_header;
        uint8_t mode[RTA_ALIGNTO];
    } request = {
        .header = {.nlmsg_len = sizeof request,
                   .nlmsg_type = RTM_SETLINK,
                   .nlmsg_flags = NLM_F_REQUEST},
        .name_header = {RTA_LENGTH(sizeof INTERFACE), IFLA_IFNAME},
        .name = INTERFACE,
        .families = {RTA_LENGTH(RTA_SPACE(RTA_SPACE(1))), IFLA_AF_SPEC},
        .ip6 = {RTA_LENGTH(RTA_SPACE(1)), AF_INET6},
        .mode_header = {RTA_LENGTH(1), IFLA_INET6_ADDR_GEN_MODE},
        .mode = {IN6_ADDR_GEN_MODE_NONE},
    };
    autoclose int routing = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_ROUTE);
    if (routing < 0) return;
    send(routing, &request, sizeof request, 0); /* the kernel may lack IPv6 */
}

static bool configure_tun(int control)
{
    struct ifreq size = request_for(INTERFACE);
    size.ifr_mtu = PRIVATE_MTU;
    const struct sockaddr anywhere = {.sa_family = AF_INET};
    struct rtentry route = {.rt_dst = anywhere,
                            .rt_genmask = anywhere,
                            .rt_flags = RTF_UP,
                            .rt_dev = (char[]){INTERFACE}};
    disable_link_local_address();
    if (ioctl(control, SIOCSIFMTU, &size) != 0) return false;
    if (!set_ip4(control, SIOCSIFADDR, INTERFACE, (struct in_addr){inet_addr(PRIVATE_IP4_CHILD)}))
        return false;
    if (!bring_up(control, INTERFACE)) return false;
    return ioctl(control, SIOCADDRT, &route) == 0;
}

bool network_namespace_add_ip6(void)
{
    struct in6_addr six;
    inet_pton(AF_INET6, PRIVATE_IP6_CHILD, &six);
    return add_ip6(INTERFACE, &six, true);
}

const char *network_namespace_make(int *tun)
{
    if (unshare(CLONE_NEWNET) != 0) return "cannot create a network namespace";
    autoclose int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (control < 0 || !bring_up(control, "lo")) return "cannot set up the loopback interface";
    if (tun == NULL) return NULL;
    if (!create_tun(tun)) return "outbound connections need /dev/net/tun";
    return configure_tun(control) ? NULL : "cannot set up the network interface";
}
