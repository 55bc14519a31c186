#include "lib/base/each.h"
#include "lib/base/message.h"
#include "proxy/decide/activity.h"
#include "proxy/node_link_internal.h"
#include <errno.h>

#define FENCES_PER_EPOCH 65536
#define UNRESPONSIVE_MS 2000 /* without a PONG, after which the node gets no new requests */
#define FAILURE_PAUSE_MS 100
#define FAILURE_KEPT_MS 60000 /* if no further request tries the process */
#define LOG_INTERVAL_MS 10000
#define TURNS_MIN 4 /* fits the smallest usual listen backlog, which is Python's 5 */
#define REQUESTS_PER_EXTRA_TURN 4
/* A request that began during a stop keeps the gate open too, once it is this old. */
#define SLOW_REQUEST_MS 1000
/* After a RELEASE: the time for the agent to close the gate, before the next long poll begins. */
#define RELEASE_PAUSE_MS 100
#define LINGER_MAX_MS 1000u /* between the last request and the end of BUSY */
#define USE_REPORT_MS 1000  /* between two reports of the use of a SILENT process */

/* What the agent has been told about a process. */
enum reported_use { REPORTED_QUIET, REPORTED_SILENT, REPORTED_BUSY };

/* A route. It outlives its withdrawal while it is in use, and can then be offered again. */
struct process {
    struct route route; /* first, for the casts */
    const struct node_links *links;
    struct node_link *link; /* NULL: its node is gone */
    bool is_replaced;
    char *destination;
    uint64_t fence, drain_ms;
    bool owes_withdrawn;
    bool is_on_trial; /* no request gets a turn */
    uint64_t avoided_until_ms;

    uint64_t pass;
    int error; /* while it is in link->failing: an errno */
    uint64_t failing_since_ms, failed_ms;

    GQueue requests; /* struct route_request, the oldest first */
    GQueue streams;  /* those for which no stop waits */
    struct activity activity;
    enum reported_use reported; /* while it is in link->busy */
    uint64_t reported_ms;       /* the last use that the agent knows */
    uint64_t quiet_ms, linger_ms;
    bool gives_way;   /* its connections are being closed */
    uint64_t stop_ms; /* when the stop began */
    bool holds_gate;  /* as far as the agent knows */

    /* Queues of struct route_request that wait. */
    GQueue connecting;
    GQueue awaiting_turn;
    GQueue saving;        /* for the unanswered SAVE */
    GQueue awaiting_save; /* for the next one */
    unsigned turns;       /* requests whose connection the process may not have accepted yet */
    uint64_t save;        /* the number of its unanswered SAVE; 0: there is none */
    bool awaits_offer;    /* since the connection broke; its next SAVE waits for that */
    uint64_t next_log_ms; /* of a failure */
};

static struct process *process_of(const struct route_request *request)
{
    return (struct process *)request->route;
}

static uint64_t now_ms_of(const struct process *process)
{
    return uv_now(process->links->loop);
}

static bool may_log(struct process *process)
{
    if (now_ms_of(process) < process->next_log_ms) return false;
    process->next_log_ms = now_ms_of(process) + LOG_INTERVAL_MS;
    return true;
}

/* ------------------------------------------------------------------ waits */

void route_cancel_wait(struct route_request *request)
{
    if (request->queue != NULL) g_queue_unlink(request->queue, &request->wait);
    request->queue = NULL;
}

void route_enqueue_wait(struct route_request *request, GQueue *queue)
{
    route_cancel_wait(request);
    request->queue = queue;
    request->wait.data = request;
    g_queue_push_tail_link(queue, &request->wait);
}

static void finish(const struct process *process, struct route_request *request,
                   enum route_outcome outcome, enum cause cause)
{
    request->cause = cause;
    process->links->finish(request, outcome, process->links->data);
}

static void finish_all(const struct process *process, GQueue *waits, enum route_outcome outcome,
                       enum cause cause)
{
    while (!g_queue_is_empty(waits))
        finish(process, g_queue_peek_head(waits), outcome, cause);
}

