#include "agent/processes/warden_link.h"
#include "lib/base/error.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define MESSAGES_PER_TURN 64 /* so that other work is not delayed */
/* Keep the socket's buffer small, so that a lease message does not wait behind many slow starts.
 * The kernel doubles this, and reports the socket writable while at most a quarter of that is
 * unread. The largest message must fit. */
#define SOCKET_BYTES (64 * 1024)
static_assert(2 * SOCKET_BYTES > WARDEN_MESSAGE_SIZE_MAX + 1024);

struct warden_link {
    uv_poll_t poll;
    int socket;
    struct warden_link_hooks hooks;
    /* The unsent messages, each preceded by its size_t length, or NULL. Separate allocations would
     * fragment the heap between the children of a burst. */
    GString *waiting;
    size_t sent; /* bytes at the front that were already sent */
    int watched; /* current events; watching them again would cost two system calls */
    bool lost, closing;
    alignas(8) uint8_t buffer[4096]; /* no message of the warden is larger */
};

static void on_poll(uv_poll_t *poll, int status, int events);

static void watch(struct warden_link *link)
{
    int events = UV_READABLE | (link->waiting == NULL ? 0 : UV_WRITABLE);
    if (events != link->watched) uv_poll_start(&link->poll, events, on_poll);
    link->watched = events;
}

static void lose(struct warden_link *link)
{
    if (link->lost || link->closing) return;
    link->lost = true;
    uv_poll_stop(&link->poll);
    link->hooks.lost(link->hooks.data);
}

/* ---- receiving ---- */

#define DESCRIPTORS_MAX 3 /* stdout, stderr, the channel */

static void close_all(int *descriptors, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (descriptors[i] >= 0) close(descriptors[i]);
        descriptors[i] = -1;
    }
}

static void receive_descriptors(struct msghdr *header, int descriptors[static DESCRIPTORS_MAX])
{
    for (struct cmsghdr *control = CMSG_FIRSTHDR(header); control != NULL;
         control = CMSG_NXTHDR(header, control)) {
        if (control->cmsg_level != SOL_SOCKET || control->cmsg_type != SCM_RIGHTS) continue;
        size_t size = control->cmsg_len - CMSG_LEN(0);
        memcpy(descriptors, CMSG_DATA(control), MIN(size, DESCRIPTORS_MAX * sizeof(int)));
    }
}

/* A pipe at EOF, in place of output that the warden has closed. */
static int ended_stream(void)
{
    int pair[2];
    if (pipe2(pair, O_CLOEXEC | O_NONBLOCK) != 0) return -1;
    close(pair[1]);
    return pair[0];
}

static bool set_nonblocking(int descriptor)
{
    return ioctl(descriptor, FIONBIO, &(int){1}) == 0;
}

/* Ensures that `output` holds two open non-blocking descriptors, or closes both. */
static void complete_output(int output[2])
{
    for (size_t i = 0; i < 2; i++) {
        if (output[i] < 0) output[i] = ended_stream();
        if (output[i] >= 0) {
            if (set_nonblocking(output[i])) continue;
        }
        g_warning("cannot set up a file descriptor for a child's output: %s", g_strerror(errno));
        close_all(output, 2);
        return;
    }
}

static void complete_channel(int *channel)
{
    if (*channel < 0) return;
    if (set_nonblocking(*channel)) return;
    g_warning("cannot use a child's channel: %s", g_strerror(errno));
    close_all(channel, 1);
}

static size_t size_of(uint32_t kind)
{
    switch (kind) {
    case WARDEN_HELLO: return sizeof(struct warden_hello);
    case WARDEN_CONTROLLERS: return sizeof(struct warden_controllers);
    case WARDEN_CHILD: return sizeof(struct warden_child);
    case WARDEN_STARTED: return sizeof(struct warden_started);
    case WARDEN_NOT_STARTED: return sizeof(struct warden_not_started);
    case WARDEN_EXITED:
    case WARDEN_EMPTY: return sizeof(struct warden_exited);
    case WARDEN_UNKILLABLE: return sizeof(struct warden_unkillable);
    case WARDEN_CONNECTED:
    case WARDEN_NOTIFY: return sizeof(struct warden_notify);
    case WARDEN_LOST: return sizeof(struct warden_lost);
    case WARDEN_WATCHDOG: return sizeof(struct warden_watchdog);
    case WARDEN_FROZEN:
    case WARDEN_THAWED: return sizeof(struct warden_freeze);
    case WARDEN_READY:
    case WARDEN_PING:
    case WARDEN_FENCED: return sizeof(struct warden_header);
    default: return 0;
    }
}

