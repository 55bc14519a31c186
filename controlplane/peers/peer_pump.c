/* peer_pump.c — carries bytes between a TLS connection and libraft, and validates the incoming
 * ones (peer_frame.h).
 *
 * libraft has one end of a pair of sockets, the pump the other one. Each connection carries
 * messages one way only, from its connector. More is read only after the previous bytes are
 * written, so neither side can fill this server's memory. A write that lasts longer than
 * PEER_STUCK_MS, the end of either side, or a byte that comes the other way, closes both.
 *
 * Most writes complete before more data arrives. To avoid system calls, reading is stopped only if
 * libuv requests a buffer during a write. */
#include "controlplane/peers/peer_internal.h"

#include <sys/socket.h>
#include <unistd.h>

#define CHUNK (64 * 1024)
#define TICK_MS 1000

/* peer_frame.c has its own copy of these constants, so that it does not depend on libraft. */
static_assert(RAFT_IO_APPEND_ENTRIES == 1 && RAFT_IO_APPEND_ENTRIES_RESULT == 2 &&
              RAFT_IO_REQUEST_VOTE == 3 && RAFT_IO_REQUEST_VOTE_RESULT == 4 &&
              RAFT_IO_INSTALL_SNAPSHOT == 5 && RAFT_IO_TIMEOUT_NOW == 6);
static_assert(RAFT_COMMAND == 1 && RAFT_BARRIER == 2 && RAFT_CHANGE == 3);
static_assert(RAFT_STANDBY == 0 && RAFT_VOTER == 1 && RAFT_SPARE == 2);

struct peer_pump {
    uv_pipe_t local; /* our end; libraft has the other one */
    uv_write_t writing;
    bool stuck;     /* a write is going on */
    unsigned ticks; /* since it began */
    struct peer_frame frame;
    uint8_t unexpected;
    uint8_t bytes[CHUNK];
};

static void read_from_libraft(struct peer_connection *connection);
static void read_from_peer(struct peer_connection *connection);

/* ---- from libraft to the peer */

static void on_sent(struct peer_connection *connection)
{
    connection->pump->stuck = false;
    read_from_libraft(connection);
}

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *room)
{
    struct peer_connection *connection = handle->data;
    (void)suggested;
    *room = uv_buf_init((char *)connection->pump->bytes, connection->pump->stuck ? 0 : CHUNK);
}

/* Of an acceptor: libraft never writes to a connection that others have opened. */
static void on_local(uv_stream_t *local, ssize_t size, const uv_buf_t *room)
{
    struct peer_connection *connection = local->data;
    struct peer_pump *pump = connection->pump;
    (void)room;
    if (size == UV_ENOBUFS) uv_read_stop(local);
    if (size == 0 || size == UV_ENOBUFS) return;
    if (size < 0 || connection->role == PEER_ACCEPTOR) {
        peer_connection_close(connection);
        return;
    }
    pump->stuck = true;
    pump->ticks = 0;
    peer_connection_write(connection, pump->bytes, (size_t)size, on_sent);
}

static void on_allocate_unexpected(uv_handle_t *handle, size_t suggested, uv_buf_t *room)
{
    struct peer_connection *connection = handle->data;
    (void)suggested;
    *room = uv_buf_init((char *)&connection->pump->unexpected, 1);
}

static void read_from_libraft(struct peer_connection *connection)
{
    uv_alloc_cb room = connection->role == PEER_ACCEPTOR ? on_allocate_unexpected : on_allocate;
    int status = uv_read_start((uv_stream_t *)&connection->pump->local, room, on_local);
    if (status != 0 && status != UV_EALREADY) peer_connection_close(connection);
}

/* ---- from the peer to libraft */

static void on_delivered(uv_write_t *request, int status)
{
    struct peer_connection *connection = request->data;
    if (connection->closing) return;
    if (status != 0) {
        peer_connection_close(connection);
        return;
    }
    connection->pump->stuck = false;
    read_from_peer(connection);
}

static void on_received(struct peer_connection *connection, size_t size)
{
    struct peer_pump *pump = connection->pump;
    bool fits = peer_frame_check(&pump->frame, pump->bytes, size);
    if (connection->role == PEER_CONNECTOR || !fits) {
        peer_connection_refuse(connection, PEER_REFUSED_FRAME);
        return;
    }
    uv_buf_t buffer = uv_buf_init((char *)pump->bytes, (unsigned)size);
    pump->writing.data = connection;
    pump->stuck = true;
    pump->ticks = 0;
    int status = uv_write(&pump->writing, (uv_stream_t *)&pump->local, &buffer, 1, on_delivered);
    if (status != 0) peer_connection_close(connection);
}

static void read_from_peer(struct peer_connection *connection)
{
    struct peer_pump *pump = connection->pump;
    if (connection->role == PEER_ACCEPTOR)
        peer_connection_read(connection, pump->bytes, 1, CHUNK, on_received);
    else peer_connection_read(connection, &pump->unexpected, 1, 1, on_received);
}

/* ---- opening and closing */

/* Counts ticks, not time: a pause of this process is not the peer's fault. */
static void on_tick(uv_timer_t *timer)
{
    struct peer_connection *connection = timer->data;
    struct peer_pump *pump = connection->pump;
    g_autoptr(tls_credentials) current = tls_watch_current(connection->stream->credentials);
    /* A removed server knows the retired CA's key, and may have connected under any id. */
    if (peer_tls_is_outdated(connection->tls, current)) {
        g_message("closing the peer connection with %s: the CA was rotated", connection->place);
        peer_connection_close(connection);
        return;
    }
    peer_connection_limit_silence(connection);
    if (!pump->stuck) return;
    pump->ticks++;
    if (pump->ticks > PEER_STUCK_MS / TICK_MS && raft_guard_enabled(RAFT_GUARD_H8))
        peer_connection_refuse(connection, PEER_REFUSED_STUCK);
}

static uv_stream_t *open_ends(struct peer_connection *connection)
{
    uv_loop_t *loop = connection->stream->loop;
    int ends[2];
    uv_pipe_t *far = raft_malloc(sizeof *far);
    if (far == NULL) return NULL;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0) {
        raft_free(far);
        return NULL;
    }
    uv_pipe_init(loop, far, 0);
    uv_pipe_init(loop, &connection->pump->local, 0);
    int status = uv_pipe_open(far, ends[0]);
    if (status == 0) status = uv_pipe_open(&connection->pump->local, ends[1]);
    if (status != 0) g_error("cannot add a socket pair to the event loop: %s", uv_strerror(status));
    connection->pump->local.data = connection;
    connection->handles++;
    return (uv_stream_t *)far;
}

uv_stream_t *peer_pump_begin(struct peer_connection *connection)
{
    struct peer_pump *pump = g_new0(struct peer_pump, 1);
    connection->pump = pump;
    uv_stream_t *far = open_ends(connection);
    if (far == NULL) {
        connection->pump = NULL;
        g_free(pump);
        return NULL;
    }
    peer_frame_begin(&pump->frame);
    uv_timer_start(&connection->timer, on_tick, TICK_MS, TICK_MS);
    read_from_libraft(connection);
    read_from_peer(connection);
    return far;
}

static void on_local_closed(uv_handle_t *handle)
{
    struct peer_connection *connection = handle->data;
    g_clear_pointer(&connection->pump, g_free);
    peer_connection_unref(connection);
}

void peer_pump_close(struct peer_connection *connection)
{
    if (connection->pump != NULL)
        uv_close((uv_handle_t *)&connection->pump->local, on_local_closed);
}
