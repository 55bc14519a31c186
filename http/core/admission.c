#include "http/core/admission.h"

#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/http_thread.h"
#include "lib/base/clock.h"
#include "lib/httpd/connections.h"

#define TURN_US 5000    /* for clients, in each turn of the loop; the last step may exceed it */
#define COSTLY_US 20000 /* a step that takes longer is followed by a pause */
#define STREAM_READ_US 200
#define QUEUE_TIMEOUT_MS 10000
#define CONNECTIONS_PER_NODE 3 /* renewals, reports and assignments */
/* The most that one response counts for, so that it does not block its client's other requests. */
#define RESPONSE_BYTES_MAX ((uint64_t)12 << 20)

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

/* ------------------------------------------------------------------ running steps */

/* A renewal takes several turns if it needs a new connection. The pause lets it, and the requests
 * of other clients, finish between two costly steps. */
static void charge(struct admission *admission, const struct share_step *step, uint64_t began_us)
{
    uint64_t ended_us = now_us();
    uint64_t cost_us = ended_us - began_us;
    admission->spent_us += cost_us;
    share_step_charge(step, cost_us);
    if (cost_us > COSTLY_US) admission->pause_until_us = ended_us + cost_us / 4;
}

static void run_step(struct request *request)
{
    struct admission_ticket *ticket = &request->ticket;
    uint64_t began_us = now_us();
    ticket->run(request);
    charge(&request->thread->admission, &ticket->step, began_us);
}

/* libmicrohttpd calls the reader later, so an estimate limits how many streams get one turn. */
static void resume_stream(struct request *request)
{
    struct admission_ticket *ticket = &request->ticket;
    uint64_t estimate_us = MAX(share_step_estimate_us(&ticket->step), STREAM_READ_US);
    request->thread->admission.spent_us += estimate_us;
    share_step_charge(&ticket->step, estimate_us);
    ticket->may_read = true;
    request_resume(request);
}

static bool may_refuse(const struct share_step *step)
{
    return step->lane != LANE_CONTINUATIONS;
}

/* Microseconds until the next queued step may run; UINT64_MAX if there is none. */
static uint64_t delay_us(struct admission *admission)
{
    const struct share_step *step = fair_share_next(admission->share);
    if (step == NULL) return UINT64_MAX;
    if (share_step_estimate_us(step) <= COSTLY_US) return 0;
    uint64_t at_us = now_us();
    return admission->pause_until_us - MIN(at_us, admission->pause_until_us);
}

static void serve_queue(uv_idle_t *idle)
{
    struct http_thread *thread = idle->data;
    struct admission *admission = &thread->admission;
    while (admission->spent_us < TURN_US && delay_us(admission) == 0) {
        struct share_step *step = fair_share_next(admission->share);
        struct request *request = step->data;
        if (may_refuse(step) && connections_is_disconnected(request->connection)) {
            admission_drop(request);
            continue;
        }
        share_step_dequeue(step);
        if (request->response.streaming) resume_stream(request);
        else run_step(request);
    }
}

static void on_pause_over(uv_timer_t *timer)
{
    (void)timer; /* it only wakes the loop */
}

/* Runs before the loop waits for events. */
static void end_turn(uv_prepare_t *prepare)
{
    struct http_thread *thread = prepare->data;
    struct admission *admission = &thread->admission;
    admission->spent_us = 0;

    uint64_t wait_us = delay_us(admission);
    if (wait_us == 0) {
        uv_idle_start(&admission->serving, serve_queue);
        return;
    }
    uv_idle_stop(&admission->serving);
    if (wait_us != UINT64_MAX)
        uv_timer_start(&admission->pause, on_pause_over, wait_us / 1000 + 1, 0);
}

static bool may_run_now(const struct request *request)
{
    if (request->thread->closing) return true;
    return request->thread->admission.spent_us < TURN_US &&
           share_step_is_first(&request->ticket.step);
}

static enum share_lane lane_of(const struct request *request)
{
    if (request->method == HTTP_GET) return LANE_READS;
    if (request->ticket.run != request_dispatch) return LANE_CONTINUATIONS;
    return request->route->where == ON_LEADER ? LANE_WRITES : LANE_READS;
}

