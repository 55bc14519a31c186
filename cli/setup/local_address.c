#include "cli/setup/local_address.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/if_addr.h>
#include <net/if.h>
#include <netdb.h>
#include <unistd.h>

/* Reserved by RFC 5737 and RFC 3849, so only a default route leads there. */
#define ELSEWHERE "203.0.113.1:9"
#define ELSEWHERE_6 "[2001:db8::1]:9"

/* Connects a datagram socket, or binds a stream socket. Returns false and sets errno on failure. */
static bool attach_socket(int fd, const struct addrinfo *address)
{
    if (address->ai_socktype == SOCK_DGRAM)
        return connect(fd, address->ai_addr, address->ai_addrlen) == 0;
    int on = 1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) return false;
    return bind(fd, address->ai_addr, address->ai_addrlen) == 0;
}

/* Like open_socket, for one result of getaddrinfo. Returns -1 and sets errno on failure. */
static int open_resolved(const struct addrinfo *address)
{
    int fd = socket(address->ai_family, address->ai_socktype | SOCK_CLOEXEC, 0);
    if (fd < 0) return -1;
    if (attach_socket(fd, address)) return fd;
    int failure = errno;
    close(fd);
    errno = failure;
    return -1;
}

/* Returns a datagram socket that is connected to `address`, or a stream socket that is bound to it.
 * On failure, returns -1, sets `*cause` to a static string, and sets errno (0: unknown host). */
static int open_socket(const char *address, int type, const char **cause)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    struct addrinfo *found = NULL;
    const struct addrinfo hints = {.ai_socktype = type};
    int code = EAI_NONAME;
    if (address_split(address, host, port)) code = getaddrinfo(host, port, &hints, &found);
    *cause = gai_strerror(code);
    int fd = -1, failure = 0;
    for (const struct addrinfo *each = found; each != NULL; each = each->ai_next) {
        fd = open_resolved(each);
        if (fd >= 0) break;
        failure = errno;
        *cause = g_strerror(failure);
        if (failure == EADDRINUSE) break;
    }
    if (found != NULL) freeaddrinfo(found);
    errno = failure;
    return fd;
}

/* ---- the addresses of the interfaces */

struct assigned {
    char interface[IF_NAMESIZE];
    char host[INET6_ADDRSTRLEN];
    bool is_lasting;  /* not temporary, deprecated, duplicate or link-local */
    bool is_external; /* its interface is running, and is not the loopback interface */
};

static bool is_ipv6(const char *host)
{
    return strchr(host, ':') != NULL;
}

static bool is_lasting_ipv6(const struct in6_addr *address)
{
    if (IN6_IS_ADDR_LINKLOCAL(address)) return false;
    /* getifaddrs does not report the flags of an address. */
    g_autofree char *table = NULL;
    if (!g_file_get_contents("/proc/net/if_inet6", &table, NULL, NULL)) return true;
    g_autoptr(GString) digits = g_string_new(NULL);
    for (size_t i = 0; i < sizeof address->s6_addr; i++)
        g_string_append_printf(digits, "%02x", address->s6_addr[i]);
    const char *line = strstr(table, digits->str);
    if (line == NULL) return true;
    /* The address, interface index, prefix length, scope, and flags. */
    g_auto(GStrv) columns = g_strsplit(line, " ", 5);
    if (g_strv_length(columns) < 5) return true;
    guint64 flags = g_ascii_strtoull(columns[4], NULL, 16);
    return (flags & (IFA_F_TEMPORARY | IFA_F_DEPRECATED | IFA_F_DADFAILED)) == 0;
}

/* Returns an array of struct assigned, which is empty if the interfaces cannot be read. */
static GPtrArray *list_assigned(void)
{
    GPtrArray *all = g_ptr_array_new_with_free_func(g_free);
    struct ifaddrs *first;
    if (getifaddrs(&first) != 0) return all;
    for (const struct ifaddrs *each = first; each != NULL; each = each->ifa_next) {
        if (each->ifa_addr == NULL) continue;
        struct assigned one = {0};
        if (each->ifa_addr->sa_family == AF_INET) {
            const struct sockaddr_in *address = (const void *)each->ifa_addr;
            inet_ntop(AF_INET, &address->sin_addr, one.host, sizeof one.host);
            one.is_lasting = !g_str_has_prefix(one.host, "169.254.");
        } else if (each->ifa_addr->sa_family == AF_INET6) {
            const struct sockaddr_in6 *address = (const void *)each->ifa_addr;
            inet_ntop(AF_INET6, &address->sin6_addr, one.host, sizeof one.host);
            one.is_lasting = is_lasting_ipv6(&address->sin6_addr);
        } else {
            continue;
        }
        g_strlcpy(one.interface, each->ifa_name, sizeof one.interface);
        one.is_external = (each->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) == IFF_RUNNING;
        g_ptr_array_add(all, g_memdup2(&one, sizeof one));
    }
    freeifaddrs(first);
    return all;
}

static const struct assigned *find_host(const GPtrArray *all, const char *host)
{
    EACH_POINTER (const struct assigned, each, all) {
        if (strcmp(each->host, host) == 0) return each;
    }
    return NULL;
}

static size_t common_prefix_length(const char *a, const char *b)
{
    size_t length = 0;
    while (a[length] != '\0' && a[length] == b[length])
        length++;
    return length;
}

/* Returns the lasting address of `interface` that is most like `host`, and so most likely in the
 * same network; NULL if it has none in that family. */
