#include "lib/httpd/listener.h"
#include "lib/base/error.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG 4096 /* all agents connect to a new leader at once */

union endpoint {
    struct sockaddr any;
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
};

/* Returns NULL, or why it failed. */
static const char *resolve(const char *address, union endpoint *endpoint)
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL || colon == address) return "the address must be host:port";
    /* getaddrinfo would take a larger number modulo 65536. */
    if (g_ascii_strtoull(colon + 1, NULL, 10) > G_MAXUINT16)
        return "the port must be at most 65535";
    g_autofree char *host = address[0] == '[' && colon[-1] == ']'
                                ? g_strndup(address + 1, (gsize)(colon - address) - 2)
                                : g_strndup(address, (gsize)(colon - address));
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int code = getaddrinfo(host, colon + 1, &hints, &found);
    if (code != 0) return gai_strerror(code);
    g_assert(found->ai_addrlen <= sizeof *endpoint);
    memcpy(endpoint, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return NULL;
}

/* Returns false and sets errno on failure. */
static bool bind_and_listen(int fd, union endpoint *endpoint, bool shares_port)
{
    int on = 1;
    socklen_t size = sizeof *endpoint;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) return false;
    if (shares_port) {
        if (setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0) return false;
    }
    if (bind(fd, &endpoint->any, size) != 0) return false;
    if (listen(fd, BACKLOG) != 0) return false;
    return getsockname(fd, &endpoint->any, &size) == 0;
}

/* Replaces port 0 in `endpoint` with the port that was chosen. Returns 0 or an errno value. */
static int open_socket(union endpoint *endpoint, bool shares_port, int *fd)
{
    *fd = socket(endpoint->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*fd < 0) return errno;
    if (bind_and_listen(*fd, endpoint, shares_port)) return 0;
    int code = errno;
    close(*fd);
    return code;
}

/* Returns 0 or an errno value. */
static int open_sockets(union endpoint *endpoint, int *fds, unsigned count)
{
    /* Sockets that share a port would also share it with another server, so the first does not. */
    int code = open_socket(endpoint, false, &fds[0]);
    if (code != 0 || count == 1) return code;
    close(fds[0]);
    for (unsigned opened = 0; opened < count; opened++) {
        code = open_socket(endpoint, true, &fds[opened]);
        if (code == 0) continue;
        while (opened > 0)
            close(fds[--opened]);
        return code;
    }
    return 0;
}

static bool fail(GError **error, const char *address, const char *reason, int code)
{
    error_set(error, ERROR_FAILED, "cannot listen for HTTP on '%s': %s", address, reason);
    errno = code;
    return false;
}

bool listener_open(const char *address, int *fds, unsigned count, unsigned *port, GError **error)
{
    g_assert(count > 0);
    union endpoint endpoint = {.ipv6 = {0}};
    const char *reason = resolve(address, &endpoint);
    if (reason != NULL) return fail(error, address, reason, EINVAL);
    int code = open_sockets(&endpoint, fds, count);
    if (code != 0) return fail(error, address, g_strerror(code), code);
    *port = ntohs(endpoint.any.sa_family == AF_INET6 ? endpoint.ipv6.sin6_port
                                                     : endpoint.ipv4.sin_port);
    return true;
}

bool listener_open_shared(const char *address, int *fd, GError **error)
{
    union endpoint endpoint = {.ipv6 = {0}};
    const char *reason = resolve(address, &endpoint);
    if (reason != NULL) return fail(error, address, reason, EINVAL);
    int code = open_socket(&endpoint, true, fd);
    return code == 0 || fail(error, address, g_strerror(code), code);
}
