#include "http/http_thread.h"

#include "http/forward.h"
#include "http/serve/connections.h"
#include "model/limits.h"

#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#define TURNS_MAX 8 /* runs of libmicrohttpd per wake-up, so that it does not starve the loop */
#define CONNECTIONS_MAX (3u * LIMIT_NODES + 4096) /* each may hold CONNECTION_BYTES */
#define CONNECTIONS_MIN 16u
#define DESCRIPTORS_KEPT 256u                /* for the log, snapshots and other servers */
#define CONNECTION_BYTES ((size_t)16 * 1024) /* wiped after each request */
#define CONNECTION_IDLE_S 60u                /* suspended ones do not count */
#define ACCEPTS_OF_A_RUN 10                  /* libmicrohttpd's own bound */
#define ACCEPTS_MAX 512
#define SWEEP_MS 2000
#define EVENTS_AT_ONCE 256
#define CLOSE_TURNS 16

/* ------------------------------------------------------------------ turns of libmicrohttpd */

static void on_turn_timer(uv_timer_t *timer);
static void on_next_turn(uv_idle_t *idle);
static void catch_up(struct http_thread *thread);

static void turn(struct http_thread *thread)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;
    enum MHD_Result timed = MHD_NO;

    uv_idle_stop(&thread->next_turn);
    uv_timer_stop(&thread->turn_timer);
    if (thread->daemon == NULL) return;
    if (thread->requests == NULL) catch_up(thread);
    thread->turning = true;
    for (int i = 0; i < TURNS_MAX; i++) {
        thread->turn_wanted = false;
        thread->may_linger = i < TURNS_MAX / 2; /* else it would keep the thread spinning */
        MHD_run(thread->daemon);
        timed = MHD_get_timeout(thread->daemon, &wait_ms);
        /* libmicrohttpd takes a request that lingers for work to do. */
        if (thread->lingering_count > 0 && thread->suspended_count == thread->open_count)
            wait_ms = LINGER_MS;
        if (!thread->turn_wanted && (timed != MHD_YES || wait_ms != 0)) break;
    }
    thread->turning = false;
    if (thread->turn_wanted || (timed == MHD_YES && wait_ms == 0))
        uv_idle_start(&thread->next_turn, on_next_turn);
    else if (timed == MHD_YES) uv_timer_start(&thread->turn_timer, on_turn_timer, wait_ms, 0);
}

static void on_next_turn(uv_idle_t *idle)
{
    turn(idle->data);
}

static void on_turn_timer(uv_timer_t *timer)
{
    turn(timer->data);
}

/* Per thread. A forwarded request takes two descriptors, and the Raft log must never lack one. */
static unsigned connections_max(unsigned thread_count)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return CONNECTIONS_MAX;
    rlim_t left = limit.rlim_cur > DESCRIPTORS_KEPT ? limit.rlim_cur - DESCRIPTORS_KEPT : 0;
    return (unsigned)CLAMP(left / 2 / thread_count, CONNECTIONS_MIN, CONNECTIONS_MAX);
}

/* libmicrohttpd accepts only a few connections in each run. When runs are long, thousands of agents
 * that connect at once would time out in the backlog. */
static void accept_backlog(struct http_thread *thread)
{
    int listen_fd = MHD_get_daemon_info(thread->daemon, MHD_DAEMON_INFO_LISTEN_FD)->listen_fd;
    unsigned count_max = MIN(thread->connection_count + ACCEPTS_MAX,
                             connections_max(thread->server->options.threads));
    for (unsigned count = thread->connection_count; count < count_max; count++) {
        struct sockaddr_storage address;
        socklen_t size = sizeof address;
        int fd =
            accept4(listen_fd, (struct sockaddr *)&address, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0) return;
        MHD_add_connection(thread->daemon, fd, (struct sockaddr *)&address,
                           size); /* or closes it */
    }
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events; /* an error of the descriptor shows in MHD_run */
    struct http_thread *thread = poll->data;
    unsigned before = thread->connection_count;
    turn(thread);
    if (thread->connection_count >= before + ACCEPTS_OF_A_RUN) accept_backlog(thread);
}

