#include "lib/httpd/exec_stream.h"
#include "lib/base/handles.h"
#include "lib/httpd/connections.h"
#include <errno.h>
#include <fcntl.h>
#include <http_parser.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES (16 * 1024) /* the largest TLS record */
#define READS_MAX 8            /* in one turn of the loop */
#define CONGESTED_BYTES ((size_t)128 * 1024)
/* Only a peer that sends pings without reading the responses can cause this much output. */
#define OUTPUT_BYTES_MAX ((size_t)4 * EXEC_PAYLOAD_MAX)
#define RESPONSE_BYTES_MAX ((size_t)64 * 1024)
#define HEARTBEAT_MS 2000
#define SILENCE_MS 30000
#define RETRIES_MIN 3
#define KEEPALIVE_S 5

#define KEY_BYTES 16
#define KEY_CHARACTERS 24
#define KEY_SUFFIX "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" /* RFC 6455, section 1.3 */
#define SHA1_BYTES 20
#define UPGRADE_HEADERS                                                                            \
    "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: " EXEC_PROTOCOL "\r\n"

/* The response to the upgrade request, at the connecting end. */
struct response {
    http_parser parser;
    GString *header_values, *body;
    char *expected_accept;
    bool is_complete;
};

struct exec_stream {
    enum { TLS_HANDSHAKE, UPGRADING, OPEN, FINISHING, CLOSED } phase;
    struct exec_transport transport;
    struct exec_stream_hooks hooks;
    struct response response;
    struct exec_codec *codec;
    GString *output;
    bool is_paused, is_congested;
    int events;
    uv_poll_t poll;
    uv_idle_t soon;
    uv_timer_t heartbeat;
};

static void on_poll(uv_poll_t *poll, int status, int events);
static void on_soon(uv_idle_t *idle);

/* ------------------------------------------------------------------ the transport */

static ssize_t convert_tls_result(ssize_t result)
{
    if (result >= 0) return result;
    errno = gnutls_error_is_fatal((int)result) ? ECONNRESET : EAGAIN;
    return -1;
}

static ssize_t transport_receive(const struct exec_transport *transport, void *bytes, size_t size)
{
    if (transport->receive != NULL) return transport->receive(transport->data, bytes, size);
    if (transport->tls == NULL) return recv(transport->fd, bytes, size, 0);
    return convert_tls_result(gnutls_record_recv(transport->tls, bytes, size));
}

static ssize_t transport_send(const struct exec_transport *transport, const void *bytes,
                              size_t size)
{
    if (transport->send != NULL) return transport->send(transport->data, bytes, size);
    if (transport->tls == NULL) return send(transport->fd, bytes, size, MSG_NOSIGNAL);
    /* After GNUTLS_E_AGAIN, this completes the interrupted record and returns its size. */
    return convert_tls_result(gnutls_record_send(transport->tls, bytes, size));
}

/* Describes errno; NULL if the call only has to be repeated later. */
static const char *transport_error(void)
{
    return errno == EAGAIN || errno == EINTR ? NULL : g_strerror(errno);
}

/* A timeout for reading, or TCP_USER_TIMEOUT, would also disconnect a peer that has only stopped
 * reading, such as a client whose output goes to a pager. That peer's kernel still acknowledges. */
static bool is_unreachable(int fd)
{
    struct tcp_info info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0) return false;
    return info.tcpi_last_ack_recv >= SILENCE_MS &&
           MAX(info.tcpi_retransmits, info.tcpi_probes) >= RETRIES_MIN;
}

/* ------------------------------------------------------------------ the handshake */

/* Returns the value of Sec-WebSocket-Accept, for g_free. */
static char *accept_value(const char *key)
{
    g_autofree char *text = g_strconcat(key, KEY_SUFFIX, NULL);
    g_autoptr(GChecksum) checksum = g_checksum_new(G_CHECKSUM_SHA1);
    g_checksum_update(checksum, (const guchar *)text, -1);
    guint8 digest[SHA1_BYTES];
    g_checksum_get_digest(checksum, digest, &(gsize){sizeof digest});
    return g_base64_encode(digest, sizeof digest);
}

