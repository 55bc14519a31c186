#include "http/http_server.h"
#include "base/clock.h"

#include "blobs/blob_upkeep.h"
#include "http/auth/audit.h"
#include "http/http_thread.h"

#include <errno.h>
#include <glib.h>
#include <netdb.h>
#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG 4096 /* all agents turn to a new leader at once */

/* ------------------------------------------------------------------ listening */

static bool listen_fault(GError **error, const char *listen, const char *what, const char *why)
{
    g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "listen for HTTP on '%s': %s: %s", listen,
                what, why);
    return false;
}

/* host:port; the host may be in brackets, the port must be there. */
static bool resolve(const char *listen, struct sockaddr_storage *address, socklen_t *size,
                    GError **error)
{
    const char *colon = strrchr(listen, ':');
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    g_autofree char *host = NULL;

    if (colon == NULL || colon == listen)
        return listen_fault(error, listen, "the address must be host:port", "port is missing");
    host = listen[0] == '[' && colon[-1] == ']' ? g_strndup(listen + 1, colon - listen - 2)
                                                : g_strndup(listen, colon - listen);
    int code = getaddrinfo(host, colon + 1, &hints, &found);
    if (code != 0) return listen_fault(error, listen, "find the address", gai_strerror(code));
    memcpy(address, found->ai_addr, found->ai_addrlen);
    *size = found->ai_addrlen;
    freeaddrinfo(found);
    return true;
}

static in_port_t *port_of(struct sockaddr_storage *address)
{
    return address->ss_family == AF_INET6 ? &((struct sockaddr_in6 *)address)->sin6_port
                                          : &((struct sockaddr_in *)address)->sin_port;
}

/* Without `share` a second server on the same address is an error, as it should be. */
static int bind_socket(const char *listen_on, struct sockaddr_storage *address, socklen_t size,
                       bool share, GError **error)
{
    int on = 1;
    socklen_t bound_size = sizeof *address;
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd < 0) {
        listen_fault(error, listen_on, "make a socket", g_strerror(errno));
        return -1;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        (share && setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0) ||
        bind(fd, (struct sockaddr *)address, size) != 0 || listen(fd, BACKLOG) != 0 ||
        getsockname(fd, (struct sockaddr *)address, &bound_size) != 0) {
        listen_fault(error, listen_on, "bind", g_strerror(errno));
        close(fd);
        return -1;
    }
    return fd;
}

/* A socket for each thread, all on one port. */
static bool bind_all(const char *listen_on, int *fds, unsigned count, unsigned *port,
                     GError **error)
{
    struct sockaddr_storage address;
    socklen_t size = 0;
    unsigned bound = 0;

    memset(&address, 0, sizeof address);
    if (!resolve(listen_on, &address, &size, error)) return false;
    if (count > 1) { /* sockets that share a port would also share it with another server */
        int probe = bind_socket(listen_on, &address, size, false, error);
        if (probe < 0) return false;
        close(probe);
    }
    for (; bound < count; bound++) {
        fds[bound] = bind_socket(listen_on, &address, size, count > 1, error);
        if (fds[bound] < 0) goto close_bound;
    }
    *port = ntohs(*port_of(&address));
    return true;
close_bound:
    while (bound > 0)
        close(fds[--bound]);
    return false;
}

/* ------------------------------------------------------------------ life */

static void state_changed(void *data)
{
    struct http_server *server = data;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_notify(&server->threads[i]);
}

struct http_server *http_server_open(const struct http_options *options, struct controlplane *plane,
                                     GError **error)
{
    unsigned count = options->threads == 0 ? 1 : options->threads;
    g_autofree int *fds = g_new(int, count);
    unsigned port = 0;

    /* Neither libcurl nor libuv passes MSG_NOSIGNAL. A write to a closed connection must fail with
     * EPIPE, not end the process. */
    signal(SIGPIPE, SIG_IGN);
    if (!bind_all(options->listen, fds, count, &port, error)) return NULL;
    struct http_server *server = g_new0(struct http_server, 1);
    server->options = *options;
    server->options.threads = count;
    server->options.listen = g_strdup(options->listen);
    server->options.advertise =
        g_strdup(options->advertise != NULL ? options->advertise : options->listen);
    server->options.version = g_strdup(options->version != NULL ? options->version : "");
    server->options.hosts = (const char *const *)g_strdupv((char **)options->hosts);
    server->agent_certificates = agent_certificates_new();
    server->plane = plane;
    server->opened_ms = clock_wall_ms();
    server->port = port;
    server->audit = audit_open(options->audit);
    struct blob_store_options blobs = {.data_dir = options->data_dir,
                                       .server_id = options->server_id,
                                       .bytes_max = options->blob_bytes_max,
                                       .tls = options->tls};
    server->blobs = blob_store_open(&blobs, plane);
    server->blob_upkeep = blob_upkeep_open(server->blobs, plane, options->blob_grace_ms);
    server->threads = g_new0(struct http_thread, count);
    for (; server->thread_count < count; server->thread_count++) {
        unsigned i = server->thread_count;
        if (!http_thread_open(&server->threads[i], server, i, fds[i], error)) {
            for (unsigned rest = i + 1; rest < count; rest++)
                close(fds[rest]);
            http_server_close(server);
            http_server_free(server);
            return NULL;
        }
    }
    shared_state_subscribe(plane->state, state_changed, server);
    return server;
}

unsigned http_server_port(const struct http_server *server)
{
    return server->port;
}

void http_server_close(struct http_server *server)
{
    if (server == NULL) return;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_close(&server->threads[i]);
    blob_store_close(server->blobs);
    g_clear_pointer(&server->blob_upkeep, blob_upkeep_close);
}

void http_server_free(struct http_server *server)
{
    if (server == NULL) return;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_clear(&server->threads[i]);
    blob_store_free(server->blobs);
    g_free(server->threads);
    agent_certificates_free(server->agent_certificates);
    g_strfreev((char **)server->options.hosts);
    audit_close(server->audit);
    g_free((char *)server->options.listen);
    g_free((char *)server->options.advertise);
    g_free((char *)server->options.version);
    g_free(server);
}