void http_thread_want_turn(struct http_thread *thread)
{
    if (thread->turning || thread->daemon == NULL) {
        thread->turn_wanted = true;
    } else if (!thread->turn_wanted) {
        thread->turn_wanted = true;
        uv_idle_start(&thread->next_turn, on_next_turn);
    }
}

/* ------------------------------------------------------------------ waiting requests */

static void on_wait_timer(uv_timer_t *timer);

static void wake(GPtrArray *woken, enum wake_reason reason)
{
    for (guint i = 0; i < woken->len; i++) {
        struct waiter *waiter = woken->pdata[i];
        struct request *request = waiter->data;
        void (*then)(struct request *, enum wake_reason) = request->woken;
        request->woken = NULL;
        then(request, reason);
    }
    g_ptr_array_set_size(woken, 0);
}

void http_thread_arm_waiters(struct http_thread *thread)
{
    uint64_t deadline_ms = waiters_deadline_ms(thread->waiters);
    uint64_t now_ms = uv_now(&thread->loop);

    if (deadline_ms == UINT64_MAX) {
        uv_timer_stop(&thread->wait_timer);
    } else {
        uv_timer_start(&thread->wait_timer, on_wait_timer,
                       deadline_ms > now_ms ? deadline_ms - now_ms : 0, 0);
    }
}

static void on_wait_timer(uv_timer_t *timer)
{
    struct http_thread *thread = timer->data;
    g_autoptr(GPtrArray) woken = g_ptr_array_new();

    waiters_wake_due(thread->waiters, uv_now(&thread->loop), woken);
    wake(woken, WAKE_TIME);
    http_thread_arm_waiters(thread);
}

/* The groups of the child that an event is about; `child` keeps them. Not known where it may just
 * have left one: when it has been removed, or its spec has changed. */
static struct waiter_groups groups_of(struct http_thread *thread, const struct event *event,
                                      struct child_record **child, GPtrArray **names)
{
    struct waiter_groups groups = {.known = false};

    if (!waiters_want_groups(thread->waiters) || event->topic != BROOD__EVENT__TOPIC__CHILD ||
        event->state < 0 || strcmp(event->type, "updated") == 0 ||
        strcmp(event->type, "group_left") == 0) {
        return groups;
    }
    const struct child_record *found =
        state_child(shared_state_read(thread->plane->state), event->name);
    if (found != NULL) *child = child_ref(found);
    shared_state_done(thread->plane->state);
    if (*child == NULL) return groups;
    *names = child_groups(*child);
    groups = (struct waiter_groups){true, (const char *const *)(*names)->pdata, (*names)->len};
    return groups;
}

/* What has changed since the waiters were last told. */
struct news {
    GPtrArray *events;
    uint64_t revision, cluster_index, tokens_index;
    bool missed; /* some events have gone from the ring unseen */
};

/* Takes the next events from the ring; false when there are none. */
static bool take_news(struct http_thread *thread, struct news *news)
{
    const struct state *state = shared_state_read(thread->plane->state);
    const struct events *ring = state_events(state);
    uint64_t first = events_first_position(ring), end = events_end_position(ring);

    news->revision = state_revision(state);
    news->tokens_index = state_tokens_index(state);
    news->cluster_index = state_cluster_index(state);
    /* A snapshot brings another ring, whose positions are its own. */
    news->missed = thread->events_ring != ring || thread->events_position < first;
    thread->events_ring = ring;
    if (news->missed || waiters_count(thread->waiters) == 0) thread->events_position = end;
    while (thread->events_position < end && news->events->len < EVENTS_AT_ONCE)
        g_ptr_array_add(news->events, event_ref(events_at(ring, thread->events_position++)));
    shared_state_done(thread->plane->state);
    return news->events->len > 0;
}

