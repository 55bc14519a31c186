#include "proxy/route_table.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/httpd/route_message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/expose.h"
#include "proxy/server_view.h"
#include <inttypes.h>
#include <string.h>

/* Between two attempts for a destination without a usable route. */
#define RETRY_MIN_MS 10u
#define RETRY_MAX_MS 250u
#define RETURN_MS 5000 /* see routes_expect_return */
#define LOG_INTERVAL_MS 10000
/* Requests for workers that a server has not answered yet. Each takes one commit at most. */
#define WAKES_MAX 64
#define WAKE_TIMEOUT_MS 7000
/* Between two requests for a worker that has not been offered. Most need no second one. */
#define REPEAT_AFTER_WAKE_MS 250u
#define REPEAT_MAX_MS 1000u

struct routes {
    struct routes_options options;
    struct node_links links;
    struct server_view *view;
    bool is_loaded;
    struct comebacks *comebacks;
    GHashTable *destinations; /* name → struct destination */
    GHashTable *services;     /* set of those that have no key */
    GHashTable *traffic;      /* a workload's name → Brood__RouteTraffic, until it is reported */
    GQueue placed;            /* workers with a place; the next to be verified is first */
    GQueue unplaced;          /* the others, once a server has been asked to wake them */
    GQueue first_wakes;       /* struct destination, in order of arrival */
    GQueue repeated_wakes;    /* the same, sent only if `first_wakes` is empty */
    unsigned wakes;           /* in progress */
    uint64_t next_wake_ms;    /* an overloaded server has asked for no requests before then */
    uint64_t next_log_ms;

    /* Queues of struct route_request. */
    GQueue awaiting_query, awaiting_list; /* before and after that query was sent */
    GQueue finished;                      /* to be called back by `idle` */
    uv_idle_t idle;
};

/* The requests for a worker while visitors wait for it. The first one wakes it. The others keep it
 * wanted, and learn if it cannot start. */
struct wake {
    GQueue *queue; /* of `routes`, while a request waits to be sent; else NULL */
    GList link;
    struct client_call *call; /* NULL: no request is in progress */
    bool is_outdated;         /* `call` was sent for earlier visitors */
    uint64_t since;           /* the index of the first success; 0: there was none yet */
    uint64_t began_ms, next_ms;
    uint64_t return_ms; /* until when a visitor is expected back */
    enum cause failure; /* for that visitor */
};

/* A worker, or the replicas of a workload. It exists while it has places or is waited for. */
struct destination {
    struct routes *routes;
    char *name, *workload;
    const char *key;    /* inside `name`, or NULL */
    GPtrArray *places;  /* Brood__RoutePlace, each watched on its node. A worker has at most one */
    GPtrArray *offered; /* struct route */
    unsigned turn;
    GQueue waits;
    struct deadline retry;
    uint64_t pause_ms;

    /* Of a worker. */
    struct wake wake;
    GQueue *review; /* `placed`, `unplaced` or NULL */
    GList review_link;
    bool is_asked; /* the query in progress is about its present place */
};

/* ------------------------------------------------------------------ waits */

static void call_back(uv_idle_t *idle)
{
    struct routes *routes = idle->data;
    uv_idle_stop(idle);
    for (guint left = routes->finished.length; left > 0 && routes->finished.length > 0; left--) {
        struct route_request *request = g_queue_peek_head(&routes->finished);
        route_cancel_wait(request);
        request->done(request->outcome, request->data);
    }
}

static void finish_wait(struct route_request *request, enum route_outcome outcome, void *data)
{
    struct routes *routes = data;
    request->outcome = outcome;
    route_enqueue_wait(request, &routes->finished);
    uv_idle_start(&routes->idle, call_back);
}

/* With CAUSE_NONE, they try again. */
static void finish_all(struct routes *routes, GQueue *waits, enum cause cause)
{
    while (!g_queue_is_empty(waits)) {
        struct route_request *request = g_queue_peek_head(waits);
        request->cause = cause;
        finish_wait(request, cause == CAUSE_NONE ? ROUTE_TRY_AGAIN : ROUTE_FAILED, routes);
    }
}

static void finish_waits(struct destination *destination, enum cause cause)
{
    destination->pause_ms = 0;
    if (cause != CAUSE_NONE && g_queue_is_empty(&destination->waits))
        destination->wake.failure = cause;
    else destination->wake.return_ms = 0;
    finish_all(destination->routes, &destination->waits, cause);
}

