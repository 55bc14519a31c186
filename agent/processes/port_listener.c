#include "agent/processes/port_listener.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#define LOOPBACK_INTERFACE 1
#define DESCRIPTORS_READ_MAX 10000 /* of one child, on the loop thread */
#define RESPONSE_BYTES 32768

struct socket {
    struct in6_addr address; /* of IPv4: ::ffff:127.0.0.1 */
    unsigned long inode;
    unsigned port, peer_port;
    unsigned interface;  /* to which it is confined, or 0 */
    uint32_t silence_ms; /* of a connection: since it last carried data, or was opened */
};

static struct in6_addr map_ip4(const void *address)
{
    struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};
    memcpy(&mapped.s6_addr[12], address, 4);
    return mapped;
}

/* `flags` is NLM_F_DUMP for all sockets in `state` that have the id's local port, or 0 for the one
 * socket that would receive a packet with this id. */
static bool send_request(int diag, int family, unsigned state, struct inet_diag_sockid id,
                         uint16_t flags)
{
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {
        .header = {.nlmsg_len = sizeof request,
                   .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                   .nlmsg_flags = NLM_F_REQUEST | flags},
        .body = {.sdiag_family = (uint8_t)family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .idiag_states = 1u << state,
                 .idiag_ext = state == TCP_ESTABLISHED ? 1 << (INET_DIAG_INFO - 1) : 0,
                 .id = id},
    };
    return send(diag, &request, sizeof request, 0) == sizeof request;
}

/* Returns 0 if the kernel has not included the times. */
static uint32_t read_silence_ms(struct nlmsghdr *header)
{
    size_t offset = NLMSG_SPACE(sizeof(struct inet_diag_msg));
    while (offset + sizeof(struct rtattr) <= header->nlmsg_len) {
        const char *start = (const char *)header + offset;
        struct rtattr attribute;
        memcpy(&attribute, start, sizeof attribute);
        if (attribute.rta_len < sizeof attribute || offset + attribute.rta_len > header->nlmsg_len)
            break;
        if (attribute.rta_type == INET_DIAG_INFO) {
            struct tcp_info info = {0};
            memcpy(&info, start + sizeof attribute,
                   MIN(sizeof info, attribute.rta_len - sizeof attribute));
            return MIN(info.tcpi_last_data_recv, info.tcpi_last_data_sent);
        }
        offset += RTA_ALIGN(attribute.rta_len);
    }
    return 0;
}

/* False after the last part of the response. */
static bool read_response(int diag, GArray *sockets)
{
    alignas(struct nlmsghdr) char bytes[RESPONSE_BYTES];
    ssize_t got = recv(diag, bytes, sizeof bytes, 0);
    size_t left = got > 0 ? (size_t)got : 0;
    for (struct nlmsghdr *header = (struct nlmsghdr *)bytes; NLMSG_OK(header, left);
         header = NLMSG_NEXT(header, left)) {
        if (header->nlmsg_type != SOCK_DIAG_BY_FAMILY) return false;
        const struct inet_diag_msg *found = NLMSG_DATA(header);
        struct socket socket = {.inode = found->idiag_inode,
                                .port = ntohs(found->id.idiag_sport),
                                .peer_port = ntohs(found->id.idiag_dport),
                                .interface = found->id.idiag_if,
                                .silence_ms = read_silence_ms(header)};
        if (found->idiag_family == AF_INET) socket.address = map_ip4(found->id.idiag_src);
        else memcpy(&socket.address, found->id.idiag_src, sizeof socket.address);
        g_array_append_val(sockets, socket);
    }
    return got > 0;
}

/* Returns the sockets in a TCP state that have the local `port` (0: any). Uses sock_diag(7),
 * because /proc/net/tcp also lists every connection and takes milliseconds to read. */
static GArray *find_sockets(unsigned state, unsigned port)
{
    static const int families[] = {AF_INET, AF_INET6};
    GArray *sockets = g_array_new(FALSE, FALSE, sizeof(struct socket));
    autoclose int diag = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    for (size_t i = 0; diag >= 0 && i < G_N_ELEMENTS(families); i++) {
        struct inet_diag_sockid id = {.idiag_sport = htons((uint16_t)port)};
        bool more = send_request(diag, families[i], state, id, NLM_F_DUMP);
        while (more)
            more = read_response(diag, sockets);
    }
    return sockets;
}

