#include "discovery/dns_server.h"
#include "discovery/decide/dns_answer.h"
#include "discovery/host_cache.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/model/limits.h"

#define QUERY_WAIT_MS 3000 /* resolvers give up after five seconds */
#define CONNECTION_IDLE_MS 10000
#define UNSENT_BYTES_MAX (256u * 1024) /* to a client that does not read */
#define TICK_MS 500
#define LENGTH_BYTES 2 /* before each message over TCP */

struct dns_server {
    uv_udp_t udp;
    uv_tcp_t listener;
    uv_timer_t tick;
    struct view *view;
    struct host_cache *hosts;
    int64_t ttl_ms;
    GQueue waiting;     /* struct waiting, oldest first */
    GQueue connections; /* struct connection, the longest idle first */
    uint8_t datagram[DNS_QUERY_BYTES_MAX + 1];
};

/* A GRcBox, held by its handle and by its waiting queries. */
struct connection {
    uv_tcp_t tcp;
    struct dns_server *server;
    GList link;
    uint64_t active_ms; /* its last whole query */
    unsigned pending;   /* responses that are waiting or being written */
    bool ended;         /* the client sends no more */
    size_t size;
    uint8_t bytes[LENGTH_BYTES + DNS_QUERY_BYTES_MAX];
};

/* Where a response goes. */
struct origin {
    struct connection *connection; /* NULL: by UDP to `address` */
    struct sockaddr_in6 address;   /* or a sockaddr_in */
};

/* A query about members or hosts that are being fetched. */
struct waiting {
    struct origin origin;
    uint64_t until_ms;
    size_t size;
    uint8_t bytes[];
};

/* ---------------------------------------------------------------- responses */

static bool is_closed(const struct connection *connection)
{
    return uv_is_closing((const uv_handle_t *)&connection->tcp);
}

static void on_connection_closed(uv_handle_t *tcp)
{
    g_rc_box_release(tcp->data);
}

static void connection_close(struct connection *connection)
{
    if (is_closed(connection)) return;
    g_queue_unlink(&connection->server->connections, &connection->link);
    uv_close((uv_handle_t *)&connection->tcp, on_connection_closed);
}

static void on_written(uv_write_t *write, int status)
{
    struct connection *connection = write->handle->data;
    g_free(write);
    connection->pending--;
    if ((connection->pending == 0 && connection->ended) || status != 0)
        connection_close(connection);
}

static void connection_send(struct connection *connection, const void *bytes, size_t size)
{
    uv_stream_t *stream = (uv_stream_t *)&connection->tcp;
    uv_write_t *write = g_malloc(sizeof *write + LENGTH_BYTES + size);
    uv_buf_t message = {.base = (char *)(write + 1), .len = LENGTH_BYTES + size};
    uint16_t length = g_htons((uint16_t)size);
    memcpy(message.base, &length, LENGTH_BYTES);
    memcpy(message.base + LENGTH_BYTES, bytes, size);
    bool is_queued = false;
    if (!is_closed(connection) && uv_stream_get_write_queue_size(stream) <= UNSENT_BYTES_MAX)
        is_queued = uv_write(write, stream, &message, 1, on_written) == 0;
    if (is_queued) {
        connection->pending++;
    } else {
        g_free(write);
        connection_close(connection);
    }
}

/* False: the query has to wait. */
static bool try_respond(struct dns_server *server, const struct origin *origin,
                        const uint8_t *bytes, size_t size, bool may_wait)
{
    /* The servers take as long to notice a dead node. */
    int64_t ttl_ms = server->ttl_ms >= 0 ? server->ttl_ms : view_lease_ms(server->view) / 2;
    const struct dns_query query = {.bytes = bytes,
                                    .size = size,
                                    .over_tcp = origin->connection != NULL,
                                    .may_wait = may_wait,
                                    .ttl_s = (uint32_t)MIN(ttl_ms / 1000, INT32_MAX),
                                    .turn = g_random_int()};
    const struct dns_sources sources = {view_source(server->view),
                                        host_cache_source(server->hosts)};
    g_autoptr(GBytes) response = NULL;
    enum dns_outcome outcome = dns_answer(&query, &sources, &response);
    if (outcome != DNS_ANSWERED) return outcome == DNS_IGNORED;
    uv_buf_t packet;
    packet.base = (char *)g_bytes_get_data(response, &packet.len);
    /* If the socket's buffer is full the datagram is dropped, and the client retries. */
    if (origin->connection != NULL) connection_send(origin->connection, packet.base, packet.len);
    else uv_udp_try_send(&server->udp, &packet, 1, (const struct sockaddr *)&origin->address);
    return true;
}