static void retry_later(struct destination *destination)
{
    destination->pause_ms = CLAMP(2 * destination->pause_ms, RETRY_MIN_MS, RETRY_MAX_MS);
    deadline_set(&destination->retry, clock_boot_ms() + destination->pause_ms);
}

/* ------------------------------------------------------------------ places */

static void set_review(struct destination *worker, GQueue *review)
{
    if (worker->review != NULL) g_queue_unlink(worker->review, &worker->review_link);
    worker->review = review;
    if (review != NULL) g_queue_push_tail_link(review, &worker->review_link);
}

static void unwatch(struct destination *destination, const Brood__RoutePlace *place)
{
    struct node_link *link = server_view_link(destination->routes->view, place->node);
    if (link != NULL) node_link_unwatch(link, place->name);
}

/* Makes the watches those of `places`, which a server has named. */
static void set_places(struct destination *destination, Brood__RoutePlace *const *places,
                       size_t count)
{
    struct server_view *view = destination->routes->view;
    g_autoptr(GPtrArray) former = destination->places;
    g_autoptr(GHashTable) nodes = g_hash_table_new(g_str_hash, g_str_equal);
    destination->places = g_ptr_array_new_with_free_func(message_free);
    for (size_t i = 0; i < count; i++) {
        if (places[i]->node == NULL) continue;
        if (server_view_link(view, places[i]->node) == NULL) { /* it is newer than the list */
            server_view_refresh(view, 0);
            continue;
        }
        g_ptr_array_add(destination->places, message_copy(&places[i]->base));
        g_hash_table_insert(nodes, places[i]->name, places[i]->node);
    }
    EACH_POINTER (const Brood__RoutePlace, place, former)
        if (g_strcmp0(g_hash_table_lookup(nodes, place->name), place->node) != 0)
            unwatch(destination, place);
    EACH_POINTER (const Brood__RoutePlace, place, destination->places)
        node_link_watch(server_view_link(view, place->node), place->name, place->epoch,
                        destination->name);
}

static uint64_t epoch_of(const struct destination *worker)
{
    const Brood__RoutePlace *place = worker->places->len > 0 ? worker->places->pdata[0] : NULL;
    return place != NULL ? place->epoch : 0;
}

static void place_worker(struct destination *worker, Brood__RoutePlace *place)
{
    struct routes *routes = worker->routes;
    set_places(worker, &place, 1);
    set_review(worker, worker->places->len > 0 ? &routes->placed : &routes->unplaced);
    worker->is_asked = false;
}

/* ------------------------------------------------------------------ wake-ups */

static void send_wakes(struct routes *routes);

static void dequeue_wake(struct wake *wake)
{
    if (wake->queue != NULL) g_queue_unlink(wake->queue, &wake->link);
    wake->queue = NULL;
}

/* For the first of the visitors that wait together. What earlier ones have seen does not count. */
static void begin_wake(struct wake *wake)
{
    dequeue_wake(wake);
    wake->is_outdated = wake->call != NULL;
    wake->since = wake->return_ms = 0;
    wake->failure = CAUSE_NONE;
    wake->began_ms = wake->next_ms = clock_boot_ms();
}

static bool expects_return(const struct destination *destination)
{
    return clock_boot_ms() < destination->wake.return_ms;
}

/* A worker that is offered is awake, even if its route is not usable now. */
static bool needs_wake(const struct destination *destination)
{
    bool is_wanted = destination->waits.length > 0 ||
                     (expects_return(destination) && destination->wake.failure == CAUSE_NONE);
    return destination->key != NULL && is_wanted && destination->offered->len == 0;
}

/* CAUSE_NONE: the visitors keep waiting. */
static enum cause cause_of_refusal(const struct call_response *response)
{
    if (response->problem.code == NULL || response->retry_after_ms > 0) return CAUSE_NONE;
    if (g_strcmp0(response->problem.outcome, "failed") == 0)
        return strstr(response->error, EXPOSE_WRONG_PORT) != NULL ? CAUSE_WRONG_PORT
                                                                  : CAUSE_START_FAILED;
    if (g_strcmp0(response->problem.outcome, "unplaced") == 0) return CAUSE_UNPLACED;
    if (response->status == 400 || response->status == 404) return CAUSE_UNKNOWN_KEY;
    if (response->status == 429 || call_failed_with(response, FAULT_LIMIT))
        return CAUSE_LIMIT_REACHED;
    if (response->status == 401 || response->status == 403) return CAUSE_PROXY_DENIED;
    return CAUSE_NONE;
}

