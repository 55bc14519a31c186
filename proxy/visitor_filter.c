#include "proxy/visitor_filter.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/httpd/listener.h"
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#define LOOPBACK_INTERFACE 1

struct visitor_filter {
    GArray *users; /* uid_t */
    char *api_directory;
    int routing, diagnosis; /* netlink sockets */
};

/* An end of a connection. An IPv4 address is never mapped to IPv6. */
struct end {
    uint8_t family;
    uint32_t address[4];
    in_port_t port;
    uint32_t interface; /* of a link-local address, or 0 */
};

union response {
    struct nlmsghdr header;
    char bytes[1024];
};

static bool read_end(int connection, typeof(getpeername) *get_name, struct end *end)
{
    union {
        struct sockaddr any;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } name = {.six = {0}};
    if (get_name(connection, &name.any, &(socklen_t){sizeof name}) != 0) return false;
    *end = (struct end){.family = AF_INET, .port = name.four.sin_port};
    if (name.any.sa_family == AF_INET) {
        end->address[0] = name.four.sin_addr.s_addr;
    } else if (IN6_IS_ADDR_V4MAPPED(&name.six.sin6_addr)) {
        end->address[0] = name.six.sin6_addr.s6_addr32[3];
    } else {
        end->family = AF_INET6;
        end->interface = name.six.sin6_scope_id;
        memcpy(end->address, &name.six.sin6_addr, sizeof end->address);
    }
    return name.any.sa_family == AF_INET || name.any.sa_family == AF_INET6;
}

/* The kernel has queued its only response when send(2) returns. Returns the payload, or NULL with
 * errno. */
static const void *ask_kernel(int netlink, const struct nlmsghdr *request, union response *response)
{
    if (send(netlink, request, request->nlmsg_len, 0) < 0) return NULL;
    if (recv(netlink, response, sizeof *response, MSG_DONTWAIT) < 0) return NULL;
    if (response->header.nlmsg_type != NLMSG_ERROR) return NLMSG_DATA(&response->header);
    errno = -((const struct nlmsgerr *)NLMSG_DATA(&response->header))->error;
    return NULL;
}

/* The absence of the peer's socket would prove nothing: it can be closed, or hidden from the search
 * by binding it to an interface. */
static bool is_on_other_machine(const struct visitor_filter *filter, const struct end *peer)
{
    bool is_ip4 = peer->family == AF_INET;
    if (is_ip4 && ntohl(peer->address[0]) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET) return false;
    struct {
        struct nlmsghdr header;
        struct rtmsg route;
        struct rtattr interface_attribute;
        uint32_t interface;
        struct rtattr address_attribute;
        uint32_t address[4];
    } request = {
        .header = {.nlmsg_len = sizeof request - (is_ip4 ? 3 * sizeof(uint32_t) : 0),
                   .nlmsg_type = RTM_GETROUTE,
                   .nlmsg_flags = NLM_F_REQUEST},
        .route = {.rtm_family = peer->family, .rtm_dst_len = is_ip4 ? 32 : 128},
        .interface_attribute = {RTA_LENGTH(sizeof(uint32_t)), RTA_OIF},
        .interface = peer->interface,
        .address_attribute = {is_ip4 ? RTA_LENGTH(4) : RTA_LENGTH(16), RTA_DST},
    };
    memcpy(request.address, peer->address, sizeof request.address);
    union response response;
    const struct rtmsg *route = ask_kernel(filter->routing, &request.header, &response);
    /* With policy routing, the way back may depend on the source. */
    if (route == NULL) return errno == ENETUNREACH || errno == EHOSTUNREACH;
    return route->rtm_type == RTN_UNICAST;
}

