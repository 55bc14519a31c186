#include "agent/helpers/runner/port_relay.h"
#include "agent/isolation/node_flows.h"
#include "lib/base/each.h"
#include "lib/base/proc/socket_owner.h"
#include <errno.h>
#include <glib.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define BUFFER_BYTES (128u * 1024)
#define READS_PER_TURN 8 /* of one connection */
#define EVENTS_PER_TURN 64
#define OTHER_DESCRIPTORS 384 /* the runner's own, mostly for measuring a deep directory */
#define CONNECTIONS_MAX 65536
#define STREAM (SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC)
#define ALL_EVENTS (EPOLLIN | EPOLLOUT | EPOLLPRI | EPOLLRDHUP | EPOLLET)

enum { AT_DIALLED, AT_IP4_LOOPBACK, AT_IP6_LOOPBACK, ATTEMPTS };

union address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

/* A listener, or one end of a connection. The events are edge-triggered, so this records them. */
struct socket {
    int fd;
    enum relay_direction direction;
    struct connection *connection; /* NULL in a listener */
    enum { INPUT_AWAITED, INPUT_READY, INPUT_ENDED } input;
    bool reads_to_end; /* after a hang-up or urgent data, a short read may leave input behind */
    /* After a reset there may still be input. A write can take the error that a read would get. */
    enum { OUTPUT_OPEN, OUTPUT_REFUSED, OUTPUT_RESET } output;
    GByteArray *unsent; /* NULL: none */
};

struct connection {
    enum { CONNECTING, OPEN, CLOSED } state;
    struct socket client, server;
    union address dialled;
    unsigned attempt; /* the next one */
    GList link;
};

struct port_relay {
    int epoll, node_network;
    union address published;
    GPtrArray *listeners;
    GQueue connections, closed; /* the latter may still have events in this turn */
    unsigned outbound_count;
    struct outbound_flows flows;
    bool was_limited; /* in this turn */
};

static bool watch(const struct port_relay *relay, int operation, struct socket *socket)
{
    struct epoll_event event = {.events = socket->connection != NULL ? ALL_EVENTS : EPOLLIN,
                                .data.ptr = socket};
    return epoll_ctl(relay->epoll, operation, socket->fd, &event) == 0;
}

static void reset_and_close(int fd)
{
    const struct linger at_once = {.l_onoff = 1};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    close(fd);
}

/* A process that the runner has just forked has the descriptor too, so close(2) would leave it in
 * the epoll instance. */
static void close_socket(const struct port_relay *relay, struct socket *socket, bool resets)
{
    g_clear_pointer(&socket->unsent, g_byte_array_unref);
    if (socket->fd < 0) return;
    epoll_ctl(relay->epoll, EPOLL_CTL_DEL, socket->fd, NULL);
    if (resets) reset_and_close(socket->fd);
    else close(socket->fd);
    socket->fd = -1;
}

static void close_connection(struct port_relay *relay, struct connection *connection, bool resets)
{
    close_socket(relay, &connection->client, resets);
    close_socket(relay, &connection->server, resets);
    connection->state = CLOSED;
    if (connection->client.direction == RELAY_OUTBOUND) relay->outbound_count -= 1;
    g_queue_unlink(&relay->connections, &connection->link);
    g_queue_push_tail_link(&relay->closed, &connection->link);
}

/* ---------------------------------------------------------------- copying */

/* Returns how many bytes need not be sent any more. */
static size_t send_some(struct socket *socket, const uint8_t *bytes, size_t size)
{
    if (socket->output != OUTPUT_OPEN) return size;
    ssize_t sent = send(socket->fd, bytes, size, MSG_NOSIGNAL);
    if (sent >= 0) return (size_t)sent;
    if (errno == EAGAIN) return 0;
    socket->output = errno == EPIPE ? OUTPUT_REFUSED : OUTPUT_RESET;
    return size;
}

/* Returns whether nothing is left. */
static bool send_unsent(struct socket *socket)
{
    if (socket->unsent == NULL) return true;
    size_t sent = send_some(socket, socket->unsent->data, socket->unsent->len);
    if (sent < socket->unsent->len) g_byte_array_remove_range(socket->unsent, 0, (guint)sent);
    else g_clear_pointer(&socket->unsent, g_byte_array_unref);
    return socket->unsent == NULL;
}

/* Returns false if the connection of `from` has failed. */
static bool copy(const struct port_relay *relay, struct socket *from, struct socket *to)
{
    static uint8_t buffer[BUFFER_BYTES];
    /* Otherwise the output of `to` would be discarded for as long as it does not read. */
    if (!send_unsent(to)) return from->output == OUTPUT_OPEN || to->input != INPUT_READY;
    for (unsigned i = 0; from->input == INPUT_READY && to->unsent == NULL; i++) {
        if (i == READS_PER_TURN) return watch(relay, EPOLL_CTL_MOD, from); /* repeats the event */
        ssize_t size = read(from->fd, buffer, sizeof buffer);
        if (size < 0 && errno != EAGAIN) return false;
        if (size == 0 && from->output == OUTPUT_RESET) return false;
        if (size == 0) {
            from->input = INPUT_ENDED;
            shutdown(to->fd, SHUT_WR);
        } else if (size < 0 || ((size_t)size < sizeof buffer && !from->reads_to_end)) {
            from->input = INPUT_AWAITED;
        }
        size_t sent = size > 0 ? send_some(to, buffer, (size_t)size) : 0;
        if (size > (ssize_t)sent)
            to->unsent = g_byte_array_append(g_byte_array_new(), buffer + sent,
                                             (guint)((size_t)size - sent));
    }
    return true;
}

