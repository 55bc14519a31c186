#include "lib/httpd/stream.h"
#include "lib/base/handles.h"
#include "lib/base/threads/resolver.h"
#include "lib/httpd/connections.h"
#include "lib/tls/pinned.h"
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES (16 * 1024) /* the largest TLS record */
#define READS_MAX 16           /* in one turn of the loop */
#define REFUSAL_BYTES_MAX ((size_t)64 * 1024)
#define KEEPALIVE_S 5
/* Until the kernel gives up on a peer that acknowledges nothing. The default lease survives a pause
 * of 10 s, which TCP's backoff can double. */
#define SILENCE_S 20
#define UNREACHABLE_MS 30000
#define UNREACHABLE_RETRIES 3
#define STALLED_RETRIES 2 /* the first may still be on its way */
#define KEY_LABEL "EXPERIMENTAL brood stream"

enum phase {
    PHASE_RESOLVING,
    PHASE_HANDSHAKE,
    PHASE_UPGRADING,
    PHASE_REKEYING, /* the handshake that follows stream_take_over */
    PHASE_OPEN,
    PHASE_CLOSED,
};

/* What only the connecting end needs, and only until the response has arrived. */
struct opening {
    char *address;
    uint64_t resolve_by_ms, timeout_ms;
    bool is_taken_over;
    GString *request, *body;
    struct http_reader response;
};

struct stream {
    enum phase phase;
    struct stream_hooks hooks;
    enum stream_liveness liveness;
    struct stream_transport transport; /* its fd is -1 until it is watched */
    struct opening *opening;

    gnutls_session_t tls; /* NULL: none */
    bool owns_tls;
    struct tls_credentials *credentials; /* `tls` borrows from these three */
    char *pinned_key;
    struct tls_shared_key *shared_key;

    GString *input, *output;
    bool is_paused;
    bool has_unread; /* possibly inside of the TLS session, where it causes no event */
    int events;
    uv_poll_t poll;
    uv_idle_t soon;
    uv_timer_t timer;
};

static void on_poll(uv_poll_t *poll, int status, int events);
static void on_soon(uv_idle_t *idle);

/* ------------------------------------------------------------------ the transport */

static ssize_t receive_bytes(const struct stream *stream, void *bytes, size_t size)
{
    const struct stream_transport *transport = &stream->transport;
    if (stream->tls != NULL) return gnutls_record_recv(stream->tls, bytes, size);
    if (transport->receive != NULL) return transport->receive(transport->data, bytes, size);
    return recv(transport->fd, bytes, size, 0);
}

static ssize_t send_bytes(const struct stream *stream, const void *bytes, size_t size)
{
    const struct stream_transport *transport = &stream->transport;
    /* After GNUTLS_E_AGAIN, this completes the interrupted record and returns its size. */
    if (stream->tls != NULL) return gnutls_record_send(stream->tls, bytes, size);
    if (transport->send != NULL) return transport->send(transport->data, bytes, size);
    return send(transport->fd, bytes, size, MSG_NOSIGNAL);
}

/* Describes the negative result of a read, a write or a handshake; NULL if it only has to be
 * repeated later. */
static const char *error_of(const struct stream *stream, ssize_t result)
{
    bool is_of_socket = result == GNUTLS_E_PUSH_ERROR || result == GNUTLS_E_PULL_ERROR;
    if (stream->tls == NULL) return errno == EAGAIN || errno == EINTR ? NULL : g_strerror(errno);
    if (is_of_socket) return g_strerror(errno);
    if (result == GNUTLS_E_PREMATURE_TERMINATION) return "the peer closed the connection";
    return gnutls_error_is_fatal((int)result) ? gnutls_strerror((int)result) : NULL;
}

static void set_socket_options(int fd, enum stream_liveness liveness)
{
    int interval_s = liveness == STREAM_TIMES_OUT ? 1 : KEEPALIVE_S;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    if (liveness == STREAM_TIMES_OUT)
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){SILENCE_S * 1000}, sizeof(int));
}

/* Takes ownership of `fd`, which may be -1. If this fails, the loop reports the stream's end. */
static bool attach(struct stream *stream, int fd)
{
    if (fd < 0 || uv_poll_init_socket(stream->soon.loop, &stream->poll, fd) != 0) {
        if (fd >= 0) close(fd);
        uv_idle_start(&stream->soon, on_soon);
        return false;
    }
    set_socket_options(fd, stream->liveness);
    stream->transport.fd = fd;
    stream->poll.data = stream;
    stream->events = UV_READABLE | UV_WRITABLE;
    uv_poll_start(&stream->poll, stream->events, on_poll);
    return true;
}

