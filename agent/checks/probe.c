#include "agent/checks/probe.h"
#include "agent/checks/port_listener.h"
#include "agent/decide/formats/http_response.h"
#include "lib/base/deadline.h"
#include <string.h>

#define WORDS_MS 200 /* to wait for the body of an error */
/* The rest of a response is read within these limits: many servers log each client that hangs up.
 */
#define REST_MS 1000
#define REST_BYTES (256u * 1024)

struct probe {
    uv_tcp_t tcp;
    uv_timer_t limit;
    uv_connect_t connect;
    uv_write_t write;
    unsigned open_handles, attempt;
    uint32_t port;
    char *address;
    uint64_t limit_ms, end_ms;
    char *path, *request;
    struct http_response response;
    unsigned status;       /* 0: not known yet */
    size_t size;           /* bytes received so far */
    int refusal;           /* connect error at the first address */
    unsigned long foreign; /* inode of another program's socket that accepted; 0: none */
    bool connected, in_grace;
    bool reported; /* `done` was called or cancelled; reading may continue */
    bool over;     /* the handles are being closed */
    bool checks_owner;
    struct process_owner child;
    struct port_owners *owners;
    void (*done)(bool good, const char *why, void *data);
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct probe *probe = handle->data;
    if (--probe->open_handles > 0) return;
    g_free(probe->address);
    g_free(probe->path);
    g_free(probe->request);
    g_free(probe);
}

static void close_handles(struct probe *probe)
{
    if (probe->over) return;
    probe->over = true;
    if (!uv_is_closing((uv_handle_t *)&probe->tcp)) uv_close((uv_handle_t *)&probe->tcp, on_closed);
    uv_close((uv_handle_t *)&probe->limit, on_closed);
}

void probe_cancel(struct probe *probe)
{
    if (probe == NULL) return;
    probe->reported = true;
    close_handles(probe);
}

G_GNUC_PRINTF(3, 4) static void report(struct probe *probe, bool good, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *how = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    g_autofree char *why = NULL;
    if (probe->path != NULL) why = g_strdup_printf("GET :%u%s: %s", probe->port, probe->path, how);
    else why = g_strdup_printf("port %u: %s", probe->port, how);
    probe->reported = true;
    probe->done(good, good ? "" : why, probe->data);
}

static void on_limit(uv_timer_t *timer);

static void fail(struct probe *probe, const char *how)
{
    close_handles(probe);
    if (!probe->reported) report(probe, false, "%s", how);
}

/* Reports the result once the status is known. The rest of the response is discarded. */
static void report_status(struct probe *probe)
{
    g_autofree char *words = http_response_summary(&probe->response);
    bool good = probe->status >= 200 && probe->status < 400;
    uv_timer_start(&probe->limit, on_limit, REST_MS, 0);
    report(probe, good, "status %u%s%s", probe->status, words != NULL ? ": " : "",
           words != NULL ? words : "");
}

static void on_limit(uv_timer_t *timer)
{
    struct probe *probe = timer->data;
    uint64_t more_ms = deadline_grace_ms(timer->loop, probe->end_ms, probe->limit_ms);
    if (probe->reported) {
        close_handles(probe);
    } else if (probe->status != 0) {
        report_status(probe);
    } else if (!probe->in_grace) {
        probe->in_grace = true;
        uv_timer_start(timer, on_limit, more_ms, 0);
    } else {
        close_handles(probe);
        report(probe, false, "no %s within %" G_GUINT64_FORMAT " ms",
               probe->connected ? "response" : "connection", probe->limit_ms);
    }
}

static void on_allocate(uv_handle_t *handle, size_t size, uv_buf_t *buffer)
{
    static char bytes[65536];
    (void)handle;
    (void)size;
    *buffer = uv_buf_init(bytes, sizeof bytes);
}

static void read_response(struct probe *probe, const char *bytes, size_t size)
{
    http_response_add(&probe->response, bytes, size);
    if (probe->status == 0) {
        if (!http_response_has_status(&probe->response, &probe->status)) return;
        if (probe->status == 0) {
            fail(probe, "invalid HTTP response");
            return;
        }
        uv_timer_start(&probe->limit, on_limit, WORDS_MS, 0);
    }
    if (probe->status < 400 || http_response_is_full(&probe->response)) report_status(probe);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    struct probe *probe = stream->data;
    if (probe->over || size == 0) return;
    if (size < 0) {
        if (!probe->reported && probe->status != 0) report_status(probe);
        fail(probe,
             size == UV_EOF ? "connection closed without a response" : uv_strerror((int)size));
        return;
    }
    probe->size += (size_t)size;
    if (!probe->reported) read_response(probe, buffer->base, (size_t)size);
    else if (probe->size > REST_BYTES) close_handles(probe);
}

static void on_written(uv_write_t *write, int status)
{
    struct probe *probe = write->data;
    if (status < 0 && status != UV_ECANCELED) fail(probe, uv_strerror(status));
}

static void attempt(struct probe *probe);

static void on_attempt_closed(uv_handle_t *handle)
{
    struct probe *probe = handle->data;
    if (probe->over) {
        on_closed(handle);
    } else {
        probe->attempt += 1;
        attempt(probe);
    }
}

static void send_request(struct probe *probe)
{
    uv_buf_t request = uv_buf_init(probe->request, (unsigned)strlen(probe->request));
    uv_stream_t *stream = (uv_stream_t *)&probe->tcp;
    int failed = uv_write(&probe->write, stream, &request, 1, on_written);
    if (failed == 0) failed = uv_read_start(stream, on_allocate, on_read);
    if (failed != 0) fail(probe, uv_strerror(failed));
}