static const char *header(struct MHD_Connection *connection, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
    return value != NULL ? value : "";
}

static bool header_has(struct MHD_Connection *connection, const char *name, const char *word)
{
    g_autofree char *value = g_ascii_strdown(header(connection, name), -1);
    g_auto(GStrv) words = g_strsplit_set(value, ", \t", -1);
    return g_strv_contains((const char *const *)words, word);
}

const char *exec_stream_check_request(struct MHD_Connection *connection)
{
    if (!header_has(connection, "Upgrade", "websocket") ||
        !header_has(connection, "Connection", "upgrade"))
        return "a WebSocket is required: send 'Connection: Upgrade' and 'Upgrade: websocket'";
    if (!header_has(connection, "Sec-WebSocket-Version", "13"))
        return "Sec-WebSocket-Version must be 13";
    if (strlen(header(connection, "Sec-WebSocket-Key")) != KEY_CHARACTERS)
        return "Sec-WebSocket-Key must be 16 bytes in base64";
    if (!header_has(connection, "Sec-WebSocket-Protocol", EXEC_PROTOCOL))
        return "Sec-WebSocket-Protocol must include " EXEC_PROTOCOL;
    return NULL;
}

static int on_header_value(http_parser *parser, const char *bytes, size_t size)
{
    struct response *response = parser->data;
    g_string_append_len(response->header_values, bytes, (gssize)size);
    return response->header_values->len > RESPONSE_BYTES_MAX;
}

static int on_body(http_parser *parser, const char *bytes, size_t size)
{
    struct response *response = parser->data;
    g_string_append_len(response->body, bytes, (gssize)size);
    return response->body->len > RESPONSE_BYTES_MAX;
}

static int on_response_complete(http_parser *parser)
{
    struct response *response = parser->data;
    response->is_complete = true;
    http_parser_pause(parser, 1);
    return 0;
}

/* ------------------------------------------------------------------ reading and writing */

/* The functions of this section return NULL, or the reason why the stream is broken. */

static const char *decode_response(struct exec_stream *stream, const char *bytes, size_t size,
                                   size_t *used)
{
    static const http_parser_settings settings = {.on_header_value = on_header_value,
                                                  .on_body = on_body,
                                                  .on_message_complete = on_response_complete};
    struct response *response = &stream->response;
    *used = http_parser_execute(&response->parser, &settings, bytes, size);
    if (!response->is_complete)
        return response->parser.http_errno == HPE_OK ? NULL : "the response is not valid HTTP";
    unsigned status = response->parser.status_code;
    if (status == MHD_HTTP_SWITCHING_PROTOCOLS) {
        if (strstr(response->header_values->str, response->expected_accept) == NULL)
            return "the response is not a WebSocket handshake";
        stream->phase = OPEN;
    }
    stream->hooks.responded(status, response->body->str, stream->hooks.data);
    return NULL;
}

static const char *decode(struct exec_stream *stream, const char *bytes, size_t size)
{
    size_t used = 0;
    if (stream->phase == UPGRADING) {
        const char *error = decode_response(stream, bytes, size, &used);
        if (stream->phase == UPGRADING || stream->phase == CLOSED) return error;
    }
    if (!exec_codec_decode(stream->codec, bytes + used, size - used))
        return "the peer sent an invalid message";
    return stream->output->len > OUTPUT_BYTES_MAX ? "the peer does not read" : NULL;
}

static const char *read_input(struct exec_stream *stream)
{
    for (int i = 0; i < READS_MAX; i++) {
        if (stream->is_paused) return NULL;
        char bytes[READ_BYTES];
        ssize_t size = transport_receive(&stream->transport, bytes, sizeof bytes);
        if (size == 0) return "the peer closed the connection";
        if (size < 0) return transport_error();
        const char *error = decode(stream, bytes, (size_t)size);
        if (error != NULL) return error;
        if (stream->phase == CLOSED || exec_codec_is_closed(stream->codec)) return NULL;
    }
    /* More may be buffered in the TLS session, where it causes no event. */
    uv_idle_start(&stream->soon, on_soon);
    return NULL;
}

