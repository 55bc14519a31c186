#include "http/http_thread.h"
#include "http/api/authority.h"
#include "lib/base/lock_scope.h"

#include "http/agents/agent_facts.h"
#include "http/agents/agent_links.h"
#include "http/agents/evictor.h"
#include "http/auth/auth.h"
#include "http/core/admission.h"
#include "http/core/request_wait.h"
#include "http/forward/forward.h"
#include "http/handling/reading.h"
#include "http/handling/request_flow.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/threads/background.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/inboxes.h"

#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define CONNECTIONS_MAX (3u * LIMIT_NODES + 4096) /* each may hold CONNECTION_BYTES */
#define CONNECTIONS_MIN 16u
#define DESCRIPTORS_KEPT 256u /* for the log, snapshots and other servers */
/* Cookies may fill almost half, because libmicrohttpd copies them. It wipes all of it after each
 * request, so every idle connection has this much resident memory. */
#define CONNECTION_BYTES ((size_t)32 * 1024)
#define TICK_MS 2000
#define HEARTBEAT_MS 250
#define CLOSE_MS 10000 /* for the calls in progress */
#define CLOSE_POLL_MS 10
#define EVENTS_AT_ONCE 256

/* ------------------------------------------------------------------ waiting requests */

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

/* What has changed since the waiters were last notified. */
struct changes {
    GPtrArray *events;
    uint64_t index, cluster_index, tokens_index;
    bool missed; /* some events left the ring before they were read */
};

/* Reads the next events from the ring; false when there are none. */
static bool read_changes(struct http_thread *thread, struct changes *changes)
{
    const struct state *state = shared_state_read(thread->plane->state);
    const struct events *ring = state_events(state);
    uint64_t first = events_first_position(ring), end = events_end_position(ring);

    changes->index = state_index(state);
    changes->tokens_index = state_tokens_index(state);
    changes->cluster_index = state_cluster_index(state);
    /* A snapshot brings another ring, whose positions are its own. */
    changes->missed = thread->events_ring != ring || thread->events_position < first;
    thread->events_ring = ring;
    if (changes->missed || waiters_count(thread->waiters) == 0) thread->events_position = end;
    while (thread->events_position < end && changes->events->len < EVENTS_AT_ONCE)
        g_ptr_array_add(changes->events, event_ref(events_at(ring, thread->events_position++)));
    shared_state_done(thread->plane->state);
    return changes->events->len > 0;
}

/* The settings and the leader change without an event. */
static void wake_cluster(struct http_thread *thread, uint64_t cluster_index, GPtrArray *woken)
{
    const struct server_status *status = http_thread_status(thread);
    if (thread->notified_cluster_index != cluster_index ||
        thread->notified_leader != status->leader_id) {
        thread->notified_cluster_index = cluster_index;
        thread->notified_leader = status->leader_id;
        waiters_wake_kind(thread->waiters, WAITER_CLUSTER, woken);
        forward_on_leader(thread);
    }
}

/* Messages are too frequent to have events, and downloads would need one for each node. */
static void wake_agents(struct http_thread *thread, GPtrArray *woken)
{
    const struct state *state = shared_state_read(thread->plane->state);
    EACH_CHILD (child, walk_all_inbox_news(state, thread->notified_inbox_index))
        waiters_wake_assignments(thread->waiters, child->node, child->assigned->inbox_index, woken);
    if (state_downloads_index(state) > thread->notified_inbox_index)
        EACH_NODE (node, state, NULL)
            waiters_wake_assignments(thread->waiters, node->name, state_downloads_index(state),
                                     woken);
    thread->notified_inbox_index = state_index(state);
    shared_state_done(thread->plane->state);
}

static void notify_waiters(struct http_thread *thread)
{
    g_autoptr(GPtrArray) events = g_ptr_array_new_with_free_func((GDestroyNotify)event_unref);
    g_autoptr(GPtrArray) woken = g_ptr_array_new();
    struct changes changes = {.events = events};

    for (bool more = true; more;) {
        more = read_changes(thread, &changes);
        if (changes.missed) waiters_wake_all(thread->waiters, woken);
        for (guint i = 0; i < events->len; i++) {
            g_autoptr(child_scope) child = NULL;
            g_autoptr(GPtrArray) names = NULL;
            struct waiter_groups groups = groups_of(thread, events->pdata[i], &child, &names);
            waiters_wake_event(thread->waiters, events->pdata[i], &groups, woken);
        }
        g_ptr_array_set_size(events, 0);
    }
    wake_agents(thread, woken);
    wake_cluster(thread, changes.cluster_index, woken);
    waiters_wake_index(thread->waiters, changes.index, woken);
    request_wake_all(woken, WAKE_EVENT);
    if (thread->notified_tokens_index != changes.tokens_index) auth_review(thread);
    thread->notified_tokens_index = changes.tokens_index;
    request_arm_timer(thread);
}

