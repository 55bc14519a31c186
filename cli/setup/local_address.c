#include "cli/setup/local_address.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include <errno.h>
#include <netdb.h>
#include <unistd.h>
#include <uv.h>

/* Reserved by RFC 5737 and RFC 3849, so only a default route leads there. */
#define ELSEWHERE "203.0.113.1:9"
#define ELSEWHERE_6 "[2001:db8::1]:9"

/* Returns a datagram socket that is connected to `address`, or a stream socket that is bound to it.
 * On failure, returns -1, sets `*cause` to a static string, and sets errno (0: unknown host). */
static int open_socket(const char *address, int type, const char **cause)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    struct addrinfo *found = NULL;
    int code = address_split(address, host, port)
                   ? getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = type}, &found)
                   : EAI_NONAME;
    *cause = gai_strerror(code);
    int fd = -1, failure = 0;
    for (const struct addrinfo *each = found; each != NULL; each = each->ai_next) {
        fd = socket(each->ai_family, type | SOCK_CLOEXEC, 0);
        if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
            (type == SOCK_DGRAM ? connect : bind)(fd, each->ai_addr, each->ai_addrlen) == 0)
            break;
        failure = errno;
        *cause = g_strerror(failure);
        if (fd >= 0) close(fd);
        fd = -1;
        if (failure == EADDRINUSE) break;
    }
    if (found != NULL) freeaddrinfo(found);
    errno = failure;
    return fd;
}

static bool find_only_interface(char host[NI_MAXHOST])
{
    uv_interface_address_t *interfaces;
    int count, candidates = 0;
    if (uv_interface_addresses(&interfaces, &count) != 0) return false;
    for (int i = 0; i < count; i++) {
        const struct sockaddr_in *each = &interfaces[i].address.address4;
        if (interfaces[i].is_internal || each->sin_family != AF_INET) continue;
        uv_ip4_name(each, host, NI_MAXHOST);
        candidates++;
    }
    uv_free_interface_addresses(interfaces, count);
    return candidates == 1;
}

/* Writes the numeric host of a socket's own address, and closes the socket. False if `fd` is -1. */
static bool take_host(int fd, char host[NI_MAXHOST])
{
    if (fd < 0) return false;
    struct sockaddr_storage own = {0};
    socklen_t size = sizeof own;
    bool found =
        getsockname(fd, (struct sockaddr *)&own, &size) == 0 &&
        getnameinfo((struct sockaddr *)&own, size, host, NI_MAXHOST, NULL, 0, NI_NUMERICHOST) == 0;
    close(fd);
    return found;
}

char *local_address_detect(const char *peer, GError **error)
{
    char host[NI_MAXHOST];
    const char *cause;
    if (take_host(open_socket(peer != NULL ? peer : ELSEWHERE, SOCK_DGRAM, &cause), host) ||
        (peer == NULL && take_host(open_socket(ELSEWHERE_6, SOCK_DGRAM, &cause), host) &&
         strchr(host, '%') == NULL /* not link-local */) ||
        find_only_interface(host))
        return g_strdup_printf(strchr(host, ':') != NULL ? "[%s]" : "%s", host);
    error_set(error, ERROR_INVALID,
              "cannot detect this machine's address: there is no route to %s; use --address HOST",
              peer != NULL ? peer : "other networks");
    return NULL;
}

bool local_address_check(const char *address, const char *peer, bool may_be_in_use, GError **error)
{
    char host[NI_MAXHOST];
    const char *cause;
    int fd = open_socket(address, SOCK_STREAM, &cause);
    if (fd < 0 && may_be_in_use && errno == EADDRINUSE) return true;
    if (!take_host(fd, host))
        return error_set(error, ERROR_FAILED, "cannot listen on %s: %s; check --address and --port",
                         address, cause);
    /* Debian, for example, resolves the machine's own name to 127.0.1.1. */
    bool is_local_cluster =
        address_is_loopback(address) && (peer == NULL || address_is_loopback(peer));
    return is_local_cluster || !address_host_is_loopback(host) ||
           error_set(error, ERROR_INVALID,
                     "other machines cannot reach %s, because it is the loopback address %s here; "
                     "choose another --address",
                     address, host);
}
