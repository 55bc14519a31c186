/* Each connection is a state machine. After any event, advance() runs the step of the current
 * phase, which looks at the state of both sockets and does whatever has become possible. */
#include "proxy/visitors.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"
#include "lib/base/log/log.h"
#include "lib/base/proxy.h"
#include "proxy/decide/forwarding.h"
#include "proxy/decide/response_hold.h"
#include "proxy/decide/stream_content.h"
#include <errno.h>
#include <string.h>

#define IDLE_MS 130000       /* longer than nginx and Caddy keep an unused connection */
#define STOPPING_IDLE_MS 250 /* for a request that is already on its way */
#define HEAD_MS 20000
#define CONNECT_MS 3500 /* longer than the agent tries, so that the reason is known */
#define ACCEPT_MS 25    /* after which a silent process is assumed to have accepted a connection */
#define LINGER_MS 2000
#define BACKLOGS_MAX 4096    /* each takes between 100 KiB and 1 MiB */
#define BACKLOG_BYTES 16384u /* a connection may buffer this much without counting as one */
#define LOGGED_PATH_BYTES 1024
#define WAITING_PAGE_MS 2000
/* For a host that is not in the list. It covers an election, but is short, so that scanners do not
 * use up the connections during an outage of the servers. */
#define UNKNOWN_HOST_WAIT_MS 10000

enum phase {
    PHASE_IDLE,
    PHASE_HEAD,       /* a part of a request's head has arrived */
    PHASE_ROUTING,    /* chooses a process */
    PHASE_HELD,       /* waits for a process, or for the first list of workloads */
    PHASE_QUEUED,     /* waits for its turn to connect */
    PHASE_CONNECTING, /* the last phase in which nothing has been sent */
    PHASE_RELAYING,
    PHASE_TUNNEL,    /* after a 101 */
    PHASE_SAVING,    /* a durable response is complete, but its end is still held */
    PHASE_FLUSHING,  /* the response is complete, but the client has not taken all of it */
    PHASE_LINGERING, /* discards input, because closing with unread input would lose the response */
    PHASE_CLOSED,
};

/* One request and its response. */
struct exchange {
    bool is_open;
    uint64_t began_ms;
    struct destination destination;
    struct target target;
    uint64_t timeout_ms;
    uint64_t delayed_ms;          /* by other starts, which does not count against that */
    bool has_asked_servers;       /* whether the target exists or is stopped */
    bool has_used_old_connection; /* so it is repeated at most once for that reason */
    enum cause cause;
    struct tcp_socket *upstream;
    struct response_hold *hold; /* NULL unless the response is durable */
    unsigned held_status;       /* of the final response, once its head is in the hold */
    unsigned saving_status;     /* the same when the last save was requested */
    unsigned status;            /* 0 until the final response begins to reach the client */
    uint64_t body_bytes;
    bool is_stream, keeps_client, keeps_upstream;
    struct stream_content sent, received; /* by the client */
};

struct visitor {
    struct visitors *all;
    enum phase phase;
    struct tcp_socket *client; /* its timeout is that of the phase */
    char peer[INET6_ADDRSTRLEN];
    enum cause refusal; /* of all its requests */
    bool is_trusted, is_for_metrics;
    struct http_reader request, response;
    struct exchange exchange;
    struct route_request routing;
    struct pool_place place; /* in `requests`; while it is not claimed, see `unclaimed` */
    struct pool_place backlog;
    GList unclaimed;
};

static void advance(void *data);
static void fail(struct visitor *visitor, enum cause cause);
static void close_visitor(struct visitor *visitor, enum cause cause);

static GQueue *queue_of(const struct visitor *visitor)
{
    return visitor->phase <= PHASE_HEAD ? &visitor->all->idle : &visitor->all->busy;
}

static void enter(struct visitor *visitor, enum phase phase)
{
    if (visitor->phase == PHASE_HELD) visitor->all->traffic.held--;
    if (phase == PHASE_HELD) visitor->all->traffic.held++;
    GQueue *before = queue_of(visitor);
    visitor->phase = phase;
    if (queue_of(visitor) == before) return;
    g_queue_unlink(before, &visitor->client->link);
    g_queue_push_tail_link(queue_of(visitor), &visitor->client->link);
}

/* ---------------------------------------------------------------- the access log */

/* Appends a space and at most `size` bytes of `text`, which may be NULL. */
static char *put_word(char *at, const char *text, size_t size)
{
    at = stpcpy(at, " ");
    if (text == NULL) return stpcpy(at, "-");
    size = strnlen(text, size);
    for (size_t i = 0; i < size; i++)
        at[i] = g_ascii_isgraph(text[i]) ? text[i] : '?';
    return at + size;
}

static char *put_number(char *at, uint64_t number, const char *unit)
{
    at = stpcpy(at, " ");
    at = decimal_put(at, number);
    return stpcpy(at, unit);
}

