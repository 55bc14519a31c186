#include "http/serve/connections.h"

#include "http/http_thread.h"
#include "http/request.h"

#include <arpa/inet.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

static int descriptor_of(struct MHD_Connection *handle)
{
    return MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

void connections_notify(void *cls, struct MHD_Connection *handle, void **context,
                        enum MHD_ConnectionNotificationCode code)
{
    struct http_thread *thread = cls;
    struct connection *connection = *context;

    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        connection = g_new0(struct connection, 1);
        connection->handle = handle;
        connection->tls = tls_connection_open(thread->tls, handle);
        struct epoll_event hang_up = {.events = EPOLLRDHUP, .data.ptr = connection};
        if (epoll_ctl(thread->hang_ups, EPOLL_CTL_ADD, descriptor_of(handle), &hang_up) != 0)
            shutdown(descriptor_of(handle), SHUT_RDWR); /* unwatched, it might stay for ever */
        thread->connection_count += 1;
        *context = connection;
        return;
    }
    /* libmicrohttpd reports a request as completed only if it has called request_access for it. The
     * connection may break, or the headers be refused, before that. */
    if (connection->request != NULL) {
        void *state = connection->request;
        request_completed(thread, handle, &state, MHD_REQUEST_TERMINATED_READ_ERROR);
    }
    epoll_ctl(thread->hang_ups, EPOLL_CTL_DEL, descriptor_of(handle), NULL);
    thread->connection_count -= 1;
    *context = NULL;
    tls_connection_close(connection->tls);
    g_free(connection);
}

struct connection *connections_find(struct MHD_Connection *handle)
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
    if (getsockname(descriptor_of(handle), (struct sockaddr *)&address, &size) != 0) return false;
    format_address(&address, own);
    /* The kernel gives a local client the address that it dials, or 127.0.0.1. */
    const char *client = connections_address(handle);
    return strcmp(client, own) == 0 || strcmp(client, "127.0.0.1") == 0;
}

void connections_sweep(struct http_thread *thread)
{
    if (thread->connection_count == 0) return;
    g_autofree struct epoll_event *events = g_new(struct epoll_event, thread->connection_count);
    int count = epoll_wait(thread->hang_ups, events, (int)thread->connection_count, 0);

    for (int i = 0; i < count; i++) {
        const struct connection *connection = events[i].data.ptr;
        struct request *request = connection->request;
        if (!tls_port_client_is_gone(connection->handle)) continue;
        if (request != NULL && request->begun) {
            request_client_gone(request);
        } else {
            /* Causes an epoll event, on which libmicrohttpd closes it. */
            shutdown(descriptor_of(connection->handle), SHUT_RDWR);
        }
    }
}