static void move_waits(GQueue *from, GQueue *to)
{
    while (!g_queue_is_empty(from))
        route_enqueue_wait(g_queue_peek_head(from), to);
}

/* ------------------------------------------------------------------ what the agent is told */

static bool is_attached(const struct process *process)
{
    return process->link != NULL && !process->is_replaced;
}

static void send_name(const struct process *process, Brood__RouteMessage__Kind kind)
{
    if (process->link->state == LINK_OPEN)
        route_message_send_name(process->link->link, kind, process->route.name);
}

static bool is_used(const struct process *process)
{
    return process->requests.length > 0 || process->streams.length > 0;
}

static enum reported_use reported_use(const struct process *process)
{
    return g_hash_table_contains(process->link->busy, process) ? process->reported : REPORTED_QUIET;
}

static void send_use(struct process *process)
{
    static const Brood__RouteMessage__Kind kinds[] = {[REPORTED_QUIET] = ROUTE_MESSAGE(QUIET),
                                                      [REPORTED_SILENT] = ROUTE_MESSAGE(SILENT),
                                                      [REPORTED_BUSY] = ROUTE_MESSAGE(BUSY)};
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = kinds[process->reported];
    message.name = process->route.name;
    process->reported_ms = process->activity.used_ms;
    if (process->reported != REPORTED_BUSY)
        MESSAGE_SET(&message, number, now_ms_of(process) - process->reported_ms);
    else if (process->linger_ms > 0) MESSAGE_SET(&message, lingers, true);
    if (process->route.is_unattended) MESSAGE_SET(&message, gives_way, true);
    if (process->link->state == LINK_OPEN) route_message_send(process->link->link, &message);
}

/* A process whose requests have short gaps stays busy for longer, so that they cause few messages.
 */
static void report_use(struct process *process, enum reported_use use)
{
    enum reported_use before = reported_use(process);
    if (use == before) return;
    if (use == REPORTED_BUSY) {
        bool is_frequent = now_ms_of(process) < process->quiet_ms + LINGER_MAX_MS;
        process->linger_ms =
            is_frequent ? MIN(4 * process->linger_ms + NODE_LINK_TICK_MS, LINGER_MAX_MS) : 0;
    }
    if (before == REPORTED_BUSY) process->quiet_ms = now_ms_of(process);
    if (use == REPORTED_QUIET) g_hash_table_remove(process->link->busy, process);
    else g_hash_table_add(process->link->busy, process);
    process->reported = use;
    send_use(process);
}

static bool keeps_place(const struct process *process)
{
    uint64_t now_ms = now_ms_of(process);
    if (activity_keeps_place(&process->activity, process->drain_ms, now_ms)) return true;
    EACH_LINKED (const struct route_request, request, process->requests.head)
        if (request->awaits_answer &&
            activity_request_keeps_place(now_ms - request->acquired_ms, request->may_repeat,
                                         process->drain_ms))
            return true;
    return false;
}

static enum reported_use present_use(const struct process *process)
{
    if (!is_used(process)) return REPORTED_QUIET;
    return keeps_place(process) ? REPORTED_BUSY : REPORTED_SILENT;
}

static void review_use(struct process *process)
{
    uint64_t used_ms = process->activity.used_ms;
    if (process->reported == REPORTED_BUSY && now_ms_of(process) < used_ms + process->linger_ms)
        return;
    report_use(process, present_use(process));
    if (process->reported == REPORTED_SILENT && used_ms >= process->reported_ms + USE_REPORT_MS)
        send_use(process);
}

static void send_withdrawn(struct process *process)
{
    if (process->owes_withdrawn) send_name(process, ROUTE_MESSAGE(WITHDRAWN));
    process->owes_withdrawn = false;
}

/* ------------------------------------------------------------------ use */

static GQueue *uses_of(const struct route_request *request)
{
    struct process *process = process_of(request);
    return request->kind == USE_STREAM ? &process->streams : &process->requests;
}