static bool is_gone(const struct socket *socket)
{
    return socket->input == INPUT_ENDED && socket->output != OUTPUT_OPEN;
}

static void advance(struct port_relay *relay, struct connection *connection)
{
    struct socket *client = &connection->client, *server = &connection->server;
    bool is_intact = copy(relay, client, server);
    if (is_intact) is_intact = copy(relay, server, client);
    if (!is_intact) close_connection(relay, connection, true);
    else if (is_gone(client) || is_gone(server) ||
             (client->input == INPUT_ENDED && server->input == INPUT_ENDED))
        close_connection(relay, connection, false);
}

/* ---------------------------------------------------------------- connecting */

struct node_socket {
    struct port_relay *relay;
    int family, fd;
};

static void *open_in_thread(void *data)
{
    struct node_socket *request = data;
    struct port_relay *relay = request->relay;
    if (setns(relay->node_network, CLONE_NEWNET) != 0) return NULL;
    node_flows_update(&relay->flows, relay->outbound_count - 1); /* without the new one */
    if (flow_share_admit_connection(&relay->flows.share))
        request->fd = socket(request->family, STREAM, 0);
    else relay->was_limited = true;
    if (request->fd < 0) return NULL;
    socket_disown(request->fd);
    node_flows_confine(&relay->flows, request->fd);
    return NULL;
}

/* The main thread must never leave the private network, because checks and `brood exec` enter the
 * namespace that it has at the moment. */
static int open_on_node(struct port_relay *relay, int family)
{
    struct node_socket request = {relay, family, -1};
    pthread_t thread;
    if (pthread_create(&thread, NULL, open_in_thread, &request) == 0) pthread_join(thread, NULL);
    return request.fd;
}

static bool is_loopback(const union address *address)
{
    if (address->any.sa_family == AF_INET6) return IN6_IS_ADDR_LOOPBACK(&address->six.sin6_addr);
    return ntohl(address->four.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

/* Returns false if there is no such attempt. A client from the network must neither reach a program
 * that listens only on loopback, nor appear to be local. */
static bool choose_address(const struct port_relay *relay, const struct connection *connection,
                           unsigned attempt, union address *address)
{
    const union address *dialled = &connection->dialled;
    bool is_ip4 = dialled->any.sa_family == AF_INET;
    in_port_t port = is_ip4 ? dialled->four.sin_port : dialled->six.sin6_port;
    *address = *dialled;
    if (!is_loopback(dialled) && connection->client.direction == RELAY_INBOUND) {
        *address = relay->published;
        *(address->any.sa_family == AF_INET ? &address->four.sin_port : &address->six.sin6_port) =
            port;
    }
    bool is_exact = !is_loopback(dialled) || connection->client.direction == RELAY_OUTBOUND;
    if (attempt == AT_DIALLED || is_exact) return attempt == AT_DIALLED;
    if (attempt == AT_IP4_LOOPBACK) {
        address->four = (struct sockaddr_in){
            .sin_family = AF_INET, .sin_port = port, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        return !is_ip4 || dialled->four.sin_addr.s_addr != address->four.sin_addr.s_addr;
    }
    address->six = (struct sockaddr_in6){
        .sin6_family = AF_INET6, .sin6_port = port, .sin6_addr = in6addr_loopback};
    return is_ip4;
}

static bool begin_attempt(struct port_relay *relay, struct socket *server,
                          const union address *address)
{
    int family = address->any.sa_family;
    server->fd = server->direction == RELAY_INBOUND ? socket(family, STREAM, 0)
                                                    : open_on_node(relay, family);
    if (server->fd < 0) return false;
    setsockopt(server->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(server->fd, &address->any, sizeof *address) == 0 || errno == EINPROGRESS)
        return watch(relay, EPOLL_CTL_ADD, server);
    if (errno == EADDRNOTAVAIL && server->direction == RELAY_OUTBOUND &&
        flow_share_is_large(&relay->flows.share))
        relay->was_limited = true;
    return false;
}

static void connect_next(struct port_relay *relay, struct connection *connection)
{
    while (connection->attempt < ATTEMPTS) {
        union address address;
        close_socket(relay, &connection->server, false);
        if (!choose_address(relay, connection, connection->attempt++, &address)) continue;
        if (begin_attempt(relay, &connection->server, &address)) return;
    }
    close_connection(relay, connection, true);
}

static bool has_room(const struct port_relay *relay)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) return false;
    rlim_t reserved = MIN(OTHER_DESCRIPTORS, files.rlim_cur / 2);
    return relay->connections.length < MIN(CONNECTIONS_MAX, (files.rlim_cur - reserved) / 2);
}

static void accept_client(struct port_relay *relay, const struct socket *listener)
{
    int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) return;
    if (!has_room(relay)) {
        reset_and_close(fd);
        return;
    }
    struct connection *connection = g_new(struct connection, 1);
    struct socket end = {.fd = -1, .direction = listener->direction, .connection = connection};
    *connection = (struct connection){.client = end, .server = end, .link.data = connection};
    connection->client.fd = fd;
    g_queue_push_tail_link(&relay->connections, &connection->link);
    if (listener->direction == RELAY_OUTBOUND) relay->outbound_count += 1;
    socklen_t size = sizeof connection->dialled;
    if (getsockname(fd, &connection->dialled.any, &size) == 0 &&
        watch(relay, EPOLL_CTL_ADD, &connection->client))
        connect_next(relay, connection);
    else close_connection(relay, connection, true);
}