/* The socket is the first descriptor. */
static void dispatch_notify(struct warden_link *link, const void *message, int *descriptors)
{
    int notify = descriptors[0];
    descriptors[0] = -1;
    close_all(descriptors, DESCRIPTORS_MAX);
    if (notify >= 0) link->hooks.notify(message, notify, link->hooks.data);
    else g_warning("cannot watch a child's notify socket: no file descriptor was received");
}

/* Passes `descriptors` to the hook if this kind of message has any, and otherwise closes them. */
static void dispatch(struct warden_link *link, const void *message,
                     int descriptors[static DESCRIPTORS_MAX])
{
    const struct warden_link_hooks *hooks = &link->hooks;
    uint32_t kind = ((const struct warden_header *)message)->kind;
    if (kind == WARDEN_CHILD || kind == WARDEN_STARTED) {
        complete_output(descriptors);
        complete_channel(&descriptors[2]);
    } else if (kind == WARDEN_NOTIFY) {
        dispatch_notify(link, message, descriptors);
        return;
    } else {
        if (kind == WARDEN_CONNECTED)
            hooks->connected(message, descriptors[0], descriptors[1], hooks->data);
        close_all(descriptors, DESCRIPTORS_MAX);
    }
    switch (kind) {
    case WARDEN_HELLO: hooks->hello(message, hooks->data); break;
    case WARDEN_CONTROLLERS: hooks->controllers(message, hooks->data); break;
    case WARDEN_CHILD: hooks->child(message, descriptors, descriptors[2], hooks->data); break;
    case WARDEN_READY: hooks->ready(hooks->data); break;
    case WARDEN_STARTED: hooks->started(message, descriptors, descriptors[2], hooks->data); break;
    case WARDEN_NOT_STARTED: hooks->not_started(message, hooks->data); break;
    case WARDEN_EXITED: hooks->exited(message, hooks->data); break;
    case WARDEN_EMPTY: hooks->empty(message, hooks->data); break;
    case WARDEN_FENCED: hooks->fenced(hooks->data); break;
    case WARDEN_UNKILLABLE: hooks->unkillable(message, hooks->data); break;
    case WARDEN_LOST: hooks->output_lost(message, hooks->data); break;
    case WARDEN_WATCHDOG: hooks->watchdog(message, hooks->data); break;
    case WARDEN_FROZEN:
    case WARDEN_THAWED: hooks->freeze(message, hooks->data); break;
    }
}

/* One message; false when there is none. */
static bool receive(struct warden_link *link)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(DESCRIPTORS_MAX * sizeof(int))];
    } control;
    struct iovec part = {.iov_base = link->buffer, .iov_len = sizeof link->buffer};
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    ssize_t size = recvmsg(link->socket, &header, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return false;
    if (size <= 0) {
        lose(link);
        return false;
    }
    int descriptors[DESCRIPTORS_MAX] = {-1, -1, -1};
    receive_descriptors(&header, descriptors);
    const struct warden_header *message = (const struct warden_header *)link->buffer;
    if (header.msg_flags & MSG_TRUNC || (size_t)size < sizeof *message ||
        message->size != (size_t)size || size_of(message->kind) != (size_t)size) {
        g_warning("invalid message from the warden (%zd bytes)", size);
        close_all(descriptors, DESCRIPTORS_MAX);
        return true;
    }
    dispatch(link, message, descriptors);
    return true;
}

/* ---- sending ---- */

enum sent { SENT, SENT_NOT_YET, SENT_NEVER };