static bool find_owner(const struct visitor_filter *filter, const struct end *own,
                       const struct end *peer, uid_t *owner)
{
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {
        .header = {.nlmsg_len = sizeof request,
                   .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                   .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_family = peer->family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .id = {.idiag_sport = peer->port,
                        .idiag_dport = own->port,
                        .idiag_if = peer->interface != 0 ? peer->interface : LOOPBACK_INTERFACE,
                        .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    memcpy(request.body.id.idiag_src, peer->address, sizeof peer->address);
    memcpy(request.body.id.idiag_dst, own->address, sizeof own->address);
    union response response;
    const struct inet_diag_msg *found = ask_kernel(filter->diagnosis, &request.header, &response);
    /* The kernel falls back to a listener with that port. A socket that has been closed has no
     * inode, and is shown as root's. */
    if (found == NULL || found->idiag_state == TCP_LISTEN || found->idiag_inode == 0) return false;
    *owner = found->idiag_uid;
    return true;
}

static bool allows_user(const struct visitor_filter *filter, uid_t user)
{
    EACH_ELEMENT (const uid_t, allowed, filter->users)
        if (*allowed == user) return true;
    if (filter->api_directory == NULL) return false;
    g_autofree char *mark =
        g_strdup_printf("%s/" LISTENER_VISITOR_PREFIX "%u", filter->api_directory, user);
    return access(mark, F_OK) == 0;
}

enum cause visitor_filter_judge(const struct visitor_filter *filter, int connection,
                                bool admits_remote)
{
    struct end own, peer;
    uid_t owner;
    if (!read_end(connection, getpeername, &peer)) return CAUSE_USER_DENIED;
    if (is_on_other_machine(filter, &peer))
        return admits_remote ? CAUSE_NONE : CAUSE_ADDRESS_DENIED;
    if (!read_end(connection, getsockname, &own)) return CAUSE_USER_DENIED;
    if (!find_owner(filter, &own, &peer, &owner)) return CAUSE_USER_DENIED;
    return allows_user(filter, owner) ? CAUSE_NONE : CAUSE_USER_DENIED;
}

/* ------------------------------------------------------------------ opening and closing */

static bool add_user(struct visitor_filter *filter, const char *name, GError **error)
{
    guint64 number;
    if (!g_ascii_string_to_unsigned(name, 10, 0, UINT32_MAX - 1, &number, NULL)) {
        const struct passwd *entry = getpwnam(name);
        if (entry == NULL)
            return error_set(error, ERROR_INVALID, "--allow-user: user '%s' not found", name);
        number = entry->pw_uid;
    }
    g_array_append_vals(filter->users, &(uid_t){(uid_t)number}, 1);
    return true;
}

static bool prepare(struct visitor_filter *filter, char *const *users, GError **error)
{
    g_array_append_vals(filter->users, (uid_t[]){0, geteuid()}, 2);
    for (char *const *user = users; user != NULL && *user != NULL; user++)
        if (!add_user(filter, *user, error)) return false;
    filter->routing = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_ROUTE);
    if (filter->routing >= 0)
        filter->diagnosis = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (filter->diagnosis >= 0) return true;
    return error_set(error, ERROR_FAILED,
                     "cannot open a netlink socket to identify local visitors: %s",
                     g_strerror(errno));
}

struct visitor_filter *visitor_filter_open(char *const *users, const char *api_directory,
                                           GError **error)
{
    struct visitor_filter *filter = g_new(struct visitor_filter, 1);
    *filter = (struct visitor_filter){.users = g_array_new(false, false, sizeof(uid_t)),
                                      .api_directory = g_strdup(api_directory),
                                      .routing = -1,
                                      .diagnosis = -1};
    if (prepare(filter, users, error)) return filter;
    visitor_filter_close(filter);
    return NULL;
}

void visitor_filter_close(struct visitor_filter *filter)
{
    if (filter == NULL) return;
    if (filter->routing >= 0) close(filter->routing);
    if (filter->diagnosis >= 0) close(filter->diagnosis);
    g_array_unref(filter->users);
    g_free(filter->api_directory);
    g_free(filter);
}
