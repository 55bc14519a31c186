#include "lib/httpd/exec_stream.h"
#include "lib/base/each.h"
#include "lib/base/handles.h"
#include <string.h>

#define CONGESTED_BYTES ((size_t)128 * 1024)
/* Only a peer that sends pings without reading the responses can cause this much output. */
#define OUTPUT_BYTES_MAX ((size_t)4 * EXEC_PAYLOAD_MAX)
#define HEARTBEAT_MS 2000

#define KEY_BYTES 16
#define KEY_CHARACTERS 24
#define KEY_SUFFIX "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" /* RFC 6455, section 1.3 */
#define SHA1_BYTES 20
#define PROTOCOL_HEADER "Sec-WebSocket-Protocol: " EXEC_PROTOCOL "\r\n"

struct exec_stream {
    enum { UPGRADING, OPEN, FINISHING, CLOSED } phase;
    struct stream *stream;
    struct exec_stream_hooks hooks;
    char *expected_accept; /* at the connecting end */
    struct exec_codec *codec;
    bool is_congested;
    uv_timer_t heartbeat;
};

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
        return "a WebSocket is required: use 'brood exec', or send 'Connection: Upgrade' and "
               "'Upgrade: websocket'";
    if (!header_has(connection, "Sec-WebSocket-Version", "13"))
        return "Sec-WebSocket-Version must be 13";
    if (strlen(header(connection, "Sec-WebSocket-Key")) != KEY_CHARACTERS)
        return "Sec-WebSocket-Key must be 16 bytes in base64";
    if (!header_has(connection, "Sec-WebSocket-Protocol", EXEC_PROTOCOL))
        return "Sec-WebSocket-Protocol must include " EXEC_PROTOCOL;
    return NULL;
}

static bool has_expected_accept(const struct exec_stream *exec, const struct http_reader *response)
{
    EACH_ELEMENT (const struct header, field, response->headers)
        if (g_ascii_strcasecmp(field->name, "Sec-WebSocket-Accept") == 0)
            return strcmp(field->value, exec->expected_accept) == 0;
    return false;
}

/* ------------------------------------------------------------------ events */

static void on_ended(const char *reason, void *data)
{
    struct exec_stream *exec = data;
    exec->hooks.ended(reason, exec->hooks.data);
}

static void on_responded(const struct http_reader *response, const char *body, void *data)
{
    struct exec_stream *exec = data;
    if (response->status == HTTP_SWITCHING_PROTOCOLS) {
        if (!has_expected_accept(exec, response)) {
            on_ended("the response is not a WebSocket handshake", exec);
            return;
        }
        exec->phase = OPEN;
    }
    exec->hooks.responded(response->status, body, exec->hooks.data);
}

static size_t on_received(const char *bytes, size_t size, void *data)
{
    struct exec_stream *exec = data;
    bool is_valid = exec_codec_decode(exec->codec, bytes, size);
    if (exec->phase == CLOSED) return size;
    size_t queued = stream_output(exec->stream)->len;
    if (!is_valid) on_ended("the peer sent an invalid message", exec);
    else if (queued > OUTPUT_BYTES_MAX) on_ended("the peer does not read", exec);
    else if (exec_codec_is_closed(exec->codec)) on_ended(NULL, exec);
    else if (queued > 0) stream_flush(exec->stream);
    return size;
}

static void on_drained(void *data)
{
    struct exec_stream *exec = data;
    if (!exec->is_congested) return;
    exec->is_congested = false;
    exec->hooks.drained(exec->hooks.data);
}

/* A paused stream cannot read up to the end of the connection, but a write to a dead peer fails.
 * Heartbeats also keep reverse proxies from closing an idle session. After a Close frame, which
 * they must not follow, the kernel's probes take over. */
static void on_heartbeat(uv_timer_t *timer)
{
    struct exec_stream *exec = timer->data;
    if (stream_is_unreachable(exec->stream)) {
        on_ended("the peer is unreachable", exec);
    } else if (exec->phase == OPEN && stream_output(exec->stream)->len == 0) {
        exec_codec_encode_heartbeat(exec->codec);
        stream_flush(exec->stream);
    }
}

static void on_message(const struct exec_message *message, void *data)
{
    struct exec_stream *exec = data;
    if (exec->phase == OPEN) exec->hooks.received(message, exec->hooks.data);
}

/* ------------------------------------------------------------------ opening */

static struct stream_hooks hooks_of(struct exec_stream *exec)
{
    return (struct stream_hooks){exec, on_responded, on_received, on_drained, on_ended};
}