static bool export_key(gnutls_session_t session, uint8_t key[STREAM_KEY_BYTES])
{
    return gnutls_prf_rfc5705(session, strlen(KEY_LABEL), KEY_LABEL, 0, NULL, STREAM_KEY_BYTES,
                              (char *)key) == 0;
}

static void begin_rekeying(struct stream *stream, unsigned role, const uint8_t *key)
{
    if (stream->tls != NULL) gnutls_deinit(stream->tls);
    stream->shared_key = tls_shared_key_new(key, STREAM_KEY_BYTES);
    stream->tls = tls_shared_key_session_new(stream->transport.fd, role, stream->shared_key);
    stream->owns_tls = true;
    stream->phase = PHASE_REKEYING;
}

/* ------------------------------------------------------------------ reading and writing */

/* The functions of this section return NULL, or the reason why the stream is broken. */

static const char *write_from(const struct stream *stream, GString *output)
{
    size_t written = 0;
    ssize_t result = 0;
    while (written < output->len && result >= 0) {
        result = send_bytes(stream, output->str + written, output->len - written);
        if (result > 0) written += (size_t)result;
    }
    const char *error = result < 0 ? error_of(stream, result) : NULL;
    g_string_erase(output, 0, (gssize)written);
    return error;
}

static void opening_free(struct opening *opening)
{
    g_free(opening->address);
    g_string_free(opening->request, true);
    g_string_free(opening->body, true);
    http_reader_clear(&opening->response);
    g_free(opening);
}

static const char *finish_upgrade(struct stream *stream)
{
    struct opening *opening = g_steal_pointer(&stream->opening);
    uint8_t key[STREAM_KEY_BYTES];
    const char *error = NULL;
    if (opening->response.status == HTTP_SWITCHING_PROTOCOLS) {
        if (!opening->is_taken_over || stream->tls == NULL) stream->phase = PHASE_OPEN;
        else if (export_key(stream->tls, key)) begin_rekeying(stream, GNUTLS_CLIENT, key);
        else error = "cannot derive a key";
        gnutls_memset(key, 0, sizeof key);
    }
    if (stream->phase == PHASE_OPEN) uv_timer_stop(&stream->timer);
    if (error == NULL)
        stream->hooks.responded(&opening->response, opening->body->str, stream->hooks.data);
    g_assert(error != NULL || stream->phase != PHASE_UPGRADING);
    opening_free(opening);
    return error;
}

/* Sets `*used` to the number of bytes that belong to the response. */
static const char *read_response(struct stream *stream, const char *bytes, size_t size,
                                 size_t *used)
{
    struct opening *opening = stream->opening;
    struct http_reader *response = &opening->response;
    *used = http_reader_read_head(response, bytes, size);
    *used += http_reader_read_body(response, bytes + *used, size - *used, false, opening->body);
    if (response->stage == READING_FAILED || opening->body->len > REFUSAL_BYTES_MAX)
        return "the response is not valid HTTP";
    return response->stage == READING_DONE ? finish_upgrade(stream) : NULL;
}

static void deliver(struct stream *stream, const char *bytes, size_t size)
{
    GString *input = stream->input;
    if (input->len == 0) {
        size_t used = stream->hooks.received(bytes, size, stream->hooks.data);
        g_string_append_len(input, bytes + used, (gssize)(size - used));
        return;
    }
    g_string_append_len(input, bytes, (gssize)size);
    size_t used = stream->hooks.received(input->str, input->len, stream->hooks.data);
    g_string_erase(input, 0, (gssize)used);
}

static const char *read_input(struct stream *stream)
{
    stream->has_unread = false;
    for (int i = 0; i < READS_MAX; i++) {
        if (stream->is_paused) return NULL;
        char bytes[READ_BYTES];
        ssize_t size = receive_bytes(stream, bytes, sizeof bytes);
        if (size <= 0) return size == 0 ? "the peer closed the connection" : error_of(stream, size);
        size_t used = 0;
        if (stream->phase == PHASE_UPGRADING) {
            const char *error = read_response(stream, bytes, (size_t)size, &used);
            if (error != NULL) return error;
        }
        if (stream->phase == PHASE_OPEN && used < (size_t)size)
            deliver(stream, bytes + used, (size_t)size - used);
        if (stream->phase == PHASE_CLOSED || stream->phase == PHASE_REKEYING) return NULL;
        bool is_plain = stream->tls == NULL && stream->transport.receive == NULL;
        if (is_plain && size < READ_BYTES) return NULL;
    }
    stream->has_unread = true;
    uv_idle_start(&stream->soon, on_soon);
    return NULL;
}