static void on_tick(void *data)
{
    struct http_thread *thread = data;
    request_counts_set_waiting(&thread->counts, thread->suspended_count);
    admission_tick(thread);
    auth_review(thread); /* tokens expire, and children leave scopes */
    reading_tick(thread);
    if (thread == thread->server->threads) {
        agent_facts_tick(thread->server->agent_facts, thread);
        authority_tick(thread);
    }
    request_arm_timer(thread);
}

/* ------------------------------------------------------------------ between the loops */

void http_thread_notify(struct http_thread *thread)
{
    LOCK_SCOPE(&thread->mutex);
    if (!thread->closed && !thread->state_changed) {
        thread->state_changed = true;
        if (thread->done_first == NULL) uv_async_send(&thread->async);
    }
}

static void catch_up(struct http_thread *thread)
{
    g_mutex_lock(&thread->mutex);
    bool changed = thread->state_changed;
    thread->state_changed = false;
    g_mutex_unlock(&thread->mutex);
    if (!changed) return;
    thread->status_known = false;
    notify_waiters(thread);
    if (thread->evictor != NULL) evictor_notify(thread->evictor);
}

static void finish_operations(struct pending_operation *first)
{
    for (struct pending_operation *pending = first, *next = NULL; pending != NULL; pending = next) {
        next = pending->next;
        request_finish_operation(pending);
    }
}

static void close_thread(struct http_thread *thread);

static void on_async(uv_async_t *async)
{
    struct http_thread *thread = async->data;

    g_mutex_lock(&thread->mutex);
    struct pending_operation *first = thread->done_first;
    thread->done_first = thread->done_last = NULL;
    bool close_requested = thread->close_requested;
    g_mutex_unlock(&thread->mutex);

    /* Without requests only the evictor needs to be notified. `state_changed` then stays set until
     * the next run, so that further changes do not wake this thread. */
    if (thread->requests != NULL || thread->evictor != NULL) catch_up(thread);
    finish_operations(first);
    if (thread->closing) return;
    if (close_requested) close_thread(thread);
    else http_driver_flush(thread->driver);
}

static void before_run(void *data)
{
    struct http_thread *thread = data;
    if (thread->requests == NULL) catch_up(thread); /* on_async has not */
}

/* ------------------------------------------------------------------ opening and closing */

/* Per thread. A forwarded request takes two descriptors, and the Raft log must never lack one. */
static unsigned connections_max(unsigned thread_count)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return CONNECTIONS_MAX;
    rlim_t left = limit.rlim_cur > DESCRIPTORS_KEPT ? limit.rlim_cur - DESCRIPTORS_KEPT : 0;
    return (unsigned)CLAMP(left / 2 / thread_count, CONNECTIONS_MIN, CONNECTIONS_MAX);
}

static bool only_lingers(void *data)
{
    const struct http_thread *thread = data;
    return thread->lingering_count > 0 && thread->suspended_count == thread->open_count;
}

static void on_evicted(void *data, const char *client)
{
    const struct http_thread *thread = data;
    overloads_add(thread->server->overloads, client, "idle connections", clock_boot_ms());
}

static struct http_driver *open_driver(struct http_thread *thread, int listen_fd, GError **error)
{
    struct http_driver_options options = {
        .listen_fd = listen_fd,
        .tls = thread->server->options.tls,
        .connections_max = thread->connections_max,
        .connection_bytes = CONNECTION_BYTES,
        .tick_ms = TICK_MS,
        .data = thread,
        .on_request = request_handle,
        .on_completed = request_completed,
        .on_disconnect = request_disconnected,
        .on_tick = on_tick,
        .on_target = request_open,
        .on_evicted = on_evicted,
        .before_run = before_run,
        .only_lingers = only_lingers,
    };
    return http_driver_open(&thread->loop, &options, error);
}

/* Tells the leader's loop that lease renewals are being read. */
static void on_heartbeat(uv_timer_t *timer)
{
    const struct http_thread *thread = timer->data;
    server_status_set_http_heartbeat(thread->plane->status, thread->number, clock_boot_ms());
}

static void *thread_main(void *data)
{
    struct http_thread *thread = data;
    thread->links = agent_links_open(&thread->loop, thread->server->options.tls);
    if (thread->number == 0) thread->evictor = evictor_open(thread);
    thread->backlogs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    thread->newest_batches = g_hash_table_new(g_str_hash, g_str_equal);
    admission_open(thread);
    uv_timer_init(&thread->loop, &thread->heartbeat);
    thread->heartbeat.data = thread;
    uv_timer_start(&thread->heartbeat, on_heartbeat, 0, HEARTBEAT_MS);
    uv_run(&thread->loop, UV_RUN_DEFAULT);
    admission_clear(thread);
    g_hash_table_unref(thread->backlogs);
    g_hash_table_unref(thread->newest_batches);
    return NULL;
}

