#include "http/core/admission.h"

#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/httpd/connections.h"

#define QUEUE_TIMEOUT_MS 10000
#define CONNECTIONS_PER_NODE 3 /* renewals, reports and assignments */

/* ------------------------------------------------------------------ the queue */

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
    uint64_t at_us = uv_hrtime() / 1000;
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
        request_take_turn(request);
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

/* ------------------------------------------------------------------ entering */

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
    request_release_share(
        request); /* it was counted by its address if it has waited in auth_enter */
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
        request_hold(request, kind, 1);
        request_hold(request, SHARE_BODY_BYTES, bytes);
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