static const char *shake_hands(struct stream *stream)
{
    int result = gnutls_handshake(stream->tls);
    if (result < 0) return error_of(stream, result);
    stream->phase = stream->phase == PHASE_HANDSHAKE ? PHASE_UPGRADING : PHASE_OPEN;
    if (stream->phase == PHASE_OPEN) uv_timer_stop(&stream->timer);
    return NULL;
}

static bool is_shaking_hands(const struct stream *stream)
{
    return stream->phase == PHASE_HANDSHAKE || stream->phase == PHASE_REKEYING;
}

static GString *current_output(const struct stream *stream)
{
    return stream->phase == PHASE_UPGRADING ? stream->opening->request : stream->output;
}

static const char *transfer(struct stream *stream, int events)
{
    if (is_shaking_hands(stream)) return shake_hands(stream);
    bool had_output = stream->phase == PHASE_OPEN && stream->output->len > 0;
    const char *write_error = NULL, *read_error = NULL;
    if (events & UV_WRITABLE) write_error = write_from(stream, current_output(stream));
    bool is_drained = had_output && stream->output->len == 0;
    /* The peer's last bytes can still be read after a write has failed. */
    if ((events & UV_READABLE) || write_error != NULL) read_error = read_input(stream);
    if (write_error != NULL || read_error != NULL) return write_error ?: read_error;
    if (stream->phase == PHASE_REKEYING) return shake_hands(stream);
    if (is_drained && stream->phase == PHASE_OPEN && stream->hooks.drained != NULL)
        stream->hooks.drained(stream->hooks.data);
    return NULL;
}

/* ------------------------------------------------------------------ events */

static void watch(struct stream *stream)
{
    bool writes = current_output(stream)->len > 0 && !uv_is_active((uv_handle_t *)&stream->soon);
    if (is_shaking_hands(stream)) writes = gnutls_record_get_direction(stream->tls) == 1;
    int events = (stream->is_paused ? 0 : UV_READABLE) | (writes ? UV_WRITABLE : 0);
    if (events != stream->events) uv_poll_start(&stream->poll, events, on_poll);
    stream->events = events;
}

static const char *describe_failure(int fd)
{
    int code = 0;
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &(socklen_t){sizeof code});
    return code != 0 ? g_strerror(code) : "the connection failed";
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct stream *stream = poll->data;
    const char *failure = status < 0 ? describe_failure(stream->transport.fd) : NULL;
    const char *error = transfer(stream, status < 0 ? UV_READABLE : events);
    if (stream->phase == PHASE_CLOSED) return;
    if (failure != NULL || error != NULL) stream->hooks.ended(failure ?: error, stream->hooks.data);
    else watch(stream);
}

static void on_soon(uv_idle_t *idle)
{
    struct stream *stream = idle->data;
    uv_idle_stop(idle);
    if (stream->transport.fd < 0) stream->hooks.ended("cannot watch a socket", stream->hooks.data);
    else on_poll(&stream->poll, 0, UV_WRITABLE | (stream->has_unread ? UV_READABLE : 0));
}

/* ------------------------------------------------------------------ opening */

static struct stream *stream_new(uv_loop_t *loop, enum stream_liveness liveness,
                                 const struct stream_hooks *hooks)
{
    struct stream *stream = g_new(struct stream, 1);
    *stream = (struct stream){.phase = PHASE_OPEN,
                              .hooks = *hooks,
                              .liveness = liveness,
                              .transport.fd = -1,
                              .input = g_string_new(NULL),
                              .output = g_string_new(NULL)};
    uv_idle_init(loop, &stream->soon);
    uv_timer_init(loop, &stream->timer);
    stream->soon.data = stream->timer.data = stream;
    return stream;
}