/* The settings and the leader change without an event. */
static void wake_cluster(struct http_thread *thread, uint64_t cluster_index, GPtrArray *woken)
{
    const struct server_status *status = http_thread_status(thread);
    if (thread->told_cluster_index != cluster_index || thread->told_leader != status->leader_id) {
        thread->told_cluster_index = cluster_index;
        thread->told_leader = status->leader_id;
        waiters_wake_kind(thread->waiters, WAITER_CLUSTER, woken);
        forward_on_leader(thread);
    }
}

static void tell_waiters(struct http_thread *thread)
{
    g_autoptr(GPtrArray) events = g_ptr_array_new_with_free_func((GDestroyNotify)event_unref);
    g_autoptr(GPtrArray) woken = g_ptr_array_new();
    struct news news = {.events = events};

    for (bool more = true; more;) {
        more = take_news(thread, &news);
        if (news.missed) waiters_wake_all(thread->waiters, woken);
        for (guint i = 0; i < events->len; i++) {
            struct child_record *child = NULL;
            g_autoptr(GPtrArray) names = NULL;
            struct waiter_groups groups = groups_of(thread, events->pdata[i], &child, &names);
            waiters_wake_event(thread->waiters, events->pdata[i], &groups, woken);
            child_unref(child);
        }
        g_ptr_array_set_size(events, 0);
    }
    wake_cluster(thread, news.cluster_index, woken);
    waiters_wake_revision(thread->waiters, news.revision, woken);
    wake(woken, WAKE_EVENT);
    if (thread->told_tokens_index != news.tokens_index) gate_review(thread);
    thread->told_tokens_index = news.tokens_index;
    http_thread_arm_waiters(thread);
}

/* libmicrohttpd does not read suspended connections, so it would not notice that a client has gone.
 */
static void on_sweep_timer(uv_timer_t *timer)
{
    struct http_thread *thread = timer->data;
    metrics_set_waiting(&thread->metrics, thread->suspended_count);
    connections_sweep(thread);
    gate_review(thread); /* tokens expire, and children leave scopes */
    http_thread_arm_waiters(thread);
}

/* ------------------------------------------------------------------ between the loops */

void http_thread_notify(struct http_thread *thread)
{
    g_mutex_lock(&thread->mutex);
    if (!thread->closed && !thread->state_changed) {
        thread->state_changed = true;
        if (thread->done_first == NULL) uv_async_send(&thread->async);
    }
    g_mutex_unlock(&thread->mutex);
}

static void catch_up(struct http_thread *thread)
{
    g_mutex_lock(&thread->mutex);
    bool changed = thread->state_changed;
    thread->state_changed = false;
    g_mutex_unlock(&thread->mutex);
    if (!changed) return;
    thread->status_known = false;
    tell_waiters(thread);
}

static void finish_operations(struct pending_operation *first)
{
    for (struct pending_operation *pending = first, *next = NULL; pending != NULL; pending = next) {
        struct request *request = pending->request;
        next = pending->next;
        if (request != NULL) {
            request->pending = NULL;
            pending->finished(request, &pending->operation);
        }
        apply_result_clear(&pending->operation.result);
        g_free(pending);
    }
}

static void close_thread(struct http_thread *thread);

static void on_async(uv_async_t *async)
{
    struct http_thread *thread = async->data;

    g_mutex_lock(&thread->mutex);
    struct pending_operation *first = thread->done_first;
    thread->done_first = thread->done_last = NULL;
    bool close_asked = thread->close_asked;
    g_mutex_unlock(&thread->mutex);

    /* Without requests nobody is to be told. `state_changed` then stays set until the next turn, so
     * that further changes do not wake this thread. */
    if (thread->requests != NULL) catch_up(thread);
    finish_operations(first);
    if (close_asked && !thread->closing) close_thread(thread);
    else if (thread->turn_wanted) turn(thread);
}

uint64_t http_thread_now_ms(struct http_thread *thread)
{
    return uv_now(&thread->loop);
}