unsigned long listener_socket(unsigned port)
{
    g_autoptr(GArray) sockets = find_sockets(TCP_LISTEN, port);
    return sockets->len > 0 ? g_array_index(sockets, struct socket, 0).inode : 0;
}

bool listener_is_remote(unsigned port)
{
    g_autoptr(GArray) sockets = find_sockets(TCP_LISTEN, port);
    EACH_ELEMENT (const struct socket, socket, sockets) {
        const struct in6_addr *address = &socket->address;
        bool is_any = IN6_IS_ADDR_UNSPECIFIED(address) ||
                      (IN6_IS_ADDR_V4MAPPED(address) && address->s6_addr32[3] == INADDR_ANY);
        if (is_any && socket->interface == LOOPBACK_INTERFACE) continue;
        bool is_ip4_loopback =
            IN6_IS_ADDR_V4MAPPED(address) && address->s6_addr[12] == IN_LOOPBACKNET;
        if (!is_ip4_loopback && !IN6_IS_ADDR_LOOPBACK(address)) return true;
    }
    return false;
}

GHashTable *listeners_silence_ms(GHashTable *ignored)
{
    GHashTable *silences = g_hash_table_new(NULL, NULL);
    g_autoptr(GArray) sockets = find_sockets(TCP_ESTABLISHED, 0);
    EACH_ELEMENT (const struct socket, socket, sockets) {
        if (g_hash_table_contains(ignored, CONNECTION_KEY(socket->peer_port, socket->port)))
            continue;
        void *port = GUINT_TO_POINTER(socket->port);
        void *shortest_ms;
        bool is_known = g_hash_table_lookup_extended(silences, port, NULL, &shortest_ms);
        if (!is_known || socket->silence_ms < GPOINTER_TO_UINT(shortest_ms))
            g_hash_table_insert(silences, port, GUINT_TO_POINTER(socket->silence_ms));
    }
    return silences;
}

/* The sockets that would accept a connection to the address: an exact match beats a wildcard. */
static GArray *find_inodes(const struct sockaddr_storage *address)
{
    const struct sockaddr_in *four = (const struct sockaddr_in *)address;
    const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)address;
    bool is_ip4 = address->ss_family == AF_INET;
    struct in6_addr own = is_ip4 ? map_ip4(&four->sin_addr) : six->sin6_addr;
    const struct in6_addr any_ip4 = map_ip4(&(struct in_addr){INADDR_ANY});
    g_autoptr(GArray) sockets =
        find_sockets(TCP_LISTEN, ntohs(is_ip4 ? four->sin_port : six->sin6_port));
    g_autoptr(GArray) exact = g_array_new(FALSE, FALSE, sizeof(unsigned long));
    g_autoptr(GArray) any = g_array_new(FALSE, FALSE, sizeof(unsigned long));
    EACH_ELEMENT (const struct socket, socket, sockets) {
        if (IN6_ARE_ADDR_EQUAL(&socket->address, &own)) g_array_append_val(exact, socket->inode);
        if (IN6_IS_ADDR_UNSPECIFIED(&socket->address) ||
            (is_ip4 && IN6_ARE_ADDR_EQUAL(&socket->address, &any_ip4)))
            g_array_append_val(any, socket->inode);
    }
    return exact->len > 0 ? g_steal_pointer(&exact) : g_steal_pointer(&any);
}

/* One of the sockets of find_inodes, or 0. It costs a look-up instead of a scan of all listeners,
 * but misses one that is bound to a device other than loopback. */
static unsigned long look_up_inode(const struct sockaddr_storage *address)
{
    struct inet_diag_sockid id = {.idiag_if = LOOPBACK_INTERFACE,
                                  .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *four = (const struct sockaddr_in *)address;
        id.idiag_sport = four->sin_port;
        memcpy(id.idiag_src, &four->sin_addr, sizeof four->sin_addr);
    } else {
        const struct sockaddr_in6 *six = (const struct sockaddr_in6 *)address;
        id.idiag_sport = six->sin6_port;
        memcpy(id.idiag_src, &six->sin6_addr, sizeof six->sin6_addr);
    }
    autoclose int diag = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (diag < 0) return 0;
    g_autoptr(GArray) sockets = g_array_new(FALSE, FALSE, sizeof(struct socket));
    if (send_request(diag, address->ss_family, TCP_LISTEN, id, 0)) read_response(diag, sockets);
    return sockets->len > 0 ? g_array_index(sockets, struct socket, 0).inode : 0;
}

