#include "agent/checks/notify_socket.h"
#include "agent/helpers/warden/kernel/notify_bind.h"
#include "lib/base/message.h"
#include <errno.h>
#include <glib.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DATAGRAMS_PER_TURN 16 /* so that a flood delays no other child */

struct notify {
    uv_poll_t poll;
    int socket;
    struct exec_wait *exec_wait; /* or NULL; the socket is not watched meanwhile */
    struct process_owner process_owner;
    bool closing, has_warned;
    notify_on_message *on_notification;
    notify_on_report *on_report; /* NULL: no runner */
    void *data;
};

/* Waits until a runner has executed the program in its place, or has failed to. */
struct exec_wait {
    uv_poll_t poll;
    int pipe;
};

static void on_readable(uv_poll_t *poll, int status, int events);

static void drop(const struct notify *notify)
{
    char byte;
    while (recv(notify->socket, &byte, sizeof byte, MSG_DONTWAIT) < 0 && errno == EINTR) {}
}

static void deliver(const struct notify *notify, const char *bytes, size_t size)
{
    struct notify_message message;
    notify_message_parse(&message, bytes, size);
    notify->on_notification(&message, notify->data);
}

/* ---------------------------------------------------------------- a runner's last report */

/* A copy of the descriptor that came with the first datagram, or -1. */
static int peek_descriptor(const struct notify *notify)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(struct ucred)) + CMSG_SPACE(sizeof(int))];
    } control;
    struct msghdr message = {.msg_control = &control, .msg_controllen = sizeof control};
    int descriptor = -1;
    if (recvmsg(notify->socket, &message, MSG_PEEK | MSG_DONTWAIT | MSG_CMSG_CLOEXEC) < 0)
        return -1;
    for (struct cmsghdr *at = CMSG_FIRSTHDR(&message); at != NULL; at = CMSG_NXTHDR(&message, at))
        if (at->cmsg_type == SCM_RIGHTS && at->cmsg_len >= CMSG_LEN(sizeof descriptor))
            memcpy(&descriptor, CMSG_DATA(at), sizeof descriptor);
    return descriptor;
}

static void on_exec_wait_closed(uv_handle_t *handle)
{
    struct exec_wait *wait = (struct exec_wait *)handle;
    close(wait->pipe);
    g_free(wait);
}

static void end_exec_wait(struct notify *notify)
{
    if (notify->exec_wait == NULL) return;
    uv_close((uv_handle_t *)&notify->exec_wait->poll, on_exec_wait_closed);
    notify->exec_wait = NULL;
    if (!notify->closing) uv_poll_start(&notify->poll, UV_READABLE, on_readable);
}

/* Takes ownership of `pipe`. If it cannot be watched, the socket stays readable, and so the loop
 * comes back at its next turn. */
static void begin_exec_wait(struct notify *notify, int pipe)
{
    struct exec_wait *wait = g_new(struct exec_wait, 1);
    if (uv_poll_init(notify->poll.loop, &wait->poll, pipe) != 0) {
        close(pipe);
        g_free(wait);
        return;
    }
    wait->pipe = pipe;
    wait->poll.data = notify;
    notify->exec_wait = wait;
    uv_poll_stop(&notify->poll);
    uv_poll_start(&wait->poll, UV_READABLE, on_readable);
}

/* See runner_program.h. Returns false if the report must stay in the socket for now. Without a free
 * descriptor the pipe cannot be seen, and a failed exec is noticed only by the checks. */
static bool receive_last_report(struct notify *notify, const Brood__RunnerReport *report)
{
    struct pollfd outcome = {.fd = peek_descriptor(notify), .events = POLLIN};
    if (outcome.fd >= 0) {
        if (poll(&outcome, 1, 0) <= 0) {
            begin_exec_wait(notify, outcome.fd);
            return false;
        }
        close(outcome.fd);
    }
    if ((outcome.revents & POLLIN) != 0) return true;
    /* From now on the process is the program, which must not pass for a runner. */
    notify_on_report *on_report = notify->on_report;
    notify->on_report = NULL;
    on_report(report, notify->data);
    return true;
}

/* ---------------------------------------------------------------- receiving */

/* Returns false if the datagram must stay in the socket for now. */
static bool receive_from_runner(struct notify *notify, const char *bytes, size_t size)
{
    message_autofree Brood__RunnerReport *report =
        brood__runner_report__unpack(NULL, size, (const uint8_t *)bytes);
    if (report == NULL) return true;
    if (report->main_pid == notify->process_owner.pid) return receive_last_report(notify, report);
    if (report->has_notification)
        deliver(notify, (const char *)report->notification.data, report->notification.len);
    else notify->on_report(report, notify->data);
    return true;
}

/* Returns false if no datagram can be handled now or the socket is being closed. */
static bool receive_one(struct notify *notify)
{
    char bytes[NOTIFY_MESSAGE_SIZE_MAX];
    pid_t sender;
    ssize_t size = notify_receive(notify->socket, bytes, sizeof bytes, MSG_PEEK, &sender);
    if (size < 0) return errno == EINTR;
    if (notify->on_report != NULL && sender == notify->process_owner.pid) {
        if (!receive_from_runner(notify, bytes, (size_t)size)) return false;
    } else if (process_owner_has(&notify->process_owner, sender)) {
        deliver(notify, bytes, (size_t)size);
    } else if (!notify->has_warned) {
        notify->has_warned = true;
        g_warning("notification ignored name=%s: process %d does not belong to this child, "
                  "or has already exited",
                  notify->process_owner.name, (int)sender);
    }
    if (!notify->closing) drop(notify);
    return !notify->closing;
}

void notify_drain(struct notify *notify)
{
    end_exec_wait(notify);
    for (unsigned i = 0; i < DATAGRAMS_PER_TURN && receive_one(notify); i++) {}
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct notify *notify = poll->data;
    (void)events;
    if (status < 0) {
        g_warning("cannot read the notify socket name=%s error=%s", notify->process_owner.name,
                  uv_strerror(status));
        uv_poll_stop(poll);
        return;
    }
    notify_drain(notify);
}

static void on_closed(uv_handle_t *handle)
{
    struct notify *notify = handle->data;
    close(notify->socket);
    g_free(notify);
}

struct notify *notify_open(uv_loop_t *loop, int socket, const struct process_owner *process_owner,
                           notify_on_message *on_notification, notify_on_report *on_report,
                           void *data)
{
    struct notify *notify = g_new0(struct notify, 1);
    notify->socket = socket;
    notify->process_owner = *process_owner;
    notify->on_notification = on_notification;
    notify->on_report = on_report;
    notify->data = data;
    notify->poll.data = notify;
    int status = uv_poll_init(loop, &notify->poll, socket);
    bool is_in_loop = status == 0;
    if (is_in_loop) status = uv_poll_start(&notify->poll, UV_READABLE, on_readable);
    if (status == 0) return notify;
    g_warning("cannot watch the notify socket name=%s error=%s", process_owner->name,
              uv_strerror(status));
    if (is_in_loop) {
        notify_close(notify);
    } else {
        close(socket);
        g_free(notify);
    }
    return NULL;
}

void notify_close(struct notify *notify)
{
    if (notify == NULL) return;
    notify->closing = true;
    end_exec_wait(notify);
    uv_close((uv_handle_t *)&notify->poll, on_closed);
}
