/* Each connection is a state machine. After any event, advance() runs the step of the current
 * phase, which looks at the state of both sockets and does whatever has become possible. */
#include "cli/proxy/visitors.h"
#include "cli/proxy/decide/forwarding.h"
#include "cli/proxy/decide/response_hold.h"
#include "cli/proxy/upstream_pool.h"
#include "lib/base/decimal.h"
#include "lib/base/each.h"
#include "lib/base/log/log.h"
#include "lib/base/proxy.h"
#include <string.h>

#define IDLE_MS 130000       /* longer than nginx and Caddy keep an unused connection */
#define DRAINING_IDLE_MS 250 /* for a request that is already on its way */
#define HEAD_MS 20000
#define CONNECT_MS 3500 /* allows for two lost SYN packets */
#define ACCEPT_MS 25    /* after which a silent process is assumed to have accepted a connection */
#define LINGER_MS 2000
#define LOGGED_PATH_BYTES 1024
#define STATUS_CLIENT_LEFT 499 /* as in nginx's log */

enum phase {
    PHASE_IDLE,
    PHASE_HEAD,    /* a part of a request's head has arrived */
    PHASE_ROUTING, /* chooses a process */
    PHASE_HELD,    /* waits for a process, or for the first list of workloads */
    PHASE_QUEUED,  /* waits for its turn to connect */
    PHASE_CONNECTING,
    PHASE_CONFIRMING, /* the last phase that may return to PHASE_ROUTING: nothing is sent yet */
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
    const char *workload, *host_key; /* the parts of the host name; it may have no key */
    struct route *route;
    struct tcp_socket *upstream;
    struct response_hold *hold; /* NULL unless the response is durable */
    unsigned held_status;       /* of the final response, once its head is in the hold */
    unsigned saving_status;     /* the same when the last save was requested */
    unsigned status;            /* 0 until the final response begins to reach the client */
    uint64_t body_bytes;
    bool is_stream, keeps_client, keeps_upstream;
};

struct visitor {
    struct visitors *all;
    enum phase phase;
    struct tcp_socket *client; /* its timeout is that of the phase */
    char peer[INET6_ADDRSTRLEN];
    bool is_trusted, is_for_metrics;
    struct http_reader request, response;
    struct exchange exchange;
    struct route_wait wait;
};

static void advance(void *data);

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
    const char *path = exchange->destination.path;
    char line[2 * LOGGED_PATH_BYTES];
    g_strlcpy(line, visitor->peer, sizeof line);
    proxy_find_client(visitor->all->trusted_proxies, request->values[HEADER_FORWARDED_FOR], line);
    char *at = line + strlen(line);
    if (path == NULL) {
        at = stpcpy(at, " - - -");
    } else {
        at = put_word(at, http_method_str(request->parser.method), LIMIT_NAME_SIZE);
        at = put_word(at, request->values[HEADER_HOST], ADDRESS_HOST_SIZE);
        at = put_word(at, path, MIN(strcspn(path, "?"), LOGGED_PATH_BYTES));
    }
    at = put_number(at, exchange->status, "");
    at = put_number(at, exchange->body_bytes, "B");
    at = put_number(at, uv_now(visitor->all->loop) - exchange->began_ms, "ms");
    at =
        put_word(at, exchange->route != NULL ? exchange->route->name : NULL, LIMIT_CHILD_NAME_SIZE);
    log_write(LOG_LEVEL_INFO, line, (size_t)(at - line));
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
    route_wait_cancel(&visitor->wait);
    g_clear_pointer(&exchange->upstream, tcp_socket_close);
    g_clear_pointer(&exchange->hold, response_hold_free);
    if (exchange->route != NULL) {
        route_end_turn(exchange->route, &visitor->wait);
        route_return(exchange->route, exchange->is_stream);
    }
    if (exchange->is_stream) visitor->all->traffic.streams--;
    exchange->route = NULL;
    exchange->is_stream = false;
}

static void end_exchange(struct visitor *visitor)
{
    if (visitor->exchange.status == 0) set_status(visitor, STATUS_CLIENT_LEFT);
    if (visitor->all->has_access_log && !visitor->is_for_metrics) log_access(visitor);
    return_route(visitor);
    visitor->exchange.is_open = false;
}

static void finish_response(struct visitor *visitor)
{
    tcp_socket_flush(visitor->client);
    end_exchange(visitor);
    if (visitor->client->pending_writes > 0 || visitor->client->has_timed_out)
        tcp_socket_set_timeout(visitor->client, visitor->all->timeout_ms);
    enter(visitor, PHASE_FLUSHING);
}