/* The query is left out, because it often contains a token. */
static void log_access(const struct visitor *visitor)
{
    const struct exchange *exchange = &visitor->exchange;
    const struct http_reader *request = &visitor->request;
    const char *path =
        exchange->destination.path != NULL ? exchange->destination.path : request->target;
    const char *name = exchange->target.name[0] != '\0' ? exchange->target.name : NULL;
    char line[2 * LOGGED_PATH_BYTES];
    g_strlcpy(line, visitor->peer, sizeof line);
    if (visitor->is_trusted)
        proxy_find_client(visitor->all->trusted_proxies, request->values[HEADER_FORWARDED_FOR],
                          line);
    char *at = put_word(line + strlen(line), request->method, LIMIT_NAME_SIZE);
    at = put_word(at, request->values[HEADER_HOST], ADDRESS_HOST_SIZE);
    at = put_word(at, path, path != NULL ? MIN(strcspn(path, "?"), LOGGED_PATH_BYTES) : 0);
    at = put_number(at, exchange->status, "");
    at = put_number(at, exchange->body_bytes, "B");
    at = put_number(at, uv_now(visitor->all->loop) - exchange->began_ms, "ms");
    if (visitor->routing.route != NULL) name = visitor->routing.route->name;
    at = put_word(at, name, LIMIT_CHILD_NAME_SIZE);
    if (exchange->cause != CAUSE_NONE)
        at = stpcpy(stpcpy(at, " cause="), cause_rows[exchange->cause].name);
    log_write(LOG_LEVEL_INFO, line, (size_t)(at - line));
}

/* ---------------------------------------------------------------- places in the pools */

static void release_place(struct visitor *visitor)
{
    connection_pool_release(visitor->all->backlogs, &visitor->backlog);
    if (pool_place_holder(&visitor->place) == NULL) return;
    connection_pool_release(visitor->all->requests, &visitor->place);
    g_queue_push_tail_link(&visitor->all->unclaimed, &visitor->unclaimed);
}

static void drop(struct visitor *visitor)
{
    visitor->all->traffic.dropped_connections++;
    close_visitor(visitor, CAUSE_TOO_MANY_CONNECTIONS);
}

/* A request that has not been sent gets an error page. Its connection is not kept, because the next
 * request on it could displace a further visitor from within this call. */
static void displace(struct visitor *visitor)
{
    if (visitor->phase >= PHASE_RELAYING) {
        drop(visitor);
        return;
    }
    release_place(visitor);
    visitor->request.keeps_alive = false;
    fail(visitor, CAUSE_TOO_MANY_CONNECTIONS);
    advance(visitor);
}

/* Counts the connection for the request's target, until the client has the whole response. Requests
 * whose target is not known yet are one holder. Returns false if it must be refused. */
static bool claim_place(struct visitor *visitor)
{
    struct visitors *all = visitor->all;
    const char *name = visitor->exchange.target.name;
    if (g_strcmp0(pool_place_holder(&visitor->place), name) == 0) return true;
    release_place(visitor);
    if (!connection_pool_admits(all->requests, name)) return false;
    if (!connection_pool_admits(all->backlogs, name)) return false;
    g_queue_unlink(&all->unclaimed, &visitor->unclaimed);
    struct visitor *displaced = connection_pool_claim(all->requests, &visitor->place, name);
    if (displaced == visitor) release_place(visitor);
    else if (displaced != NULL) displace(displaced);
    return displaced != visitor;
}

/* Whether its buffers are filled, because a peer is slow or a save is awaited. */
static bool has_backlog(const struct visitor *visitor)
{
    const struct tcp_socket *client = visitor->client, *upstream = visitor->exchange.upstream;
    const struct response_hold *hold = visitor->exchange.hold;
    if (client->pending_writes > 0 || (upstream != NULL && upstream->pending_writes > 0))
        return true;
    size_t bytes = client->input->len + visitor->request.head->len;
    if (upstream != NULL && visitor->phase >= PHASE_RELAYING) bytes += visitor->response.head->len;
    if (hold != NULL) bytes += hold->collected->len;
    if (hold != NULL && hold->piece != NULL) bytes += hold->piece->len;
    return bytes > BACKLOG_BYTES;
}

/* May free the visitor. */
static void count_backlog(struct visitor *visitor)
{
    struct connection_pool *backlogs = visitor->all->backlogs;
    if (!has_backlog(visitor)) {
        connection_pool_release(backlogs, &visitor->backlog);
    } else if (pool_place_holder(&visitor->backlog) == NULL) {
        const char *name = pool_place_holder(&visitor->place) ?: "";
        struct visitor *displaced = connection_pool_claim(backlogs, &visitor->backlog, name);
        if (displaced != NULL) drop(displaced);
    }
}

/* ---------------------------------------------------------------- the end of a request */

static void set_status(struct visitor *visitor, unsigned status)
{
    visitor->exchange.status = status;
    if (visitor->is_for_metrics) return;
    uint64_t delay_ms = uv_now(visitor->all->loop) - visitor->exchange.began_ms;
    traffic_count_response(&visitor->all->traffic, status, delay_ms);
}

static void return_route(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    route_cancel_wait(&visitor->routing);
    g_clear_pointer(&exchange->upstream, tcp_socket_close);
    g_clear_pointer(&exchange->hold, response_hold_free);
    if (visitor->routing.route != NULL) route_return(&visitor->routing);
    if (exchange->is_stream) visitor->all->traffic.streams--;
    exchange->is_stream = false;
}

static void end_exchange(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    if (exchange->status == 0) set_status(visitor, cause_rows[exchange->cause].status);
    if (!visitor->is_for_metrics) {
        visitor->all->traffic.failures[exchange->cause]++;
        routes_count_request(visitor->all->routes, &exchange->target,
                             traffic_is_error(exchange->status, exchange->cause));
    }
    if (visitor->all->has_access_log && !visitor->is_for_metrics) log_access(visitor);
    return_route(visitor);
    exchange->is_open = false;
}

