#include "cli/setup/local_address.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include <errno.h>
#include <netdb.h>
#include <unistd.h>
#include <uv.h>

#define ELSEWHERE "203.0.113.1:9" /* reserved by RFC 5737, so only a default route leads there */

/* Returns a datagram socket that is connected to `address`, or a stream socket that is bound to it.
 * On failure, returns -1 and sets `*cause` to a static string. */
static int open_socket(const char *address, int type, const char **cause)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    struct addrinfo *found = NULL;
    int code = address_split(address, host, port)
                   ? getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = type}, &found)
                   : EAI_NONAME;
    *cause = gai_strerror(code);
    if (code != 0) return -1;
    int fd = -1;
    for (const struct addrinfo *each = found; each != NULL; each = each->ai_next) {
        fd = socket(each->ai_family, type | SOCK_CLOEXEC, 0);
        if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
            (type == SOCK_DGRAM ? connect : bind)(fd, each->ai_addr, each->ai_addrlen) == 0)
            break;
        *cause = g_strerror(errno);
        if (fd >= 0) close(fd);
        fd = -1;
    }
    freeaddrinfo(found);
    return fd;
}

static bool find_only_interface(struct sockaddr_storage *address)
{
    uv_interface_address_t *interfaces;
    int count, candidates = 0;
    if (uv_interface_addresses(&interfaces, &count) != 0) return false;
    for (int i = 0; i < count; i++) {
        const struct sockaddr_in *each = &interfaces[i].address.address4;
        if (interfaces[i].is_internal || each->sin_family != AF_INET) continue;
        memcpy(address, each, sizeof *each);
        candidates++;
    }
    uv_free_interface_addresses(interfaces, count);
    return candidates == 1;
}

char *local_address_detect(const char *peer, GError **error)
{
    struct sockaddr_storage own = {0};
    char host[NI_MAXHOST];
    const char *cause;
    int fd = open_socket(peer != NULL ? peer : ELSEWHERE, SOCK_DGRAM, &cause);
    bool found = fd >= 0 ? getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof own}) == 0
                         : find_only_interface(&own);
    if (fd >= 0) close(fd);
    if (found && getnameinfo((struct sockaddr *)&own, sizeof own, host, sizeof host, NULL, 0,
                             NI_NUMERICHOST) == 0)
        return g_strdup_printf(own.ss_family == AF_INET6 ? "[%s]" : "%s", host);
    error_set(error, ERROR_INVALID, "cannot detect this machine's address: %s; use --address HOST",
              cause);
    return NULL;
}

bool local_address_check(const char *address, GError **error)
{
    const char *cause;
    int fd = open_socket(address, SOCK_STREAM, &cause);
    if (fd < 0)
        return error_set(error, ERROR_FAILED, "cannot listen on %s: %s; check --address and --port",
                         address, cause);
    close(fd);
    return true;
}