static void make_stream(struct route_request *request)
{
    g_queue_unlink(uses_of(request), &request->use);
    request->kind = USE_STREAM;
    g_queue_push_tail_link(uses_of(request), &request->use);
}

bool route_is_endless(const struct route_request *request)
{
    const struct process *process = process_of(request);
    if (request->kind != USE_EVENTS) return request->kind == USE_STREAM;
    return now_ms_of(process) >= request->acquired_ms + process->drain_ms;
}

/* The oldest request that a stop waits for, or NULL. */
static const struct route_request *oldest_request(struct process *process)
{
    while (process->requests.length > 0 && route_is_endless(g_queue_peek_head(&process->requests)))
        make_stream(g_queue_peek_head(&process->requests));
    return g_queue_peek_head(&process->requests);
}

static void follow_stop(struct process *process)
{
    if (!process->route.is_stopping || process->route.is_withdrawn) return;
    const struct route_request *oldest = oldest_request(process);
    bool holds = oldest != NULL && (oldest->acquired_ms <= process->stop_ms ||
                                    now_ms_of(process) >= oldest->acquired_ms + SLOW_REQUEST_MS);
    if (holds == process->holds_gate) return;
    process->holds_gate = holds;
    send_name(process, holds ? ROUTE_MESSAGE(HOLD) : ROUTE_MESSAGE(RELEASE));
    if (!holds) process->avoided_until_ms = now_ms_of(process) + RELEASE_PAUSE_MS;
}

static void abandon_saves(struct process *process)
{
    process->save = 0;
    finish_all(process, &process->saving, ROUTE_FAILED, CAUSE_SAVE_FAILED);
    finish_all(process, &process->awaiting_save, ROUTE_FAILED, CAUSE_SAVE_FAILED);
}

/* For a withdrawn process: settles it with the agent, and frees its name on the link. */
static void detach(struct process *process)
{
    struct node_link *link = process->link;
    abandon_saves(process);
    report_use(process, REPORTED_QUIET);
    send_withdrawn(process);
    if (!g_hash_table_contains(link->watches, process->route.name))
        send_name(process, ROUTE_MESSAGE(UNWATCH));
    g_hash_table_remove(link->processes, process->route.name);
    g_hash_table_add(link->replaced, process);
    process->is_replaced = true;
}

/* May free the process. */
static void follow_use(struct process *process)
{
    follow_stop(process);
    if (!process->route.is_withdrawn || oldest_request(process) != NULL) return;
    if (process->streams.length > 0) {
        send_withdrawn(process);
        return;
    }
    if (is_attached(process)) detach(process);
    if (process->link != NULL) g_hash_table_remove(process->link->replaced, process);
    g_free(process->destination);
    g_free(process);
}

void route_acquire(struct route *route, struct route_request *request)
{
    struct process *process = (struct process *)route;
    g_assert(!route->is_withdrawn && request->route == NULL);
    request->route = route;
    request->kind = USE_REQUEST;
    request->may_repeat = request->has_old_connection = false;
    request->acquired_ms = now_ms_of(process);
    request->use.data = request;
    g_queue_push_tail_link(&process->requests, &request->use);
    request->awaits_answer = true;
    activity_begin_request(&process->activity, now_ms_of(process));
    report_use(process, REPORTED_BUSY);
}

static void end_answer(struct route_request *request)
{
    struct process *process = process_of(request);
    if (request->awaits_answer)
        activity_end_request(&process->activity, !process->gives_way, now_ms_of(process));
    request->awaits_answer = false;
}

void route_record_data(struct route_request *request, size_t size)
{
    struct process *process = process_of(request);
    if (size == 0) return;
    uint64_t now_ms = now_ms_of(process);
    activity_record_data(&process->activity, size, !request->awaits_answer, now_ms);
    if (process->reported == REPORTED_SILENT && !process->route.is_withdrawn &&
        activity_keeps_place(&process->activity, process->drain_ms, now_ms))
        report_use(process, REPORTED_BUSY);
}

