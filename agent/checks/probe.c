#include "agent/checks/probe.h"
#include "agent/checks/decide/http_response.h"
#include "agent/processes/child_network.h"
#include "agent/processes/port_listener.h"
#include "lib/base/deadline.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/socket_owner.h"
#include "lib/base/threads/resolver.h"
#include <errno.h>
#include <string.h>
#include <unistd.h>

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
    char *address;        /* the node's, numeric; or NULL */
    const char *hosts[4]; /* one for each attempt; NULL-terminated */
    enum probe_scope scope;
    pid_t runner;
    bool is_published;        /* only the first of `hosts` can pass */
    unsigned expected_status; /* 0: any 2xx */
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
    probe_done done;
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

static void report(struct probe *probe, enum probe_result result, const char *how)
{
    g_autofree char *why = NULL;
    if (probe->path != NULL) why = g_strdup_printf("GET :%u%s: %s", probe->port, probe->path, how);
    else why = g_strdup_printf("port %u: %s", probe->port, how);
    probe->reported = true;
    probe->done(result, result == PROBE_PASSED ? "" : why, probe->data);
}

static void on_limit(uv_timer_t *timer);

/* Closes the connection, and reports the result unless one has been reported. */
G_GNUC_PRINTF(3, 4)
static void finish(struct probe *probe, enum probe_result result, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *how = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    close_handles(probe);
    if (!probe->reported) report(probe, result, how);
}

static bool has_good_status(const struct probe *probe)
{
    if (probe->expected_status != 0) return probe->status == probe->expected_status;
    return probe->status / 100 == 2;
}

/* Reports the result once the status is known. The rest of the response is discarded. */
static void report_status(struct probe *probe)
{
    g_autoptr(GString) text = g_string_new(NULL);
    g_string_printf(text, "status %u", probe->status);
    if (probe->expected_status != 0)
        g_string_append_printf(text, " instead of %u", probe->expected_status);
    g_autofree char *words = http_response_summary(&probe->response);
    if (probe->status / 100 == 3) {
        g_string_append_printf(text,
                               ": a redirect does not pass; check the final 'path', send 'headers' "
                               "such as 'X-Forwarded-Proto: https', or set 'status: %u'",
                               probe->status);
    } else if (words != NULL) {
        g_string_append_printf(text, ": %s", words);
    }
    uv_timer_start(&probe->limit, on_limit, REST_MS, 0);
    report(probe, has_good_status(probe) ? PROBE_PASSED : PROBE_FAILED, text->str);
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
    } else if (probe->connected) {
        finish(probe, PROBE_TIMED_OUT, "no response within %" G_GUINT64_FORMAT " ms",
               probe->limit_ms);
    } else {
        finish(probe, PROBE_TIMED_OUT, "no connection to %s within %" G_GUINT64_FORMAT " ms",
               probe->hosts[0], probe->limit_ms);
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
            finish(probe, PROBE_FAILED, "invalid HTTP response");
            return;
        }
        uv_timer_start(&probe->limit, on_limit, WORDS_MS, 0);
    }
    if (has_good_status(probe) || probe->status < 400 || http_response_is_full(&probe->response))
        report_status(probe);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    struct probe *probe = stream->data;
    if (probe->over || size == 0) return;
    if (size < 0) {
        if (!probe->reported && probe->status != 0) report_status(probe);
        finish(probe, PROBE_FAILED, "%s",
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
    if (status < 0 && status != UV_ECANCELED)
        finish(probe, PROBE_FAILED, "%s", uv_strerror(status));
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
    if (failed != 0) finish(probe, PROBE_FAILED, "%s", uv_strerror(failed));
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
    if (probe->runner != 0) return false;
    if (probe->is_published || probe->attempt != 1 || probe->refusal == 0) return false;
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
    } else if (probe->is_published && probe->attempt > 0) {
        finish(probe, PROBE_NOT_RUN,
               "the child answers on loopback (%s), but not at its published address %s; "
               "listen on ${BROOD_ADDRESS}, or add the port to 'local_ports'",
               probe->hosts[probe->attempt], probe->address);
    } else if (probe->scope == PROBE_ONLY_LOCAL && listener_is_remote(probe->port)) {
        finish(probe, PROBE_NOT_RUN,
               "the exposed port is open to the network, and this agent cannot close it; listen "
               "only on 127.0.0.1, or set 'expose.publish'");
    } else if (probe->path != NULL) {
        probe->connected = true;
        send_request(probe);
    } else {
        finish(probe, PROBE_PASSED, "well");
    }
}