static void append_upgrade_headers(GString *head, const struct stream_upgrade *upgrade)
{
    g_string_append_printf(head, "Connection: Upgrade\r\nUpgrade: %s\r\n%s\r\n", upgrade->protocol,
                           upgrade->headers != NULL ? upgrade->headers : "");
}

static struct opening *opening_new(const char *host, const struct stream_upgrade *upgrade)
{
    struct opening *opening = g_new(struct opening, 1);
    *opening = (struct opening){.address = g_strdup(host),
                                .is_taken_over = upgrade->is_taken_over,
                                .request = g_string_new(NULL),
                                .body = g_string_new(NULL)};
    g_string_printf(opening->request, "GET %s HTTP/1.1\r\nHost: %s\r\n", upgrade->path, host);
    append_upgrade_headers(opening->request, upgrade);
    http_reader_begin(&opening->response, ROLE_RESPONSE);
    return opening;
}

/* Returns NULL, or why it failed. */
static const char *connect_to(struct stream *stream, const struct sockaddr_storage *address)
{
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return g_strerror(errno);
    if (!attach(stream, fd)) return NULL;
    stream->phase = PHASE_UPGRADING;
    if (stream->credentials != NULL || stream->pinned_key != NULL) {
        stream->tls = tls_pinned_session_new(fd, stream->pinned_key, stream->credentials);
        stream->owns_tls = true;
        stream->phase = PHASE_HANDSHAKE;
    }
    int result = connect(fd, (const struct sockaddr *)address, sizeof *address);
    return result == 0 || errno == EINPROGRESS ? NULL : g_strerror(errno);
}

static void on_timeout(uv_timer_t *timer)
{
    struct stream *stream = timer->data;
    stream->hooks.ended("the connection timed out", stream->hooks.data);
}

static void resolve(uv_timer_t *timer)
{
    struct stream *stream = timer->data;
    const struct opening *opening = stream->opening;
    struct sockaddr_storage address;
    int code = resolver_pick(opening->address, &address);
    if (code == EAI_INPROGRESS && uv_now(timer->loop) < opening->resolve_by_ms) return;
    uv_timer_stop(timer);
    if (opening->timeout_ms > 0) uv_timer_start(timer, on_timeout, opening->timeout_ms, 0);
    const char *error = "its HTTP address cannot be resolved";
    if (code == 0) error = connect_to(stream, &address);
    if (error != NULL) stream->hooks.ended(error, stream->hooks.data);
}

struct stream *stream_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                 const struct stream_upgrade *upgrade,
                                 const struct stream_hooks *hooks)
{
    struct stream *stream = stream_new(loop, upgrade->liveness, hooks);
    stream->phase = PHASE_RESOLVING;
    stream->pinned_key = g_strdup(agent->key);
    if (agent->credentials != NULL) stream->credentials = tls_credentials_ref(agent->credentials);
    stream->opening = opening_new(agent->address, upgrade);
    stream->opening->resolve_by_ms = uv_now(loop) + RESOLVER_WAIT_MS;
    stream->opening->timeout_ms = agent->timeout_ms;
    /* Even the first try is deferred, so that a failure is reported from the loop. */
    uv_timer_start(&stream->timer, resolve, 0, RESOLVER_POLL_MS);
    return stream;
}

struct stream *stream_request(uv_loop_t *loop, const struct stream_transport *transport,
                              const char *host, const struct stream_upgrade *upgrade,
                              const struct stream_hooks *hooks)
{
    struct stream *stream = stream_new(loop, upgrade->liveness, hooks);
    stream->phase = PHASE_UPGRADING;
    stream->opening = opening_new(host, upgrade);
    if (attach(stream, transport->fd)) stream->transport = *transport;
    return stream;
}

static int duplicate_socket(struct MHD_Connection *connection)
{
    int fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    return fcntl(fd, F_DUPFD_CLOEXEC, 0);
}

static gnutls_session_t session_of(struct MHD_Connection *connection)
{
    if (connections_find(connection)->tls == NULL) return NULL;
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
}

static void append_response(GString *output, const struct stream_upgrade *upgrade)
{
    g_string_append(output, "HTTP/1.1 101 Switching Protocols\r\n");
    append_upgrade_headers(output, upgrade);
}

/* libmicrohttpd's own support for upgrades would copy all TLS traffic through a socket pair. It
 * does not touch a suspended connection, so the stream can use the session directly. */