static void finish_response(struct visitor *visitor)
{
    tcp_socket_flush(visitor->client);
    if (visitor->client->has_failed && visitor->exchange.cause == CAUSE_NONE)
        visitor->exchange.cause = CAUSE_CLIENT_LEFT;
    end_exchange(visitor);
    if (visitor->client->pending_writes > 0 || visitor->client->has_timed_out)
        tcp_socket_set_timeout(visitor->client, visitor->exchange.timeout_ms);
    enter(visitor, PHASE_FLUSHING);
}

/* Prepares a response from the proxy itself. Returns whether the connection is kept. */
static bool begin_page(struct visitor *visitor, unsigned status)
{
    const struct http_reader *request = &visitor->request;
    set_status(visitor, status);
    visitor->exchange.keeps_client = request->stage == READING_DONE && request->keeps_alive &&
                                     visitor->exchange.cause != CAUSE_INVALID_REQUEST &&
                                     !visitor->all->is_stopping;
    return visitor->exchange.keeps_client;
}

/* Sends an error page, or breaks the connection if another response has begun. */
static void fail(struct visitor *visitor, enum cause cause)
{
    struct exchange *exchange = &visitor->exchange;
    exchange->cause = cause;
    if (exchange->status != 0) {
        enter(visitor, PHASE_CLOSED);
        return;
    }
    bool keeps_client = begin_page(visitor, cause_rows[cause].status);
    exchange->body_bytes =
        forwarding_write_failure(&visitor->request, cause, keeps_client, visitor->client->output);
    finish_response(visitor);
}

/* A reader keeps its buffer for the next message. */
static void forget_large_head(struct http_reader *reader)
{
    if (reader->head != NULL && reader->head->len > BACKLOG_BYTES / 2) http_reader_clear(reader);
}

static void await_request(struct visitor *visitor)
{
    forget_large_head(&visitor->request);
    forget_large_head(&visitor->response);
    http_reader_begin(&visitor->request, ROLE_REQUEST);
    tcp_socket_set_timeout(visitor->client, visitor->all->is_stopping ? STOPPING_IDLE_MS : IDLE_MS);
    enter(visitor, PHASE_IDLE);
}

static void step_flushing(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client;
    /* A client may read nothing until it has sent its whole body. */
    if (!visitor->exchange.keeps_client) tcp_socket_consume(client, client->input->len);
    if (client->pending_writes > 0) return;
    release_place(visitor);
    if (visitor->exchange.keeps_client) {
        await_request(visitor);
        return;
    }
    tcp_socket_shut_down(client);
    tcp_socket_set_timeout(client, visitor->request.stage == READING_BODY ? HEAD_MS : LINGER_MS);
    enter(visitor, PHASE_LINGERING);
}

static void step_lingering(struct visitor *visitor)
{
    tcp_socket_consume(visitor->client, visitor->client->input->len);
}

/* ---------------------------------------------------------------- durable responses */

/* Where everything that comes from the program is written. */
static GString *response_output(const struct visitor *visitor)
{
    const struct response_hold *hold = visitor->exchange.hold;
    return hold != NULL ? hold->collected : visitor->client->output;
}

static bool takes_response(const struct visitor *visitor)
{
    const struct response_hold *hold = visitor->exchange.hold;
    return visitor->client->pending_writes == 0 && (hold == NULL || !response_hold_is_full(hold));
}

static bool awaits_save(const struct visitor *visitor)
{
    return visitor->exchange.hold != NULL && response_hold_is_saving(visitor->exchange.hold);
}

static enum hold_rest rest_of_response(const struct visitor *visitor)
{
    if (visitor->phase == PHASE_SAVING) return REST_NONE;
    if (visitor->exchange.is_stream || visitor->exchange.held_status == 0) return REST_STREAM;
    return visitor->response.framing == FRAMING_LENGTH ? REST_SIZED : REST_UNSIZED;
}

/* The client's timeout limits a save, and the upstream's the wait for more of the response. */
static void advance_hold(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    uint64_t wait_ms = 0;
    if (exchange->hold == NULL) return;
    if (response_hold_advance(exchange->hold, rest_of_response(visitor), uv_now(visitor->all->loop),
                              &wait_ms)) {
        exchange->saving_status = exchange->held_status;
        tcp_socket_set_timeout(visitor->client, exchange->timeout_ms);
        route_await_save(&visitor->routing);
    }
    if (wait_ms > 0) tcp_socket_set_timeout(exchange->upstream, wait_ms);
}

static void release_piece(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    if (exchange->status == 0 && exchange->saving_status != 0)
        set_status(visitor, exchange->saving_status);
    response_hold_release(exchange->hold, visitor->client->output);
    tcp_socket_flush(visitor->client);
}

/* The program has sent all of its response. */
static void complete_response(struct visitor *visitor)
{
    g_clear_pointer(&visitor->exchange.upstream, tcp_socket_close);
    if (visitor->exchange.hold != NULL) enter(visitor, PHASE_SAVING);
    else finish_response(visitor);
}

static void step_saving(struct visitor *visitor)
{
    advance_hold(visitor);
    if (visitor->exchange.hold->state == HOLD_FINISHED) finish_response(visitor);
}

/* ---------------------------------------------------------------- reading a request */

