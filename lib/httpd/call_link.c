#include "lib/httpd/call_link.h"
#include "lib/base/handles.h"
#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES (16 * 1024) /* the largest TLS record */
#define READS_MAX 16           /* in one turn of the loop */
#define CONGESTED_BYTES (4u * 1024 * 1024)
#define KEEPALIVE_S 5
/* Until the kernel gives up on a peer that acknowledges nothing. The default lease survives a pause
 * of 10 s, which TCP's backoff can double. */
#define SILENCE_S 20
#define UPGRADE_HEADERS "Connection: Upgrade\r\nUpgrade: " LINK_PROTOCOL "\r\n\r\n"
#define UPGRADE_RESPONSE "HTTP/1.1 101 Switching Protocols\r\n" UPGRADE_HEADERS

struct link {
    enum { LINK_HANDSHAKE, LINK_UPGRADING, LINK_OPEN, LINK_CLOSED } phase;
    struct link_hooks hooks;
    int fd, events;
    gnutls_session_t tls;
    GString *input, *output;
    bool has_unread; /* possibly inside of the TLS session, where it causes no event */
    uv_poll_t poll;
    uv_idle_t soon;
};

static void on_poll(uv_poll_t *poll, int status, int events);
static void on_soon(uv_idle_t *idle);

static void watch(struct link *link, bool writable)
{
    int events = UV_READABLE | (writable ? UV_WRITABLE : 0);
    if (events != link->events) uv_poll_start(&link->poll, events, on_poll);
    link->events = events;
}

/* Describes the negative result of a read or write; NULL if it only has to be repeated later. */
static const char *error_of(const struct link *link, ssize_t result)
{
    if (link->tls == NULL) return errno == EAGAIN || errno == EINTR ? NULL : g_strerror(errno);
    return gnutls_error_is_fatal((int)result) ? gnutls_strerror((int)result) : NULL;
}

/* This function and the next three return NULL, or the reason why the link is broken. */
static const char *write_output(struct link *link)
{
    size_t written = 0;
    ssize_t result = 0;
    while (written < link->output->len && result >= 0) {
        const char *bytes = link->output->str + written;
        size_t size = link->output->len - written;
        /* After GNUTLS_E_AGAIN, this completes the interrupted record and returns its size. */
        if (link->tls != NULL) result = gnutls_record_send(link->tls, bytes, size);
        else result = send(link->fd, bytes, size, MSG_NOSIGNAL);
        if (result > 0) written += (size_t)result;
    }
    const char *error = result < 0 ? error_of(link, result) : NULL;
    g_string_erase(link->output, 0, (gssize)written);
    watch(link, link->output->len > 0);
    return error;
}

static const char *decode_input(struct link *link)
{
    GString *input = link->input;
    size_t used = 0;
    if (link->phase == LINK_UPGRADING) {
        used = strlen(UPGRADE_RESPONSE);
        if (memcmp(input->str, UPGRADE_RESPONSE, MIN(used, input->len)) != 0)
            return "it rejects this server's certificate or protocol version";
        if (input->len < used) return NULL;
        link->phase = LINK_OPEN;
        link->hooks.upgraded(link->hooks.data);
    }
    while (link->phase == LINK_OPEN) {
        struct link_frame frame;
        ssize_t size = link_frame_decode(input->str + used, input->len - used, &frame);
        if (size < 0) return "it sent an invalid frame";
        if (size == 0) break;
        used += (size_t)size;
        link->hooks.received(&frame, link->hooks.data);
    }
    g_string_erase(input, 0, (gssize)used);
    return NULL;
}

static const char *read_input(struct link *link)
{
    link->has_unread = false;
    for (int i = 0; i < READS_MAX; i++) {
        char bytes[READ_BYTES];
        ssize_t size;
        if (link->tls != NULL) size = gnutls_record_recv(link->tls, bytes, sizeof bytes);
        else size = recv(link->fd, bytes, sizeof bytes, 0);
        if (size <= 0) return size == 0 ? "it closed the connection" : error_of(link, size);
        g_string_append_len(link->input, bytes, size);
        const char *error = decode_input(link);
        if (error != NULL || link->phase == LINK_CLOSED || (link->tls == NULL && size < READ_BYTES))
            return error;
    }
    link->has_unread = true;
    uv_idle_start(&link->soon, on_soon);
    return NULL;
}

static const char *transfer(struct link *link, int events)
{
    if (link->phase == LINK_HANDSHAKE) {
        int result = gnutls_handshake(link->tls);
        if (result == 0) link->phase = LINK_UPGRADING;
        watch(link, result == 0 || gnutls_record_get_direction(link->tls) == 1);
        return result < 0 ? error_of(link, result) : NULL;
    }
    const char *write_error = NULL, *read_error = NULL;
    if (events & UV_WRITABLE) write_error = write_output(link);
    /* The peer's last frames can still be read after a write has failed. */
    if ((events & UV_READABLE) || write_error != NULL) read_error = read_input(link);
    return write_error != NULL ? write_error : read_error;
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct link *link = poll->data;
    const char *error = transfer(link, status < 0 ? UV_READABLE : events);
    if (status < 0 && (error == NULL || link->phase == LINK_HANDSHAKE))
        error = "the connection failed";
    if (error != NULL && link->phase != LINK_CLOSED) link->hooks.broken(error, link->hooks.data);
}

static void on_soon(uv_idle_t *idle)
{
    struct link *link = idle->data;
    uv_idle_stop(idle);
    on_poll(&link->poll, 0, UV_WRITABLE | (link->has_unread ? UV_READABLE : 0));
}

void call_link_send(struct link *link, const struct link_frame *frame)
{
    g_assert(link->phase == LINK_OPEN);
    link_frame_append(link->output, frame);
    uv_idle_start(&link->soon, on_soon);
}

bool call_link_is_congested(const struct link *link)
{
    return link->output->len > CONGESTED_BYTES;
}

struct link *call_link_open(uv_loop_t *loop, int fd, gnutls_session_t tls,
                            const struct link_target *target, const struct link_hooks *hooks)
{
    if (fd < 0) return NULL;
    struct link *link = g_new(struct link, 1);
    *link = (struct link){.phase = LINK_OPEN, .hooks = *hooks, .fd = fd, .tls = tls};
    if (uv_poll_init_socket(loop, &link->poll, fd) != 0) {
        close(fd);
        g_free(link);
        return NULL;
    }
    uv_idle_init(loop, &link->soon);
    link->poll.data = link->soon.data = link;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){SILENCE_S * 1000}, sizeof(int));
    link->input = g_string_new(NULL);
    link->output = g_string_new(UPGRADE_RESPONSE);
    if (target != NULL) {
        link->phase = tls != NULL ? LINK_HANDSHAKE : LINK_UPGRADING;
        g_string_printf(link->output, "GET %s HTTP/1.1\r\nHost: %s\r\n" UPGRADE_HEADERS,
                        target->path, target->address);
    }
    watch(link, true);
    return link;
}

static void link_free(void *data)
{
    struct link *link = data;
    g_string_free(link->input, TRUE);
    g_string_free(link->output, TRUE);
    g_free(link);
}

void call_link_close(struct link *link)
{
    if (link == NULL) return;
    if (link->phase == LINK_OPEN) write_output(link);
    link->phase = LINK_CLOSED;
    HANDLES_CLOSE(link_free, link, &link->poll, &link->soon);
    close(link->fd);
}
