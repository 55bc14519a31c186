#include "agent/exposure/relay_host.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/httpd/relay_protocol.h"
#include <errno.h>
#include <unistd.h>

struct relay_host {
    struct connect_service *connections;
    struct connect_client *client; /* of the newest relay, or NULL */
    int socket;                    /* -1: no relay is running */
};

struct relay_host *relay_host_new(struct connect_service *connections)
{
    struct relay_host host = {.connections = connections, .socket = -1};
    return g_memdup2(&host, sizeof host);
}

void relay_host_free(struct relay_host *host)
{
    if (host->socket >= 0) close(host->socket);
    connect_client_close(host->client);
    g_free(host);
}

/* Sets `*own` and `*relay`, or returns false with errno. */
static bool open_pair(int *own, int *relay)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0) return false;
    *own = pair[0];
    *relay = pair[1];
    return true;
}

/* GLib forks twice, so the relay is not a child of the agent, and can outlive it. */
static bool start_relay(struct relay_host *host, GError **error)
{
    static const char *const arguments[] = {"/proc/self/exe", "brood", "relay-process", NULL};
    autoclose int socket = -1, relay_socket = -1, client = -1, relay_client = -1;
    if (!open_pair(&socket, &relay_socket)) return fail_errno(error, "prepare", "the relay");
    if (!open_pair(&client, &relay_client)) return fail_errno(error, "prepare", "the relay");
    const int sources[] = {relay_socket, relay_client};
    const int targets[] = {RELAY_SOCKET_FD, RELAY_CONNECT_FD};
    if (!g_spawn_async_with_pipes_and_fds("/", arguments, NULL,
                                          G_SPAWN_FILE_AND_ARGV_ZERO | G_SPAWN_STDOUT_TO_DEV_NULL,
                                          NULL, NULL, -1, -1, -1, sources, targets,
                                          G_N_ELEMENTS(sources), NULL, NULL, NULL, NULL, error))
        return false;
    connect_client_close(host->client);
    host->client = connect_client_open(host->connections, g_steal_fd(&client));
    host->socket = g_steal_fd(&socket);
    return true;
}

/* Returns false with errno. `fd` may be -1. */
static bool send_request(struct relay_host *host, const struct relay_request *request, int fd)
{
    if (host->socket < 0) return false;
    if (descriptor_send(host->socket, request, sizeof *request, fd)) return true;
    if (errno == EAGAIN) return false;
    g_warning("the relay has ended: %s", g_strerror(errno));
    close(host->socket);
    host->socket = -1;
    return false;
}

void relay_host_adopt(struct relay_host *host, const struct stream_socket *socket,
                      const char *holder)
{
    g_autoptr(GError) error = NULL;
    struct relay_request request = {.kind = RELAY_ADOPT, .socket = *socket};
    g_strlcpy(request.holder, holder, sizeof request.holder);
    bool is_sent = send_request(host, &request, socket->fd);
    if (!is_sent && host->socket < 0 && start_relay(host, &error))
        is_sent = send_request(host, &request, socket->fd);
    if (!is_sent)
        g_warning("cannot pass a proxy's tunnel to the relay: %s",
                  error != NULL ? error->message : "it does not read");
    close(socket->fd);
}

bool relay_host_drop(struct relay_host *host, const char *holder)
{
    struct relay_request request = {.kind = RELAY_DROP};
    g_strlcpy(request.holder, holder, sizeof request.holder);
    return send_request(host, &request, -1) || host->socket < 0;
}