/* A client's output may go to a pager, which stops reading for any time. */
static struct stream_upgrade upgrade_of(const char *path, const char *headers)
{
    return (struct stream_upgrade){
        .path = path, .protocol = "websocket", .headers = headers, .liveness = STREAM_MAY_BE_SLOW};
}

/* Completes `exec`, which has its stream. */
static struct exec_stream *begin(uv_loop_t *loop, struct exec_stream *exec,
                                 const struct exec_stream_hooks *hooks)
{
    bool is_client = exec->expected_accept != NULL;
    exec->phase = is_client ? UPGRADING : OPEN;
    exec->hooks = *hooks;
    exec->codec = exec_codec_new(is_client, stream_output(exec->stream), on_message, exec);
    uv_timer_init(loop, &exec->heartbeat);
    exec->heartbeat.data = exec;
    uv_timer_start(&exec->heartbeat, on_heartbeat, HEARTBEAT_MS, HEARTBEAT_MS);
    return exec;
}

struct exec_stream *exec_stream_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                                       const struct exec_stream_hooks *hooks)
{
    g_autofree struct exec_stream *exec = g_new0(struct exec_stream, 1);
    g_autofree char *accept = accept_value(header(connection, "Sec-WebSocket-Key"));
    g_autofree char *headers =
        g_strdup_printf(PROTOCOL_HEADER "Sec-WebSocket-Accept: %s\r\n", accept);
    struct stream_upgrade upgrade = upgrade_of(NULL, headers);
    struct stream_hooks own = hooks_of(exec);
    exec->stream = stream_accept(loop, connection, &upgrade, &own);
    return exec->stream != NULL ? begin(loop, g_steal_pointer(&exec), hooks) : NULL;
}

/* Chooses the key of a handshake, and returns all headers of its request, for g_free. */
static char *request_headers_new(struct exec_stream *exec, const char *others)
{
    guchar nonce[KEY_BYTES];
    for (size_t i = 0; i < sizeof nonce; i++)
        nonce[i] = (guchar)g_random_int();
    g_autofree char *key = g_base64_encode(nonce, sizeof nonce);
    exec->expected_accept = accept_value(key);
    return g_strdup_printf(
        PROTOCOL_HEADER "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n%s", key, others);
}

struct exec_stream *exec_stream_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                           const char *path, const char *headers,
                                           const struct exec_stream_hooks *hooks)
{
    struct exec_stream *exec = g_new0(struct exec_stream, 1);
    g_autofree char *all_headers = request_headers_new(exec, headers);
    struct stream_upgrade upgrade = upgrade_of(path, all_headers);
    struct stream_hooks own = hooks_of(exec);
    exec->stream = stream_dial_agent(loop, agent, &upgrade, &own);
    return begin(loop, exec, hooks);
}

struct exec_stream *exec_stream_request(uv_loop_t *loop, const struct stream_transport *transport,
                                        const char *host, const char *path, const char *headers,
                                        const struct exec_stream_hooks *hooks)
{
    struct exec_stream *exec = g_new0(struct exec_stream, 1);
    g_autofree char *all_headers = request_headers_new(exec, headers);
    struct stream_upgrade upgrade = upgrade_of(path, all_headers);
    struct stream_hooks own = hooks_of(exec);
    exec->stream = stream_request(loop, transport, host, &upgrade, &own);
    return begin(loop, exec, hooks);
}

/* ------------------------------------------------------------------ use */

void exec_stream_send(struct exec_stream *exec, enum exec_channel channel, const void *bytes,
                      size_t size)
{
    g_assert(exec->phase == OPEN || exec->phase == FINISHING);
    exec_codec_encode(exec->codec, &(struct exec_message){channel, bytes, size});
    if (stream_output(exec->stream)->len > CONGESTED_BYTES) exec->is_congested = true;
    stream_flush(exec->stream);
}

bool exec_stream_is_congested(const struct exec_stream *exec)
{
    return exec->is_congested;
}

void exec_stream_pause(struct exec_stream *exec, bool paused)
{
    if (exec->phase == OPEN) stream_pause(exec->stream, paused);
}

void exec_stream_finish(struct exec_stream *exec)
{
    g_assert(exec->phase == OPEN || exec->phase == FINISHING);
    exec->phase = FINISHING;
    exec_codec_encode_close(exec->codec);
    stream_pause(exec->stream, false);
    stream_flush(exec->stream);
}

static void exec_free(void *data)
{
    struct exec_stream *exec = data;
    exec_codec_free(exec->codec);
    g_free(exec->expected_accept);
    g_free(exec);
}

void exec_stream_close(struct exec_stream *exec)
{
    if (exec == NULL) return;
    exec->phase = CLOSED;
    stream_close(exec->stream);
    HANDLES_CLOSE(exec_free, exec, &exec->heartbeat);
}