static bool find_member(const struct call_response *response, const char *key,
                        struct json_text *value)
{
    return json_text_member((struct json_text){response->body, response->size}, key, value);
}

/* The pause grows with the time that the visitors have waited. It is short at first if the servers
 * took the worker for awake, because the report of its exit may be on its way. */
static uint64_t repeat_pause_ms(const struct wake *wake, const struct call_response *response)
{
    uint64_t waited_ms = clock_boot_ms() - wake->began_ms;
    struct json_text action;
    if (response->error != NULL) return CLAMP(waited_ms, RETRY_MIN_MS, RETRY_MAX_MS);
    bool has_changed_nothing =
        find_member(response, "action", &action) && g_str_has_prefix(action.text, "\"none\"");
    return CLAMP(waited_ms, has_changed_nothing ? RETRY_MIN_MS : REPEAT_AFTER_WAKE_MS,
                 REPEAT_MAX_MS);
}

static void take_place(struct destination *worker, const struct call_response *response)
{
    struct json_text text;
    message_autofree Brood__RoutePlace *place = NULL;
    if (find_member(response, "place", &text))
        place = (Brood__RoutePlace *)json_decode_tolerant(&brood__route_place__descriptor,
                                                          text.text, text.size, NULL);
    if (place != NULL && place->epoch >= epoch_of(worker)) place_worker(worker, place);
    else if (place == NULL) place_worker(worker, &(Brood__RoutePlace)BROOD__ROUTE_PLACE__INIT);
}

/* Visitors choose the keys, so refusals that they can cause at will are logged sparingly. */
static void log_refusal(const struct destination *worker, enum cause cause, const char *error)
{
    struct routes *routes = worker->routes;
    bool is_of_worker =
        cause == CAUSE_START_FAILED || cause == CAUSE_WRONG_PORT || cause == CAUSE_UNPLACED;
    if (cause == CAUSE_UNKNOWN_KEY || (!is_of_worker && clock_boot_ms() < routes->next_log_ms))
        return;
    if (!is_of_worker) routes->next_log_ms = clock_boot_ms() + LOG_INTERVAL_MS;
    g_warning("cannot wake a worker name=%s: %s", worker->name, error);
}

/* A success ends no wait, because the route comes from the agent. */
static void take_wake_response(struct destination *worker, const struct call_response *response)
{
    struct wake *wake = &worker->wake;
    enum cause cause = cause_of_refusal(response);
    if (response->error != NULL) log_refusal(worker, cause, response->error);
    if (cause != CAUSE_NONE) finish_waits(worker, cause);
    if (response->error == NULL && wake->since == 0) wake->since = response->index;
    wake->next_ms = clock_boot_ms() + repeat_pause_ms(wake, response);
}

static void advance(void *data);

static void on_woken(struct call_response *response, void *data)
{
    struct destination *worker = data;
    struct routes *routes = worker->routes;
    worker->wake.call = NULL;
    routes->wakes -= 1;
    if (response->outcome == CLIENT_CANCELLED) return;
    if (response->status == 0 || call_failed_with(response, FAULT_NO_LEADER))
        server_view_record_failure(routes->view, "wake a worker", response);
    if (response->retry_after_ms > 0)
        routes->next_wake_ms = clock_boot_ms() + response->retry_after_ms;
    if (response->error == NULL) take_place(worker, response);
    if (!worker->wake.is_outdated) take_wake_response(worker, response);
    if (worker->review == NULL) set_review(worker, &routes->unplaced);
    advance(worker);
    send_wakes(routes);
}

static void send_wake(struct destination *worker)
{
    struct routes *routes = worker->routes;
    struct wake *wake = &worker->wake;
    g_autofree char *key = g_uri_escape_string(worker->key, NULL, FALSE);
    g_autoptr(GString) path = g_string_new(NULL);
    g_string_printf(path, "/v1/services/%s/keys/%s?async&visitor", worker->workload, key);
    if (wake->since != 0) g_string_append_printf(path, "&since=%" PRIu64, wake->since);
    struct call_request request = {.method = "PUT",
                                   .server = endpoints_current(routes->options.endpoints),
                                   .path = path->str,
                                   .timeout_ms = WAKE_TIMEOUT_MS,
                                   .is_paced = true,
                                   .data = worker,
                                   .done = on_woken};
    routes->wakes += 1;
    wake->is_outdated = false;
    wake->call = call_send(routes->options.client, &request);
}