static void handle_query(struct dns_server *server, const struct origin *origin,
                         const uint8_t *bytes, size_t size)
{
    if (try_respond(server, origin, bytes, size, server->waiting.length < LIMIT_DNS_WAITING))
        return;
    struct waiting *waiting = g_malloc(sizeof *waiting + size);
    waiting->origin = *origin;
    waiting->until_ms = uv_now(server->udp.loop) + QUERY_WAIT_MS;
    waiting->size = size;
    memcpy(waiting->bytes, bytes, size);
    g_queue_push_tail(&server->waiting, waiting);
    if (origin->connection == NULL) return;
    waiting->origin.connection = g_rc_box_acquire(origin->connection);
    origin->connection->pending++;
}

static void waiting_free(void *data)
{
    struct waiting *waiting = data;
    if (waiting->origin.connection != NULL) {
        waiting->origin.connection->pending--;
        g_rc_box_release(waiting->origin.connection);
    }
    g_free(waiting);
}

static void on_tick(uv_timer_t *tick)
{
    struct dns_server *server = tick->data;
    uint64_t now_ms = uv_now(tick->loop);
    for (guint left = server->waiting.length; left > 0; left--) {
        struct waiting *waiting = g_queue_pop_head(&server->waiting);
        bool may_wait = now_ms < waiting->until_ms;
        if (try_respond(server, &waiting->origin, waiting->bytes, waiting->size, may_wait))
            waiting_free(waiting);
        else g_queue_push_tail(&server->waiting, waiting);
    }
    struct connection *oldest;
    while ((oldest = g_queue_peek_head(&server->connections)) != NULL) {
        if (now_ms - oldest->active_ms <= CONNECTION_IDLE_MS) break;
        connection_close(oldest);
    }
}

/* One pass over the waiting queries handles all updates so far. The more queries wait, the later it
 * runs; otherwise, in a flood, the passes would leave no time to read new queries. */
static void on_updated(void *data)
{
    struct dns_server *server = data;
    uint64_t delay_ms = TICK_MS * server->waiting.length / LIMIT_DNS_WAITING;
    if (server->waiting.length > 0 && delay_ms < uv_timer_get_due_in(&server->tick))
        uv_timer_start(&server->tick, on_tick, delay_ms, TICK_MS);
}

/* ---------------------------------------------------------------- queries */

static void lend_datagram(uv_handle_t *udp, size_t wanted, uv_buf_t *buffer)
{
    struct dns_server *server = udp->data;
    (void)wanted;
    *buffer = (uv_buf_t){.base = (char *)server->datagram, .len = sizeof server->datagram};
}

static void on_datagram(uv_udp_t *udp, ssize_t size, const uv_buf_t *buffer,
                        const struct sockaddr *from, unsigned flags)
{
    struct origin origin = {.connection = NULL};
    (void)flags; /* a truncated datagram is rejected by its size */
    if (size <= 0) return;
    memcpy(&origin.address, from,
           from->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof origin.address);
    handle_query(udp->data, &origin, (const uint8_t *)buffer->base, (size_t)size);
}

static void lend_rest(uv_handle_t *tcp, size_t wanted, uv_buf_t *buffer)
{
    struct connection *connection = tcp->data;
    (void)wanted;
    *buffer = (uv_buf_t){.base = (char *)connection->bytes + connection->size,
                         .len = sizeof connection->bytes - connection->size};
}

