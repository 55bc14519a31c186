#include "lib/httpd/connections.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

static int descriptor_of(struct MHD_Connection *handle)
{
    return MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

struct http_connection *connections_find(struct MHD_Connection *handle)
{
    return MHD_get_connection_info(handle, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static void format_address(const void *address, char text[INET6_ADDRSTRLEN])
{
    const struct sockaddr_in *four = address;
    const struct sockaddr_in6 *six = address;
    if (four->sin_family == AF_INET) inet_ntop(AF_INET, &four->sin_addr, text, INET6_ADDRSTRLEN);
    else if (IN6_IS_ADDR_V4MAPPED(&six->sin6_addr))
        inet_ntop(AF_INET, six->sin6_addr.s6_addr + 12, text, INET6_ADDRSTRLEN);
    else inet_ntop(AF_INET6, &six->sin6_addr, text, INET6_ADDRSTRLEN);
}

const char *connections_address(struct MHD_Connection *handle)
{
    char *text = connections_find(handle)->address;
    if (*text == '\0')
        format_address(
            MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr, text);
    return text;
}

bool connections_is_local(struct MHD_Connection *handle)
{
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    char own[INET6_ADDRSTRLEN];
    memset(&address, 0, size); /* the static analyzer does not see that getsockname fills it */
    if (getsockname(descriptor_of(handle), (struct sockaddr *)&address, &size) != 0) return false;
    format_address(&address, own);
    /* The kernel gives a local client the address that it dials, or 127.0.0.1. */
    const char *client = connections_address(handle);
    return strcmp(client, own) == 0 || strcmp(client, "127.0.0.1") == 0;
}

bool connections_is_disconnected(struct MHD_Connection *handle)
{
    struct pollfd socket = {.fd = descriptor_of(handle), .events = POLLRDHUP};
    /* With TLS an alert comes before the end, and would look like more to read. */
    if (connections_find(handle)->tls != NULL) return poll(&socket, 1, 0) > 0;
    char byte;
    ssize_t size = recv(socket.fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR);
}

/* An epoll set watches the socket itself, which stays open, so it is removed from both sets first.
 * Suspending the connection does that for libmicrohttpd's. */
bool connections_disown(struct MHD_Connection *handle)
{
    MHD_suspend_connection(handle);
    int substitute = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_disowned = false;
    if (substitute >= 0) {
        epoll_ctl(connections_find(handle)->hang_ups, EPOLL_CTL_DEL, descriptor_of(handle), NULL);
        is_disowned = dup3(substitute, descriptor_of(handle), O_CLOEXEC) >= 0;
        close(substitute);
    }
    MHD_resume_connection(handle);
    return is_disowned;
}

/* ------------------------------------------------------------------ for the driver */

bool connections_init(struct connections *connections)
{
    *connections = (struct connections){.hang_ups = epoll_create1(EPOLL_CLOEXEC)};
    return connections->hang_ups >= 0;
}

void connections_clear(struct connections *connections)
{
    g_assert(connections->all.length == 0);
    if (connections->hang_ups >= 0) close(connections->hang_ups);
}

struct http_connection *connections_add(struct connections *connections,
                                        struct MHD_Connection *handle, struct tls_connection *tls)
{
    struct http_connection *connection = g_new0(struct http_connection, 1);
    connection->handle = handle;
    connection->tls = tls;
    connection->hang_ups = connections->hang_ups;
    struct epoll_event hang_up = {.events = EPOLLRDHUP, .data.ptr = connection};
    if (epoll_ctl(connections->hang_ups, EPOLL_CTL_ADD, descriptor_of(handle), &hang_up) != 0)
        shutdown(descriptor_of(handle), SHUT_RDWR); /* unwatched, it might stay for ever */
    connection->link.data = connection;
    g_queue_push_head_link(&connections->all, &connection->link);
    return connection;
}

void connections_remove(struct connections *connections, struct http_connection *connection)
{
    epoll_ctl(connections->hang_ups, EPOLL_CTL_DEL, descriptor_of(connection->handle), NULL);
    g_queue_unlink(&connections->all, &connection->link);
    if (connection->is_evicted) connections->evicted -= 1;
    tls_connection_close(connection->tls);
    g_free(connection);
}

struct candidate {
    struct http_connection *connection;
    const char *client;
    unsigned rank; /* how many newer candidates its client has */
};

static int compare_ranks(const void *a, const void *b)
{
    const struct candidate *first = a, *second = b;
    return (first->rank > second->rank) - (first->rank < second->rank);
}

/* Returns the connections that may be evicted, with the best choice last. */
static GArray *find_candidates(const struct connections *connections)
{
    GArray *candidates = g_array_new(false, false, sizeof(struct candidate));
    g_autoptr(GHashTable) counts = g_hash_table_new(g_str_hash, g_str_equal);
    for (const GList *link = connections->all.head; link != NULL; link = link->next) {
        struct http_connection *connection = link->data;
        if (connection->is_reserved || connection->is_evicted) continue;
        if (connection->request != NULL && !connection->is_provisional) continue;
        struct candidate candidate = {.connection = connection, .client = connection->client};
        if (*candidate.client == '\0') candidate.client = connections_address(connection->handle);
        candidate.rank = GPOINTER_TO_UINT(g_hash_table_lookup(counts, candidate.client));
        g_hash_table_insert(counts, (char *)candidate.client, GUINT_TO_POINTER(candidate.rank + 1));
        g_array_append_val(candidates, candidate);
    }
    g_array_sort(candidates, compare_ranks); /* stable */
    return candidates;
}

void connections_evict(struct connections *connections, unsigned count_max,
                       void (*on_evicted)(void *data, const char *client), void *data)
{
    /* Evicting many at once spreads the cost of the search. */
    unsigned batch = MAX(count_max / 32, 1);
    if (connections->all.length - connections->evicted + batch < count_max) return;
    g_autoptr(GArray) candidates = find_candidates(connections);
    unsigned count = MIN(batch, candidates->len / 2); /* the newest may be about to authenticate */
    for (unsigned i = candidates->len - count; i < candidates->len; i++) {
        const struct candidate *candidate = &g_array_index(candidates, struct candidate, i);
        candidate->connection->is_evicted = true;
        connections->evicted += 1;
        shutdown(descriptor_of(candidate->connection->handle), SHUT_RDWR);
        if (on_evicted != NULL) on_evicted(data, candidate->client);
    }
}

void connections_sweep(struct connections *connections, bool (*on_disconnect)(void *request))
{
    if (connections->all.length == 0) return;
    g_autofree struct epoll_event *events = g_new(struct epoll_event, connections->all.length);
    int count = epoll_wait(connections->hang_ups, events, (int)connections->all.length, 0);

    for (int i = 0; i < count; i++) {
        const struct http_connection *connection = events[i].data.ptr;
        if (!connections_is_disconnected(connection->handle)) continue;
        if (connection->request != NULL) {
            if (on_disconnect(connection->request)) continue;
        }
        /* Causes an epoll event, on which libmicrohttpd closes it. */
        shutdown(descriptor_of(connection->handle), SHUT_RDWR);
    }
}