static void send_wakes(struct routes *routes)
{
    while (routes->wakes < WAKES_MAX && clock_boot_ms() >= routes->next_wake_ms) {
        struct destination *worker = g_queue_peek_head(&routes->first_wakes);
        if (worker == NULL) worker = g_queue_peek_head(&routes->repeated_wakes);
        if (worker == NULL) return;
        dequeue_wake(&worker->wake);
        if (needs_wake(worker)) send_wake(worker);
        else retry_later(worker);
    }
}

/* Queues the next request for the worker when it is due. */
static void continue_wake(struct destination *worker)
{
    struct routes *routes = worker->routes;
    struct wake *wake = &worker->wake;
    if (wake->call == NULL && wake->queue == NULL && clock_boot_ms() >= wake->next_ms) {
        wake->queue = wake->since == 0 ? &routes->first_wakes : &routes->repeated_wakes;
        g_queue_push_tail_link(wake->queue, &wake->link);
    }
    send_wakes(routes);
    /* Without a leader, a worker that runs can still be found by a query. */
    if (worker->review == NULL && server_view_state(routes->view) == VIEW_OUTDATED)
        set_review(worker, &routes->unplaced);
    if (worker->review == &routes->unplaced) server_view_refresh(routes->view, 0);
    /* Meanwhile the visitors may leave, or the service may be stopped. */
    uint64_t review_ms = clock_boot_ms() + RETRY_MAX_MS;
    bool pauses = wake->call == NULL && wake->queue == NULL;
    deadline_set(&worker->retry, pauses ? MIN(wake->next_ms, review_ms) : review_ms);
}

/* ------------------------------------------------------------------ destinations */

/* A replica that is stopping should become idle, if others can take its requests. */
static struct route *choose_route(struct destination *destination)
{
    struct route *stopping = NULL;
    for (guint tried = 0; tried < destination->offered->len; tried++) {
        destination->turn = (destination->turn + 1) % destination->offered->len;
        struct route *route = destination->offered->pdata[destination->turn];
        if (!route_is_usable(route)) continue;
        if (!route->is_stopping) return route;
        stopping = route;
    }
    return stopping;
}

/* The link and the name of the child whose start is followed for the visitors. NULL: there is none.
 */
static struct node_link *find_start(const struct destination *destination, const char **name)
{
    if (destination->places->len == 0) return NULL;
    const Brood__RoutePlace *place = destination->places->pdata[0];
    *name = place->name;
    return server_view_link(destination->routes->view, place->node);
}

static void await_start(const struct destination *destination)
{
    const char *name;
    struct node_link *link = find_start(destination, &name);
    if (link != NULL && destination->offered->len == 0) node_link_await(link, name);
}

/* Serves the waits, or asks for what they need. Frees a destination that is no longer needed. */
static void advance(void *data)
{
    struct destination *destination = data;
    struct routes *routes = destination->routes;
    const Brood__RouteWorkload *workload =
        server_view_workload(routes->view, destination->workload);
    /* The request is then resolved again, and learns why it has no target. */
    bool is_gone = workload == NULL || workload->on_demand != (destination->key != NULL);
    if (is_gone) set_places(destination, NULL, 0);
    if (is_gone || choose_route(destination) != NULL) finish_waits(destination, CAUSE_NONE);
    else if (workload->stopped) finish_waits(destination, CAUSE_STOPPED);

    if (destination->waits.length > 0 || expects_return(destination)) await_start(destination);
    if (needs_wake(destination)) {
        continue_wake(destination);
    } else if (destination->waits.length > 0 || expects_return(destination)) {
        if (destination->key == NULL) server_view_refresh(routes->view, 0);
        retry_later(destination);
    } else if (destination->places->len == 0 && destination->wake.call == NULL) {
        g_hash_table_remove(routes->destinations, destination->name);
    }
}

static void destination_free(void *data)
{
    struct destination *destination = data;
    if (destination->wake.call != NULL) client_cancel(destination->wake.call);
    dequeue_wake(&destination->wake);
    set_review(destination, NULL);
    g_hash_table_remove(destination->routes->services, destination);
    g_ptr_array_unref(destination->places);
    g_ptr_array_unref(destination->offered);
    g_free(destination->workload);
    g_free(destination->name);
    deadline_close_and_free(&destination->retry);
}