static enum cause admit_request(struct visitor *visitor)
{
    const struct http_reader *request = &visitor->request;
    struct destination *destination = &visitor->exchange.destination;
    if (request->is_too_large) return CAUSE_HEAD_TOO_LARGE;
    if (request->stage == READING_FAILED ||
        !forwarding_read_destination(request, visitor->all->key_header, destination))
        return CAUSE_INVALID_REQUEST;
    if (visitor->is_for_metrics)
        return g_strcmp0(destination->path, "/metrics") == 0 ? CAUSE_NONE : CAUSE_UNKNOWN_HOST;
    if (visitor->refusal != CAUSE_NONE) return visitor->refusal;
    /* A front proxy sets the key header after a login, which must not be avoidable. */
    return destination->key != NULL && !visitor->is_trusted ? CAUSE_UNTRUSTED_KEY : CAUSE_NONE;
}

static void begin_exchange(struct visitor *visitor)
{
    visitor->exchange = (struct exchange){.is_open = true,
                                          .began_ms = uv_now(visitor->all->loop),
                                          .timeout_ms = visitor->all->timeout_ms};
}

static void send_metrics(struct visitor *visitor)
{
    g_autofree char *text = traffic_format(&visitor->all->traffic);
    forwarding_write_text(&visitor->request, text, begin_page(visitor, 200),
                          visitor->client->output);
    finish_response(visitor);
}

static void step_reading(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client;
    size_t used = http_reader_read_head(&visitor->request, client->input->str, client->input->len);
    tcp_socket_consume(client, used);
    if (visitor->request.stage == READING_HEAD) {
        if (visitor->phase == PHASE_HEAD || visitor->request.head->len == 0) return;
        tcp_socket_set_timeout(client, MIN(HEAD_MS, visitor->all->timeout_ms));
        enter(visitor, PHASE_HEAD);
        return;
    }
    begin_exchange(visitor);
    enum cause refusal = admit_request(visitor);
    if (refusal != CAUSE_NONE) fail(visitor, refusal);
    else if (visitor->is_for_metrics) send_metrics(visitor);
    else enter(visitor, PHASE_ROUTING);
}

/* ---------------------------------------------------------------- reaching a process */

static void begin_relaying(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    bool is_head = strcmp(visitor->request.method, "HEAD") == 0;
    tcp_socket_set_timeout(exchange->upstream, visitor->routing.has_turn ? ACCEPT_MS : 0);
    http_reader_begin(&visitor->response, is_head ? ROLE_RESPONSE_TO_HEAD : ROLE_RESPONSE);
    forwarding_write_request(&visitor->request, &exchange->destination, visitor->peer,
                             visitor->is_trusted, exchange->upstream->output);
    if (visitor->routing.route->is_durable) exchange->hold = response_hold_new();
    visitor->routing.may_repeat = forwarding_may_repeat(&visitor->request);
    enter(visitor, PHASE_RELAYING);
}

static void set_upstream(struct visitor *visitor, struct tcp_socket *upstream)
{
    visitor->exchange.upstream = upstream;
    upstream->changed = advance;
    upstream->data = visitor;
}

/* Makes the client time out when the request is `age_ms` old, or at its timeout if that is less. */
static void wait_until_age(struct visitor *visitor, uint64_t age_ms)
{
    const struct exchange *exchange = &visitor->exchange;
    uint64_t end_ms = exchange->began_ms + MIN(age_ms, exchange->delayed_ms + exchange->timeout_ms);
    uint64_t now_ms = uv_now(visitor->all->loop);
    tcp_socket_set_timeout(visitor->client, end_ms > now_ms ? end_ms - now_ms : 1);
}

/* A program may close an old connection just as a request arrives. Only a request that can then be
 * repeated gets one. Any other must not wait behind it. Returns NULL if there is none. */
static struct tcp_socket *take_pooled(struct visitor *visitor)
{
    struct upstream_pool *pool = &visitor->routing.route->pool;
    struct tcp_socket *upstream = upstream_pool_take_young(pool);
    if (upstream != NULL) return upstream;
    upstream = upstream_pool_take_old(pool);
    if (upstream == NULL) return NULL;
    if (!forwarding_may_repeat(&visitor->request) || visitor->exchange.has_used_old_connection) {
        tcp_socket_close(upstream);
        return NULL;
    }
    visitor->exchange.has_used_old_connection = visitor->routing.has_old_connection = true;
    return upstream;
}

/* Uses a pooled connection if there is one. A new connection needs a turn. */
static void obtain_upstream(struct visitor *visitor)
{
    struct route_request *routing = &visitor->routing;
    struct tcp_socket *upstream = take_pooled(visitor);
    if (upstream != NULL) {
        route_end_turn(routing);
        set_upstream(visitor, upstream);
        begin_relaying(visitor);
    } else if (routing->has_turn) {
        upstream = route_connect(routing, CONNECT_MS);
        if (upstream != NULL) set_upstream(visitor, upstream);
        enter(visitor, upstream != NULL ? PHASE_CONNECTING : PHASE_ROUTING);
    } else {
        wait_until_age(visitor, UINT64_MAX);
        route_await_turn(routing);
        enter(visitor, PHASE_QUEUED);
    }
}

static enum cause resolve_target(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    const struct header *header = exchange->destination.key;
    const struct key_source key = {visitor->all->key_header != NULL,
                                   header != NULL ? header->value : NULL};
    enum cause cause =
        routes_resolve(visitor->all->routes, exchange->destination.host, key, &exchange->target);
    if (exchange->target.timeout_ms != 0) exchange->timeout_ms = exchange->target.timeout_ms;
    return cause;
}

