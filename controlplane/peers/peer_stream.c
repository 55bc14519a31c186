#include "controlplane/peers/peer_stream.h"
#include "controlplane/peers/peer_internal.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/threads/resolver.h"

#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#define LOG_MS 60000 /* between two lines about one kind of refusal */

/* ---- refusals, for the log and the status */

/* Only for a server that was dialled: the id of an incoming one is not proved yet. */
static void keep_refusal(struct peer_connection *connection, bool by_us, enum peer_refusal refusal)
{
    if (connection->role == PEER_ACCEPTOR) return;
    uint64_t *id = g_memdup2(&connection->id, sizeof *id);
    g_hash_table_replace(connection->stream->refusals, id,
                         g_strdup_printf("%s %s",
                                         by_us ? "connection refused because that server"
                                               : "connection refused because this server",
                                         peer_refusal_text(refusal)));
}

void peer_stream_log(struct peer_connection *connection, bool by_us, enum peer_refusal refusal,
                     const char *detail)
{
    struct peer_stream *stream = connection->stream;
    uint64_t now_ms = uv_now(stream->loop);
    uint64_t *logged_ms = &stream->logged_ms[by_us][refusal];
    unsigned *unlogged = &stream->unlogged[by_us][refusal];
    char more[64] = "";
    keep_refusal(connection, by_us, refusal);
    if (*logged_ms != 0 && now_ms - *logged_ms < LOG_MS) {
        *unlogged += 1;
        return;
    }
    if (*unlogged > 0)
        g_snprintf(more, sizeof more, " (%u similar messages suppressed)", *unlogged);
    *logged_ms = MAX(now_ms, 1);
    *unlogged = 0;
    g_warning("peer connection with %s refused: %s %s%s%s%s", connection->place,
              by_us ? "the peer" : "this server", peer_refusal_text(refusal),
              detail != NULL ? ": " : "", detail != NULL ? detail : "", more);
}

const char *peer_stream_refusal(const struct peer_stream *stream, uint64_t id)
{
    return stream == NULL ? NULL : g_hash_table_lookup(stream->refusals, &id);
}

/* ---- the end of connections */

static void maybe_closed(struct peer_stream *stream)
{
    if (!stream->closing || stream->listening || stream->watching || stream->connections->len > 0 ||
        stream->hangups >= 0 || stream->closed == NULL) {
        return;
    }
    raft_uv_transport_close_cb closed = stream->closed;
    stream->closed = NULL;
    closed(&stream->transport);
}

void peer_stream_forget(struct peer_connection *connection)
{
    struct peer_stream *stream = connection->stream;
    g_ptr_array_remove(stream->connections, connection);
    if (connection->request != NULL) {
        connection->connected(connection->request, NULL,
                              stream->closing ? RAFT_CANCELED : RAFT_NOCONNECTION);
    }
    g_free(connection);
    maybe_closed(stream);
}

/* ---- hang-ups. libraft does not report when a connection ends, and libuv allows one watcher for a
 * descriptor. So they are also in an epoll set of ours, which they leave when they are closed. */

static void notify_hangup(const struct peer_stream *stream, uint64_t id)
{
    if (stream->hooks.hung_up != NULL) stream->hooks.hung_up(stream->hooks.data, id);
}

static void on_hangups(uv_poll_t *poll, int status, int events)
{
    const struct peer_stream *stream = poll->data;
    (void)status;
    (void)events;
    for (struct epoll_event event; epoll_wait(stream->hangups, &event, 1, 0) == 1;)
        notify_hangup(stream, event.data.u64);
}

/* Best effort, here and below: otherwise the election timeout detects the loss. */
static void open_hangups(struct peer_stream *stream)
{
    int set = epoll_create1(EPOLL_CLOEXEC);
    if (set < 0) return;
    if (uv_poll_init(stream->loop, &stream->hangups_poll, set) != 0) {
        close(set);
        return;
    }
    stream->hangups = set;
    stream->hangups_poll.data = stream;
    uv_poll_start(&stream->hangups_poll, UV_READABLE, on_hangups);
}

static void watch_hangup(const struct peer_stream *stream, uv_stream_t *outgoing, uint64_t id)
{
    struct epoll_event event = {.events = EPOLLRDHUP | EPOLLONESHOT, .data.u64 = id};
    uv_os_fd_t descriptor;
    if (uv_fileno((uv_handle_t *)outgoing, &descriptor) == 0)
        epoll_ctl(stream->hangups, EPOLL_CTL_ADD, descriptor, &event);
}

