#include "agent/exposure/relay_host.h"
#include "lib/base/address.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/httpd/relay_protocol.h"
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <sys/mman.h>
#include <unistd.h>

#define PASS_BITS 52 /* every JSON parser reads such a number exactly */

struct relay_host {
    struct relay_table *table; /* NULL until it is needed; its pages are allocated on use */
    int table_fd;
    int socket; /* -1: no relay is running */
};

struct relay_host *relay_host_new(void)
{
    struct relay_host host = {.table_fd = -1, .socket = -1};
    return g_memdup2(&host, sizeof host);
}

void relay_host_free(struct relay_host *host)
{
    if (host->socket >= 0) close(host->socket);
    if (host->table_fd >= 0) close(host->table_fd);
    if (host->table != NULL) munmap(host->table, sizeof *host->table);
    g_free(host);
}

/* ---------------------------------------------------------------- the table */

/* The seal leaves this mapping writable, but no later one. */
static bool open_table(struct relay_host *host)
{
    if (host->table != NULL) return true;
    int fd = memfd_create("brood-relay", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0) return false;
    void *table = MAP_FAILED;
    if (ftruncate(fd, sizeof *host->table) == 0)
        table = mmap(NULL, sizeof *host->table, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (table == MAP_FAILED) {
        close(fd);
        return false;
    }
    fcntl(fd, F_ADD_SEALS, F_SEAL_FUTURE_WRITE | F_SEAL_SHRINK | F_SEAL_GROW);
    host->table = table;
    host->table_fd = fd;
    return true;
}

uint64_t relay_host_grant(struct relay_host *host, uint16_t port, const char *address)
{
    uint64_t pass;
    if (gnutls_rnd(GNUTLS_RND_RANDOM, &pass, sizeof pass) != 0) g_error("no random numbers");
    pass = pass >> (64 - PASS_BITS) | 1;
    if (!open_table(host)) {
        g_warning("proxies on other nodes cannot reach port %u: %s", port, g_strerror(errno));
        return pass;
    }
    struct relay_port *entry = &host->table->ports[port];
    entry->pass = 0;
    entry->address = address_parse_mapped(address);
    entry->pass = pass;
    return pass;
}

void relay_host_revoke(struct relay_host *host, uint16_t port, uint64_t pass)
{
    if (host->table != NULL && host->table->ports[port].pass == pass)
        host->table->ports[port].pass = 0;
}

/* ---------------------------------------------------------------- the process */

/* GLib forks twice, so the relay is not a child of the agent, and can outlive it. */
static bool start_relay(struct relay_host *host, GError **error)
{
    static const char *const arguments[] = {"/proc/self/exe", "brood", "relay-process", NULL};
    int pair[2];
    if (!open_table(host) || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0)
        return fail_errno(error, "prepare", "the relay");
    const int sources[] = {pair[1], host->table_fd}, targets[] = {RELAY_SOCKET_FD, RELAY_TABLE_FD};
    bool is_started = g_spawn_async_with_pipes_and_fds(
        "/", arguments, NULL, G_SPAWN_FILE_AND_ARGV_ZERO | G_SPAWN_STDOUT_TO_DEV_NULL, NULL, NULL,
        -1, -1, -1, sources, targets, G_N_ELEMENTS(sources), NULL, NULL, NULL, NULL, error);
    close(pair[1]);
    if (is_started) host->socket = pair[0];
    else close(pair[0]);
    return is_started;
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