static void step_routing(struct visitor *visitor)
{
    struct routes *routes = visitor->all->routes;
    struct exchange *exchange = &visitor->exchange;
    return_route(visitor);
    enum cause cause = resolve_target(visitor);
    if (!claim_place(visitor)) {
        fail(visitor, CAUSE_TOO_MANY_CONNECTIONS);
        return;
    }
    enum initiator initiator = forwarding_guess_initiator(&visitor->request);
    bool has_route =
        cause == CAUSE_NONE && routes_acquire(routes, &exchange->target, &visitor->routing);
    if (initiator == INITIATOR_PERSON)
        routes_record_attention(routes, &exchange->target, visitor->routing.route);
    if (has_route) {
        obtain_upstream(visitor);
        return;
    }
    if (exchange->target.is_stopped) cause = CAUSE_STOPPED;
    if (cause == CAUSE_NONE) {
        routes_await(routes, &exchange->target, initiator, &visitor->routing);
    } else if (!routes_must_ask(routes, cause, exchange->has_asked_servers)) {
        fail(visitor, cause);
        return;
    } else if (cause == CAUSE_UNKNOWN_HOST && exchange->has_asked_servers &&
               uv_now(visitor->all->loop) >= exchange->began_ms + UNKNOWN_HOST_WAIT_MS) {
        fail(visitor, CAUSE_SERVERS_UNREACHABLE);
        return;
    } else {
        exchange->has_asked_servers = true;
        routes_await_list(routes, &visitor->routing);
    }
    bool may_see_page = cause == CAUSE_NONE && forwarding_is_navigation(&visitor->request);
    wait_until_age(visitor, may_see_page ? WAITING_PAGE_MS : UINT64_MAX);
    enter(visitor, PHASE_HELD);
}

static void step_connecting(struct visitor *visitor)
{
    const struct tcp_socket *upstream = visitor->exchange.upstream;
    if (upstream->has_failed || upstream->has_ended || upstream->has_timed_out) {
        int error = upstream->has_timed_out ? ETIMEDOUT : ECONNRESET;
        if (route_record_failure(&visitor->routing, upstream->error ?: error))
            visitor->all->traffic.connect_failures++;
        enter(visitor, PHASE_ROUTING);
    } else if (upstream->is_connected) {
        if (route_record_connection(&visitor->routing)) begin_relaying(visitor);
        else enter(visitor, PHASE_ROUTING);
    }
}

/* A stream gets its proper end, so that the client sees no error, but an answer must not look
 * complete. A held piece must not be revealed, and what follows it would make no sense. */
static void give_way(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    const struct response_hold *hold = exchange->hold;
    bool holds_piece = hold != NULL && (hold->collected->len > 0 || response_hold_is_saving(hold));
    if (visitor->phase < PHASE_RELAYING) {
        enter(visitor, PHASE_ROUTING);
    } else if (visitor->routing.awaits_answer || holds_piece || visitor->phase == PHASE_SAVING) {
        fail(visitor, CAUSE_GAVE_WAY);
    } else {
        stream_content_close(&exchange->received, visitor->client->output);
        if (visitor->phase == PHASE_RELAYING &&
            forwarding_uses_chunks(&visitor->request, &visitor->response))
            g_string_append(visitor->client->output, "0\r\n\r\n");
        exchange->keeps_client = false;
        finish_response(visitor);
    }
}

static void on_route_outcome(enum route_outcome outcome, void *data)
{
    struct visitor *visitor = data;
    enum cause cause = visitor->routing.cause;
    switch (outcome) {
    case ROUTE_MAY_CONNECT: obtain_upstream(visitor); break;
    case ROUTE_TRY_AGAIN: enter(visitor, PHASE_ROUTING); break;
    case ROUTE_SAVED: release_piece(visitor); break;
    case ROUTE_GIVE_WAY: give_way(visitor); break;
    case ROUTE_FAILED:
        /* Nothing has been sent yet, so another process may take the request. */
        if (cause == CAUSE_REVOKED && visitor->phase < PHASE_RELAYING)
            enter(visitor, PHASE_ROUTING);
        else fail(visitor, cause);
    }
    advance(visitor);
}

/* ---------------------------------------------------------------- relaying */

static void begin_response(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    const struct http_reader *request = &visitor->request, *response = &visitor->response;
    bool switches = response->status == HTTP_SWITCHING_PROTOCOLS;
    if (switches && !forwarding_accepts_upgrade(request, response)) {
        fail(visitor, CAUSE_INVALID_RESPONSE);
        return;
    }
    if (exchange->hold != NULL) exchange->held_status = response->status;
    else set_status(visitor, response->status);
    exchange->keeps_client =
        !switches && !visitor->all->is_stopping && forwarding_keeps_client(request, response);
    exchange->keeps_upstream = forwarding_keeps_upstream(request, response);
    forwarding_write_response(request, response, exchange->keeps_client, response_output(visitor));
    exchange->is_stream = switches || forwarding_is_event_stream(response);
    if (exchange->is_stream) visitor->all->traffic.streams++;
    if (switches) {
        if (g_ascii_strcasecmp(response->values[HEADER_UPGRADE] ?: "", "websocket") == 0)
            exchange->sent.format = exchange->received.format = FORMAT_WEBSOCKET;
        route_begin_stream(&visitor->routing);
        enter(visitor, PHASE_TUNNEL);
    } else if (exchange->is_stream) {
        exchange->received.format = FORMAT_EVENTS;
        route_begin_events(&visitor->routing, strcmp(request->method, "GET") != 0);
    }
}