/* A server may also accept a connection, respond and reset it, before this sees any event. */
static bool has_failed_to_connect(const struct socket *server, uint32_t events)
{
    struct tcp_info info;
    if ((events & EPOLLERR) == 0) return false;
    if (getsockopt(server->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0)
        return true;
    return info.tcpi_rtt == 0;
}

static void handle_event(struct port_relay *relay, struct socket *socket, uint32_t events)
{
    struct connection *connection = socket->connection;
    if (connection->state == CLOSED) return;
    if (connection->state == CONNECTING && socket == &connection->server) {
        if (has_failed_to_connect(socket, events)) {
            connect_next(relay, connection);
            return;
        }
        connection->state = OPEN;
    }
    if (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR | EPOLLPRI)) socket->reads_to_end = true;
    if (socket->input == INPUT_AWAITED && (socket->reads_to_end || (events & EPOLLIN)))
        socket->input = INPUT_READY;
    if ((events & EPOLLERR) && socket->output == OUTPUT_OPEN) socket->output = OUTPUT_REFUSED;
    if (connection->state == OPEN) advance(relay, connection);
}

/* ---------------------------------------------------------------- the relay */

bool port_relay_run(struct port_relay *relay)
{
    relay->was_limited = false;
    struct epoll_event events[EVENTS_PER_TURN];
    int count = epoll_wait(relay->epoll, events, EVENTS_PER_TURN, 0);
    for (int i = 0; i < count; i++) {
        struct socket *socket = events[i].data.ptr;
        if (socket->connection == NULL) accept_client(relay, socket);
        else handle_event(relay, socket, events[i].events);
    }
    while (relay->closed.length > 0)
        g_free(g_queue_pop_head_link(&relay->closed)->data);
    return relay->was_limited;
}

struct port_relay *port_relay_new(int node_network)
{
    struct port_relay relay = {.epoll = epoll_create1(EPOLL_CLOEXEC),
                               .node_network = node_network,
                               .flows.share.sockets_max = FLOW_SOCKETS_MAX};
    if (relay.epoll < 0) return NULL;
    relay.listeners = g_ptr_array_new();
    return g_memdup2(&relay, sizeof relay);
}

bool port_relay_add(struct port_relay *relay, int listener, enum relay_direction direction)
{
    struct socket *socket = g_new(struct socket, 1);
    *socket = (struct socket){.fd = listener, .direction = direction};
    g_ptr_array_add(relay->listeners, socket);
    /* Accepted sockets inherit it. */
    setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return watch(relay, EPOLL_CTL_ADD, socket);
}

void port_relay_remove(struct port_relay *relay, int listener)
{
    EACH_POINTER (struct socket, socket, relay->listeners) {
        if (socket->fd != listener) continue;
        close_socket(relay, socket, false);
        g_ptr_array_remove_fast(relay->listeners, socket);
        g_free(socket);
        return;
    }
}

void port_relay_set_published(struct port_relay *relay, const struct sockaddr *address,
                              socklen_t size)
{
    memcpy(&relay->published, address, MIN(size, sizeof relay->published));
}

void port_relay_close_inbound(struct port_relay *relay)
{
    EACH_POINTER (struct socket, listener, relay->listeners)
        if (listener->direction == RELAY_INBOUND) close_socket(relay, listener, false);
}

int port_relay_descriptor(const struct port_relay *relay)
{
    return relay->epoll;
}

static bool is_busy(const struct connection *connection)
{
    bool is_inbound = connection->client.direction == RELAY_INBOUND;
    return (is_inbound ? &connection->server : &connection->client)->input != INPUT_ENDED;
}

bool port_relay_is_busy(const struct port_relay *relay)
{
    EACH_LINKED (const struct connection, connection, relay->connections.head)
        if (is_busy(connection)) return true;
    return false;
}

void port_relay_abort(struct port_relay *relay)
{
    while (relay->connections.length > 0) {
        struct connection *connection = g_queue_peek_head(&relay->connections);
        close_connection(relay, connection, is_busy(connection));
    }
}