/* A new stream counts as data, so that two keys cannot displace each other without a pause. */
static void open_stream(struct route_request *request)
{
    end_answer(request);
    route_record_data(request, 1);
}

void route_begin_events(struct route_request *request, bool is_answer)
{
    request->kind = USE_EVENTS;
    if (!is_answer) open_stream(request);
}

void route_begin_stream(struct route_request *request)
{
    open_stream(request);
    make_stream(request);
    follow_use(process_of(request));
}

void route_return(struct route_request *request)
{
    struct process *process = process_of(request);
    route_cancel_wait(request);
    route_end_turn(request);
    g_queue_unlink(uses_of(request), &request->use);
    end_answer(request);
    request->route = NULL;
    follow_use(process);
}

/* ------------------------------------------------------------------ connections */

bool node_link_is_responsive(const struct node_link *link)
{
    return link->pong == link->ping || node_link_now_ms(link) < link->ping_ms + UNRESPONSIVE_MS;
}

/* An agent that does not respond may only be stalled. Its processes are then still reached on the
 * connections that exist. */
static bool is_unreachable(const struct node_link *link)
{
    return !node_link_is_responsive(link) && link->tunnel != NULL &&
           tunnel_is_stalled(link->tunnel);
}

bool route_is_usable(const struct route *route)
{
    const struct process *process = (const struct process *)route;
    if (now_ms_of(process) < process->avoided_until_ms) return false;
    if (node_link_is_responsive(process->link)) return true;
    return !upstream_pool_is_empty(&route->pool) && !is_unreachable(process->link);
}

/* The limit grows with the requests that the process has taken, so that a burst of long polls is
 * admitted in logarithmic time. */
static bool has_free_turn(const struct process *process)
{
    unsigned requests = process->requests.length;
    unsigned taken = requests - MIN(requests, process->awaiting_turn.length + process->turns);
    return !process->is_on_trial && process->turns < TURNS_MIN + taken / REQUESTS_PER_EXTRA_TURN;
}

static void grant_turns(struct process *process)
{
    bool is_usable = !process->route.is_withdrawn && route_is_usable(&process->route);
    while (!g_queue_is_empty(&process->awaiting_turn)) {
        if (is_usable && !has_free_turn(process)) return;
        struct route_request *request = g_queue_peek_head(&process->awaiting_turn);
        request->has_turn = is_usable;
        if (is_usable) process->turns += 1;
        finish(process, request, is_usable ? ROUTE_MAY_CONNECT : ROUTE_TRY_AGAIN, CAUSE_NONE);
    }
}

void route_await_turn(struct route_request *request)
{
    route_enqueue_wait(request, &process_of(request)->awaiting_turn);
    grant_turns(process_of(request));
}

void route_end_turn(struct route_request *request)
{
    if (!request->has_turn) return;
    request->has_turn = false;
    process_of(request)->turns -= 1;
    grant_turns(process_of(request));
}

struct tcp_socket *route_connect(struct route_request *request, uint64_t timeout_ms)
{
    struct process *process = process_of(request);
    if (process->route.is_withdrawn) return NULL;
    const struct node_link *link = process->link;
    struct tcp_socket *upstream =
        link->tunnel != NULL ? tunnel_connect(link->tunnel, process->pass, timeout_ms)
                             : connector_connect(link->connector, process->pass, timeout_ms);
    process->route.pool.last_serial += 1;
    upstream->serial = process->route.pool.last_serial;
    route_enqueue_wait(request, &process->connecting);
    return upstream;
}

bool route_record_connection(struct route_request *request)
{
    struct process *process = process_of(request);
    route_cancel_wait(request);
    if (process->route.is_withdrawn) return false;
    g_hash_table_remove(process->link->failing, process);
    return true;
}

