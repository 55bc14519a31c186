/* peer_connection.c — one connection: its handles, and reading and writing with or without TLS. */
#include "controlplane/peers/peer_internal.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define KEEPALIVE_S 5
#define UNHEARD_ROUND_TRIPS 4 /* enough for two retransmissions */

/* ---- handles */

void peer_connection_unref(struct peer_connection *connection)
{
    g_assert(connection->handles > 0);
    if (--connection->handles > 0) return;
    peer_tls_free(connection->tls);
    if (connection->writing.sealed != NULL) g_byte_array_unref(connection->writing.sealed);
    peer_stream_forget(connection);
}

static void on_tcp_closed(uv_handle_t *handle)
{
    struct peer_connection *connection = handle->data;
    raft_free(handle);
    connection->tcp = NULL;
    peer_connection_unref(connection);
}

static void on_timer_closed(uv_handle_t *handle)
{
    peer_connection_unref(handle->data);
}

void peer_connection_close(struct peer_connection *connection)
{
    if (connection->closing) return;
    connection->closing = true;
    uv_close((uv_handle_t *)&connection->timer, on_timer_closed);
    if (connection->tcp != NULL) uv_close((uv_handle_t *)connection->tcp, on_tcp_closed);
    peer_pump_close(connection);
}

void peer_connection_refuse(struct peer_connection *connection, enum peer_refusal refusal)
{
    if (connection->closing) return;
    peer_stream_log(connection, true, refusal, NULL);
    peer_connection_close(connection);
}

/* Best effort: the reason for a refusal is sent if it fits into the socket's buffer. */
static void write_last(struct peer_connection *connection, const uint8_t *bytes, size_t size)
{
    uv_buf_t last = uv_buf_init((char *)bytes, (unsigned)size);
    uv_try_write((uv_stream_t *)connection->tcp, &last, 1);
}

void peer_connection_refuse_tls(struct peer_connection *connection)
{
    const struct peer_tls_end *end = peer_tls_end(connection->tls);
    GByteArray *alert = peer_tls_take_output(connection->tls);
    bool by_peer = end->by_peer;
    if (connection->closing) return;
    if (end->plain && connection->role == PEER_ACCEPTOR) {
        struct peer_reply reply = {.refusal = end->refusal};
        peer_reply_encode(&reply, connection->reply_bytes);
        write_last(connection, connection->reply_bytes, PEER_REPLY_SIZE);
    } else if (end->plain) {
        by_peer = true; /* this is its response */
    } else if (alert != NULL) {
        write_last(connection, alert->data, alert->len);
    }
    if (alert != NULL) g_byte_array_unref(alert);
    peer_stream_log(connection, !by_peer, end->refusal,
                    end->detail[0] != '\0' ? end->detail : NULL);
    peer_connection_close(connection);
}

void peer_connection_let_go(struct peer_connection *connection)
{
    connection->tcp = NULL;
    connection->handles--; /* never the last handle: the timer is still open */
    peer_connection_close(connection);
}

static void on_deadline(uv_timer_t *timer)
{
    struct peer_connection *connection = timer->data;
    if (connection->ticket != 0) {
        peer_handshake_resume(connection);
        return;
    }
    /* Not logged for a server that was dialled: the status shows it as unreachable. */
    if (connection->role == PEER_ACCEPTOR) peer_connection_refuse(connection, PEER_REFUSED_SILENCE);
    else peer_connection_close(connection);
}

struct peer_connection *peer_connection_new(struct peer_stream *stream, enum peer_role role)
{
    struct peer_connection *connection = g_new0(struct peer_connection, 1);
    connection->stream = stream;
    connection->role = role;
    connection->tcp = raft_malloc(sizeof *connection->tcp);
    if (connection->tcp == NULL) g_error("cannot allocate memory for a connection");
    uv_tcp_init(stream->loop, connection->tcp);
    uv_timer_init(stream->loop, &connection->timer);
    connection->tcp->data = connection;
    connection->timer.data = connection;
    connection->handles = 2;
    peer_connection_expect(connection, PEER_HANDSHAKE_MS);
    g_ptr_array_add(stream->connections, connection);
    return connection;
}

void peer_connection_expect(struct peer_connection *connection, uint64_t limit_ms)
{
    uv_timer_start(&connection->timer, on_deadline, limit_ms, 0);
}

/* libraft queues all unacknowledged entries again with each heartbeat, without a limit, so a
 * connection that makes no progress must be dropped. That must happen quickly, because the kernel
 * retransmits after 0.2, 0.4, 0.8 and 1.6 s, when a new connection might already work. */
void peer_connection_limit_silence(struct peer_connection *connection)
{
    uv_os_fd_t descriptor;
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    if (!raft_guard_enabled(RAFT_GUARD_H8)) return;
    if (uv_fileno((uv_handle_t *)connection->tcp, &descriptor) != 0) return;
    getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &size);
    unsigned unheard_ms = PEER_UNHEARD_MS + UNHEARD_ROUND_TRIPS * (info.tcpi_rtt / 1000);
    setsockopt(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, &unheard_ms, sizeof unheard_ms);
}

/* Nagle's algorithm delays small messages until the previous one is acknowledged, which the peer's
 * kernel delays by 40 ms. A failure to set an option is ignored. */
void peer_connection_set_options(struct peer_connection *connection)
{
    uv_tcp_nodelay(connection->tcp, 1);
    uv_tcp_keepalive(connection->tcp, 1, KEEPALIVE_S);
    peer_connection_limit_silence(connection);
}

/* ---- reading */