static void on_hangups_closed(uv_handle_t *handle)
{
    struct peer_stream *stream = handle->data;
    close(stream->hangups);
    stream->hangups = -1;
    maybe_closed(stream);
}

/* ---- handing over */

/* A peer uses one connection at a time, but earlier ones may still carry data, and a lost snapshot
 * is resent late. So a few may drain. Returns the number of incoming pumps of all peers. */
static unsigned close_oldest(struct peer_connection *connection)
{
    const struct peer_stream *stream = connection->stream;
    struct peer_connection *oldest = NULL;
    unsigned pumps = 0, of_this_peer = 0;
    EACH_POINTER (struct peer_connection, other, stream->connections) {
        if (other->role != PEER_ACCEPTOR || other->pump == NULL || other->closing) continue;
        pumps++;
        if (other->id != connection->id) continue;
        of_this_peer++;
        if (oldest == NULL) oldest = other;
    }
    if (of_this_peer >= PEER_PUMPS_OF_ONE_MAX) peer_connection_close(oldest);
    return pumps;
}

void peer_stream_hand_over(struct peer_connection *connection)
{
    struct peer_stream *stream = connection->stream;
    uv_stream_t *given = (uv_stream_t *)connection->tcp;
    uv_timer_stop(&connection->timer);
    if (connection->role == PEER_CONNECTOR) g_hash_table_remove(stream->refusals, &connection->id);
    if (connection->tls != NULL) {
        unsigned pumps = 0;
        if (connection->role == PEER_ACCEPTOR) pumps = close_oldest(connection);
        if (pumps >= PEER_PUMPS_MAX) {
            peer_connection_refuse(connection, PEER_REFUSED_CROWD);
            return;
        }
        given = peer_pump_begin(connection);
        if (given == NULL) {
            peer_connection_close(connection);
            return;
        }
    } else {
        peer_connection_let_go(connection);
    }
    if (connection->role == PEER_ACCEPTOR) {
        stream->accepted(&stream->transport, connection->id, connection->hello.address, given);
    } else {
        struct raft_uv_connect *request = g_steal_pointer(&connection->request);
        watch_hangup(stream, given, connection->id);
        connection->connected(request, given, 0);
    }
}

/* ---- accepting */

static void limit_handshakes(struct peer_stream *stream)
{
    struct peer_connection *oldest = NULL;
    unsigned count = 0;
    EACH_POINTER (struct peer_connection, other, stream->connections) {
        if (other->role != PEER_ACCEPTOR || other->pump != NULL || other->closing) continue;
        if (oldest == NULL) oldest = other;
        count++;
    }
    if (count >= PEER_HALF_OPEN_MAX) peer_connection_refuse(oldest, PEER_REFUSED_CROWD);
}

static void name_place(struct peer_connection *connection)
{
    struct sockaddr_storage address;
    int size = sizeof address;
    char host[64] = "unknown", port[ADDRESS_PORT_SIZE] = "0";
    if (uv_tcp_getpeername(connection->tcp, (struct sockaddr *)&address, &size) == 0)
        getnameinfo((struct sockaddr *)&address, (socklen_t)size, host, sizeof host, port,
                    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
    g_snprintf(connection->place, sizeof connection->place, "%s port %s", host, port);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct peer_stream *stream = listener->data;
    if (status != 0 || stream->closing) return;
    limit_handshakes(stream);
    struct peer_connection *connection = peer_connection_new(stream, PEER_ACCEPTOR);
    if (uv_accept(listener, (uv_stream_t *)connection->tcp) != 0) {
        peer_connection_close(connection);
        return;
    }
    peer_connection_set_options(connection);
    name_place(connection);
    peer_handshake_begin(connection);
}

static bool is_loopback(const struct sockaddr *address)
{
    char host[INET6_ADDRSTRLEN];
    return uv_ip_name(address, host, sizeof host) == 0 && address_host_is_loopback(host);
}

/* In the thread that reads the credentials. */
static void notify_reloaded(void *async)
{
    uv_async_send(async);
}

/* Resumes the handshakes that have waited for the credentials. */
static void on_reloaded(uv_async_t *async)
{
    const struct peer_stream *stream = async->data;
    EACH_POINTER (struct peer_connection, connection, stream->connections) {
        if (connection->ticket != 0 && !connection->closing &&
            tls_watch_has_reloaded(stream->credentials, connection->ticket)) {
            peer_handshake_resume(connection);
        }
    }
}

static bool listen_at(struct peer_stream *stream, const struct sockaddr *address)
{
    if (stream->loopback_only && !is_loopback(address)) {
        g_snprintf(stream->error, sizeof stream->error,
                   "%s is not a loopback address, so it requires TLS or --insecure",
                   stream->address);
        return false;
    }
    int status = uv_tcp_bind(&stream->listener, address, 0);
    if (status == 0)
        status = uv_listen((uv_stream_t *)&stream->listener, PEER_BACKLOG, on_connection);
    if (status == 0) return true;
    g_snprintf(stream->error, sizeof stream->error, "cannot listen on %s: %s", stream->address,
               uv_strerror(status));
    return false;
}

static int look_up(struct peer_stream *stream, uv_getaddrinfo_t *lookup)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    if (!address_split(stream->address, host, port)) return UV_EINVAL;
    return uv_getaddrinfo(stream->loop, lookup, NULL, host, port, &hints);
}

