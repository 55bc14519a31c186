#include "lib/httpd/driver.h"

#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/httpd/connections.h"
#include "lib/httpd/tls_port.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define RUNS_MAX 8 /* for each wake-up, so that libmicrohttpd does not starve the loop */
#define RUNS_AT_CLOSE 16
#define IDLE_TIMEOUT_S 60u /* does not apply to suspended connections */
#define ACCEPTS_PER_RUN 10 /* libmicrohttpd's own limit */
#define ACCEPTS_MAX 512

struct http_driver {
    struct http_driver_options options;
    struct MHD_Daemon *daemon;
    struct tls_port *tls; /* NULL: plain HTTP */
    char *key;
    struct connections connections;

    uv_poll_t poll;     /* libmicrohttpd's epoll descriptor */
    uv_timer_t timeout; /* its next timeout */
    uv_idle_t next_run; /* not a timer of 0, which starves the loop in libuv 1.44 */
    uv_timer_t tick;
    bool running, woken, may_linger;
};

/* ------------------------------------------------------------------ running the daemon */

static void on_timeout(uv_timer_t *timer);
static void on_next_run(uv_idle_t *idle);

/* Milliseconds until the daemon must run again; UINT64_MAX: only after an event. */
static uint64_t next_run_ms(struct http_driver *driver)
{
    const struct http_driver_options *options = &driver->options;
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    if (driver->woken) return 0;
    if (MHD_get_timeout(driver->daemon, &wait_ms) != MHD_YES) return UINT64_MAX;
    /* libmicrohttpd counts a lingering request as work to do at once. */
    if (options->only_lingers != NULL && options->only_lingers(options->data))
        return HTTP_LINGER_MS;
    return wait_ms;
}

static void run(struct http_driver *driver)
{
    uint64_t wait_ms = 0;

    uv_idle_stop(&driver->next_run);
    uv_timer_stop(&driver->timeout);
    if (driver->options.before_run != NULL) driver->options.before_run(driver->options.data);
    driver->running = true;
    for (int i = 0; i < RUNS_MAX && wait_ms == 0; i++) {
        driver->woken = false;
        driver->may_linger = i < RUNS_MAX / 2; /* or it would keep the thread spinning */
        MHD_run(driver->daemon);
        wait_ms = next_run_ms(driver);
    }
    driver->running = false;
    if (wait_ms == 0) uv_idle_start(&driver->next_run, on_next_run);
    else if (wait_ms != UINT64_MAX) uv_timer_start(&driver->timeout, on_timeout, wait_ms, 0);
}

static void on_next_run(uv_idle_t *idle)
{
    run(idle->data);
}

static void on_timeout(uv_timer_t *timer)
{
    run(timer->data);
}

/* libmicrohttpd accepts only a few connections in each run. When runs are long, thousands of agents
 * that connect at once would time out in the backlog. */
static void accept_backlog(struct http_driver *driver)
{
    unsigned count_max =
        MIN(driver->connections.all.length + ACCEPTS_MAX, driver->options.connections_max);
    for (unsigned count = driver->connections.all.length; count < count_max; count++) {
        struct sockaddr_storage address;
        socklen_t size = sizeof address;
        int fd = accept4(driver->options.listen_fd, (struct sockaddr *)&address, &size,
                         SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0) return;
        /* It closes the descriptor if it fails. */
        MHD_add_connection(driver->daemon, fd, (struct sockaddr *)&address, size);
    }
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events; /* an error of the descriptor shows in MHD_run */
    struct http_driver *driver = poll->data;
    unsigned before = driver->connections.all.length;
    run(driver);
    if (driver->connections.all.length >= before + ACCEPTS_PER_RUN) accept_backlog(driver);
}

static void on_tick(uv_timer_t *timer)
{
    struct http_driver *driver = timer->data;
    connections_sweep(&driver->connections, driver->options.on_disconnect);
    driver->options.on_tick(driver->options.data);
}

void http_driver_wake(struct http_driver *driver)
{
    if (!driver->running) uv_idle_start(&driver->next_run, on_next_run);
    driver->woken = true;
}

void http_driver_flush(struct http_driver *driver)
{
    g_assert(!driver->running);
    if (driver->woken) run(driver);
}

bool http_driver_may_linger(const struct http_driver *driver)
{
    return driver->may_linger;
}

/* ------------------------------------------------------------------ libmicrohttpd's callbacks */

static void on_connection(void *data, struct MHD_Connection *handle, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http_driver *driver = data;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        const struct http_driver_options *options = &driver->options;
        connections_evict(&driver->connections, options->connections_max, options->on_evicted,
                          options->data);
        *context =
            connections_add(&driver->connections, handle, tls_connection_open(driver->tls, handle));
        return;
    }
    /* libmicrohttpd reports a request as completed only if it has called on_request for it. The
     * connection may break, or the headers be refused, before that. */
    struct http_connection *connection = *context;
    void *request = connection->request;
    if (request != NULL)
        driver->options.on_completed(driver->options.data, handle, &request,
                                     MHD_REQUEST_TERMINATED_READ_ERROR);
    connections_remove(&driver->connections, connection);
    *context = NULL;
}