static void continue_reading(struct peer_connection *connection);
static void continue_handshake(struct peer_connection *connection);

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *room)
{
    struct peer_connection *connection = handle->data;
    (void)suggested;
    if (connection->pump != NULL && connection->reading.done == NULL) {
        *room = uv_buf_init(NULL, 0); /* gives UV_ENOBUFS */
    } else if (connection->tls != NULL) {
        *room = uv_buf_init((char *)peer_tls_capacity(connection->tls), PEER_TLS_CHUNK);
    } else {
        *room = uv_buf_init((char *)connection->reading.bytes + connection->reading.got,
                            (unsigned)(connection->reading.most - connection->reading.got));
    }
}

static void ended(struct peer_connection *connection)
{
    bool cut = connection->reading.got > 0 && connection->pump == NULL;
    if (cut && connection->role == PEER_ACCEPTOR)
        peer_connection_refuse(connection, PEER_REFUSED_CUT);
    else peer_connection_close(connection);
}

static void on_bytes(uv_stream_t *tcp, ssize_t size, const uv_buf_t *room)
{
    struct peer_connection *connection = tcp->data;
    (void)room;
    if (size == UV_ENOBUFS) uv_read_stop(tcp);
    if (size == 0 || size == UV_ENOBUFS) return;
    if (size < 0) {
        ended(connection);
        return;
    }
    if (connection->pump == NULL) uv_read_stop(tcp); /* libraft may take the stream over */
    if (connection->tls == NULL) connection->reading.got += (size_t)size;
    else peer_tls_received(connection->tls, (size_t)size);
    if (connection->secured != NULL) continue_handshake(connection);
    else continue_reading(connection);
}

static void await_bytes(struct peer_connection *connection)
{
    int status = uv_read_start((uv_stream_t *)connection->tcp, on_allocate, on_bytes);
    if (status != 0 && status != UV_EALREADY) peer_connection_close(connection);
}

/* Reads decrypted bytes. Returns false if more input is needed, or the connection has ended. */
static bool read_sealed(struct peer_connection *connection)
{
    size_t size = 0;
    uint8_t *at = connection->reading.bytes + connection->reading.got;
    size_t most = connection->reading.most - connection->reading.got;
    switch (peer_tls_read(connection->tls, at, most, &size)) {
    case PEER_TLS_DONE: connection->reading.got += size; return true;
    case PEER_TLS_MORE: await_bytes(connection); return false;
    case PEER_TLS_END: ended(connection); return false;
    case PEER_TLS_FAILED: break;
    }
    peer_connection_refuse_tls(connection);
    return false;
}

static void continue_reading(struct peer_connection *connection)
{
    while (connection->reading.got < connection->reading.least) {
        if (connection->tls == NULL) {
            await_bytes(connection);
            return;
        }
        if (!read_sealed(connection)) return;
    }
    peer_read_done done = connection->reading.done;
    connection->reading.done = NULL;
    done(connection, connection->reading.got);
}

void peer_connection_read(struct peer_connection *connection, uint8_t *bytes, size_t least,
                          size_t most, peer_read_done done)
{
    if (connection->closing) return;
    g_assert(connection->reading.done == NULL && least > 0);
    connection->reading.bytes = bytes;
    connection->reading.least = least;
    connection->reading.most = most;
    connection->reading.got = 0;
    connection->reading.done = done;
    continue_reading(connection);
}

/* ---- writing */

static void on_written(uv_write_t *request, int status)
{
    struct peer_connection *connection = request->data;
    peer_done done = connection->writing.done;
    connection->writing.done = NULL;
    g_clear_pointer(&connection->writing.sealed, g_byte_array_unref);
    if (connection->closing) return;
    if (status != 0) peer_connection_close(connection);
    else if (done != NULL) done(connection);
}

static void write_bytes(struct peer_connection *connection, const uint8_t *bytes, size_t size)
{
    uv_buf_t buffer = uv_buf_init((char *)bytes, (unsigned)size);
    connection->writing.request.data = connection;
    int status = uv_write(&connection->writing.request, (uv_stream_t *)connection->tcp, &buffer, 1,
                          on_written);
    if (status != 0) peer_connection_close(connection);
}

void peer_connection_write(struct peer_connection *connection, const uint8_t *bytes, size_t size,
                           peer_done done)
{
    if (connection->closing) return;
    g_assert(connection->writing.done == NULL && connection->writing.sealed == NULL);
    connection->writing.done = done;
    if (connection->pump == NULL) peer_connection_expect(connection, PEER_HANDSHAKE_MS);
    if (connection->tls != NULL) {
        if (!peer_tls_write(connection->tls, bytes, size)) {
            peer_connection_refuse_tls(connection);
            return;
        }
        connection->writing.sealed = peer_tls_take_output(connection->tls);
        bytes = connection->writing.sealed->data;
        size = connection->writing.sealed->len;
    }
    write_bytes(connection, bytes, size);
}

/* ---- securing */

static void on_secured(struct peer_connection *connection)
{
    peer_done done = connection->secured;
    connection->secured = NULL;
    done(connection);
}

static void continue_handshake(struct peer_connection *connection)
{
    enum peer_tls_status status = peer_tls_handshake(connection->tls);
    if (status == PEER_TLS_FAILED || status == PEER_TLS_END) {
        peer_connection_refuse_tls(connection);
        return;
    }
    GByteArray *out = peer_tls_take_output(connection->tls);
    if (out != NULL) {
        connection->writing.sealed = out;
        connection->writing.done = status == PEER_TLS_DONE ? on_secured : continue_handshake;
        write_bytes(connection, out->data, out->len);
    } else if (status == PEER_TLS_DONE) {
        on_secured(connection);
    } else {
        await_bytes(connection);
    }
}

void peer_connection_secure(struct peer_connection *connection, peer_done done)
{
    connection->secured = done;
    continue_handshake(connection);
}