/* Any number of interim responses, such as 100 Continue, may precede the final one. */
static void relay_response_heads(struct visitor *visitor)
{
    struct tcp_socket *upstream = visitor->exchange.upstream;
    struct http_reader *response = &visitor->response;
    while (response->stage == READING_HEAD) {
        size_t used = http_reader_read_head(response, upstream->input->str, upstream->input->len);
        tcp_socket_consume(upstream, used);
        if (response->stage == READING_HEAD || response->stage == READING_FAILED) return;
        unsigned status = response->status;
        if (status >= 200 || status == HTTP_SWITCHING_PROTOCOLS) {
            begin_response(visitor);
            return;
        }
        if (visitor->request.minor_version == 1)
            forwarding_write_response(&visitor->request, response, true, response_output(visitor));
        http_reader_begin(response, response->role);
    }
}

/* Call it just before all of the input is relayed. */
static void record_data(struct visitor *visitor, const struct tcp_socket *from)
{
    struct exchange *exchange = &visitor->exchange;
    struct stream_content *content =
        from == visitor->client ? &exchange->sent : &exchange->received;
    size_t size = stream_content_scan(content, from->input->str, from->input->len);
    if (size > 0 && from == visitor->client)
        routes_record_attention(visitor->all->routes, &exchange->target, visitor->routing.route);
    route_record_data(&visitor->routing, size);
}

static size_t relay_body(struct http_reader *reader, bool as_chunks, struct tcp_socket *from,
                         GString *output)
{
    if (!as_chunks && http_reader_skip_content(reader, from->input->len))
        return tcp_socket_move_input(from, output);
    size_t used =
        http_reader_read_body(reader, from->input->str, from->input->len, as_chunks, output);
    tcp_socket_consume(from, used);
    return used;
}

static enum cause cause_of_broken_response(const struct visitor *visitor, bool is_malformed)
{
    if (is_malformed) return CAUSE_INVALID_RESPONSE;
    return visitor->response.head->len > 0 ? CAUSE_INCOMPLETE_RESPONSE : CAUSE_NO_RESPONSE;
}

static void relay_response(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    struct tcp_socket *client = visitor->client, *upstream = exchange->upstream;
    struct http_reader *response = &visitor->response;
    relay_response_heads(visitor);
    if (visitor->phase != PHASE_RELAYING) return;

    bool as_chunks = forwarding_uses_chunks(&visitor->request, response);
    record_data(visitor, upstream);
    exchange->body_bytes += relay_body(response, as_chunks, upstream, response_output(visitor));
    bool is_malformed = response->stage == READING_FAILED;
    if (upstream->has_ended && !upstream->has_failed)
        http_reader_end(response, as_chunks, response_output(visitor));
    tcp_socket_flush(client);
    if (response->stage == READING_DONE) {
        struct route *route = visitor->routing.route;
        if (exchange->keeps_upstream && !route->is_withdrawn)
            upstream_pool_put(&route->pool, g_steal_pointer(&exchange->upstream),
                              &visitor->all->kept);
        complete_response(visitor);
    } else if (response->stage == READING_FAILED || upstream->has_ended) {
        fail(visitor, cause_of_broken_response(visitor, is_malformed));
    }
}

/* A stream may be silent for any time, but its peers must take what is sent to them. */
static void renew_timeout(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client;
    if (awaits_save(visitor)) return;
    bool may_be_silent = visitor->exchange.is_stream && !client->has_ended &&
                         client->pending_writes == 0 &&
                         visitor->exchange.upstream->pending_writes == 0;
    tcp_socket_set_timeout(client, may_be_silent ? 0 : visitor->exchange.timeout_ms);
}

static void step_relaying(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client, *upstream = visitor->exchange.upstream;
    struct http_reader *request = &visitor->request;
    if (visitor->routing.may_repeat && upstream->input->len > 0) {
        visitor->routing.may_repeat = visitor->routing.has_old_connection = false;
        route_cancel_wait(&visitor->routing);
    }
    if (visitor->routing.has_old_connection && upstream->has_ended) {
        enter(visitor, PHASE_ROUTING);
        return;
    }
    if (visitor->routing.has_turn && (upstream->input->len > 0 || upstream->has_timed_out)) {
        if (upstream->input->len == 0) route_make_room(&visitor->routing, upstream);
        tcp_socket_set_timeout(upstream, 0);
        route_end_turn(&visitor->routing);
    }
    if (upstream->pending_writes == 0) {
        if (request->stage == READING_BODY) record_data(visitor, client);
        relay_body(request, request->framing == FRAMING_CHUNKED, client, upstream->output);
    }
    if (request->stage == READING_FAILED) {
        fail(visitor, CAUSE_INVALID_REQUEST);
        return;
    }
    /* If this fails, the program may still have sent an early response. */
    tcp_socket_flush(upstream);
    if (takes_response(visitor)) relay_response(visitor);
    if (visitor->phase != PHASE_RELAYING) return;
    advance_hold(visitor);
    renew_timeout(visitor);
}

