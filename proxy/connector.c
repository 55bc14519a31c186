#include "proxy/connector.h"
#include "lib/base/each.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/httpd/connect_protocol.h"
#include <errno.h>
#include <unistd.h>

#define RESPONSES_MAX 64 /* in one turn of the loop */

struct connector {
    int socket;
    uv_poll_t poll;
    void (*broken)(const char *reason, void *data);
    void *data;
    uint64_t last_number;
    GHashTable *attempts; /* &attempt->request.number → struct attempt */
    GQueue unsent;        /* those for which the socket has had no room */
};

/* It carries its tcp_socket until the agent has responded. */
struct attempt {
    struct connector *connector; /* NULL: it has been closed */
    struct tcp_socket *tcp;
    struct connect_request request;
    GList unsent; /* its data is set while it is in connector->unsent */
};

static void attempt_free(void *data)
{
    g_autofree struct attempt *attempt = data;
    struct connector *connector = attempt->connector;
    if (connector == NULL) return;
    g_hash_table_remove(connector->attempts, &attempt->request.number);
    if (attempt->unsent.data != NULL) g_queue_unlink(&connector->unsent, &attempt->unsent);
}

/* If the agent has closed the socket, reading reports that. Returns whether all have been sent. */
static bool send_requests(struct connector *connector)
{
    while (!g_queue_is_empty(&connector->unsent)) {
        struct attempt *attempt = g_queue_peek_head(&connector->unsent);
        if (!descriptor_send(connector->socket, &attempt->request, sizeof attempt->request, -1))
            return false;
        g_queue_pop_head_link(&connector->unsent)->data = NULL;
    }
    return true;
}

/* Takes ownership of `fd`. It is -1 also if this process has no room for another descriptor. */
static void take_response(struct connector *connector, const struct connect_response *response,
                          int fd)
{
    struct attempt *attempt = g_hash_table_lookup(connector->attempts, &response->number);
    if (attempt == NULL) {
        if (fd >= 0) close(fd);
        return;
    }
    struct tcp_socket *tcp = attempt->tcp;
    if (fd >= 0) {
        attempt_free(attempt);
        tcp_socket_attach(tcp, fd);
    } else {
        tcp->has_failed = true;
        tcp->error = (int)response->error ?: EMFILE;
    }
    tcp_socket_notify(tcp);
}

static void on_event(uv_poll_t *poll, int status, int events)
{
    struct connector *connector = poll->data;
    if ((events & UV_WRITABLE) && send_requests(connector))
        uv_poll_start(poll, UV_READABLE, on_event);
    for (int i = 0; i < RESPONSES_MAX && status == 0; i++) {
        struct connect_response response;
        int fd;
        ssize_t size = descriptor_receive(connector->socket, &response, sizeof response, &fd);
        if (size < 0 && errno == EAGAIN) return;
        if (size == sizeof response) take_response(connector, &response, fd);
        else status = UV_EOF;
        if (status != 0 && fd >= 0) close(fd);
    }
    if (status != 0) connector->broken("the peer closed the connection", connector->data);
}

struct tcp_socket *connector_connect(struct connector *connector, uint64_t pass,
                                     uint64_t timeout_ms)
{
    static const struct tcp_carrier carrier = {.close = attempt_free};
    struct attempt *attempt = g_new(struct attempt, 1);
    connector->last_number += 1;
    *attempt =
        (struct attempt){.connector = connector,
                         .tcp = tcp_socket_new_carried(connector->poll.loop, &carrier, attempt),
                         .request = {.number = connector->last_number, .pass = pass},
                         .unsent.data = attempt};
    g_hash_table_insert(connector->attempts, &attempt->request.number, attempt);
    g_queue_push_tail_link(&connector->unsent, &attempt->unsent);
    if (connector->unsent.length == 1 && !send_requests(connector))
        uv_poll_start(&connector->poll, UV_READABLE | UV_WRITABLE, on_event);
    tcp_socket_set_timeout(attempt->tcp, timeout_ms);
    return attempt->tcp;
}

struct connector *connector_open(uv_loop_t *loop, int socket,
                                 void (*broken)(const char *reason, void *data), void *data)
{
    g_autofree struct connector *connector = g_new(struct connector, 1);
    *connector = (struct connector){.socket = socket, .broken = broken, .data = data};
    if (uv_poll_init(loop, &connector->poll, socket) != 0) {
        close(socket);
        return NULL;
    }
    connector->attempts = g_hash_table_new(g_int64_hash, g_int64_equal);
    connector->poll.data = connector;
    uv_poll_start(&connector->poll, UV_READABLE, on_event);
    return g_steal_pointer(&connector);
}

void connector_close(struct connector *connector)
{
    EACH_HASH_VALUE (struct attempt, attempt, connector->attempts)
        attempt->connector = NULL;
    g_hash_table_unref(connector->attempts);
    HANDLES_CLOSE(g_free, connector, &connector->poll);
    close(connector->socket);
}