void route_make_room(struct route_request *request, const struct tcp_socket *upstream)
{
    struct process *process = process_of(request);
    if (process->route.is_withdrawn) return;
    upstream_pool_make_room(&process->route.pool, upstream->serial - 1);
    send_name(process, ROUTE_MESSAGE(MAKE_ROOM));
}

static void take_call_for_room(struct node_link *link, const char *name)
{
    struct process *process = g_hash_table_lookup(link->processes, name);
    if (process != NULL)
        upstream_pool_make_room(&process->route.pool, process->route.pool.last_serial);
}

/* A process that is about to be withdrawn refuses connections too. */
static bool has_lasting_failure(const struct process *process)
{
    return process->error == ETIMEDOUT ||
           process->failed_ms >= process->failing_since_ms + FAILURE_REPORT_MS;
}

static void mark_failing(struct process *process, int error)
{
    if (g_hash_table_add(process->link->failing, process))
        process->failing_since_ms = now_ms_of(process);
    process->failed_ms = now_ms_of(process);
    process->error = error;
    if (has_lasting_failure(process) && may_log(process))
        g_warning("cannot connect to a process name=%s node=%s: %s", process->route.name,
                  process->link->node->name, g_strerror(error));
}

bool route_record_failure(struct route_request *request, int error)
{
    struct process *process = process_of(request);
    route_cancel_wait(request);
    if (process->route.is_withdrawn) return false;
    process->avoided_until_ms = now_ms_of(process) + FAILURE_PAUSE_MS;
    if (error == ESTALE || !node_link_is_responsive(process->link)) return false;
    mark_failing(process, error);
    return true;
}

bool route_is_failing(const struct route *route)
{
    const struct process *process = (const struct process *)route;
    return g_hash_table_contains(process->link->failing, process);
}

char *processes_describe_failure(const struct node_link *link)
{
    EACH_HASH_KEY (const struct process, process, link->failing) {
        if (has_lasting_failure(process) &&
            node_link_now_ms(link) < process->failed_ms + FAILURE_KEPT_MS)
            return g_strdup_printf("cannot connect to '%s': %s", process->route.name,
                                   g_strerror(process->error));
    }
    return NULL;
}

/* ------------------------------------------------------------------ saves */

/* The agent could not begin a second save before the end of the first anyway. */
static void send_save(struct process *process)
{
    if (process->save != 0 || g_queue_is_empty(&process->awaiting_save)) return;
    move_waits(&process->awaiting_save, &process->saving);
    process->link->last_save += 1;
    process->save = process->link->last_save;
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(SAVE);
    message.name = process->route.name;
    MESSAGE_SET(&message, number, process->save);
    MESSAGE_SET(&message, fence, process->fence);
    route_message_send(process->link->link, &message);
}

/* The response to its SAVE is lost. A later one covers the same writes, if the process still runs.
 */
static void suspend_saves(struct process *process)
{
    process->save = 0;
    process->awaits_offer = true;
    move_waits(&process->saving, &process->awaiting_save);
}

static void resume_saves(struct process *process)
{
    process->awaits_offer = false;
    if (process->link->state == LINK_OPEN) send_save(process);
    else abandon_saves(process);
}

void route_await_save(struct route_request *request)
{
    struct process *process = process_of(request);
    route_enqueue_wait(request, &process->awaiting_save);
    if (!is_attached(process)) abandon_saves(process);
    else if (!process->awaits_offer) resume_saves(process);
}

static void take_saved(struct node_link *link, const Brood__RouteMessage *saved)
{
    struct process *process = g_hash_table_lookup(link->processes, saved->name);
    if (process == NULL || process->save == 0 || process->save != saved->number) return;
    if (saved->error != NULL && may_log(process))
        g_warning("cannot store the files or the state for a response name=%s: %s", saved->name,
                  saved->error);
    process->save = 0;
    if (saved->error == NULL) finish_all(process, &process->saving, ROUTE_SAVED, CAUSE_NONE);
    else finish_all(process, &process->saving, ROUTE_FAILED, CAUSE_SAVE_FAILED);
    send_save(process);
}