static int transport_listen(struct raft_uv_transport *transport, raft_uv_accept_cb accepted)
{
    struct peer_stream *stream = transport->impl;
    uv_getaddrinfo_t lookup;
    stream->accepted = accepted;
    int status = look_up(stream, &lookup); /* blocks; nothing runs yet */
    if (status != 0) {
        g_snprintf(stream->error, sizeof stream->error, "cannot resolve %s: %s", stream->address,
                   uv_strerror(status));
        return RAFT_IOERR;
    }
    uv_tcp_init(stream->loop, &stream->listener);
    stream->listener.data = stream;
    stream->listening = stream->watching = true;
    uv_async_init(stream->loop, &stream->reloaded, on_reloaded);
    stream->reloaded.data = stream;
    tls_watch_set_listener(stream->credentials, notify_reloaded, &stream->reloaded);
    open_hangups(stream);
    bool listens = listen_at(stream, lookup.addrinfo->ai_addr);
    uv_freeaddrinfo(lookup.addrinfo);
    if (listens) return 0;
    g_strlcpy(transport->errmsg, stream->error, sizeof transport->errmsg);
    return RAFT_IOERR;
}

/* ---- connecting */

static void begin_handshake(struct peer_connection *connection)
{
    connection->spare = false;
    peer_connection_set_options(connection);
    peer_probe_record_address(connection);
    peer_handshake_begin(connection);
}

static void on_dialled(uv_connect_t *dial, int status)
{
    struct peer_connection *connection = dial->data;
    if (connection->closing) return;
    if (status == UV_ECONNREFUSED) notify_hangup(connection->stream, connection->id);
    if (status != 0) peer_connection_close(connection);
    else if (connection->request != NULL) begin_handshake(connection);
    else connection->spare = true;
}

/* Makes libraft dial again, in case the SYN was lost. This attempt continues, in case the peer is
 * only far away. */
static void on_dial_slow(uv_timer_t *timer)
{
    struct peer_connection *connection = timer->data;
    struct sockaddr_storage address;
    int size = sizeof address;
    peer_connection_expect(connection, PEER_LATE_DIAL_MS);
    /* After a stall of this loop, it may have connected without on_dialled having run yet. */
    if (uv_tcp_getpeername(connection->tcp, (struct sockaddr *)&address, &size) == 0) return;
    connection->connected(g_steal_pointer(&connection->request), NULL, RAFT_NOCONNECTION);
}

/* `given` is libraft's. For g_free; NULL if no address is known yet. */
static char *choose_address(const struct peer_stream *stream, uint64_t id, const char *given)
{
    if (stream->candidates == NULL) return g_strdup(given);
    const char *configured = stream->hooks.address_of(stream->hooks.data, id);
    peer_addresses_record(stream->candidates, id, PEER_ADDRESS_CONFIGURED, configured);
    return peer_addresses_next(stream->candidates, id);
}

/* A failure is reported from the loop: after a synchronous one libraft would not trim its queue. */
static void dial(struct peer_connection *connection, const char *given)
{
    struct sockaddr_storage picked;
    g_autofree char *address = choose_address(connection->stream, connection->id, given);
    if (address == NULL) {
        peer_connection_close(connection);
        return;
    }
    g_strlcpy(connection->dialled, address, sizeof connection->dialled);
    g_snprintf(connection->place, sizeof connection->place, "server %" G_GUINT64_FORMAT " at %s",
               connection->id, address);
    connection->dial.data = connection;
    uv_timer_start(&connection->timer, on_dial_slow, PEER_DIAL_MS, 0);
    int status = resolver_pick(address, &picked);
    if (status == 0)
        status = uv_tcp_connect(&connection->dial, connection->tcp, (struct sockaddr *)&picked,
                                on_dialled);
    if (status != 0) peer_connection_close(connection);
}