/* Only the error of the first address is reported: that is where the child should listen. */
static void fail_attempt(struct probe *probe, int failed)
{
    if (probe->attempt == 0) probe->refusal = failed;
    uv_close((uv_handle_t *)&probe->tcp, on_attempt_closed);
}

/* Did another program accept the connection? */
static bool is_foreign(struct probe *probe)
{
    struct sockaddr_storage address;
    int size = sizeof address;
    unsigned long inode = 0;
    if (!probe->checks_owner ||
        uv_tcp_getpeername(&probe->tcp, (struct sockaddr *)&address, &size) != 0 ||
        listener_of(&address, &probe->child, &inode) != LISTENER_FOREIGN)
        return false;
    if (probe->foreign == 0) probe->foreign = inode;
    return true;
}

/* ::1 is tried for a child that listens only there. If the child listens on all addresses and IPv4
 * has failed, clients cannot reach it, for example because the port is forwarded elsewhere. */
static bool hides_ip4_failure(const struct probe *probe)
{
    if (probe->attempt != 1 || probe->refusal == 0) return false;
    struct sockaddr_storage address;
    uv_ip4_addr("127.0.0.1", (int)probe->port, (struct sockaddr_in *)&address);
    return listener_exists(&address);
}

static void on_connected(uv_connect_t *connect, int failed)
{
    struct probe *probe = connect->data;
    if (probe->over || failed == UV_ECANCELED) return;
    if (failed != 0 || hides_ip4_failure(probe) || is_foreign(probe)) {
        fail_attempt(probe, failed);
        return;
    }
    probe->connected = true;
    if (probe->path != NULL) {
        send_request(probe);
        return;
    }
    close_handles(probe);
    report(probe, true, "well");
}

/* Sets `address` for the current attempt. Returns false if no address is left to try. */
static bool address_of(const struct probe *probe, struct sockaddr_storage *address)
{
    int port = (int)probe->port;
    struct sockaddr_in *four = (struct sockaddr_in *)address;
    struct sockaddr_in6 *six = (struct sockaddr_in6 *)address;
    switch (probe->attempt) {
    case 0: return uv_ip4_addr("127.0.0.1", port, four) == 0;
    case 1: return uv_ip6_addr("::1", port, six) == 0;
    case 2:
        return probe->address != NULL && (uv_ip4_addr(probe->address, port, four) == 0 ||
                                          uv_ip6_addr(probe->address, port, six) == 0);
    default: return false;
    }
}

static void report_no_connection(struct probe *probe)
{
    close_handles(probe);
    if (probe->foreign == 0) {
        report(probe, false, "%s", uv_strerror(probe->refusal));
        return;
    }
    g_autofree char *who = port_owners_describe_socket(probe->owners, probe->foreign);
    report(probe, false, "the port is in use by %s, not by this child", who);
}

static void attempt(struct probe *probe)
{
    struct sockaddr_storage address;
    uv_tcp_init(probe->limit.loop, &probe->tcp);
    probe->tcp.data = probe;
    if (!address_of(probe, &address)) {
        report_no_connection(probe);
        return;
    }
    int failed = uv_tcp_connect(&probe->connect, &probe->tcp, (const struct sockaddr *)&address,
                                on_connected);
    if (failed != 0) fail_attempt(probe, failed);
}

static char *request_of(const struct probe_options *options)
{
    g_autofree char *local = g_strdup_printf("localhost:%u", options->port);
    return g_strdup_printf("GET %s HTTP/1.1\r\nHost: %s\r\n"
                           "User-Agent: brood\r\nAccept: */*\r\nConnection: close\r\n\r\n",
                           options->path, options->host != NULL ? options->host : local);
}

struct probe *probe_begin(uv_loop_t *loop, const struct probe_options *options,
                          void (*done)(bool good, const char *why, void *data), void *data)
{
    struct probe *probe = g_new0(struct probe, 1);
    probe->port = options->port;
    probe->limit_ms = options->limit_ms;
    probe->address = g_strdup(options->address);
    probe->path = g_strdup(options->path);
    if (options->path != NULL) probe->request = request_of(options);
    probe->checks_owner = options->child != NULL;
    if (options->child != NULL) probe->child = *options->child;
    probe->owners = options->owners;
    probe->done = done;
    probe->data = data;
    uv_timer_init(loop, &probe->limit);
    probe->open_handles = 2;
    probe->limit.data = probe->connect.data = probe->write.data = probe;
    uv_update_time(loop);
    probe->end_ms = uv_now(loop) + probe->limit_ms;
    uv_timer_start(&probe->limit, on_limit, probe->limit_ms, 0);
    attempt(probe);
    return probe;
}

static unsigned port_of(const struct sockaddr_storage *address)
{
    if (address->ss_family == AF_INET)
        return ntohs(((const struct sockaddr_in *)address)->sin_port);
    return ntohs(((const struct sockaddr_in6 *)address)->sin6_port);
}

static void collect_connection(uv_handle_t *handle, void *connections)
{
    struct sockaddr_storage own, peer;
    int size = sizeof own;
    if (handle->type != UV_TCP) return;
    if (uv_tcp_getsockname((uv_tcp_t *)handle, (struct sockaddr *)&own, &size) != 0) return;
    if (uv_tcp_getpeername((uv_tcp_t *)handle, (struct sockaddr *)&peer, &size) != 0) return;
    g_hash_table_add(connections, CONNECTION_KEY(port_of(&own), port_of(&peer)));
}

GHashTable *probes_connections(uv_loop_t *loop)
{
    GHashTable *connections = g_hash_table_new(NULL, NULL);
    uv_walk(loop, collect_connection, connections);
    return connections;
}