static size_t leave_escaped(void *data, struct MHD_Connection *connection, char *text)
{
    (void)data, (void)connection;
    return strlen(text);
}

static void log_daemon(void *data, const char *format, va_list arguments)
{
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    (void)data;
    g_log_structured(G_LOG_DOMAIN, G_LOG_LEVEL_DEBUG, "MESSAGE", "libmicrohttpd: %s",
                     g_strchomp(text));
}

/* ------------------------------------------------------------------ opening and closing */

static struct MHD_Daemon *start_daemon(struct http_driver *driver)
{
    const struct http_driver_options *options = &driver->options;
    const struct MHD_OptionItem raw_targets[] = {
        {MHD_OPTION_URI_LOG_CALLBACK, (intptr_t)options->on_target, options->data},
        {MHD_OPTION_UNESCAPE_CALLBACK, (intptr_t)leave_escaped, NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    const struct MHD_OptionItem none[] = {{MHD_OPTION_END, 0, NULL}};
    /* MHD_USE_TURBO would leave connections out of epoll until they block, and skips shutdown() on
     * close, which cuts responses short for clients that still send. It is not measurably faster.
     */
    unsigned flags =
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG | tls_port_flags(driver->tls);
    /* clang-format off */
    return MHD_start_daemon(flags, 0, NULL, NULL, options->on_request, options->data,
                            MHD_OPTION_EXTERNAL_LOGGER, log_daemon, NULL,
                            MHD_OPTION_LISTEN_SOCKET, options->listen_fd,
                            MHD_OPTION_CONNECTION_LIMIT, options->connections_max,
                            MHD_OPTION_CONNECTION_TIMEOUT, IDLE_TIMEOUT_S,
                            MHD_OPTION_CONNECTION_MEMORY_LIMIT, options->connection_bytes,
                            MHD_OPTION_NOTIFY_CONNECTION, on_connection, driver,
                            MHD_OPTION_NOTIFY_COMPLETED, options->on_completed, options->data,
                            MHD_OPTION_ARRAY, options->on_target != NULL ? raw_targets : none,
                            MHD_OPTION_ARRAY, tls_port_options(driver->tls),
                            MHD_OPTION_END);
    /* clang-format on */
}

/* Returns 0, or libuv's error; then no handle is open. */
static int open_handles(struct http_driver *driver, uv_loop_t *loop)
{
    int epoll_fd = MHD_get_daemon_info(driver->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    int code = uv_poll_init(loop, &driver->poll, epoll_fd);
    if (code != 0) return code;
    uv_timer_init(loop, &driver->timeout);
    uv_idle_init(loop, &driver->next_run);
    uv_timer_init(loop, &driver->tick);
    driver->poll.data = driver->timeout.data = driver->next_run.data = driver->tick.data = driver;
    uv_poll_start(&driver->poll, UV_READABLE, on_readable);
    uv_timer_start(&driver->tick, on_tick, driver->options.tick_ms, driver->options.tick_ms);
    return 0;
}

static void wake(void *driver)
{
    http_driver_wake(driver);
}

static bool fail(GError **error, const char *reason)
{
    return error_set(error, ERROR_FAILED, "cannot start the HTTP server: %s", reason);
}

static bool start(struct http_driver *driver, uv_loop_t *loop, GError **error)
{
    if (!connections_init(&driver->connections)) return fail(error, g_strerror(errno));
    driver->tls = tls_port_new(loop, driver->options.tls, wake, driver);
    if (driver->tls != NULL && driver->options.own_key) {
        driver->key = tls_port_use_own_key(driver->tls, error);
        if (driver->key == NULL) return false;
    }
    driver->daemon = start_daemon(driver);
    if (driver->daemon == NULL) return fail(error, "libmicrohttpd failed to start");
    int code = open_handles(driver, loop);
    if (code != 0) return fail(error, uv_strerror(code));
    return true;
}

static void free_driver(void *data)
{
    struct http_driver *driver = data;
    connections_clear(&driver->connections);
    tls_port_free(driver->tls);
    g_free(driver->key);
    g_free(driver);
}

struct http_driver *http_driver_open(uv_loop_t *loop, const struct http_driver_options *options,
                                     GError **error)
{
    struct http_driver *driver = g_new0(struct http_driver, 1);
    driver->options = *options;
    if (start(driver, loop, error)) return driver;
    if (driver->daemon != NULL) MHD_stop_daemon(driver->daemon); /* closes the socket */
    else close(options->listen_fd);
    free_driver(driver);
    return NULL;
}

const char *http_driver_key(const struct http_driver *driver)
{
    return driver->key;
}

void http_driver_close(struct http_driver *driver)
{
    int listen_fd = MHD_quiesce_daemon(driver->daemon);
    if (listen_fd >= 0) close(listen_fd);
    driver->running = true; /* permanently: a wake-up must not start a handle any more */
    tls_port_stop(driver->tls);
    for (int i = 0; i < RUNS_AT_CLOSE; i++)
        MHD_run(driver->daemon);
    /* Before the daemon closes the polled descriptor. */
    HANDLES_CLOSE(free_driver, driver, &driver->poll, &driver->timeout, &driver->next_run,
                  &driver->tick);
    MHD_stop_daemon(driver->daemon);
}