static struct peer_connection *find_spare(const struct peer_stream *stream, raft_id id)
{
    EACH_POINTER (struct peer_connection, connection, stream->connections) {
        if (connection->spare && !connection->closing && connection->id == id) return connection;
    }
    return NULL;
}

static int transport_connect(struct raft_uv_transport *transport, struct raft_uv_connect *request,
                             raft_id id, const char *address, raft_uv_connect_cb connected)
{
    struct peer_stream *stream = transport->impl;
    struct peer_connection *connection = find_spare(stream, id);
    if (connection == NULL) connection = peer_connection_new(stream, PEER_CONNECTOR);
    connection->request = request;
    connection->connected = connected;
    connection->id = id;
    if (connection->spare) begin_handshake(connection);
    else dial(connection, address);
    return 0;
}

/* ---- opening and closing */

static int transport_init(struct raft_uv_transport *transport, raft_id id, const char *address)
{
    (void)address; /* the stream has had it from the start */
    struct peer_stream *stream = transport->impl;
    stream->self.id = id;
    return 0;
}

static void on_listener_closed(uv_handle_t *handle)
{
    struct peer_stream *stream = handle->data;
    stream->listening = false;
    maybe_closed(stream);
}

static void on_reloaded_closed(uv_handle_t *handle)
{
    struct peer_stream *stream = handle->data;
    stream->watching = false;
    maybe_closed(stream);
}

static void transport_close(struct raft_uv_transport *transport, raft_uv_transport_close_cb closed)
{
    struct peer_stream *stream = transport->impl;
    stream->closing = true;
    stream->closed = closed;
    if (stream->listening) uv_close((uv_handle_t *)&stream->listener, on_listener_closed);
    if (stream->hangups >= 0) uv_close((uv_handle_t *)&stream->hangups_poll, on_hangups_closed);
    tls_watch_set_listener(stream->credentials, NULL, NULL);
    if (stream->watching) uv_close((uv_handle_t *)&stream->reloaded, on_reloaded_closed);
    for (guint i = 0; i < stream->connections->len; i++)
        peer_connection_close(stream->connections->pdata[i]);
    maybe_closed(stream);
}

static const char *no_address(void *data, uint64_t id)
{
    (void)data;
    (void)id;
    return NULL;
}

struct peer_stream *peer_stream_open(uv_loop_t *loop, const char *address,
                                     const struct peer_options *options,
                                     const struct peer_hooks *hooks, GError **error)
{
    struct peer_stream *stream = g_new0(struct peer_stream, 1);
    stream->loop = loop;
    stream->hangups = stream->probe = -1;
    stream->address = g_strdup(address);
    stream->connections = g_ptr_array_new();
    stream->refusals = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
    stream->addresses = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
    if (hooks != NULL) stream->hooks = *hooks;
    if (stream->hooks.address_of == NULL) stream->hooks.address_of = no_address;
    stream->credentials = options->credentials;
    stream->candidates = options->addresses;
    stream->loopback_only = options->credentials == NULL && !options->insecure;
    stream->self.era_id = options->era_id;
    peer_cluster_digest(options->cluster, stream->self.cluster);
    stream->transport.impl = stream;
    stream->transport.init = transport_init;
    stream->transport.listen = transport_listen;
    stream->transport.connect = transport_connect;
    stream->transport.close = transport_close;
    if (strlen(address) < PEER_ADDRESS_SIZE) return stream;
    error_set(error, ERROR_FAILED, "the address %s is too long", address);
    peer_stream_free(stream);
    return NULL;
}

struct raft_uv_transport *peer_stream_transport(struct peer_stream *stream)
{
    return &stream->transport;
}

struct tls_watch *peer_stream_credentials(const struct peer_stream *stream)
{
    return stream != NULL ? stream->credentials : NULL;
}

const char *peer_stream_error(const struct peer_stream *stream)
{
    return stream->error;
}

void peer_stream_free(struct peer_stream *stream)
{
    if (stream == NULL) return;
    g_assert(stream->connections->len == 0);
    g_ptr_array_unref(stream->connections);
    peer_stream_end_probe(stream);
    g_hash_table_unref(stream->addresses);
    g_hash_table_unref(stream->refusals);
    g_free(stream->address);
    g_free(stream);
}