void admission_run(struct request *request, void (*run)(struct request *request))
{
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL || ticket->step.position != NULL) {
        run(request);
        return;
    }
    ticket->run = run;
    ticket->step.lane = lane_of(request);
    if (may_run_now(request)) {
        run_step(request);
        return;
    }
    /* A request with several steps finishes before later ones begin to use memory. */
    ticket->step.order = request->started_ns;
    ticket->queued_ms = http_thread_now_ms(request->thread);
    share_step_enqueue(&ticket->step);
}

ssize_t admission_read_stream(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL) return ticket->reader(request, position, out, size_max);
    bool was_queued = ticket->step.position != NULL; /* and something else has resumed it */
    share_step_dequeue(&ticket->step);
    ticket->step.lane = LANE_CONTINUATIONS;
    if (!ticket->may_read && !request->disconnected && !may_run_now(request)) {
        if (!was_queued) ticket->step.order = uv_hrtime();
        share_step_enqueue(&ticket->step);
        request_suspend(request);
        return 0;
    }
    ticket->may_read = false;
    uint64_t began_us = now_us();
    ssize_t size = ticket->reader(request, position, out, size_max);
    charge(&request->thread->admission, &ticket->step, began_us);
    return size;
}

void admission_cancel(struct request *request)
{
    share_step_dequeue(&request->ticket.step);
}

bool admission_drop(struct request *request)
{
    const struct share_step *step = &request->ticket.step;
    if (step->position == NULL) return false;
    if (may_refuse(step)) {
        request_stop_waiting(request);
        response_problem(request, FAULT_UNAVAILABLE, "",
                         "the request was not executed: the client has disconnected");
    }
    return true;
}

/* ------------------------------------------------------------------ holding resources */

bool admission_has_capacity(const struct request *request, enum share_resource resource)
{
    const struct share_client *client = request->ticket.step.client;
    return client == NULL || share_has_capacity(client, resource);
}

void admission_hold(struct request *request, enum share_resource resource, uint64_t amount)
{
    struct admission_ticket *ticket = &request->ticket;
    if (ticket->step.client == NULL) return;
    uint64_t held = ticket->held[resource];
    if (amount > held) share_acquire(ticket->step.client, resource, amount - held);
    if (amount < held) share_return(ticket->step.client, resource, held - amount);
    ticket->held[resource] = amount;
}

void admission_hold_response(struct request *request, uint64_t bytes)
{
    admission_hold(request, SHARE_RESPONSE_BYTES, MIN(bytes, RESPONSE_BYTES_MAX));
}

void admission_leave(struct request *request)
{
    admission_cancel(request);
    for (enum share_resource resource = 0; resource < SHARE_RESOURCES; resource++)
        admission_hold(request, resource, 0);
    request->ticket.step.client = NULL;
}

static bool is_anonymous(const struct caller *caller)
{
    return caller->kind == BROOD__TOKEN__KIND__ANONYMOUS;
}

static const char *client_name(const struct caller *caller)
{
    return is_anonymous(caller) ? caller->from : caller->name;
}

void admission_refuse(struct request *request, const char *what)
{
    const char *name = client_name(&request->caller);
    overloads_add(request->thread->server->overloads, name, what, clock_boot_ms());
    request_stop_waiting(request);
    request->caller.audited = true;                   /* a flood must not fill the audit log */
    g_clear_pointer(&request->caller.denial, g_free); /* or it would skip the delay of a denial */
    response_problem(request, FAULT_OVERLOADED, "",
                     "the request was not executed: the client %s has too many %s on this server",
                     name, what);
}

/* An agent also passes on its children's calls, and is a client for those. */
static bool is_cluster_traffic(const struct request *request)
{
    if (!request->caller.admitted || request->route->delivers) return false;
    return request->caller.kind == BROOD__TOKEN__KIND__SERVER ||
           request->route->right == RIGHT_AGENT || request->route->right == RIGHT_SERVER;
}

static enum share_resource kind_of_request(const struct request *request)
{
    if (!request->caller.admitted) return SHARE_UNAUTHENTICATED;
    if (is_anonymous(&request->caller) && request->thread->server->options.tls != NULL)
        return SHARE_UNAUTHENTICATED;
    if (request->route->upgrades) return SHARE_WATCHES;
    bool may_last = request_parameter(request, "index") != NULL ||
                    request_parameter(request, "wait") != NULL || route_can_follow(request->route);
    return may_last ? SHARE_WATCHES : SHARE_REQUESTS;
}