static void step_tunnel(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client, *upstream = visitor->exchange.upstream;
    struct http_reader *request = &visitor->request;
    if (upstream->pending_writes == 0) {
        /* The new protocol begins after the request's body. */
        relay_body(request, request->framing == FRAMING_CHUNKED, client, upstream->output);
        if (request->stage != READING_BODY) {
            record_data(visitor, client);
            tcp_socket_move_input(client, upstream->output);
        }
    }
    tcp_socket_flush(upstream);
    if (takes_response(visitor)) {
        record_data(visitor, upstream);
        visitor->exchange.body_bytes += tcp_socket_move_input(upstream, response_output(visitor));
    }
    tcp_socket_flush(client);
    if (client->has_ended && client->input->len == 0) tcp_socket_shut_down(upstream);
    if (upstream->has_ended && upstream->input->len == 0) {
        if (upstream->has_failed && !client->has_ended)
            visitor->exchange.cause = CAUSE_INCOMPLETE_RESPONSE;
        complete_response(visitor);
        return;
    }
    advance_hold(visitor);
    renew_timeout(visitor);
}

/* ---------------------------------------------------------------- connections */

static void send_waiting_page(struct visitor *visitor, uint64_t position)
{
    visitor->exchange.cause = CAUSE_STARTING;
    bool keeps_client = begin_page(visitor, cause_rows[CAUSE_STARTING].status);
    visitor->exchange.body_bytes = forwarding_write_waiting_page(
        &visitor->request, position, keeps_client, visitor->client->output);
    finish_response(visitor);
}

/* A browser gets the waiting page if nothing but the program's start delays its request. */
static void time_out_unsent(struct visitor *visitor)
{
    struct routes *routes = visitor->all->routes;
    struct exchange *exchange = &visitor->exchange;
    enum cause cause = routes_explain_delay(routes, &exchange->target);
    struct start_delay delay = routes_start_delay(routes, &exchange->target);
    if (delay.heard_ms > exchange->began_ms + exchange->delayed_ms)
        exchange->delayed_ms = delay.heard_ms - exchange->began_ms;
    uint64_t end_ms = exchange->began_ms + exchange->delayed_ms + exchange->timeout_ms;
    if (uv_now(visitor->all->loop) >= end_ms) {
        fail(visitor, cause);
    } else if (cause == CAUSE_NOT_READY && forwarding_is_navigation(&visitor->request)) {
        routes_expect_return(routes, &exchange->target);
        send_waiting_page(visitor, delay.position);
    } else {
        wait_until_age(visitor, uv_now(visitor->all->loop) - exchange->began_ms + WAITING_PAGE_MS);
    }
}

static enum cause cause_of_stall(const struct visitor *visitor)
{
    if (awaits_save(visitor)) return CAUSE_SAVE_TIMEOUT;
    if (visitor->client->pending_writes > 0) return CAUSE_CLIENT_STALLED;
    bool awaits_body = visitor->phase == PHASE_RELAYING && visitor->request.stage == READING_BODY &&
                       visitor->exchange.upstream->pending_writes == 0;
    return awaits_body ? CAUSE_REQUEST_TIMEOUT : CAUSE_RESPONSE_TIMEOUT;
}

static void time_out(struct visitor *visitor)
{
    if (visitor->phase == PHASE_HEAD) {
        begin_exchange(visitor);
        fail(visitor, CAUSE_REQUEST_TIMEOUT);
    } else if (!visitor->exchange.is_open) {
        enter(visitor, PHASE_CLOSED);
    } else if (visitor->phase < PHASE_RELAYING) {
        time_out_unsent(visitor);
    } else if (cause_of_stall(visitor) == CAUSE_CLIENT_STALLED) {
        visitor->exchange.cause = CAUSE_CLIENT_STALLED;
        enter(visitor, PHASE_CLOSED);
    } else {
        fail(visitor, cause_of_stall(visitor));
    }
}

/* As in nginx, a client that ends its half of the connection has abandoned its request. */
static bool must_close(const struct visitor *visitor)
{
    if (visitor->phase == PHASE_CLOSED || visitor->client->has_failed) return true;
    bool is_tunnel = visitor->phase == PHASE_TUNNEL ||
                     (visitor->phase == PHASE_SAVING &&
                      visitor->exchange.held_status == HTTP_SWITCHING_PROTOCOLS);
    return visitor->client->has_ended && !is_tunnel && visitor->phase != PHASE_FLUSHING;
}

/* `cause` is for a request in progress, unless it has one. */
static void close_visitor(struct visitor *visitor, enum cause cause)
{
    struct visitors *all = visitor->all;
    /* A stream has no other end than that of its client. */
    bool is_usual =
        visitor->exchange.is_stream && cause == CAUSE_CLIENT_LEFT && visitor->exchange.status != 0;
    if (visitor->exchange.cause == CAUSE_NONE && !is_usual) visitor->exchange.cause = cause;
    /* An HTTP/1.0 client could not otherwise tell that its response is incomplete. */
    if (visitor->exchange.is_open || visitor->client->pending_writes > 0)
        tcp_socket_abort(visitor->client);
    if (visitor->exchange.is_open) end_exchange(visitor);
    enter(visitor, PHASE_CLOSED);
    g_queue_unlink(queue_of(visitor), &visitor->client->link);
    release_place(visitor);
    g_queue_unlink(&all->unclaimed, &visitor->unclaimed);
    tcp_socket_close(visitor->client);
    http_reader_clear(&visitor->request);
    http_reader_clear(&visitor->response);
    g_free(visitor);
    all->traffic.connections--;
}