static void close_handle(uv_handle_t *handle, void *data)
{
    (void)data;
    if (!uv_is_closing(handle)) uv_close(handle, NULL);
}

static bool start_thread(struct http_thread *thread, GError **error)
{
    thread->async.data = thread->wait_timer.data = thread;
    uv_timer_init(&thread->loop, &thread->wait_timer);
    int code = uv_async_init(&thread->loop, &thread->async, on_async);
    if (code != 0)
        return error_set(error, ERROR_FAILED, "cannot start an HTTP thread: %s", uv_strerror(code));
    thread->thread = background_thread_start("http", thread_main, thread, error);
    return thread->thread != NULL;
}

static void client_closed(void *data)
{
    struct http_thread *thread = data;
    thread->client = NULL;
    uv_walk(&thread->loop, close_handle, NULL);
}

/* Responds to all waiting requests, except for calls that a child may be working on. Once there are
 * none, flushes the responses and closes the handles, so that the loop ends. */
static void continue_closing(uv_timer_t *timer)
{
    struct http_thread *thread = timer->data;
    bool has_time = http_thread_now_ms(thread) < thread->close_by_ms, has_calls = false;
    for (struct request *request = thread->requests; request != NULL; request = request->next)
        if (has_time && request->maybe_delivered > 0) has_calls = true;
        else request_abort(request);
    if (has_calls) return;
    uv_timer_stop(timer);
    http_driver_close(thread->driver);
    thread->driver = NULL;
    agent_links_close(thread->links);
    client_close(thread->client, client_closed, thread);
}

static void close_thread(struct http_thread *thread)
{
    thread->closing = true;
    g_clear_pointer(&thread->evictor, evictor_close);
    g_mutex_lock(&thread->mutex);
    thread->closed = true; /* operations that finish from now on are discarded */
    g_mutex_unlock(&thread->mutex);
    thread->close_by_ms = http_thread_now_ms(thread) + CLOSE_MS;
    uv_timer_init(&thread->loop, &thread->close_timer);
    thread->close_timer.data = thread;
    uv_timer_start(&thread->close_timer, continue_closing, CLOSE_POLL_MS, CLOSE_POLL_MS);
    continue_closing(&thread->close_timer);
}

bool http_thread_open(struct http_thread *thread, struct http_server *server, unsigned number,
                      int listen_fd, GError **error)
{
    thread->server = server;
    thread->number = number;
    thread->plane = server->plane;
    thread->connections_max = connections_max(server->options.threads);
    g_snprintf(thread->request_prefix, sizeof thread->request_prefix, "%" G_GINT64_MODIFIER "x-%u-",
               server->opened_ms, number);
    thread->request_prefix_size = strlen(thread->request_prefix);
    thread->verified_tokens = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    g_mutex_init(&thread->mutex);
    thread->waiters = waiters_new();
    if (uv_loop_init(&thread->loop) != 0) {
        error_set(error, ERROR_FAILED, "cannot create the event loop of an HTTP thread");
        close(listen_fd);
        goto free_waiters;
    }
    thread->driver = open_driver(thread, listen_fd, error);
    if (thread->driver == NULL) goto close_loop;
    thread->client = client_open(&thread->loop, error);
    if (thread->client == NULL) goto close_driver;
    client_set_tls(thread->client, server->options.tls);
    if (start_thread(thread, error)) return true;
    client_close(thread->client, client_closed, thread);
close_driver:
    http_driver_close(thread->driver);
close_loop:
    uv_run(&thread->loop, UV_RUN_DEFAULT);
    uv_loop_close(&thread->loop);
free_waiters:
    waiters_free(thread->waiters);
    g_mutex_clear(&thread->mutex);
    g_hash_table_unref(thread->verified_tokens);
    return false;
}

void http_thread_stop(struct http_thread *thread)
{
    if (thread->thread == NULL) return;
    LOCK_SCOPE(&thread->mutex);
    thread->close_requested = true;
    uv_async_send(&thread->async);
}

void http_thread_join(struct http_thread *thread)
{
    g_clear_pointer(&thread->thread, g_thread_join);
}

void http_thread_clear(struct http_thread *thread)
{
    finish_operations(thread->done_first);
    thread->done_first = thread->done_last = NULL;
    waiters_free(thread->waiters);
    renderings_clear(&thread->renderings);
    g_hash_table_unref(thread->verified_tokens);
    uv_loop_close(&thread->loop);
    g_mutex_clear(&thread->mutex);
}