static enum sent send_bytes(struct warden_link *link, const void *message, size_t size)
{
    if (send(link->socket, message, size, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) return SENT;
    if (errno == EAGAIN || errno == EINTR || errno == ENOBUFS || errno == ENOMEM)
        return SENT_NOT_YET;
    return SENT_NEVER; /* the loop will read EOF and call `lost` */
}

static bool has_capacity(const struct warden_link *link)
{
    struct pollfd socket = {.fd = link->socket, .events = POLLOUT};
    return poll(&socket, 1, 0) == 1;
}

static void send_waiting(struct warden_link *link)
{
    while (link->waiting != NULL && (link->closing || has_capacity(link))) {
        const char *next = link->waiting->str + link->sent;
        size_t size;
        memcpy(&size, next, sizeof size);
        if (send_bytes(link, next + sizeof size, size) == SENT_NOT_YET) return;
        link->sent += sizeof size + size;
        if (link->sent < link->waiting->len / 2) continue;
        g_string_erase(link->waiting, 0, (gssize)link->sent);
        link->sent = 0;
        if (link->waiting->len == 0) {
            g_string_free(link->waiting, TRUE);
            link->waiting = NULL;
        }
    }
}

/* `urgent`: ahead of the queue. */
static bool send_message(struct warden_link *link, const void *message, size_t size, bool urgent,
                         GError **error)
{
    if (link->lost || link->closing)
        return error_set(error, ERROR_DISCONNECTED, "the warden has exited");
    /* One loop iteration may queue a thousand starts. Send them without waiting for it to finish.
     */
    if (!urgent) send_waiting(link);
    if (urgent || (link->waiting == NULL && has_capacity(link))) {
        switch (send_bytes(link, message, size)) {
        case SENT: return true;
        case SENT_NOT_YET: break;
        case SENT_NEVER:
            error_set(error, ERROR_DISCONNECTED, "cannot send to the warden: %s",
                      g_strerror(errno));
            return false;
        }
    }
    if (link->waiting == NULL) link->waiting = g_string_new(NULL);
    size_t at = urgent ? link->sent : link->waiting->len;
    g_string_insert_len(link->waiting, (gssize)at, (const char *)&size, sizeof size);
    g_string_insert_len(link->waiting, (gssize)(at + sizeof size), message, (gssize)size);
    watch(link);
    return true;
}

static bool send_or_log(struct warden_link *link, const void *message, size_t size, bool urgent)
{
    g_autoptr(GError) error = NULL;
    if (send_message(link, message, size, urgent, &error)) return true;
    g_warning("a request has not reached the warden: %s", error->message);
    return false;
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct warden_link *link = poll->data;
    if (status < 0) {
        lose(link);
        return;
    }
    for (unsigned i = 0; events & UV_READABLE && i < MESSAGES_PER_TURN; i++) {
        if (!receive(link)) break;
        if (link->lost || link->closing) break;
    }
    if (link->lost || link->closing) return;
    if (events & UV_WRITABLE) {
        send_waiting(link);
        watch(link);
    }
}

bool warden_link_is_behind(const struct warden_link *link)
{
    return link->waiting != NULL;
}

bool warden_link_is_read(const struct warden_link *link)
{
    int unread = 0;
    ioctl(link->socket, SIOCOUTQ, &unread); /* if unsupported, assume that all was read */
    return link->waiting == NULL && unread == 0;
}

/* ---- the messages ---- */

static uint32_t append_strings(GByteArray *message, char *const *strings)
{
    uint32_t count = 0;
    for (; strings != NULL && strings[count] != NULL; count++) {
        g_byte_array_append(message, (const guint8 *)strings[count],
                            (guint)strlen(strings[count]) + 1);
    }
    return count;
}

bool warden_link_start(struct warden_link *link, const struct launch_request *request,
                       GError **error)
{
    struct warden_start message = request->message;
    message.identity.slot = 0;
    const char *directory = request->directory != NULL ? request->directory : "";
    g_autoptr(GByteArray) bytes = g_byte_array_new();
    g_byte_array_append(bytes, (const guint8 *)&message, sizeof message);
    message.argument_count = append_strings(bytes, request->arguments);
    message.variable_count = append_strings(bytes, request->variables);
    g_byte_array_append(bytes, (const guint8 *)directory, (guint)strlen(directory) + 1);
    bool is_runner = request->cleanup_ms > 0;
    if (is_runner)
        g_byte_array_append(bytes, (const guint8 *)&request->cleanup_ms,
                            sizeof request->cleanup_ms);
    if (bytes->len > WARDEN_MESSAGE_SIZE_MAX)
        return error_set(error, ERROR_TOO_LARGE, "command and environment are too large: %u bytes",
                         bytes->len);
    if (message.argument_count > LIMIT_EXEC_STRINGS)
        return error_set(error, ERROR_TOO_LARGE, "the command is too large: %u arguments",
                         message.argument_count);
    if (message.variable_count > LIMIT_EXEC_STRINGS)
        return error_set(error, ERROR_TOO_LARGE, "the environment is too large: %u variables",
                         message.variable_count);
    enum warden_message_kind kind = request->is_job ? WARDEN_START_JOB : WARDEN_START;
    message.header = warden_header(is_runner ? WARDEN_START_RUNNER : kind, bytes->len);
    memcpy(bytes->data, &message, sizeof message);
    return send_message(link, bytes->data, bytes->len, false, error);
}

bool warden_link_signal(struct warden_link *link, const struct warden_identity *identity,
                        int signal)
{
    struct warden_signal message = {.header = warden_header(WARDEN_SIGNAL, sizeof message),
                                    .identity = *identity,
                                    .signal = signal};
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_runner_request(struct warden_link *link, const struct warden_identity *identity,
                                enum runner_request request, int32_t value)
{
    struct warden_runner_request message = {
        .header = warden_header(WARDEN_RUNNER_REQUEST, sizeof message),
        .identity = *identity,
        .request = request,
        .value = value};
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_stop(struct warden_link *link, const struct warden_identity *identity, int signal,
                      int64_t kill_after_ms)
{
    struct warden_stop message = {.header = warden_header(WARDEN_STOP, sizeof message),
                                  .identity = *identity,
                                  .signal = signal,
                                  .kill_after_ms = kill_after_ms};
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_extend(struct warden_link *link, const struct warden_identity *identity,
                        int64_t kill_after_ms)
{
    struct warden_stop message = {.header = warden_header(WARDEN_STOP, sizeof message),
                                  .identity = *identity,
                                  .extend = 1,
                                  .kill_after_ms = kill_after_ms};
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_freeze(struct warden_link *link, enum warden_message_kind kind, const char *name)
{
    struct warden_freeze message = {.header = warden_header(kind, sizeof message)};
    g_strlcpy(message.name, name, sizeof message.name);
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_lease(struct warden_link *link, const struct warden_lease *lease)
{
    return send_or_log(link, lease, sizeof *lease, true);
}

bool warden_link_forget(struct warden_link *link, const struct warden_identity *identity)
{
    struct warden_forget message = {.header = warden_header(WARDEN_FORGET, sizeof message),
                                    .identity = *identity};
    return send_or_log(link, &message, sizeof message, false);
}

bool warden_link_announce(struct warden_link *link, enum warden_message_kind kind, GError **error)
{
    struct warden_header message = warden_header(kind, sizeof message);
    return send_message(link, &message, sizeof message, false, error);
}

/* ---- the lease ---- */

bool warden_send_lease(int socket, const struct warden_lease *lease)
{
    return send(socket, lease, sizeof *lease, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0;
}

bool warden_has_read_lease(int socket)
{
    int unread = 0;
    return ioctl(socket, SIOCOUTQ, &unread) == 0 && unread == 0 && !warden_is_gone(socket);
}

void warden_send_header(int socket, enum warden_message_kind kind)
{
    struct warden_header message = warden_header(kind, sizeof message);
    send(socket, &message, sizeof message, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* ---- opening and closing ---- */

bool warden_is_gone(int socket)
{
    struct pollfd polled = {.fd = socket};
    return poll(&polled, 1, 0) == 1 && (polled.revents & POLLHUP) != 0;
}

struct warden_link *warden_link_open(uv_loop_t *loop, int fd, const struct warden_link_hooks *hooks,
                                     GError **error)
{
    int type = 0;
    socklen_t size = sizeof type;
    if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) != 0 || type != SOCK_SEQPACKET) {
        error_set(error, ERROR_FAILED, "file descriptor %d is not a warden socket", fd);
        if (fd >= 0) close(fd);
        return NULL;
    }
    fcntl(fd, F_SETFD, FD_CLOEXEC);
    setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){SOCKET_BYTES}, sizeof(int));
    struct warden_link *link = g_new0(struct warden_link, 1);
    link->socket = fd;
    link->hooks = *hooks;
    int status = uv_poll_init(loop, &link->poll, fd);
    if (status != 0) {
        error_set(error, ERROR_FAILED, "cannot watch the warden socket: %s", uv_strerror(status));
        close(fd);
        g_free(link);
        return NULL;
    }
    link->poll.data = link;
    watch(link);
    return link;
}

static void on_closed(uv_handle_t *handle)
{
    struct warden_link *link = handle->data;
    close(link->socket);
    if (link->waiting != NULL) g_string_free(link->waiting, TRUE);
    g_free(link);
}

void warden_link_close(struct warden_link *link)
{
    if (link == NULL || link->closing) return;
    link->closing = true;
    /* A last try for queued messages, above all WARDEN_SHUTDOWN. */
    if (!link->lost) send_waiting(link);
    uv_close((uv_handle_t *)&link->poll, on_closed);
}