struct stream *stream_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                             const struct stream_upgrade *upgrade, const struct stream_hooks *hooks)
{
    struct stream *stream = stream_new(loop, upgrade->liveness, hooks);
    if (!attach(stream, duplicate_socket(connection))) {
        stream_close(stream);
        return NULL;
    }
    stream->tls = session_of(connection);
    append_response(stream->output, upgrade);
    return stream;
}

bool stream_take_over(struct MHD_Connection *connection, const struct stream_upgrade *upgrade,
                      struct stream_socket *socket)
{
    struct stream first = {.tls = session_of(connection),
                           .transport.fd = duplicate_socket(connection)};
    *socket = (struct stream_socket){.fd = first.transport.fd, .has_key = first.tls != NULL};
    g_autoptr(GString) response = g_string_new(NULL);
    append_response(response, upgrade);
    bool is_taken = socket->fd >= 0 && (first.tls == NULL || export_key(first.tls, socket->key));
    /* A new socket has room for the response. */
    if (is_taken) is_taken = write_from(&first, response) == NULL && response->len == 0;
    if (!connections_disown(connection)) is_taken = false;
    if (!is_taken && socket->fd >= 0) close(socket->fd);
    return is_taken;
}

struct stream *stream_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                            const struct stream_hooks *hooks)
{
    struct stream *stream = stream_new(loop, STREAM_TIMES_OUT, hooks);
    if (!attach(stream, socket->fd) || !socket->has_key) return stream;
    begin_rekeying(stream, GNUTLS_SERVER, socket->key);
    uv_timer_start(&stream->timer, on_timeout, SILENCE_S * UINT64_C(1000), 0);
    return stream;
}

/* ------------------------------------------------------------------ use */

GString *stream_output(const struct stream *stream)
{
    return stream->output;
}

void stream_flush(struct stream *stream)
{
    if (stream->phase == PHASE_OPEN) uv_idle_start(&stream->soon, on_soon);
}

void stream_pause(struct stream *stream, bool paused)
{
    if (stream->phase != PHASE_OPEN || stream->is_paused == paused) return;
    stream->is_paused = paused;
    stream->has_unread = true;
    uv_idle_start(&stream->soon, on_soon);
}

/* Whether the peer has ignored this many retransmissions or probes, and everything for so long. */
static bool is_unacknowledged(const struct stream *stream, int retries, uint32_t silence_ms)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    if (getsockopt(stream->transport.fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;
    return info.tcpi_last_ack_recv >= silence_ms &&
           MAX(info.tcpi_retransmits, info.tcpi_probes) >= retries;
}

bool stream_is_unreachable(const struct stream *stream)
{
    return is_unacknowledged(stream, UNREACHABLE_RETRIES, UNREACHABLE_MS);
}

bool stream_is_stalled(const struct stream *stream)
{
    return is_unacknowledged(stream, STALLED_RETRIES, 0);
}

bool stream_is_local(const struct stream *stream)
{
    union {
        struct sockaddr any;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } own = {0}, peer = {0};
    if (getsockname(stream->transport.fd, &own.any, &(socklen_t){sizeof own}) != 0) return false;
    if (getpeername(stream->transport.fd, &peer.any, &(socklen_t){sizeof peer}) != 0) return false;
    if (own.any.sa_family == AF_INET) return own.four.sin_addr.s_addr == peer.four.sin_addr.s_addr;
    return IN6_ARE_ADDR_EQUAL(&own.six.sin6_addr, &peer.six.sin6_addr);
}

static void stream_free(void *data)
{
    struct stream *stream = data;
    if (stream->owns_tls) gnutls_deinit(stream->tls);
    g_clear_pointer(&stream->opening, opening_free);
    tls_credentials_unref(stream->credentials);
    tls_shared_key_free(stream->shared_key);
    g_free(stream->pinned_key);
    g_string_free(stream->input, true);
    g_string_free(stream->output, true);
    g_free(stream);
}

void stream_close(struct stream *stream)
{
    if (stream == NULL) return;
    int fd = stream->transport.fd;
    if (stream->phase == PHASE_OPEN && fd >= 0) write_from(stream, stream->output);
    stream->phase = PHASE_CLOSED;
    if (fd < 0) {
        HANDLES_CLOSE(stream_free, stream, &stream->soon, &stream->timer);
        return;
    }
    HANDLES_CLOSE(stream_free, stream, &stream->poll, &stream->soon, &stream->timer);
    close(fd);
}