const struct server_status *http_thread_status(struct http_thread *thread)
{
    uint64_t now_ms = uv_now(&thread->loop);
    if (!thread->status_known || thread->status_at_ms != now_ms) {
        server_status_get(thread->plane->status, &thread->status);
        thread->status_known = true;
        thread->status_at_ms = now_ms;
    }
    return &thread->status;
}

/* ------------------------------------------------------------------ life */

/* The target is taken apart from its raw form (target.h), so libmicrohttpd must leave its copy as
 * it is. */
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

static struct MHD_Daemon *start_daemon(struct http_thread *thread, int listen_fd)
{
    /* MHD_USE_TURBO would leave connections out of epoll until they block, and skips shutdown() on
     * close, which cuts answers short for clients that still send. It brings nothing that wrk can
     * see. */
    unsigned flags =
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG | tls_port_flags(thread->tls);
    return MHD_start_daemon(
        flags, 0, NULL, NULL, request_access, thread, MHD_OPTION_EXTERNAL_LOGGER, log_daemon, NULL,
        MHD_OPTION_LISTEN_SOCKET, listen_fd, MHD_OPTION_CONNECTION_LIMIT,
        connections_max(thread->server->options.threads), MHD_OPTION_CONNECTION_TIMEOUT,
        CONNECTION_IDLE_S, MHD_OPTION_CONNECTION_MEMORY_LIMIT, CONNECTION_BYTES,
        MHD_OPTION_NOTIFY_CONNECTION, connections_notify, thread, MHD_OPTION_URI_LOG_CALLBACK,
        request_open, thread, MHD_OPTION_NOTIFY_COMPLETED, request_completed, thread,
        MHD_OPTION_UNESCAPE_CALLBACK, leave_escaped, NULL, MHD_OPTION_ARRAY,
        tls_port_options(thread->tls), MHD_OPTION_END);
}

static void want_turn(void *thread)
{
    http_thread_want_turn(thread);
}

static void thread_main(void *data)
{
    struct http_thread *thread = data;
    prctl(PR_SET_NAME, "http");
    uv_run(&thread->loop, UV_RUN_DEFAULT);
}

static void close_handle(uv_handle_t *handle, void *data)
{
    (void)data;
    if (!uv_is_closing(handle)) uv_close(handle, NULL);
}

static bool open_handles(struct http_thread *thread, GError **error)
{
    int epoll_fd = MHD_get_daemon_info(thread->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    int code = uv_poll_init(&thread->loop, &thread->poll, epoll_fd);

    if (code == 0) code = uv_async_init(&thread->loop, &thread->async, on_async);
    if (code == 0) code = uv_timer_init(&thread->loop, &thread->turn_timer);
    if (code == 0) code = uv_idle_init(&thread->loop, &thread->next_turn);
    if (code == 0) code = uv_timer_init(&thread->loop, &thread->wait_timer);
    if (code == 0) code = uv_timer_init(&thread->loop, &thread->sweep_timer);
    if (code == 0) code = uv_poll_start(&thread->poll, UV_READABLE, on_ready);
    if (code == 0) code = uv_timer_start(&thread->sweep_timer, on_sweep_timer, SWEEP_MS, SWEEP_MS);
    if (code != 0) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "start an HTTP thread: %s",
                    uv_strerror(code));
        return false;
    }
    thread->poll.data = thread->async.data = thread->next_turn.data = thread;
    thread->turn_timer.data = thread->wait_timer.data = thread->sweep_timer.data = thread;
    return true;
}

static void client_closed(void *data)
{
    struct http_thread *thread = data;
    thread->client = NULL;
    uv_close((uv_handle_t *)&thread->poll, NULL);
    uv_close((uv_handle_t *)&thread->async, NULL);
    uv_close((uv_handle_t *)&thread->turn_timer, NULL);
    uv_close((uv_handle_t *)&thread->next_turn, NULL);
    uv_close((uv_handle_t *)&thread->wait_timer, NULL);
    uv_close((uv_handle_t *)&thread->sweep_timer, NULL);
}