static void follow_list(struct destination *service)
{
    const Brood__RouteWorkload *workload =
        server_view_workload(service->routes->view, service->workload);
    if (workload != NULL) set_places(service, workload->replicas, workload->n_replicas);
}

static struct destination *find_or_add(struct routes *routes, const char *name)
{
    struct destination *destination = g_hash_table_lookup(routes->destinations, name);
    if (destination != NULL) return destination;
    destination = g_new(struct destination, 1);
    size_t workload_size = strcspn(name, "/");
    *destination = (struct destination){.routes = routes,
                                        .name = g_strdup(name),
                                        .workload = g_strndup(name, workload_size),
                                        .places = g_ptr_array_new_with_free_func(message_free),
                                        .offered = g_ptr_array_new()};
    destination->wake.link.data = destination->review_link.data = destination;
    deadline_open(&destination->retry, routes->options.loop, advance, destination);
    g_hash_table_insert(routes->destinations, destination->name, destination);
    if (name[workload_size] == '/') {
        destination->key = destination->name + workload_size + 1;
    } else {
        g_hash_table_add(routes->services, destination);
        follow_list(destination);
    }
    return destination;
}

/* A route is offered only while its destination has its place. */
static void on_offered(struct route *route, const char *name, void *data)
{
    struct routes *routes = data;
    struct destination *destination = g_hash_table_lookup(routes->destinations, name);
    g_ptr_array_add(destination->offered, route);
    route->is_unattended = comebacks_has(routes->comebacks, name);
    finish_waits(destination, CAUSE_NONE);
}

static void on_withdrawn(struct route *route, const char *name, void *data)
{
    struct routes *routes = data;
    struct destination *destination = g_hash_table_lookup(routes->destinations, name);
    g_ptr_array_remove_fast(destination->offered, route);
    if (route->has_lost_streams) comebacks_add(routes->comebacks, name, clock_boot_ms());
    retry_later(destination);
}

/* ------------------------------------------------------------------ requests */

/* Sets `*key` to a part of `host`, or to NULL. The proxy's domain has precedence. */
static const Brood__RouteWorkload *find_workload(const struct routes *routes, char *host,
                                                 const char **key)
{
    const char *name;
    if (expose_split_host(host, server_view_domain(routes->view), &name, key))
        return server_view_workload(routes->view, name);
    *key = NULL;
    const Brood__RouteWorkload *workload = server_view_host(routes->view, host);
    g_autofree char *wildcard = workload == NULL ? expose_wildcard_of(host) : NULL;
    if (wildcard == NULL) return workload;
    *strchr(host, '.') = '\0';
    *key = host;
    return server_view_host(routes->view, wildcard);
}

enum cause routes_resolve(const struct routes *routes, const char *host, struct key_source source,
                          struct target *target)
{
    *target = (struct target){.timeout_ms = 0};
    if (server_view_state(routes->view) == VIEW_DENIED) return CAUSE_PROXY_DENIED;
    if (server_view_domain(routes->view) == NULL) return CAUSE_SERVERS_UNREACHABLE;
    char parts[ADDRESS_HOST_SIZE];
    const char *key;
    g_strlcpy(parts, host, sizeof parts);
    const Brood__RouteWorkload *workload = find_workload(routes, parts, &key);
    /* A front proxy sets the key header after a login, which a host name must not get around. */
    if (workload == NULL || (source.is_header && key != NULL)) return CAUSE_UNKNOWN_HOST;
    if (source.is_header && workload->on_demand) key = source.value;
    if (workload->on_demand != (key != NULL)) return CAUSE_UNKNOWN_HOST;
    struct fault fault;
    if (key != NULL && !key_check_requested(key, &fault)) return CAUSE_UNKNOWN_KEY;

    g_strlcpy(target->name, workload->name, sizeof target->name);
    if (key != NULL) g_strlcat(target->name, "/", sizeof target->name);
    if (key != NULL) g_strlcat(target->name, key, sizeof target->name);
    target->timeout_ms = (uint64_t)workload->timeout_ms;
    target->is_stopped = workload->stopped;
    return CAUSE_NONE;
}