static const struct assigned *find_lasting(const GPtrArray *all, const char *interface,
                                           const char *host)
{
    const struct assigned *best = NULL;
    EACH_POINTER (const struct assigned, each, all) {
        if (!each->is_lasting || strcmp(each->interface, interface) != 0) continue;
        if (is_ipv6(each->host) != is_ipv6(host) || address_host_is_loopback(each->host)) continue;
        if (strcmp(each->host, host) == 0) return each;
        if (best == NULL ||
            common_prefix_length(each->host, host) > common_prefix_length(best->host, host))
            best = each;
    }
    return best;
}

static bool find_only_interface(const GPtrArray *all, char host[NI_MAXHOST])
{
    int candidates = 0;
    EACH_POINTER (const struct assigned, each, all) {
        if (!each->is_external || is_ipv6(each->host)) continue;
        g_strlcpy(host, each->host, NI_MAXHOST);
        candidates++;
    }
    return candidates == 1;
}

char *local_address_interface(const char *address)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (!address_split(address, host, port)) return NULL;
    g_autoptr(GPtrArray) all = list_assigned();
    const struct assigned *found = find_host(all, host);
    return found != NULL ? g_strdup(found->interface) : NULL;
}

/* ---- choosing one */

/* Writes the numeric host of a socket's own address, and closes the socket. False if `fd` is -1. */
static bool read_host_and_close(int fd, char host[NI_MAXHOST])
{
    if (fd < 0) return false;
    struct sockaddr_storage own = {0};
    socklen_t size = sizeof own;
    int result = getsockname(fd, (struct sockaddr *)&own, &size);
    close(fd);
    if (result != 0) return false;
    return getnameinfo((struct sockaddr *)&own, size, host, NI_MAXHOST, NULL, 0, NI_NUMERICHOST) ==
           0;
}

static bool find_route_source(const char *peer, char host[NI_MAXHOST])
{
    const char *cause;
    return read_host_and_close(open_socket(peer, SOCK_DGRAM, &cause), host);
}

static bool find_default_source(char host[NI_MAXHOST])
{
    if (find_route_source(ELSEWHERE, host)) return true;
    if (!find_route_source(ELSEWHERE_6, host)) return false;
    return strchr(host, '%') == NULL; /* not link-local */
}

char *local_address_detect(const char *peer, GError **error)
{
    char host[NI_MAXHOST];
    g_autoptr(GPtrArray) all = list_assigned();
    bool found;
    if (peer != NULL) found = find_route_source(peer, host);
    else found = find_default_source(host);
    if (!found) found = find_only_interface(all, host);
    if (!found) {
        error_set(
            error, ERROR_INVALID,
            "cannot detect this machine's address: there is no route to %s; use --address HOST",
            peer != NULL ? peer : "other networks");
        return NULL;
    }
    const struct assigned *chosen = find_host(all, host);
    if (chosen != NULL && !chosen->is_lasting) chosen = find_lasting(all, chosen->interface, host);
    return g_strdup_printf(is_ipv6(host) ? "[%s]" : "%s", chosen != NULL ? chosen->host : host);
}

/* An interface may also have addresses that belong to a service, so the routes decide first. */
static const struct assigned *find_successor(const GPtrArray *all, const char *interface,
                                             const char *former, const char *peers)
{
    g_autofree char *list =
        g_strjoin(",", peers != NULL ? peers : "", ELSEWHERE, ELSEWHERE_6, NULL);
    g_auto(GStrv) targets = g_strsplit_set(list, ", /", -1);
    for (char **target = targets; *target != NULL; target++) {
        char host[NI_MAXHOST];
        if (!find_route_source(*target, host)) continue;
        const struct assigned *source = find_host(all, host);
        if (source == NULL || is_ipv6(host) != is_ipv6(former)) continue;
        if (strcmp(source->interface, interface) == 0) return find_lasting(all, interface, host);
    }
    return find_lasting(all, interface, former);
}

char *local_address_follow(const char *address, const char *interface, const char *peers,
                           GError **error)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (interface == NULL || !address_split(address, host, port)) return g_strdup(address);
    if (!g_hostname_is_ip_address(host) || address_is_wildcard(address) ||
        address_host_is_loopback(host))
        return g_strdup(address);
    g_autoptr(GPtrArray) all = list_assigned();
    const struct assigned *present = find_host(all, host);
    if (present != NULL && present->is_lasting) return g_strdup(address);
    const struct assigned *next = find_successor(all, interface, host, peers);
    if (next != NULL) return g_strdup_printf(is_ipv6(host) ? "[%s]:%s" : "%s:%s", next->host, port);
    if (present != NULL) return g_strdup(address);
    error_set(
        error, ERROR_FAILED,
        "cannot listen on %s: this machine does not have that address, and the interface '%s' has "
        "no other; if the interface has changed, correct the setting address-interface",
        address, interface);
    return NULL;
}

bool local_address_check(const char *address, const char *peer, bool may_be_in_use, GError **error)
{
    char host[NI_MAXHOST];
    const char *cause;
    int fd = open_socket(address, SOCK_STREAM, &cause);
    if (fd < 0 && may_be_in_use && errno == EADDRINUSE) return true;
    if (fd < 0 && errno == EADDRNOTAVAIL)
        return error_set(error, ERROR_FAILED,
                         "cannot listen on %s: %s; check --address. Give a public address behind "
                         "NAT to --api-names of 'brood init' or 'brood cluster set' instead",
                         address, cause);
    if (!read_host_and_close(fd, host))
        return error_set(error, ERROR_FAILED, "cannot listen on %s: %s; check --address and --port",
                         address, cause);
    /* Debian, for example, resolves the machine's own name to 127.0.1.1. */
    bool is_local_cluster =
        address_is_loopback(address) && (peer == NULL || address_is_loopback(peer));
    if (is_local_cluster || !address_host_is_loopback(host)) return true;
    return error_set(error, ERROR_INVALID,
                     "other machines cannot reach %s, because it is the loopback address %s here; "
                     "choose another --address",
                     address, host);
}