void processes_stop_awaiting_offers(struct node_link *link)
{
    link->restart_ms = 0;
    EACH_HASH_VALUE (struct process, process, link->processes)
        resume_saves(process);
}

/* ------------------------------------------------------------------ offers */

/* May free the process. */
static void withdraw(struct process *process)
{
    if (process->route.is_withdrawn) return;
    process->route.is_withdrawn = true;
    finish_all(process, &process->connecting, ROUTE_TRY_AGAIN, CAUSE_NONE);
    grant_turns(process);
    g_hash_table_remove(process->link->failing, process);
    upstream_pool_clear(&process->route.pool);
    process->links->withdrawn(&process->route, process->destination, process->links->data);
    follow_use(process);
}

static struct process *process_add(struct node_link *link, const Brood__RouteMessage *offer,
                                   const char *destination)
{
    struct process *process = g_new(struct process, 1);
    *process = (struct process){.route.is_withdrawn = true,
                                .links = link->links,
                                .link = link,
                                .destination = g_strdup(destination),
                                .fence = offer->fence};
    g_strlcpy(process->route.name, offer->name, sizeof process->route.name);
    g_hash_table_insert(link->processes, process->route.name, process);
    return process;
}

static void take_stop(struct process *process, bool is_stopping)
{
    process->route.is_stopping = process->holds_gate = is_stopping;
    process->stop_ms = now_ms_of(process);
    process->avoided_until_ms = 0;
    follow_stop(process);
    /* Its replacement may be running already. */
    if (is_stopping) process->links->needs_servers(process->links->data);
}

/* A node gets requests only for what a server has named. */
static void take_offer(struct node_link *link, const Brood__RouteMessage *offer)
{
    const struct watch *watch = g_hash_table_lookup(link->watches, offer->name);
    struct process *process = g_hash_table_lookup(link->processes, offer->name);
    if (watch == NULL || offer->fence / FENCES_PER_EPOCH != watch->epoch) return;
    if (process != NULL && !process->route.is_withdrawn) {
        if (process->fence != offer->fence) return;
        process->pass = offer->pass;
        process->is_on_trial = offer->on_trial;
        take_stop(process, offer->stopping);
        grant_turns(process);
        return;
    }
    if (process != NULL && process->fence != offer->fence) detach(g_steal_pointer(&process));
    if (process == NULL) process = process_add(link, offer, watch->destination);
    process->pass = offer->pass;
    process->route.pool.keeps_only_young = offer->is_published;
    process->drain_ms = offer->drain_ms;
    process->is_on_trial = offer->on_trial;
    process->route.is_withdrawn = false;
    if (offer->awaits_commits) process->route.is_durable = true;
    send_withdrawn(process);
    process->gives_way = process->route.has_lost_streams = false;
    report_use(process, present_use(process));
    resume_saves(process);
    take_stop(process, offer->stopping);
    link->links->offered(&process->route, process->destination, link->links->data);
}

/* A program may not exit before its streams have ended, so the proxy ends them first. */
static void give_way(struct process *process)
{
    report_use(process, present_use(process));
    if (process->reported != REPORTED_SILENT) return;
    process->gives_way = true;
    process->route.has_lost_streams = process->streams.length > 0;
    EACH_LINKED (const struct route_request, request, process->requests.head)
        if (!request->awaits_answer) process->route.has_lost_streams = true;
    EACH_LINKED (struct route_request, request, process->requests.head)
        finish(process, request, ROUTE_GIVE_WAY, CAUSE_GAVE_WAY);
    EACH_LINKED (struct route_request, request, process->streams.head)
        finish(process, request, ROUTE_GIVE_WAY, CAUSE_GAVE_WAY);
}

static void take_hurry(struct node_link *link, const char *name)
{
    struct process *process = g_hash_table_lookup(link->processes, name);
    if (process != NULL) process->linger_ms = 0;
}