/* Sets `address` for the current attempt. Returns false if no address is left to try. */
static bool address_of(const struct probe *probe, struct sockaddr_storage *address)
{
    int port = (int)probe->port;
    struct sockaddr_in *four = (struct sockaddr_in *)address;
    struct sockaddr_in6 *six = (struct sockaddr_in6 *)address;
    const char *host = probe->hosts[probe->attempt];
    if (host == NULL) return false;
    if (strchr(host, ':') != NULL) return uv_ip6_addr(host, port, six) == 0;
    return uv_ip4_addr(host, port, four) == 0;
}

static void report_no_connection(struct probe *probe)
{
    if (probe->foreign != 0) {
        g_autofree char *who = port_owners_describe_socket(probe->owners, probe->foreign);
        finish(probe, PROBE_NOT_RUN, "the port is in use by %s, not by this child", who);
    } else if (probe->refusal == UV_ECONNREFUSED) {
        finish(probe, PROBE_REFUSED, "%s", uv_strerror(probe->refusal));
    } else {
        finish(probe, PROBE_NOT_RUN, "%s", uv_strerror(probe->refusal));
    }
}

/* Gives the probe a socket in the child's network. Returns 0 or an error of libuv. */
static int open_private_socket(struct probe *probe, int family)
{
    autoclose int runner = child_network_open(probe->runner);
    if (runner < 0) return -errno;
    int fd = child_network_socket(runner, family);
    int failed = fd < 0 ? -errno : 0;
    if (failed == 0) failed = uv_tcp_open(&probe->tcp, fd);
    if (failed != 0 && fd >= 0) close(fd);
    return failed;
}

/* The same in the node's network. */
static int open_node_socket(struct probe *probe, int family)
{
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return -errno;
    socket_disown(fd);
    int failed = uv_tcp_open(&probe->tcp, fd);
    if (failed != 0) close(fd);
    return failed;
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
    int failed = probe->runner != 0 ? open_private_socket(probe, address.ss_family)
                                    : open_node_socket(probe, address.ss_family);
    if (failed == 0)
        failed = uv_tcp_connect(&probe->connect, &probe->tcp, (const struct sockaddr *)&address,
                                on_connected);
    if (failed != 0) fail_attempt(probe, failed);
}

static void append_default_header(GString *request, const struct probe_options *options,
                                  const char *name, const char *value)
{
    for (size_t i = 0; i < options->header_count; i++)
        if (g_ascii_strcasecmp(options->headers[i]->key, name) == 0) return;
    g_string_append_printf(request, "%s: %s\r\n", name, value);
}

static char *request_of(const struct probe_options *options)
{
    g_autofree char *local = g_strdup_printf("localhost:%u", options->port);
    GString *request = g_string_new(NULL);
    g_string_printf(request, "GET %s HTTP/1.1\r\n", options->path);
    append_default_header(request, options, "Host", local);
    for (size_t i = 0; i < options->header_count; i++)
        g_string_append_printf(request, "%s: %s\r\n", options->headers[i]->key,
                               options->headers[i]->value);
    append_default_header(request, options, "User-Agent", "brood");
    append_default_header(request, options, "Accept", "*/*");
    g_string_append(request, "Connection: close\r\n\r\n");
    return g_string_free(request, FALSE);
}

static void add_host(struct probe *probe, const char *host)
{
    size_t count = 0;
    for (; probe->hosts[count] != NULL; count++)
        if (strcmp(probe->hosts[count], host) == 0) return;
    probe->hosts[count] = host;
}

static void choose_hosts(struct probe *probe, const struct probe_options *options)
{
    bool is_local = options->scope == PROBE_LOCAL || options->scope == PROBE_ONLY_LOCAL;
    probe->scope = options->scope;
    probe->runner = options->runner;
    if (!is_local) probe->address = resolver_peek_one(options->address);
    probe->is_published = options->scope == PROBE_PUBLISHED && probe->address != NULL;
    if (probe->is_published) add_host(probe, probe->address);
    if (probe->is_published && options->skips_diagnosis) return;
    add_host(probe, "127.0.0.1");
    add_host(probe, "::1");
    if (probe->address != NULL) add_host(probe, probe->address);
}

struct probe *probe_begin(uv_loop_t *loop, const struct probe_options *options, probe_done done,
                          void *data)
{
    struct probe *probe = g_new0(struct probe, 1);
    probe->port = options->port;
    probe->limit_ms = options->limit_ms;
    probe->expected_status = options->status;
    choose_hosts(probe, options);
    probe->path = g_strdup(options->path);
    if (options->path != NULL) probe->request = request_of(options);
    probe->checks_owner = options->child != NULL && options->runner == 0;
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