static const char *write_output(struct exec_stream *stream)
{
    GString *output = stream->output;
    const char *error = NULL;
    size_t written = 0;
    while (written < output->len) {
        ssize_t size =
            transport_send(&stream->transport, output->str + written, output->len - written);
        if (size < 0) {
            error = transport_error();
            break;
        }
        written += (size_t)size;
    }
    g_string_erase(output, 0, (gssize)written);
    return error;
}

static const char *transfer(struct exec_stream *stream)
{
    if (stream->phase == TLS_HANDSHAKE) {
        int result = gnutls_handshake(stream->transport.tls);
        if (result < 0) return gnutls_error_is_fatal(result) ? gnutls_strerror(result) : NULL;
        stream->phase = UPGRADING;
    }
    const char *error = read_input(stream);
    if (error != NULL || stream->phase == CLOSED) return error;
    return write_output(stream);
}

/* ------------------------------------------------------------------ events */

static void watch(struct exec_stream *stream)
{
    bool writes = stream->output->len > 0;
    if (stream->phase == TLS_HANDSHAKE)
        writes = gnutls_record_get_direction(stream->transport.tls) == 1;
    int events = (stream->is_paused ? 0 : UV_READABLE) | (writes ? UV_WRITABLE : 0);
    if (events != stream->events) uv_poll_start(&stream->poll, events, on_poll);
    stream->events = events;
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct exec_stream *stream = poll->data;
    (void)events;
    const char *error = transfer(stream);
    if (stream->phase == CLOSED) return;
    if (status < 0 && (error == NULL || stream->phase == TLS_HANDSHAKE))
        error = "the connection failed";
    if (error != NULL || exec_codec_is_closed(stream->codec)) {
        stream->hooks.ended(error, stream->hooks.data);
        return;
    }
    watch(stream);
    if (stream->is_congested && stream->output->len == 0) {
        stream->is_congested = false;
        stream->hooks.drained(stream->hooks.data);
    }
}

static void on_soon(uv_idle_t *idle)
{
    struct exec_stream *stream = idle->data;
    uv_idle_stop(idle);
    on_poll(&stream->poll, 0, 0);
}

/* A paused stream cannot read up to the end of the connection, but a write to a dead peer fails.
 * Heartbeats also keep reverse proxies from closing an idle session. */
static void on_heartbeat(uv_timer_t *timer)
{
    struct exec_stream *stream = timer->data;
    if (is_unreachable(stream->transport.fd)) {
        stream->hooks.ended("the peer is unreachable", stream->hooks.data);
    } else if (stream->phase == OPEN && stream->output->len == 0) {
        exec_codec_encode_heartbeat(stream->codec);
        uv_idle_start(&stream->soon, on_soon);
    }
}

static void on_message(const struct exec_message *message, void *data)
{
    struct exec_stream *stream = data;
    if (stream->phase == OPEN) stream->hooks.received(message, stream->hooks.data);
}

/* ------------------------------------------------------------------ the interface */

static struct exec_stream *stream_open(uv_loop_t *loop, const struct exec_transport *transport,
                                       bool is_client, const struct exec_stream_hooks *hooks)
{
    int fd = transport->fd;
    if (fd < 0) return NULL;
    struct exec_stream *stream = g_new(struct exec_stream, 1);
    *stream = (struct exec_stream){.phase = OPEN, .transport = *transport, .hooks = *hooks};
    if (uv_poll_init_socket(loop, &stream->poll, fd) != 0) {
        close(fd);
        g_free(stream);
        return NULL;
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    /* These probes take over from the heartbeats, which must not follow a Close frame. */
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_S}, sizeof(int));

    stream->output = g_string_new(NULL);
    stream->response.header_values = g_string_new(NULL);
    stream->response.body = g_string_new(NULL);
    stream->codec = exec_codec_new(is_client, stream->output, on_message, stream);

    uv_idle_init(loop, &stream->soon);
    uv_timer_init(loop, &stream->heartbeat);
    stream->poll.data = stream->soon.data = stream->heartbeat.data = stream;
    uv_timer_start(&stream->heartbeat, on_heartbeat, HEARTBEAT_MS, HEARTBEAT_MS);
    stream->events = UV_WRITABLE;
    uv_poll_start(&stream->poll, stream->events, on_poll);
    return stream;
}