bool routes_must_ask(const struct routes *routes, enum cause cause, bool has_asked)
{
    enum view_state state = server_view_state(routes->view);
    if (state == VIEW_DENIED) return false;
    if (state == VIEW_UNKNOWN || !has_asked) return true;
    /* The service may be newer than the list, and clients and caches take a 404 as final. */
    return state == VIEW_OUTDATED && cause == CAUSE_UNKNOWN_HOST;
}

void routes_await_list(struct routes *routes, struct route_request *request)
{
    route_enqueue_wait(request, &routes->awaiting_query);
    /* Otherwise, one waiting request would poll leaderless servers as fast as they respond. */
    bool is_outdated = server_view_state(routes->view) == VIEW_OUTDATED;
    server_view_refresh(routes->view, is_outdated ? RETRY_MAX_MS : 0);
}

bool routes_acquire(struct routes *routes, const struct target *target,
                    struct route_request *request)
{
    struct destination *destination = g_hash_table_lookup(routes->destinations, target->name);
    struct route *route = destination != NULL ? choose_route(destination) : NULL;
    if (route != NULL) route_acquire(route, request);
    return route != NULL;
}

void routes_record_attention(struct routes *routes, const struct target *target,
                             struct route *route)
{
    if (route != NULL && !route->is_unattended) return;
    comebacks_remove(routes->comebacks, target->name);
    if (route != NULL) route->is_unattended = false;
}

void routes_await(struct routes *routes, const struct target *target, enum initiator initiator,
                  struct route_request *request)
{
    uint64_t wait_ms =
        comebacks_wait_ms(routes->comebacks, target->name, initiator, clock_boot_ms());
    /* Held requests could take all of a browser's connections, and so block its user. */
    if (wait_ms > COMEBACK_PAUSE_MIN_MS) {
        request->cause = CAUSE_LIMIT_REACHED;
        finish_wait(request, ROUTE_FAILED, routes);
        return;
    }
    struct destination *destination = find_or_add(routes, target->name);
    route_enqueue_wait(request, &destination->waits);
    if (destination->waits.length > 1) return;
    if (!expects_return(destination)) begin_wake(&destination->wake);
    else if (destination->wake.failure != CAUSE_NONE)
        finish_waits(destination, destination->wake.failure);
    destination->wake.next_ms += wait_ms;
    advance(destination);
}

enum cause routes_explain_delay(struct routes *routes, const struct target *target)
{
    const struct destination *destination = g_hash_table_lookup(routes->destinations, target->name);
    if (destination == NULL) return CAUSE_SERVERS_UNREACHABLE;
    EACH_POINTER (const struct route, route, destination->offered)
        if (route_is_failing(route)) return CAUSE_CONNECT_FAILED;
    EACH_POINTER (const Brood__RoutePlace, place, destination->places) {
        const struct node_link *link = server_view_link(routes->view, place->node);
        if (link != NULL && node_link_is_failing(link)) return CAUSE_NODE_UNREACHABLE;
    }
    if (server_view_state(routes->view) != VIEW_CURRENT) return CAUSE_SERVERS_UNREACHABLE;
    return destination->offered->len > 0 ? CAUSE_CONNECT_FAILED : CAUSE_NOT_READY;
}

struct start_delay routes_start_delay(const struct routes *routes, const struct target *target)
{
    const struct destination *destination = g_hash_table_lookup(routes->destinations, target->name);
    const char *name;
    const struct node_link *link = destination != NULL ? find_start(destination, &name) : NULL;
    return link != NULL ? node_link_start_delay(link, name) : (struct start_delay){0};
}

void routes_expect_return(struct routes *routes, const struct target *target)
{
    struct destination *destination = g_hash_table_lookup(routes->destinations, target->name);
    if (destination == NULL || destination->key == NULL) return;
    destination->wake.return_ms = clock_boot_ms() + RETURN_MS;
    destination->wake.failure = CAUSE_NONE;
}

/* ------------------------------------------------------------------ the servers */

/* Asks about each worker of `review` at most once, and moves those to its end. */
static void ask_about(Brood__RouteQuery *query, GQueue *review, size_t count_max)
{
    for (guint left = review->length; left > 0 && query->n_workers < count_max; left--) {
        struct destination *worker = g_queue_peek_head(review);
        Brood__RoutePlace *place = message_new(&brood__route_place__descriptor);
        place->name = g_strdup(worker->name);
        MESSAGE_SET(place, epoch, epoch_of(worker));
        MESSAGE_APPEND(query, workers, place);
        worker->is_asked = true;
        set_review(worker, review);
    }
}

