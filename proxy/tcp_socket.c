#include "proxy/tcp_socket.h"
#include "lib/base/handles.h"
#include "lib/base/proxy.h"
#include <netinet/tcp.h>
#include <unistd.h>

#define READ_BYTES 60000     /* with a head or a chunk's framing, this still fits into 64 KiB */
#define KEPT_BYTES_MAX 4096  /* of an empty buffer */
#define KEEPALIVE_SECONDS 60 /* a vanished peer must not keep a worker awake for ever */
/* The kernel would keep megabytes for a peer that does not read, from a pool of the machine. */
#define UNSENT_BYTES_MAX (256 * 1024)

struct pending_write {
    uv_write_t request;
    struct tcp_socket *tcp;
    GString *bytes;
};

void tcp_socket_notify(struct tcp_socket *tcp)
{
    if (tcp->changed != NULL) tcp->changed(tcp->data);
}

static void shrink_if_empty(GString **buffer)
{
    if ((*buffer)->len > 0 || (*buffer)->allocated_len <= KEPT_BYTES_MAX) return;
    g_string_free(*buffer, true);
    *buffer = g_string_new(NULL);
}

/* Most reads are small, and are copied from a shared buffer. In a large body, they go straight into
 * the socket's own. */
static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    static char shared[READ_BYTES];
    const struct tcp_socket *tcp = handle->data;
    size_t size = tcp->input->len;
    (void)suggested;
    *buffer = uv_buf_init(shared, (unsigned)(READ_BYTES - size));
    if (!tcp->reads_in_place) return;
    g_string_set_size(tcp->input, READ_BYTES);
    g_string_truncate(tcp->input, size);
    buffer->base = tcp->input->str + size;
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    struct tcp_socket *tcp = stream->data;
    if (size <= 0) shrink_if_empty(&tcp->input);
    if (size == 0) return;
    if (size < 0) tcp->has_ended = true;
    else if (tcp->reads_in_place) g_string_set_size(tcp->input, tcp->input->len + (size_t)size);
    else g_string_append_len(tcp->input, buffer->base, size);
    tcp->reads_in_place = size > KEPT_BYTES_MAX;
    if (size < 0 && size != UV_EOF) tcp->has_failed = true;
    tcp_socket_notify(tcp);
    if (tcp->input->len < READ_BYTES) return;
    tcp->is_paused = true;
    uv_read_stop(stream);
}

static void resume_reading(struct tcp_socket *tcp, size_t consumed)
{
    shrink_if_empty(&tcp->input);
    if (tcp->carrier != NULL) tcp->carrier->consumed(tcp->carrier_data, consumed);
    if (!tcp->is_paused) return;
    tcp->is_paused = false;
    uv_read_start((uv_stream_t *)&tcp->handle, on_allocate, on_read);
}

void tcp_socket_consume(struct tcp_socket *tcp, size_t size)
{
    if (size == 0) return;
    g_string_erase(tcp->input, 0, (gssize)size);
    resume_reading(tcp, size);
}

size_t tcp_socket_move_input(struct tcp_socket *tcp, GString *output)
{
    size_t size = tcp->input->len;
    if (output->len > 0 || size <= KEPT_BYTES_MAX) {
        g_string_append_len(output, tcp->input->str, (gssize)size);
        tcp_socket_consume(tcp, size);
        return size;
    }
    const GString empty = *output;
    *output = *tcp->input;
    *tcp->input = empty;
    resume_reading(tcp, size);
    return size;
}

struct tcp_socket *tcp_socket_new_carried(uv_loop_t *loop, const struct tcp_carrier *carrier,
                                          void *data)
{
    struct tcp_socket *tcp = g_new0(struct tcp_socket, 1);
    tcp->carrier = carrier;
    tcp->carrier_data = data;
    tcp->input = g_string_new(NULL);
    tcp->output = g_string_new(NULL);
    uv_timer_init(loop, &tcp->timer);
    tcp->timer.data = tcp;
    return tcp;
}

void tcp_socket_attach(struct tcp_socket *tcp, int fd)
{
    tcp->carrier = NULL;
    uv_tcp_init(tcp->timer.loop, &tcp->handle);
    tcp->handle.data = tcp;
    tcp->error = -uv_tcp_open(&tcp->handle, fd);
    if (tcp->error != 0) {
        close(fd);
        tcp->has_failed = true;
        return;
    }
    tcp->is_connected = true;
    uv_tcp_nodelay(&tcp->handle, true);
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){UNSENT_BYTES_MAX}, sizeof(int));
    uv_read_start((uv_stream_t *)&tcp->handle, on_allocate, on_read);
}