static void send_page(struct visitor *visitor, unsigned status, const char *text)
{
    const struct http_reader *request = &visitor->request;
    visitor->exchange.keeps_client = request->stage == READING_DONE && request->keeps_alive &&
                                     status != HTTP_STATUS_BAD_REQUEST &&
                                     !visitor->all->is_draining;
    set_status(visitor, status);
    visitor->exchange.body_bytes = forwarding_write_page(
        request, status, text, visitor->exchange.keeps_client, visitor->client->output);
    finish_response(visitor);
}

/* Sends an error page, or breaks the connection if another response has begun. */
static void fail(struct visitor *visitor, unsigned status)
{
    if (visitor->exchange.status == 0) send_page(visitor, status, NULL);
    else enter(visitor, PHASE_CLOSED);
}

static void await_request(struct visitor *visitor)
{
    http_reader_begin(&visitor->request, ROLE_REQUEST);
    tcp_socket_set_timeout(visitor->client, visitor->all->is_draining ? DRAINING_IDLE_MS : IDLE_MS);
    enter(visitor, PHASE_IDLE);
}

static void step_flushing(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client;
    /* A client may read nothing until it has sent its whole body. */
    if (!visitor->exchange.keeps_client) tcp_socket_consume(client, client->input->len);
    if (client->pending_writes > 0) return;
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
        tcp_socket_set_timeout(visitor->client, visitor->all->timeout_ms);
        route_await_save(exchange->route, &visitor->wait);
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

/* Not 503, which invites the client to repeat a request that has been executed. */
static void fail_save(struct visitor *visitor, unsigned status)
{
    visitor->all->traffic.save_failures++;
    g_autofree char *text = g_strdup_printf(
        "%u %s\nThe request may have been executed, but its changes are not confirmed as saved.\n",
        status, http_status_str(status));
    if (visitor->exchange.status == 0) send_page(visitor, status, text);
    else enter(visitor, PHASE_CLOSED);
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

/* Sets the workload, which is the name's last label, and the key that may precede it. */
static void split_host_name(struct exchange *exchange)
{
    char *name = exchange->destination.name;
    char *dot = strrchr(name, '.');
    exchange->workload = name;
    if (dot == NULL) return;
    *dot = '\0';
    exchange->host_key = name;
    exchange->workload = dot + 1;
}

/* Returns 0, or the status with which the request is refused. */
static unsigned admit_request(struct visitor *visitor)
{
    const struct visitors *all = visitor->all;
    const struct http_reader *request = &visitor->request;
    struct exchange *exchange = &visitor->exchange;
    if (request->is_too_large) return HTTP_STATUS_REQUEST_HEADER_FIELDS_TOO_LARGE;
    if (request->stage == READING_FAILED) return HTTP_STATUS_BAD_REQUEST;
    if (!forwarding_read_destination(request, all->domain, all->key_header, &exchange->destination))
        return HTTP_STATUS_BAD_REQUEST;
    if (visitor->is_for_metrics)
        return g_strcmp0(exchange->destination.path, "/metrics") == 0 ? 0 : HTTP_STATUS_NOT_FOUND;
    split_host_name(exchange);
    if (exchange->workload[0] == '\0') return HTTP_STATUS_NOT_FOUND;
    /* A front proxy sets the key header after a login. A visitor must not get around that, either
     * by connecting directly or by choosing a host name. */
    if (exchange->destination.key != NULL && !visitor->is_trusted) return HTTP_STATUS_FORBIDDEN;
    if (all->key_header != NULL && exchange->host_key != NULL) return HTTP_STATUS_NOT_FOUND;
    return 0;
}

static void begin_exchange(struct visitor *visitor)
{
    visitor->exchange = (struct exchange){.is_open = true, .began_ms = uv_now(visitor->all->loop)};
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
    unsigned refusal = admit_request(visitor);
    if (refusal != 0) {
        fail(visitor, refusal);
    } else if (visitor->is_for_metrics) {
        g_autofree char *text = traffic_format(&visitor->all->traffic);
        send_page(visitor, HTTP_STATUS_OK, text);
    } else {
        tcp_socket_set_timeout(client, visitor->all->timeout_ms);
        enter(visitor, PHASE_ROUTING);
    }
}

/* ---------------------------------------------------------------- reaching a process */

static void begin_relaying(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    bool is_head = visitor->request.parser.method == HTTP_HEAD;
    tcp_socket_set_timeout(exchange->upstream, visitor->wait.has_turn ? ACCEPT_MS : 0);
    http_reader_begin(&visitor->response, is_head ? ROLE_RESPONSE_TO_HEAD : ROLE_RESPONSE);
    forwarding_write_request(&visitor->request, &exchange->destination, visitor->peer,
                             visitor->is_trusted, exchange->upstream->output);
    if (exchange->route->is_durable) exchange->hold = response_hold_new();
    enter(visitor, PHASE_RELAYING);
}

static void set_upstream(struct visitor *visitor, struct tcp_socket *upstream)
{
    visitor->exchange.upstream = upstream;
    upstream->changed = advance;
    upstream->data = visitor;
}

/* Uses a pooled connection if there is one. A new connection needs a turn. */
static void obtain_upstream(struct visitor *visitor)
{
    struct route *route = visitor->exchange.route;
    struct tcp_socket *pooled = upstream_pool_take(route);
    if (pooled != NULL) {
        route_end_turn(route, &visitor->wait);
        set_upstream(visitor, pooled);
        begin_relaying(visitor);
    } else if (visitor->wait.has_turn) {
        set_upstream(visitor, tcp_socket_connect(visitor->all->loop, &route->address, CONNECT_MS));
        enter(visitor, PHASE_CONNECTING);
    } else {
        route_await_turn(route, &visitor->wait);
        enter(visitor, PHASE_QUEUED);
    }
}

static void step_routing(struct visitor *visitor)
{
    struct visitors *all = visitor->all;
    struct exchange *exchange = &visitor->exchange;
    return_route(visitor);
    enum exposure exposure = routes_exposure(all->routes, exchange->workload);
    if (exposure == EXPOSURE_UNKNOWN) {
        routes_await_list(all->routes, &visitor->wait);
        enter(visitor, PHASE_HELD);
        return;
    }
    const char *key = exchange->host_key;
    if (exposure == EXPOSURE_WORKERS && exchange->destination.key != NULL)
        key = exchange->destination.key->value;
    if (exposure != (key != NULL ? EXPOSURE_WORKERS : EXPOSURE_REPLICAS)) {
        fail(visitor, HTTP_STATUS_NOT_FOUND);
        return;
    }
    exchange->route = routes_acquire(all->routes, exchange->workload, key);
    if (exchange->route == NULL) {
        routes_await(all->routes, exchange->workload, key, &visitor->wait);
        enter(visitor, PHASE_HELD);
        return;
    }
    obtain_upstream(visitor);
}

static void step_connecting(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    const struct tcp_socket *upstream = exchange->upstream;
    if (upstream->has_failed || upstream->has_ended || upstream->has_timed_out) {
        visitor->all->traffic.connect_failures++;
        route_record_failure(exchange->route);
        enter(visitor, PHASE_ROUTING);
    } else if (upstream->is_connected && visitor->phase == PHASE_CONNECTING) {
        route_confirm(exchange->route, &visitor->wait);
        enter(visitor, PHASE_CONFIRMING);
    }
}

/* Visitors are anonymous, so the details, which may quote the program's output, are only logged. */
static void refuse(struct visitor *visitor, const char *cause)
{
    g_autofree char *text = g_strdup_printf("503 Service Unavailable\n%s\n", cause);
    send_page(visitor, HTTP_STATUS_SERVICE_UNAVAILABLE, text);
}

static void on_route_outcome(enum route_outcome outcome, void *data)
{
    struct visitor *visitor = data;
    switch (outcome) {
    case ROUTE_MAY_CONNECT: obtain_upstream(visitor); break;
    case ROUTE_CONFIRMED: begin_relaying(visitor); break;
    case ROUTE_TRY_AGAIN: enter(visitor, PHASE_ROUTING); break;
    case ROUTE_NOT_FOUND: fail(visitor, HTTP_STATUS_NOT_FOUND); break;
    case ROUTE_THROTTLED: fail(visitor, HTTP_STATUS_TOO_MANY_REQUESTS); break;
    case ROUTE_STOPPED: refuse(visitor, "The service is stopped."); break;
    case ROUTE_FAILED: refuse(visitor, "The program has failed to start."); break;
    case ROUTE_UNPLACED: refuse(visitor, "No node can run the program at present."); break;
    case ROUTE_DENIED: refuse(visitor, "The proxy is not allowed to start the program."); break;
    case ROUTE_SAVED: release_piece(visitor); break;
    case ROUTE_NOT_SAVED: fail_save(visitor, HTTP_STATUS_BAD_GATEWAY); break;
    }
    advance(visitor);
}

/* ---------------------------------------------------------------- relaying */

static void begin_response(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    const struct http_reader *request = &visitor->request, *response = &visitor->response;
    bool switches = response->parser.status_code == HTTP_STATUS_SWITCHING_PROTOCOLS;
    if (switches && !(forwarding_offers_websocket(request) && response->is_websocket)) {
        fail(visitor, HTTP_STATUS_BAD_GATEWAY);
        return;
    }
    if (exchange->hold != NULL) exchange->held_status = response->parser.status_code;
    else set_status(visitor, response->parser.status_code);
    exchange->keeps_client =
        !switches && !visitor->all->is_draining && forwarding_keeps_client(request, response);
    exchange->keeps_upstream = forwarding_keeps_upstream(request, response);
    forwarding_write_response(request, response, exchange->keeps_client, response_output(visitor));
    exchange->is_stream = switches || forwarding_is_event_stream(response);
    if (exchange->is_stream) {
        route_begin_stream(exchange->route);
        visitor->all->traffic.streams++;
    }
    if (switches) enter(visitor, PHASE_TUNNEL);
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
        unsigned status = response->parser.status_code;
        if (status >= 200 || status == HTTP_STATUS_SWITCHING_PROTOCOLS) {
            begin_response(visitor);
            return;
        }
        if (visitor->request.parser.http_minor == 1)
            forwarding_write_response(&visitor->request, response, true, response_output(visitor));
        http_reader_begin(response, response->role);
    }
}

static size_t relay_body(struct http_reader *reader, bool as_chunks, struct tcp_socket *from,
                         GString *output)
{
    size_t used =
        http_reader_read_body(reader, from->input->str, from->input->len, as_chunks, output);
    tcp_socket_consume(from, used);
    return used;
}

static void relay_response(struct visitor *visitor)
{
    struct exchange *exchange = &visitor->exchange;
    struct tcp_socket *client = visitor->client, *upstream = exchange->upstream;
    struct http_reader *response = &visitor->response;
    relay_response_heads(visitor);
    if (visitor->phase != PHASE_RELAYING) return;

    bool as_chunks = forwarding_uses_chunks(&visitor->request, response);
    exchange->body_bytes += relay_body(response, as_chunks, upstream, response_output(visitor));
    if (upstream->has_ended && !upstream->has_failed)
        http_reader_end(response, as_chunks, response_output(visitor));
    tcp_socket_flush(client);
    if (response->stage == READING_DONE) {
        if (exchange->keeps_upstream)
            upstream_pool_put(exchange->route, g_steal_pointer(&exchange->upstream));
        complete_response(visitor);
    } else if (response->stage == READING_FAILED || upstream->has_ended) {
        fail(visitor, HTTP_STATUS_BAD_GATEWAY);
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
    tcp_socket_set_timeout(client, may_be_silent ? 0 : visitor->all->timeout_ms);
}

static void step_relaying(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client, *upstream = visitor->exchange.upstream;
    struct http_reader *request = &visitor->request;
    if (visitor->wait.has_turn && (upstream->input->len > 0 || upstream->has_timed_out)) {
        tcp_socket_set_timeout(upstream, 0);
        route_end_turn(visitor->exchange.route, &visitor->wait);
    }
    if (upstream->pending_writes == 0)
        relay_body(request, request->framing == FRAMING_CHUNKED, client, upstream->output);
    if (request->stage == READING_FAILED) {
        fail(visitor, HTTP_STATUS_BAD_REQUEST);
        return;
    }
    /* If this fails, the program may still have sent an early response. */
    tcp_socket_flush(upstream);
    if (takes_response(visitor)) relay_response(visitor);
    if (visitor->phase != PHASE_RELAYING) return;
    advance_hold(visitor);
    renew_timeout(visitor);
}

static size_t relay_bytes(struct tcp_socket *from, GString *output)
{
    size_t size = from->input->len;
    g_string_append_len(output, from->input->str, (gssize)size);
    tcp_socket_consume(from, size);
    return size;
}

static void step_tunnel(struct visitor *visitor)
{
    struct tcp_socket *client = visitor->client, *upstream = visitor->exchange.upstream;
    if (upstream->pending_writes == 0) relay_bytes(client, upstream->output);
    tcp_socket_flush(upstream);
    if (takes_response(visitor))
        visitor->exchange.body_bytes += relay_bytes(upstream, response_output(visitor));
    tcp_socket_flush(client);
    if (client->has_ended && client->input->len == 0) tcp_socket_shut_down(upstream);
    if (upstream->has_ended && upstream->input->len == 0) {
        complete_response(visitor);
        return;
    }
    advance_hold(visitor);
    renew_timeout(visitor);
}

/* ---------------------------------------------------------------- connections */

static void time_out(struct visitor *visitor)
{
    if (visitor->phase == PHASE_HEAD) {
        begin_exchange(visitor);
        fail(visitor, HTTP_STATUS_REQUEST_TIMEOUT);
    } else if (awaits_save(visitor)) {
        fail_save(visitor, HTTP_STATUS_GATEWAY_TIMEOUT);
    } else if (visitor->exchange.is_open) {
        bool awaits_client = visitor->phase == PHASE_RELAYING &&
                             visitor->request.stage == READING_BODY &&
                             visitor->exchange.upstream->pending_writes == 0;
        fail(visitor, awaits_client ? HTTP_STATUS_REQUEST_TIMEOUT : HTTP_STATUS_GATEWAY_TIMEOUT);
    } else {
        enter(visitor, PHASE_CLOSED);
    }
}

/* As in nginx, a client that ends its half of the connection has abandoned its request. */
static bool must_close(const struct visitor *visitor)
{
    if (visitor->phase == PHASE_CLOSED || visitor->client->has_failed) return true;
    if (visitor->all->is_draining && visitor->exchange.is_stream) return true;
    bool is_tunnel = visitor->phase == PHASE_TUNNEL ||
                     (visitor->phase == PHASE_SAVING &&
                      visitor->exchange.held_status == HTTP_STATUS_SWITCHING_PROTOCOLS);
    return visitor->client->has_ended && !is_tunnel && visitor->phase != PHASE_FLUSHING;
}

static void close_visitor(struct visitor *visitor)
{
    struct visitors *all = visitor->all;
    /* An HTTP/1.0 client could not otherwise tell that its response is incomplete. */
    if (visitor->exchange.is_open || visitor->client->pending_writes > 0)
        tcp_socket_abort(visitor->client);
    if (visitor->exchange.is_open) end_exchange(visitor);
    enter(visitor, PHASE_CLOSED);
    g_queue_unlink(queue_of(visitor), &visitor->client->link);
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
    case PHASE_CONNECTING:
    case PHASE_CONFIRMING: step_connecting(visitor); break;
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
    if (must_close(visitor)) close_visitor(visitor);
}

void visitors_accept(struct visitors *visitors, uv_stream_t *listener, bool is_for_metrics)
{
    struct visitor *visitor = g_new0(struct visitor, 1);
    struct tcp_socket *client = tcp_socket_accept(listener, visitor->peer);
    if (client == NULL) {
        g_free(visitor);
        return;
    }
    visitor->all = visitors;
    visitor->client = client;
    visitor->is_for_metrics = is_for_metrics;
    visitor->is_trusted = g_strv_contains(visitors->trusted_proxies, visitor->peer);
    visitor->wait = (struct route_wait){.done = on_route_outcome, .data = visitor};
    client->changed = advance;
    client->data = client->link.data = visitor;
    g_queue_push_tail_link(&visitors->idle, &client->link);
    await_request(visitor);
    visitors->traffic.connections++;
    if (visitors->traffic.connections <= visitors->connections_max) return;
    /* Silent connections must not lock others out. If all others are busy, this is the new one. */
    visitors->traffic.dropped_connections++;
    close_visitor(g_queue_peek_head(&visitors->idle));
}

bool visitors_have_request_from(const struct visitors *visitors, uint64_t time_ms)
{
    EACH_LINKED (const struct visitor, visitor, visitors->busy.head) {
        if (visitor->exchange.is_stream || visitor->phase == PHASE_LINGERING) continue;
        return visitor->exchange.began_ms <= time_ms;
    }
    return false;
}

void visitors_drain(struct visitors *visitors)
{
    visitors->is_draining = true;
    EACH_LINKED (struct visitor, visitor, visitors->idle.head)
        tcp_socket_set_timeout(visitor->client, DRAINING_IDLE_MS);
    g_autoptr(GList) busy = g_list_copy(visitors->busy.head);
    EACH_LINKED (struct visitor, visitor, busy)
        if (must_close(visitor)) close_visitor(visitor);
}

void visitors_close(struct visitors *visitors)
{
    while (visitors->idle.length > 0)
        close_visitor(g_queue_peek_head(&visitors->idle));
    while (visitors->busy.length > 0)
        close_visitor(g_queue_peek_head(&visitors->busy));
}