void routes_count_request(struct routes *routes, const struct target *target, bool has_failed)
{
    char workload[sizeof target->name];
    g_strlcpy(workload, target->name, strcspn(target->name, "/") + 1);
    if (workload[0] == '\0') return;
    Brood__RouteTraffic *counts = g_hash_table_lookup(routes->traffic, workload);
    if (counts == NULL) {
        counts = message_new(&brood__route_traffic__descriptor);
        counts->workload = g_strdup(workload);
        g_hash_table_insert(routes->traffic, counts->workload, counts);
    }
    counts->requests++;
    if (has_failed) counts->errors++;
}

/* The counts are lost if the query fails. Repeating them could count a request twice. */
static void report_traffic(struct routes *routes, Brood__RouteQuery *query)
{
    GHashTableIter iterator;
    void *counts;
    g_hash_table_iter_init(&iterator, routes->traffic);
    while (query->n_traffic < LIMIT_ROUTE_TRAFFIC &&
           g_hash_table_iter_next(&iterator, NULL, &counts)) {
        g_hash_table_iter_steal(&iterator);
        MESSAGE_APPEND(query, traffic, counts);
    }
}

/* Places are verified although agents withdraw their offers, because a node may lie. */
static void on_asking(Brood__RouteQuery *query, bool is_periodic, void *data)
{
    struct routes *routes = data;
    ask_about(query, &routes->unplaced, LIMIT_ROUTE_WORKERS / 2);
    if (is_periodic) ask_about(query, &routes->placed, LIMIT_ROUTE_WORKERS);
    report_traffic(routes, query);
    query->largest_holder = routes->options.largest_holder(routes->options.data);
    while (!g_queue_is_empty(&routes->awaiting_query))
        route_enqueue_wait(g_queue_peek_head(&routes->awaiting_query), &routes->awaiting_list);
}

static void on_listed(void *data)
{
    struct routes *routes = data;
    g_autoptr(GList) services = g_hash_table_get_keys(routes->services);
    EACH_LINKED (struct destination, service, services) {
        follow_list(service);
        advance(service);
    }
    if (routes->is_loaded || server_view_domain(routes->view) == NULL) return;
    routes->is_loaded = true;
    routes->options.loaded(server_view_domain(routes->view), routes->options.data);
}

static void on_answered(const Brood__Routes *answer, void *data)
{
    struct routes *routes = data;
    for (size_t i = 0; answer != NULL && i < answer->n_workers; i++) {
        struct destination *worker =
            g_hash_table_lookup(routes->destinations, answer->workers[i]->name);
        if (worker == NULL || !worker->is_asked) continue;
        place_worker(worker, answer->workers[i]);
        advance(worker);
    }
    if (server_view_state(routes->view) == VIEW_UNKNOWN) return;
    finish_all(routes, &routes->awaiting_list, CAUSE_NONE);
}

static void on_servers_needed(void *data)
{
    struct routes *routes = data;
    server_view_refresh(routes->view, 0);
}

/* ------------------------------------------------------------------ opening and closing */

struct routes *routes_open(const struct routes_options *options)
{
    struct routes *routes = g_new0(struct routes, 1);
    routes->options = *options;
    routes->links = (struct node_links){.loop = options->loop,
                                        .data = routes,
                                        .offered = on_offered,
                                        .withdrawn = on_withdrawn,
                                        .finish = finish_wait,
                                        .needs_servers = on_servers_needed};
    routes->destinations = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, destination_free);
    routes->comebacks = comebacks_new();
    routes->services = g_hash_table_new(NULL, NULL);
    routes->traffic = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, message_free);
    client_keep_connections(options->client, WAKES_MAX + 1);
    uv_idle_init(options->loop, &routes->idle);
    routes->idle.data = routes;
    routes->view = server_view_open(&(struct server_view_options){.links = &routes->links,
                                                                  .client = options->client,
                                                                  .endpoints = options->endpoints,
                                                                  .data = routes,
                                                                  .asking = on_asking,
                                                                  .listed = on_listed,
                                                                  .answered = on_answered});
    return routes;
}

void routes_close(struct routes *routes)
{
    server_view_close(routes->view);
    g_hash_table_unref(routes->destinations);
    g_hash_table_unref(routes->services);
    comebacks_free(routes->comebacks);
    g_hash_table_unref(routes->traffic);
    HANDLES_CLOSE(g_free, routes, &routes->idle);
}
