#include "proxy/listening.h"
#include "lib/base/error.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/httpd/listener.h"
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#define INHERITED_FD 3
#define STORE_WAIT_MS 1000
#define STORE_CHECK_MS 500       /* a restarted agent is given the socket again */
#define BUSY_SUCCESSOR_CHECKS 50 /* for which a successor may leave connections waiting */

struct listening {
    struct listening_options options;
    int fd;
    bool is_inherited, has_predecessor;
    int store; /* the connection to the agent's listener store, or -1 */
    enum { NOT_STARTED, ACCEPTING, OUT_OF_DESCRIPTORS, YIELDING } state;
    unsigned pending_checks; /* in a row, that have found a connection waiting */
    bool has_successor;      /* another process has been seen to accept */
    uv_poll_t poll;
    uv_timer_t timer;
};

/* ------------------------------------------------------------------ the agent's store */

static int connect_to_store(void)
{
    const char *servers_file = g_getenv("BROOD_ADDR_FILE");
    if (servers_file == NULL) return -1;
    g_autofree char *directory = g_path_get_dirname(servers_file);
    return descriptor_socket_connect(directory, LISTENER_STORE_FILE);
}

static bool is_readable(int fd, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* Returns the predecessor's socket, or -1. */
static int fetch_socket(struct listening *listening)
{
    const char *address = listening->options.address;
    int store = connect_to_store(), fd = -1;
    char ignored;
    if (store < 0) return -1;
    if (descriptor_send(store, address, strlen(address), -1) && is_readable(store, STORE_WAIT_MS))
        descriptor_receive(store, &ignored, sizeof ignored, &fd);
    listening->has_predecessor = fd >= 0;
    if (fd >= 0) listening->store = store;
    else close(store);
    return fd;
}

/* The agent sends nothing further, so a readable connection has ended. */
static void keep_stored(struct listening *listening)
{
    const char *address = listening->options.address;
    if (listening->is_inherited) return;
    if (listening->store >= 0 && !is_readable(listening->store, 0)) return;
    if (listening->store >= 0) close(listening->store);
    listening->store = connect_to_store();
    if (listening->store >= 0)
        descriptor_send(listening->store, address, strlen(address), listening->fd);
}

bool listening_is_shared(const struct listening *listening)
{
    return listening->is_inherited || (listening->store >= 0 && !is_readable(listening->store, 0));
}

/* ------------------------------------------------------------------ accepting */

/* Returns false if it is out of descriptors or memory. */
static bool accept_pending(const struct listening *listening)
{
    for (unsigned i = 0; i < listening->options.burst; i++) {
        int fd = accept4(listening->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0) listening->options.accepted(fd, listening->options.data);
        else if (errno != ECONNABORTED && errno != EINTR) return errno == EAGAIN;
    }
    return true;
}

static void on_pending(uv_poll_t *poll, int status, int events)
{
    struct listening *listening = poll->data;
    (void)events;
    if (accept_pending(listening) && status == 0) return;
    listening->state = OUT_OF_DESCRIPTORS;
    uv_poll_stop(poll);
}

void listening_start(struct listening *listening)
{
    listening->state = ACCEPTING;
    uv_poll_start(&listening->poll, UV_READABLE, on_pending);
}

static void on_timer(uv_timer_t *timer)
{
    struct listening *listening = timer->data;
    keep_stored(listening);
    if (listening->state == OUT_OF_DESCRIPTORS) listening_start(listening);
}

void listening_yield(struct listening *listening)
{
    listening->state = YIELDING;
    uv_poll_stop(&listening->poll);
}

void listening_accept_leftovers(struct listening *listening)
{
    if (!is_readable(listening->fd, 0)) {
        if (listening->pending_checks > 0) listening->has_successor = true;
        listening->pending_checks = 0;
        return;
    }
    listening->pending_checks += 1;
    if (listening->pending_checks <= (listening->has_successor ? BUSY_SUCCESSOR_CHECKS : 1)) return;
    accept_pending(listening);
    listening->pending_checks = 0;
    listening->has_successor = false;
}

/* ------------------------------------------------------------------ opening and closing */

static bool has_inherited_socket(void)
{
    const char *pid = g_getenv("LISTEN_PID"), *count = g_getenv("LISTEN_FDS");
    return pid != NULL && count != NULL && g_ascii_strtoll(pid, NULL, 10) == getpid() &&
           g_ascii_strtoll(count, NULL, 10) > 0;
}

/* A child's successor may listen at an overlapping address, such as 0.0.0.0 after 127.0.0.1. */
static bool open_socket(const char *address, int *fd, GError **error)
{
    unsigned port;
    if (g_getenv("BROOD_ADDR_FILE") != NULL) return listener_open_shared(address, fd, error);
    return listener_open(address, fd, 1, &port, error);
}

char *listening_address(const struct listening *listening)
{
    struct sockaddr_storage own = {0};
    socklen_t size = sizeof own;
    char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
    getsockname(listening->fd, (struct sockaddr *)&own, &size);
    getnameinfo((struct sockaddr *)&own, size, host, sizeof host, port, sizeof port,
                NI_NUMERICHOST | NI_NUMERICSERV);
    return g_strdup_printf(strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host, port);
}

bool listening_has_predecessor(const struct listening *listening)
{
    return listening->has_predecessor;
}

struct listening *listening_open(const struct listening_options *options, GError **error)
{
    g_autofree struct listening *listening = g_new(struct listening, 1);
    *listening = (struct listening){.options = *options,
                                    .is_inherited = options->may_inherit && has_inherited_socket(),
                                    .store = -1};
    listening->fd = listening->is_inherited ? INHERITED_FD : fetch_socket(listening);
    if (listening->fd < 0 && !open_socket(options->address, &listening->fd, error)) return NULL;
    int code = uv_poll_init_socket(options->loop, &listening->poll, listening->fd);
    if (code != 0) {
        error_set(error, ERROR_FAILED, "cannot listen on '%s': %s", options->address,
                  uv_strerror(code));
        close(listening->fd);
        if (listening->store >= 0) close(listening->store);
        return NULL;
    }
    keep_stored(listening);
    uv_timer_init(options->loop, &listening->timer);
    listening->poll.data = listening->timer.data = listening;
    uv_timer_start(&listening->timer, on_timer, STORE_CHECK_MS, STORE_CHECK_MS);
    return g_steal_pointer(&listening);
}

void listening_close(struct listening *listening)
{
    if (listening == NULL) return;
    HANDLES_CLOSE(g_free, listening, &listening->poll, &listening->timer);
    close(listening->fd);
    if (listening->store >= 0) close(listening->store);
}