struct tcp_socket *tcp_socket_adopt(uv_loop_t *loop, int fd, char peer[INET6_ADDRSTRLEN])
{
    struct tcp_socket *tcp = tcp_socket_new_carried(loop, NULL, NULL);
    struct sockaddr_storage address;
    int size = sizeof address;
    char text[INET6_ADDRSTRLEN];
    tcp_socket_attach(tcp, fd);
    int code = tcp->error;
    if (code == 0) code = uv_tcp_getpeername(&tcp->handle, (struct sockaddr *)&address, &size);
    if (code == 0) code = uv_ip_name((struct sockaddr *)&address, text, sizeof text);
    if (code != 0) {
        tcp_socket_close(tcp);
        return NULL;
    }
    proxy_parse_address(text, peer);
    uv_tcp_keepalive(&tcp->handle, true, KEEPALIVE_SECONDS);
    return tcp;
}

static void on_closed(void *data)
{
    struct tcp_socket *tcp = data;
    g_string_free(tcp->input, true);
    g_string_free(tcp->output, true);
    g_free(tcp);
}

void tcp_socket_close(struct tcp_socket *tcp)
{
    tcp->changed = NULL;
    if (tcp->carrier == NULL) {
        HANDLES_CLOSE(on_closed, tcp, &tcp->handle, &tcp->timer);
        return;
    }
    tcp->carrier->close(tcp->carrier_data);
    HANDLES_CLOSE(on_closed, tcp, &tcp->timer);
}

void tcp_socket_abort(struct tcp_socket *tcp)
{
    const struct linger at_once = {.l_onoff = true};
    int descriptor;
    if (uv_fileno((uv_handle_t *)&tcp->handle, &descriptor) != 0) return;
    setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

static void end_write(struct pending_write *pending, int status)
{
    if (status != 0) pending->tcp->has_failed = true;
    pending->tcp->pending_writes--;
    g_string_free(pending->bytes, true);
    g_free(pending);
}

static void on_written(uv_write_t *request, int status)
{
    struct pending_write *pending = request->data;
    struct tcp_socket *tcp = pending->tcp;
    end_write(pending, status);
    tcp_socket_notify(tcp);
}

static void write_later(struct tcp_socket *tcp, size_t offset)
{
    uv_buf_t rest = {.base = tcp->output->str + offset, .len = tcp->output->len - offset};
    struct pending_write *pending = g_new(struct pending_write, 1);
    *pending = (struct pending_write){.request.data = pending, .tcp = tcp, .bytes = tcp->output};
    tcp->output = g_string_new(NULL);
    tcp->pending_writes++;
    int code = uv_write(&pending->request, (uv_stream_t *)&tcp->handle, &rest, 1, on_written);
    if (code != 0) end_write(pending, code);
}

void tcp_socket_flush(struct tcp_socket *tcp)
{
    if (tcp->output->len == 0) return;
    if (!tcp->has_failed && tcp->carrier != NULL) {
        tcp->carrier->write(tcp->carrier_data, tcp->output->str, tcp->output->len);
    } else if (!tcp->has_failed) {
        uv_buf_t all = {.base = tcp->output->str, .len = tcp->output->len};
        int written = uv_try_write((uv_stream_t *)&tcp->handle, &all, 1);
        if (written == UV_EAGAIN) written = 0;
        if (written < 0) tcp->has_failed = true;
        else if ((size_t)written < all.len) write_later(tcp, (size_t)written);
    }
    g_string_truncate(tcp->output, 0);
    shrink_if_empty(&tcp->output);
}

void tcp_socket_shut_down(struct tcp_socket *tcp)
{
    if (tcp->is_shut_down) return;
    tcp->is_shut_down = true;
    if (tcp->carrier != NULL) tcp->carrier->shut_down(tcp->carrier_data);
    else uv_shutdown(&tcp->shutdown, (uv_stream_t *)&tcp->handle, NULL);
}

static void on_timeout(uv_timer_t *timer)
{
    struct tcp_socket *tcp = timer->data;
    tcp->has_timed_out = true;
    tcp_socket_notify(tcp);
}

void tcp_socket_set_timeout(struct tcp_socket *tcp, uint64_t timeout_ms)
{
    tcp->has_timed_out = false;
    if (timeout_ms == 0) uv_timer_stop(&tcp->timer);
    else uv_timer_start(&tcp->timer, on_timeout, timeout_ms, 0);
}

bool tcp_socket_is_overdue(const struct tcp_socket *tcp)
{
    return uv_timer_get_due_in(&tcp->timer) == 0;
}
