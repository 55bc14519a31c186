#include "agent/checks/notify_socket.h"
#include "agent/warden/kernel/notify_bind.h"
#include "lib/base/message.h"
#include <errno.h>
#include <glib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DATAGRAMS_PER_TURN 16 /* so that a flood delays no other child */

struct notify {
    uv_poll_t poll;
    int socket;
    struct process_owner process_owner;
    bool closing, has_warned;
    void (*on_notification)(const struct notify_message *message, void *data);
    void (*on_report)(const Brood__RunnerReport *report, void *data); /* NULL: no runner */
    void *data;
};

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

/* Returns false if no datagram is waiting or the socket is being closed. */
static bool receive_one(struct notify *notify)
{
    char bytes[NOTIFY_MESSAGE_SIZE_MAX];
    pid_t sender;
    ssize_t size = notify_receive(notify->socket, bytes, sizeof bytes, MSG_PEEK, &sender);
    if (size < 0) return errno == EINTR;
    if (notify->on_report != NULL && sender == notify->process_owner.pid) {
        message_autofree Brood__RunnerReport *report =
            brood__runner_report__unpack(NULL, (size_t)size, (const uint8_t *)bytes);
        if (report != NULL && report->has_notification)
            deliver(notify, (const char *)report->notification.data, report->notification.len);
        else if (report != NULL) notify->on_report(report, notify->data);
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

void notify_expect_runner(struct notify *notify,
                          void (*on_report)(const Brood__RunnerReport *report, void *data))
{
    notify->on_report = on_report;
}

void notify_drain(struct notify *notify)
{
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

struct notify *
notify_open(uv_loop_t *loop, int socket, const struct process_owner *process_owner,
            void (*on_notification)(const struct notify_message *message, void *data), void *data)
{
    struct notify *notify = g_new0(struct notify, 1);
    notify->socket = socket;
    notify->process_owner = *process_owner;
    notify->on_notification = on_notification;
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
    uv_close((uv_handle_t *)&notify->poll, on_closed);
}