struct exec_stream *exec_stream_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                                       const struct exec_stream_hooks *hooks)
{
    int fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    struct exec_transport transport = {.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0)};
    if (connections_find(connection)->tls != NULL)
        transport.tls =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
    struct exec_stream *stream = stream_open(loop, &transport, false, hooks);
    if (stream == NULL) return NULL;
    g_autofree char *accept = accept_value(header(connection, "Sec-WebSocket-Key"));
    g_string_printf(stream->output,
                    "HTTP/1.1 101 Switching Protocols\r\n" UPGRADE_HEADERS
                    "Sec-WebSocket-Accept: %s\r\n\r\n",
                    accept);
    return stream;
}

struct exec_stream *exec_stream_connect(uv_loop_t *loop, const struct exec_transport *transport,
                                        const char *host, const char *path, const char *headers,
                                        const struct exec_stream_hooks *hooks)
{
    struct exec_stream *stream = stream_open(loop, transport, true, hooks);
    if (stream == NULL) return NULL;
    stream->phase = transport->tls != NULL ? TLS_HANDSHAKE : UPGRADING;
    guchar nonce[KEY_BYTES];
    for (size_t i = 0; i < sizeof nonce; i++)
        nonce[i] = (guchar)g_random_int();
    g_autofree char *key = g_base64_encode(nonce, sizeof nonce);
    stream->response.expected_accept = accept_value(key);
    http_parser_init(&stream->response.parser, HTTP_RESPONSE);
    stream->response.parser.data = &stream->response;
    g_string_printf(stream->output,
                    "GET %s HTTP/1.1\r\nHost: %s\r\n" UPGRADE_HEADERS
                    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n%s\r\n",
                    path, host, key, headers);
    return stream;
}

void exec_stream_send(struct exec_stream *stream, enum exec_channel channel, const void *bytes,
                      size_t size)
{
    g_assert(stream->phase == OPEN || stream->phase == FINISHING);
    exec_codec_encode(stream->codec, &(struct exec_message){channel, bytes, size});
    if (stream->output->len > CONGESTED_BYTES) stream->is_congested = true;
    uv_idle_start(&stream->soon, on_soon);
}

bool exec_stream_is_congested(const struct exec_stream *stream)
{
    return stream->is_congested;
}

void exec_stream_pause(struct exec_stream *stream, bool paused)
{
    if (stream->phase != OPEN || stream->is_paused == paused) return;
    stream->is_paused = paused;
    uv_idle_start(&stream->soon, on_soon);
}

void exec_stream_finish(struct exec_stream *stream)
{
    g_assert(stream->phase == OPEN || stream->phase == FINISHING);
    stream->phase = FINISHING;
    stream->is_paused = false;
    exec_codec_encode_close(stream->codec);
    uv_idle_start(&stream->soon, on_soon);
}

static void stream_free(void *data)
{
    struct exec_stream *stream = data;
    exec_codec_free(stream->codec);
    g_string_free(stream->output, TRUE);
    g_string_free(stream->response.header_values, TRUE);
    g_string_free(stream->response.body, TRUE);
    g_free(stream->response.expected_accept);
    g_free(stream);
}

void exec_stream_close(struct exec_stream *stream)
{
    if (stream == NULL) return;
    if (stream->phase == OPEN || stream->phase == FINISHING) write_output(stream);
    stream->phase = CLOSED;
    HANDLES_CLOSE(stream_free, stream, &stream->poll, &stream->soon, &stream->heartbeat);
    close(stream->transport.fd);
}