static void take_withdrawal(struct node_link *link, const Brood__RouteMessage *withdrawal)
{
    const char *name = withdrawal->name;
    struct process *process = g_hash_table_lookup(link->processes, name);
    if (process == NULL || process->owes_withdrawn) { /* its offer was ignored */
        route_message_send_name(link->link, ROUTE_MESSAGE(WITHDRAWN), name);
        return;
    }
    process->owes_withdrawn = true;
    if (withdrawal->gives_way) give_way(process);
    if (process->route.is_withdrawn) follow_use(process);
    else withdraw(process);
}

void processes_take_message(struct node_link *link, const Brood__RouteMessage *message)
{
    if (message->kind == ROUTE_MESSAGE(MAKE_ROOM)) take_call_for_room(link, message->name);
    else if (message->kind == ROUTE_MESSAGE(OFFER)) take_offer(link, message);
    else if (message->kind == ROUTE_MESSAGE(SAVED)) take_saved(link, message);
    else if (message->kind == ROUTE_MESSAGE(WITHDRAW)) take_withdrawal(link, message);
    else if (message->kind == ROUTE_MESSAGE(HURRY)) take_hurry(link, message->name);
}

/* ------------------------------------------------------------------ for the link */

/* A long poll may have begun just before the gate was closed. It would delay all other visitors,
 * and then be cut. */
static void repeat_slow_requests(const struct process *process)
{
    if (!process->route.is_stopping || !process->owes_withdrawn) return;
    EACH_LINKED (struct route_request, request, process->requests.head)
        if (request->may_repeat && now_ms_of(process) >= request->acquired_ms + SLOW_REQUEST_MS)
            finish(process, request, ROUTE_TRY_AGAIN, CAUSE_NONE);
}

/* Another process may be able to take the requests that depend on an agent that does not respond.
 */
static void divert_requests(struct process *process, bool is_node_unreachable)
{
    finish_all(process, &process->connecting, ROUTE_TRY_AGAIN, CAUSE_NONE);
    EACH_LINKED (struct route_request, request, process->requests.head)
        if (is_node_unreachable && request->has_old_connection)
            finish(process, request, ROUTE_TRY_AGAIN, CAUSE_NONE);
}

void processes_tick(struct node_link *link)
{
    bool is_node_unreachable = is_unreachable(link);
    g_autoptr(GList) busy = g_hash_table_get_keys(link->busy);
    EACH_LINKED (struct process, process, busy) {
        if (process->route.is_withdrawn) {
            repeat_slow_requests(process);
            follow_use(process); /* an event stream may have become endless */
            continue;
        }
        follow_stop(process);
        if (!node_link_is_responsive(link)) divert_requests(process, is_node_unreachable);
        if (process->is_on_trial) grant_turns(process); /* its node may have become unresponsive */
        review_use(process);
    }
}

bool processes_drop(struct node_link *link, const char *name)
{
    struct process *process = g_hash_table_lookup(link->processes, name);
    if (process == NULL) return false;
    bool is_in_use = is_used(process);
    withdraw(process);
    return is_in_use;
}

void processes_disconnect(struct node_link *link, bool may_return)
{
    g_hash_table_remove_all(link->busy);
    g_autoptr(GList) processes = g_hash_table_get_values(link->processes);
    EACH_LINKED (struct process, process, processes) {
        process->owes_withdrawn = false;
        if (may_return) suspend_saves(process);
        withdraw(process);
    }
}

static void revoke_process(struct process *process)
{
    process->link = NULL;
    EACH_LINKED (struct route_request, request, process->requests.head)
        finish(process, request, ROUTE_FAILED, CAUSE_REVOKED);
    EACH_LINKED (struct route_request, request, process->streams.head)
        finish(process, request, ROUTE_FAILED, CAUSE_REVOKED);
}

void processes_revoke(struct node_link *link)
{
    EACH_HASH_VALUE (struct process, process, link->processes)
        revoke_process(process);
    EACH_HASH_KEY (struct process, process, link->replaced)
        revoke_process(process);
}