bool listener_exists(const struct sockaddr_storage *address)
{
    g_autoptr(GArray) inodes = find_inodes(address);
    return inodes->len > 0;
}

static bool has_inode(const GArray *inodes, unsigned long inode)
{
    for (guint i = 0; i < inodes->len; i++)
        if (g_array_index(inodes, unsigned long, i) == inode) return true;
    return false;
}

struct socket_search {
    const GArray *inodes;
    bool found;
};

static bool compare_descriptor(unsigned long inode, void *data)
{
    struct socket_search *search = data;
    search->found = inode != 0 && has_inode(search->inodes, inode);
    return !search->found;
}

static enum listener search_descriptors(pid_t pid, const GArray *inodes)
{
    struct socket_search search = {.inodes = inodes};
    int error = proc_each_descriptor(pid, compare_descriptor, &search);
    if (search.found) return LISTENER_OWN;
    return error == 0 || error == ENOENT ? LISTENER_FOREIGN : LISTENER_UNKNOWN;
}

static enum listener search_processes(const GArray *pids, const GArray *inodes)
{
    enum listener found = LISTENER_FOREIGN;
    for (guint i = 0; i < pids->len && found != LISTENER_OWN; i++) {
        enum listener one = search_descriptors(g_array_index(pids, pid_t, i), inodes);
        if (one != LISTENER_FOREIGN) found = one;
    }
    return found;
}

static bool has_socket(const GArray *pids, unsigned long inode)
{
    g_autoptr(GArray) inodes = g_array_new(FALSE, FALSE, sizeof(unsigned long));
    g_array_append_val(inodes, inode);
    return search_processes(pids, inodes) == LISTENER_OWN;
}

enum listener listener_of(const struct sockaddr_storage *address,
                          const struct process_owner *process_owner, unsigned long *inode)
{
    g_autoptr(GArray) pids = process_owner_pids(process_owner);
    *inode = look_up_inode(address);
    if (*inode != 0 && has_socket(pids, *inode)) return LISTENER_OWN;
    g_autoptr(GArray) inodes = find_inodes(address);
    if (inodes->len == 0) return LISTENER_UNKNOWN;
    *inode = g_array_index(inodes, unsigned long, 0);
    enum listener found = search_processes(pids, inodes);
    if (found != LISTENER_FOREIGN || process_owner->cgroup == NULL) return found;
    g_autoptr(GArray) with_escaped = process_owner_search(process_owner);
    return search_processes(with_escaped, inodes);
}

struct descriptor_scan {
    GHashTable *inodes; /* a set */
    unsigned count;     /* of descriptors */
};

static bool record_descriptor(unsigned long inode, void *data)
{
    struct descriptor_scan *scan = data;
    if (inode != 0) g_hash_table_add(scan->inodes, GSIZE_TO_POINTER(inode));
    scan->count++;
    return scan->count < DESCRIPTORS_READ_MAX;
}

static int compare_ports(const void *first, const void *second)
{
    return (int)((const struct socket *)first)->port - (int)((const struct socket *)second)->port;
}

GArray *listener_ports_of(const struct process_owner *process_owner, pid_t ignored)
{
    g_autoptr(GArray) pids = process_owner_pids(process_owner);
    if (pids->len == 0) return NULL;
    g_autoptr(GHashTable) inodes = g_hash_table_new(NULL, NULL);
    struct descriptor_scan scan = {.inodes = inodes};
    EACH_ELEMENT (const pid_t, pid, pids) {
        if (*pid == ignored) continue;
        int error = proc_each_descriptor(*pid, record_descriptor, &scan);
        if ((error != 0 && error != ENOENT) || scan.count >= DESCRIPTORS_READ_MAX) return NULL;
    }

    g_autoptr(GArray) sockets = find_sockets(TCP_LISTEN, 0);
    g_array_sort(sockets, compare_ports);
    GArray *ports = g_array_new(FALSE, FALSE, sizeof(uint16_t));
    uint16_t last = 0;
    EACH_ELEMENT (const struct socket, socket, sockets) {
        if (socket->port == last || !g_hash_table_contains(inodes, GSIZE_TO_POINTER(socket->inode)))
            continue;
        last = (uint16_t)socket->port;
        g_array_append_val(ports, last);
    }
    return ports;
}