static void step(struct visitor *visitor)
{
    switch (visitor->phase) {
    case PHASE_IDLE:
    case PHASE_HEAD: step_reading(visitor); break;
    case PHASE_ROUTING: step_routing(visitor); break;
    case PHASE_CONNECTING: step_connecting(visitor); break;
    case PHASE_RELAYING: step_relaying(visitor); break;
    case PHASE_TUNNEL: step_tunnel(visitor); break;
    case PHASE_SAVING: step_saving(visitor); break;
    case PHASE_FLUSHING: step_flushing(visitor); break;
    case PHASE_LINGERING: step_lingering(visitor); break;
    case PHASE_HELD:
    case PHASE_QUEUED:
    case PHASE_CLOSED: break;
    }
}

/* May free the visitor. */
static void advance(void *data)
{
    struct visitor *visitor = data;
    if (visitor->client->has_timed_out) time_out(visitor);
    while (!must_close(visitor)) {
        enum phase before = visitor->phase;
        step(visitor);
        if (visitor->phase == before) break;
    }
    if (must_close(visitor)) close_visitor(visitor, CAUSE_CLIENT_LEFT);
    else count_backlog(visitor);
}

void visitors_open(struct visitors *visitors)
{
    visitors->requests = connection_pool_new((unsigned)visitors->connections_max);
    visitors->backlogs =
        connection_pool_new((unsigned)CLAMP(visitors->connections_max / 2, 1, BACKLOGS_MAX));
}

void visitors_add(struct visitors *visitors, int fd, bool is_for_metrics)
{
    struct visitor *visitor = g_new0(struct visitor, 1);
    struct tcp_socket *client = tcp_socket_adopt(visitors->loop, fd, visitor->peer);
    if (client == NULL) {
        g_free(visitor);
        return;
    }
    visitor->all = visitors;
    visitor->client = client;
    visitor->is_for_metrics = is_for_metrics;
    bool is_listed = g_strv_contains(visitors->trusted_proxies, visitor->peer);
    if (visitors->filter != NULL && !is_for_metrics)
        visitor->refusal =
            visitor_filter_judge(visitors->filter, fd, is_listed || visitors->is_public);
    visitor->is_trusted = is_listed && visitor->refusal == CAUSE_NONE;
    visitor->routing = (struct route_request){.done = on_route_outcome, .data = visitor};
    client->changed = advance;
    client->data = client->link.data = visitor;
    g_queue_push_tail_link(&visitors->idle, &client->link);
    visitor->place.link.data = visitor->backlog.link.data = visitor->unclaimed.data = visitor;
    g_queue_push_tail_link(&visitors->unclaimed, &visitor->unclaimed);
    await_request(visitor);
    visitors->traffic.connections++;
    /* Silent connections must not lock others out. Requests leave an eighth of the places free. */
    if (visitors->traffic.connections > visitors->connections_max)
        drop(g_queue_peek_head(&visitors->unclaimed));
}

char *visitors_take_largest_holder(struct visitors *visitors)
{
    g_autofree char *of_requests = connection_pool_take_report(visitors->requests);
    g_autofree char *of_backlogs = connection_pool_take_report(visitors->backlogs);
    if (of_requests != NULL && of_requests[0] != '\0') return g_steal_pointer(&of_requests);
    if (of_backlogs != NULL && of_backlogs[0] != '\0') return g_steal_pointer(&of_backlogs);
    return NULL;
}

void visitors_begin_stop(struct visitors *visitors)
{
    visitors->is_stopping = true;
    EACH_LINKED (struct visitor, visitor, visitors->idle.head)
        if (visitor->phase == PHASE_IDLE) tcp_socket_set_timeout(visitor->client, STOPPING_IDLE_MS);
}

uint64_t visitors_longest_timeout_ms(const struct visitors *visitors)
{
    uint64_t longest_ms = visitors->timeout_ms;
    EACH_LINKED (const struct visitor, visitor, visitors->busy.head)
        longest_ms = MAX(longest_ms, visitor->exchange.timeout_ms);
    return longest_ms;
}

void visitors_describe(const struct visitors *visitors, struct shutdown_facts *facts)
{
    facts->oldest_ms = UINT64_MAX;
    facts->has_connections = visitors->idle.length > 0;
    EACH_LINKED (const struct visitor, visitor, visitors->busy.head) {
        if (visitor->routing.route != NULL && route_is_endless(&visitor->routing)) continue;
        /* A client that has its response must only be given time to send the rest of its body. */
        if (visitor->phase == PHASE_LINGERING) {
            if (visitor->request.stage == READING_BODY) facts->has_connections = true;
            continue;
        }
        facts->oldest_ms = visitor->exchange.began_ms;
        return;
    }
}

void visitors_close(struct visitors *visitors)
{
    while (visitors->idle.length > 0)
        close_visitor(g_queue_peek_head(&visitors->idle), CAUSE_NONE);
    while (visitors->busy.length > 0)
        close_visitor(g_queue_peek_head(&visitors->busy), CAUSE_PROXY_STOPPED);
    g_clear_pointer(&visitors->requests, connection_pool_free);
    g_clear_pointer(&visitors->backlogs, connection_pool_free);
}