/* The most that the body can take in memory. */
static uint64_t body_bytes(const struct request *request)
{
    if (!request->caller.admitted || request->route->receive != NULL) return 0;
    if (request_header(request, MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL)
        return request->upload.max_bytes;
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    return length != NULL ? g_ascii_strtoull(length, NULL, 10) : 0;
}

void admission_enter(struct request *request)
{
    static const char *const kinds[] = {[SHARE_REQUESTS] = "open requests",
                                        [SHARE_WATCHES] = "streams and waiting requests",
                                        [SHARE_UNAUTHENTICATED] = "unauthenticated requests"};
    const struct caller *caller = &request->caller;
    struct http_connection *connection = connections_find(request->connection);
    admission_leave(request); /* it was counted by its address if it has waited in auth_enter */
    connection->is_reserved = is_cluster_traffic(request);
    if (connection->is_reserved) return;

    const char *name = client_name(caller);
    g_strlcpy(connection->client, name, sizeof connection->client);
    bool is_admin =
        caller->rules != NULL && token_allows_all(caller->rules, BROOD__RULE__RIGHT__ADMIN);
    struct share_client *client =
        fair_share_client(request->thread->admission.share, name, is_admin);
    enum share_resource kind = kind_of_request(request);
    uint64_t bytes = body_bytes(request);
    /* Health checks must work. These are bounded by the eviction of their connections instead. */
    bool is_public = caller->admitted && request->route->right == RIGHT_PUBLIC;
    if (!is_public && !share_has_capacity(client, kind)) {
        admission_refuse(request, kinds[kind]);
    } else if (bytes > 0 && !share_has_capacity(client, SHARE_BODY_BYTES)) {
        admission_refuse(request, "bytes in request bodies");
    } else {
        request->ticket.step = (struct share_step){.client = client, .data = request};
        admission_hold(request, kind, 1);
        admission_hold(request, SHARE_BODY_BYTES, bytes);
        connection->is_provisional = is_public || kind == SHARE_UNAUTHENTICATED;
    }
}

/* ------------------------------------------------------------------ the thread */

/* A quarter is left for other servers, and for connections that are new or idle. */
static unsigned connections_for_clients(const struct http_thread *thread, size_t node_count)
{
    unsigned total = thread->connections_max;
    size_t for_nodes = CONNECTIONS_PER_NODE * node_count / thread->server->options.threads;
    return total - total / 4 - (unsigned)MIN(for_nodes, total * 5 / 8);
}

void admission_tick(struct http_thread *thread)
{
    size_t node_count = state_node_count(shared_state_read(thread->plane->state));
    shared_state_done(thread->plane->state);
    struct fair_share *share = thread->admission.share;
    fair_share_set_connections(share, connections_for_clients(thread, node_count));
    fair_share_sweep(share);

    uint64_t now_ms = http_thread_now_ms(thread);
    for (struct request *request = thread->requests; request != NULL; request = request->next) {
        const struct admission_ticket *ticket = &request->ticket;
        if (ticket->step.position == NULL || !may_refuse(&ticket->step)) continue;
        if (now_ms < ticket->queued_ms + QUEUE_TIMEOUT_MS) continue;
        bool reads_responses = share_has_capacity(ticket->step.client, SHARE_RESPONSE_BYTES);
        admission_refuse(request, reads_responses ? "queued requests" : "unread responses");
    }
}

void admission_open(struct http_thread *thread)
{
    struct admission *admission = &thread->admission;
    admission->share = fair_share_new(connections_for_clients(thread, 0));
    uv_prepare_init(&thread->loop, &admission->turn_end);
    uv_idle_init(&thread->loop, &admission->serving);
    uv_timer_init(&thread->loop, &admission->pause);
    admission->turn_end.data = admission->serving.data = thread;
    uv_prepare_start(&admission->turn_end, end_turn);
}

void admission_clear(struct http_thread *thread)
{
    g_clear_pointer(&thread->admission.share, fair_share_free);
}