static void on_bytes(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct connection *connection = stream->data;
    struct dns_server *server = connection->server;
    const struct origin origin = {.connection = connection};
    (void)buffer;
    if (count < 0) {
        connection->ended = true;
        if (count != UV_EOF || connection->pending == 0) connection_close(connection);
        return;
    }
    connection->size += (size_t)count;
    while (!is_closed(connection) && connection->size >= LENGTH_BYTES) {
        size_t size = (size_t)connection->bytes[0] << 8 | connection->bytes[1];
        if (size > DNS_QUERY_BYTES_MAX) connection_close(connection);
        if (connection->size < LENGTH_BYTES + size) return;
        connection->active_ms = uv_now(stream->loop);
        g_queue_unlink(&server->connections, &connection->link);
        g_queue_push_tail_link(&server->connections, &connection->link);
        handle_query(server, &origin, connection->bytes + LENGTH_BYTES, size);
        connection->size -= LENGTH_BYTES + size;
        memmove(connection->bytes, connection->bytes + LENGTH_BYTES + size, connection->size);
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct dns_server *server = listener->data;
    if (status != 0) return;
    if (server->connections.length == LIMIT_DNS_CONNECTIONS)
        connection_close(g_queue_peek_head(&server->connections));
    struct connection *connection = g_rc_box_new0(struct connection);
    uv_stream_t *stream = (uv_stream_t *)&connection->tcp;
    uv_tcp_init(listener->loop, &connection->tcp);
    uv_tcp_nodelay(&connection->tcp, true);
    connection->tcp.data = connection->link.data = connection;
    connection->server = server;
    connection->active_ms = uv_now(listener->loop);
    g_queue_push_tail_link(&server->connections, &connection->link);
    status = uv_accept(listener, stream);
    if (status == 0) status = uv_read_start(stream, lend_rest, on_bytes);
    if (status != 0) connection_close(connection);
}

/* ---------------------------------------------------------------- the whole */

/* Returns an error message, or NULL on success. */
static const char *start_listening(struct dns_server *server, const char *listen)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    int number = address_split(listen, host, port) ? address_read_port(port) : 0;
    if (number == 0 || (uv_ip4_addr(host, number, &address.v4) != 0 &&
                        uv_ip6_addr(host, number, &address.v6) != 0))
        return "expected a numeric address and a port, such as 127.0.0.1:53 or [::1]:53";
    int code = uv_udp_bind(&server->udp, &address.any, 0);
    if (code == 0) code = uv_udp_recv_start(&server->udp, lend_datagram, on_datagram);
    if (code == 0) code = uv_tcp_bind(&server->listener, &address.any, 0);
    if (code == 0) code = uv_listen((uv_stream_t *)&server->listener, SOMAXCONN, on_connection);
    return code == 0 ? NULL : uv_strerror(code);
}

struct dns_server *dns_server_open(struct view_options servers, const char *listen, int64_t ttl_ms,
                                   GError **error)
{
    struct dns_server *server = g_new0(struct dns_server, 1);
    server->ttl_ms = ttl_ms;
    uv_udp_init(servers.loop, &server->udp);
    uv_tcp_init(servers.loop, &server->listener);
    uv_timer_init(servers.loop, &server->tick);
    server->udp.data = server->listener.data = server->tick.data = server;
    uv_timer_start(&server->tick, on_tick, TICK_MS, TICK_MS);
    servers.idle_ms = VIEW_IDLE_MS;
    servers.keeps_directory = true;
    servers.updated = on_updated;
    servers.data = server;
    server->view = view_open(&servers);
    server->hosts = host_cache_open(servers.loop, on_updated, server);
    const char *why = start_listening(server, listen);
    if (why == NULL) return server;
    error_set(error, ERROR_FAILED, "cannot listen on '%s': %s", listen, why);
    dns_server_close(server);
    return NULL;
}

void dns_server_close(struct dns_server *server)
{
    view_close(server->view);
    host_cache_close(server->hosts);
    g_queue_clear_full(&server->waiting, waiting_free);
    while (server->connections.length > 0)
        connection_close(g_queue_peek_head(&server->connections));
    HANDLES_CLOSE(g_free, server, &server->udp, &server->listener, &server->tick);
}