/* In the thread: answers all waiting requests, flushes the answers, and closes the handles so that
 * the loop ends. */
static void close_thread(struct http_thread *thread)
{
    int listen_fd = MHD_quiesce_daemon(thread->daemon);

    if (listen_fd >= 0) close(listen_fd);
    thread->closing = true;
    g_mutex_lock(&thread->mutex);
    thread->closed = true; /* operations that come back from now on find nobody */
    g_mutex_unlock(&thread->mutex);
    for (struct request *request = thread->requests, *next = NULL; request != NULL;
         request = next) {
        next = request->next;
        request_abort(request);
    }
    tls_port_stop(thread->tls);
    for (int i = 0; i < CLOSE_TURNS; i++)
        MHD_run(thread->daemon);
    uv_poll_stop(&thread->poll);
    uv_idle_stop(&thread->next_turn);
    MHD_stop_daemon(thread->daemon);
    thread->daemon = NULL;
    client_close(thread->client, client_closed, thread);
}

bool http_thread_open(struct http_thread *thread, struct http_server *server, unsigned number,
                      int listen_fd, GError **error)
{
    thread->server = server;
    thread->plane = server->plane;
    thread->index_number = thread->contact_number = UINT64_MAX;
    g_snprintf(thread->request_prefix, sizeof thread->request_prefix, "%" G_GINT64_MODIFIER "x-%u-",
               server->opened_ms, number);
    thread->request_prefix_size = strlen(thread->request_prefix);
    g_mutex_init(&thread->mutex);
    thread->waiters = waiters_new();
    thread->hang_ups = epoll_create1(EPOLL_CLOEXEC);
    if (thread->hang_ups < 0 || uv_loop_init(&thread->loop) != 0) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "start an HTTP thread's loop");
        goto close_fd;
    }
    thread->tls = tls_port_new(&thread->loop, server->options.tls, want_turn, thread);
    thread->daemon = start_daemon(thread, listen_fd);
    if (thread->daemon == NULL) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "start libmicrohttpd");
        goto close_loop;
    }
    /* Taken from here on: closed with the daemon. */
    if (!open_handles(thread, error)) goto stop_daemon;
    thread->client = client_open(&thread->loop, error);
    if (thread->client == NULL) goto stop_daemon;
    client_set_tls(thread->client, server->options.tls);
    if (uv_thread_create(&thread->thread, thread_main, thread) != 0) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "create an HTTP thread");
        client_close(thread->client, client_closed, thread);
        goto stop_daemon;
    }
    thread->started = true;
    return true;
stop_daemon:
    MHD_stop_daemon(thread->daemon);
    listen_fd = -1;
close_loop:
    tls_port_free(thread->tls);
    uv_walk(&thread->loop, close_handle, NULL);
    uv_run(&thread->loop, UV_RUN_DEFAULT);
    uv_loop_close(&thread->loop);
close_fd:
    if (thread->hang_ups >= 0) close(thread->hang_ups);
    if (listen_fd >= 0) close(listen_fd);
    waiters_free(thread->waiters);
    g_mutex_clear(&thread->mutex);
    return false;
}

void http_thread_close(struct http_thread *thread)
{
    if (!thread->started) return;
    g_mutex_lock(&thread->mutex);
    thread->close_asked = true;
    uv_async_send(&thread->async);
    g_mutex_unlock(&thread->mutex);
    uv_thread_join(&thread->thread);
    thread->started = false;
}

void http_thread_clear(struct http_thread *thread)
{
    finish_operations(thread->done_first);
    thread->done_first = thread->done_last = NULL;
    tls_port_free(thread->tls);
    waiters_free(thread->waiters);
    uv_loop_close(&thread->loop);
    close(thread->hang_ups);
    g_mutex_clear(&thread->mutex);
}
