#include "cli/proxy/route_table.h"
#include "cli/proxy/node_link.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_text.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/manifest/replica.h"
#include <inttypes.h>
#include <string.h>

#define WAIT_MS 4000 /* of a blocking query */
#define RESPONSE_TIMEOUT_MS 3000
#define QUERY_PAUSE_MS 10
#define LOG_INTERVAL_MS 10000
/* Between two attempts for a destination without a usable route. */
#define RETRY_MIN_MS 10u
#define RETRY_MAX_MS 250u
/* Requests for workers that a server has not answered yet. Each takes one commit at most. */
#define WAKES_MAX 64
#define WAKE_TIMEOUT_MS 7000
/* Between two requests for a worker that has not been offered. Most need no second one. */
#define REPEAT_AFTER_WAKE_MS 250u
#define REPEAT_MAX_MS 1000u

struct routes {
    struct routes_options options;
    struct node_links links;
    Brood__Routes *listed;    /* the last response; NULL: none yet */
    GHashTable *nodes;        /* name, borrowed from `listed` → struct node_link */
    GHashTable *destinations; /* name → struct destination */
    GQueue first_wakes;       /* struct destination, in order of arrival */
    GQueue repeated_wakes;    /* the same, sent only if `first_wakes` is empty */
    unsigned wakes;           /* in progress */
    GQueue awaiting_list;     /* struct route_wait, while `listed` is NULL */
    GQueue finished;          /* struct route_wait, to be called back by `idle` */
    uv_idle_t idle;
    uv_timer_t tick;

    struct client_call *query;
    struct deadline next_query;
    uint64_t index; /* of `listed`; 0: the next query does not block */
    uint64_t next_log_ms;
    uint64_t next_wake_ms; /* an overloaded server has asked for no requests before then */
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
};

/* A worker, or the replicas of a workload. It exists while it has routes or is waited for. */
struct destination {
    struct routes *routes;
    char *name, *workload;
    const char *key;    /* inside `name`, or NULL */
    GPtrArray *offered; /* struct route */
    unsigned turn;
    GQueue waits;
    struct wake wake;
    struct deadline retry;
    uint64_t pause_ms;
};

/* ------------------------------------------------------------------ waits */

static void call_back(uv_idle_t *idle)
{
    struct routes *routes = idle->data;
    uv_idle_stop(idle);
    for (guint left = routes->finished.length; left > 0 && routes->finished.length > 0; left--) {
        struct route_wait *wait = g_queue_peek_head(&routes->finished);
        route_wait_cancel(wait);
        wait->done(wait->outcome, wait->data);
    }
}

static void finish_wait(struct route_wait *wait, enum route_outcome outcome, void *data)
{
    struct routes *routes = data;
    wait->outcome = outcome;
    route_wait_enqueue(wait, &routes->finished);
    uv_idle_start(&routes->idle, call_back);
}

static void finish_waits(struct destination *destination, enum route_outcome outcome)
{
    destination->pause_ms = 0;
    while (!g_queue_is_empty(&destination->waits))
        finish_wait(g_queue_peek_head(&destination->waits), outcome, destination->routes);
}

/* ------------------------------------------------------------------ the servers */

static void log_error(struct routes *routes, const char *action,
                      const struct call_response *response)
{
    if (clock_boot_ms() < routes->next_log_ms) return;
    routes->next_log_ms = clock_boot_ms() + LOG_INTERVAL_MS;
    g_warning("cannot %s server=%s: %s", action, response->server, response->error);
}

/* Of the requests that fail together, the first selects the next server. Returns the pause in ms.
 */
static uint64_t fail_over(struct routes *routes, const struct call_response *response)
{
    struct endpoints *endpoints = routes->options.endpoints;
    if (strcmp(response->server, endpoints_current(endpoints)) != 0) return 0;
    return endpoints_failed(endpoints);
}

/* ------------------------------------------------------------------ destinations */

/* A worker has two routes while the link to its former node has not been found broken. */
static struct route *newest_route(const struct destination *destination)
{
    struct route *newest = NULL;
    EACH_POINTER (struct route, route, destination->offered)
        if (newest == NULL || route_fence(route) > route_fence(newest)) newest = route;
    return newest != NULL && route_is_usable(newest) ? newest : NULL;
}

static struct route *choose_route(struct destination *destination)
{
    if (destination->key != NULL) return newest_route(destination);
    for (guint tried = 0; tried < destination->offered->len; tried++) {
        destination->turn = (destination->turn + 1) % destination->offered->len;
        struct route *route = destination->offered->pdata[destination->turn];
        if (route_is_usable(route)) return route;
    }
    return NULL;
}

static void retry_later(struct destination *destination)
{
    destination->pause_ms = CLAMP(2 * destination->pause_ms, RETRY_MIN_MS, RETRY_MAX_MS);
    deadline_set(&destination->retry, clock_boot_ms() + destination->pause_ms);
}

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
    wake->since = 0;
    wake->began_ms = wake->next_ms = clock_boot_ms();
}

/* A worker that is offered is awake, even if its route is not usable now. */
static bool needs_wake(const struct destination *destination)
{
    return destination->key != NULL && destination->waits.length > 0 &&
           destination->offered->len == 0;
}

static enum route_outcome outcome_of_wake(const struct call_response *response)
{
    if (response->problem.code == NULL || response->retry_after_ms > 0) return ROUTE_TRY_AGAIN;
    if (g_strcmp0(response->problem.outcome, "failed") == 0) return ROUTE_FAILED;
    if (g_strcmp0(response->problem.outcome, "unplaced") == 0) return ROUTE_UNPLACED;
    if (response->status == 400 || response->status == 404) return ROUTE_NOT_FOUND;
    if (response->status == 429 || call_failed_with(response, FAULT_LIMIT)) return ROUTE_THROTTLED;
    if (response->status == 401 || response->status == 403) return ROUTE_DENIED;
    return ROUTE_TRY_AGAIN;
}

static bool has_changed_nothing(const struct call_response *response)
{
    struct json_text action;
    return json_text_member((struct json_text){response->body, response->size}, "action",
                            &action) &&
           g_str_has_prefix(action.text, "\"none\"");
}

/* The pause grows with the time that the visitors have waited. It is short at first if the servers
 * took the worker for awake, because the report of its exit may be on its way. */
static uint64_t repeat_pause_ms(const struct wake *wake, const struct call_response *response)
{
    uint64_t waited_ms = clock_boot_ms() - wake->began_ms;
    if (response->error != NULL) return CLAMP(waited_ms, RETRY_MIN_MS, RETRY_MAX_MS);
    uint64_t min_ms = has_changed_nothing(response) ? RETRY_MIN_MS : REPEAT_AFTER_WAKE_MS;
    return CLAMP(waited_ms, min_ms, REPEAT_MAX_MS);
}

/* A success ends no wait, because the route comes from the agent. */
static void take_wake_response(struct destination *destination,
                               const struct call_response *response)
{
    struct wake *wake = &destination->wake;
    enum route_outcome outcome = outcome_of_wake(response);
    if (outcome == ROUTE_FAILED || outcome == ROUTE_UNPLACED)
        g_warning("cannot wake a worker name=%s: %s", destination->name, response->error);
    else if (response->error != NULL && outcome != ROUTE_NOT_FOUND)
        log_error(destination->routes, "wake a worker", response);
    if (outcome != ROUTE_TRY_AGAIN) finish_waits(destination, outcome);
    if (response->error == NULL && wake->since == 0) wake->since = response->index;
    wake->next_ms = clock_boot_ms() + repeat_pause_ms(wake, response);
}

static void advance(void *data);

static void on_woken(struct call_response *response, void *data)
{
    struct destination *destination = data;
    struct routes *routes = destination->routes;
    destination->wake.call = NULL;
    routes->wakes -= 1;
    if (response->outcome == CLIENT_CANCELLED) return;
    if (response->status == 0 || call_failed_with(response, FAULT_NO_LEADER))
        fail_over(routes, response);
    if (response->retry_after_ms > 0)
        routes->next_wake_ms = clock_boot_ms() + response->retry_after_ms;
    if (!destination->wake.is_outdated) take_wake_response(destination, response);
    advance(destination);
    send_wakes(routes);
}

static void send_wake(struct destination *destination)
{
    struct routes *routes = destination->routes;
    struct wake *wake = &destination->wake;
    g_autofree char *key = g_uri_escape_string(destination->key, NULL, FALSE);
    g_autoptr(GString) path = g_string_new(NULL);
    g_string_printf(path, "/v1/services/%s/workers/%s?async&visitor", destination->workload, key);
    if (wake->since != 0) g_string_append_printf(path, "&since=%" PRIu64, wake->since);
    struct call_request request = {.method = "PUT",
                                   .server = endpoints_current(routes->options.endpoints),
                                   .path = path->str,
                                   .timeout_ms = WAKE_TIMEOUT_MS,
                                   .data = destination,
                                   .done = on_woken};
    routes->wakes += 1;
    wake->is_outdated = false;
    wake->call = call_send(routes->options.client, &request);
}

static void send_wakes(struct routes *routes)
{
    while (routes->wakes < WAKES_MAX && clock_boot_ms() >= routes->next_wake_ms) {
        struct destination *destination = g_queue_peek_head(&routes->first_wakes);
        if (destination == NULL) destination = g_queue_peek_head(&routes->repeated_wakes);
        if (destination == NULL) return;
        dequeue_wake(&destination->wake);
        if (needs_wake(destination)) send_wake(destination);
        else retry_later(destination);
    }
}

/* Queues the next request for the worker when it is due. */
static void continue_wake(struct destination *destination)
{
    struct routes *routes = destination->routes;
    struct wake *wake = &destination->wake;
    if (wake->call == NULL && wake->queue == NULL && clock_boot_ms() >= wake->next_ms) {
        wake->queue = wake->since == 0 ? &routes->first_wakes : &routes->repeated_wakes;
        g_queue_push_tail_link(wake->queue, &wake->link);
        send_wakes(routes);
    }
    /* Meanwhile the visitors may leave, or the service may be stopped. */
    uint64_t review_ms = clock_boot_ms() + RETRY_MAX_MS;
    bool pauses = wake->call == NULL && wake->queue == NULL;
    deadline_set(&destination->retry, pauses ? MIN(wake->next_ms, review_ms) : review_ms);
}

/* Serves the waits, or asks for what they need. Frees a destination that is no longer needed. */
static void advance(void *data)
{
    struct destination *destination = data;
    struct routes *routes = destination->routes;
    const Brood__RouteWorkload *workload =
        g_hash_table_lookup(routes->links.workloads, destination->workload);
    if (workload == NULL) finish_waits(destination, ROUTE_NOT_FOUND);
    else if (choose_route(destination) != NULL) finish_waits(destination, ROUTE_TRY_AGAIN);
    else if (workload->stopped) finish_waits(destination, ROUTE_STOPPED);

    if (needs_wake(destination)) continue_wake(destination);
    else if (destination->waits.length > 0) retry_later(destination);
    else if (destination->offered->len == 0 && destination->wake.call == NULL)
        g_hash_table_remove(routes->destinations, destination->name);
}

static void destination_free(void *data)
{
    struct destination *destination = data;
    if (destination->wake.call != NULL) client_cancel(destination->wake.call);
    dequeue_wake(&destination->wake);
    g_ptr_array_unref(destination->offered);
    g_free(destination->workload);
    g_free(destination->name);
    deadline_close_and_free(&destination->retry);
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
                                        .offered = g_ptr_array_new()};
    destination->wake.link.data = destination;
    if (name[workload_size] == '/') destination->key = destination->name + workload_size + 1;
    deadline_open(&destination->retry, routes->options.loop, advance, destination);
    g_hash_table_insert(routes->destinations, destination->name, destination);
    return destination;
}

static void on_offered(struct route *route, const char *name, void *data)
{
    struct destination *destination = find_or_add(data, name);
    g_ptr_array_add(destination->offered, route);
    finish_waits(destination, ROUTE_TRY_AGAIN);
}

static void on_withdrawn(struct route *route, const char *name, void *data)
{
    struct routes *routes = data;
    struct destination *destination = g_hash_table_lookup(routes->destinations, name);
    g_ptr_array_remove_fast(destination->offered, route);
    routes->options.withdrawn(route, routes->options.data);
    retry_later(destination);
}

enum exposure routes_exposure(const struct routes *routes, const char *name)
{
    if (routes->listed == NULL) return EXPOSURE_UNKNOWN;
    const Brood__RouteWorkload *workload = g_hash_table_lookup(routes->links.workloads, name);
    if (workload == NULL) return EXPOSURE_NONE;
    return workload->on_demand ? EXPOSURE_WORKERS : EXPOSURE_REPLICAS;
}

struct route *routes_acquire(struct routes *routes, const char *workload, const char *key)
{
    g_autofree char *name = g_strjoin("/", workload, key, NULL);
    struct destination *destination = g_hash_table_lookup(routes->destinations, name);
    struct route *route = destination != NULL ? choose_route(destination) : NULL;
    if (route != NULL) route_acquire(route);
    return route;
}

void routes_await_list(struct routes *routes, struct route_wait *wait)
{
    g_assert(routes->listed == NULL);
    route_wait_enqueue(wait, &routes->awaiting_list);
}

void routes_await(struct routes *routes, const char *workload, const char *key,
                  struct route_wait *wait)
{
    struct fault fault;
    if (key != NULL && !worker_key_check(key, &fault)) {
        finish_wait(wait, ROUTE_NOT_FOUND, routes);
        return;
    }
    g_autofree char *name = g_strjoin("/", workload, key, NULL);
    struct destination *destination = find_or_add(routes, name);
    route_wait_enqueue(wait, &destination->waits);
    if (destination->waits.length > 1) return;
    begin_wake(&destination->wake);
    advance(destination);
}

/* ------------------------------------------------------------------ workloads and nodes */

static void update_workloads(struct routes *routes, const Brood__Routes *listed)
{
    g_autoptr(GHashTable) former = routes->links.workloads;
    routes->links.workloads = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (Brood__RouteWorkload, workload, listed, workloads) {
        if (workload->name == NULL || workload->secret == NULL) continue;
        g_hash_table_insert(routes->links.workloads, workload->name, workload);
        const Brood__RouteWorkload *known = g_hash_table_lookup(former, workload->name);
        if (known != NULL && strcmp(known->secret, workload->secret) == 0) continue;
        EACH_HASH_VALUE (struct node_link, link, routes->nodes)
            node_link_subscribe(link, workload);
    }
}

static GHashTable *nodes_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, NULL, (GDestroyNotify)node_link_close);
}

static void update_nodes(struct routes *routes, const Brood__Routes *listed)
{
    g_autoptr(GHashTable) former = routes->nodes;
    routes->nodes = nodes_new();
    if (listed->n_workloads == 0) return; /* no agent has anything to offer */
    EACH_REPEATED (const Brood__RouteNode, node, listed, nodes) {
        if (node->name == NULL || node->address == NULL || node->http == NULL) continue;
        struct node_link *link = g_hash_table_lookup(former, node->name);
        g_hash_table_steal(former, node->name);
        if (link != NULL) node_link_update(link, node);
        else link = node_link_open(&routes->links, node);
        g_hash_table_insert(routes->nodes, node->name, link);
    }
}

static void on_listed(struct call_response *response, void *data)
{
    struct routes *routes = data;
    routes->query = NULL;
    if (response->outcome == CLIENT_CANCELLED) return;
    if (response->message == NULL) {
        log_error(routes, "list the routes", response);
        routes->index = 0; /* the cluster may be recovered from an older copy */
        uint64_t pause_ms = fail_over(routes, response);
        pause_ms = MAX(pause_ms, response->retry_after_ms);
        deadline_set(&routes->next_query, clock_boot_ms() + QUERY_PAUSE_MS + pause_ms);
        return;
    }
    endpoints_succeeded(routes->options.endpoints);
    message_autofree Brood__Routes *former = routes->listed;
    routes->listed = g_steal_pointer(&response->message);
    routes->index = response->index;
    update_workloads(routes, routes->listed);
    update_nodes(routes, routes->listed);
    deadline_set(&routes->next_query, clock_boot_ms() + QUERY_PAUSE_MS);
    while (!g_queue_is_empty(&routes->awaiting_list))
        finish_wait(g_queue_peek_head(&routes->awaiting_list), ROUTE_TRY_AGAIN, routes);
    if (former == NULL) routes->options.loaded(routes->options.data);
}

static void send_query(void *data)
{
    struct routes *routes = data;
    g_autofree char *path =
        g_strdup_printf("/v1/proxy/routes?index=%" PRIu64 "&wait_ms=%d", routes->index, WAIT_MS);
    struct call_request request = {.method = "GET",
                                   .server = endpoints_current(routes->options.endpoints),
                                   .path = path,
                                   .response_type = &brood__routes__descriptor,
                                   .requires_server = true,
                                   .timeout_ms = WAIT_MS + RESPONSE_TIMEOUT_MS,
                                   .data = routes,
                                   .done = on_listed};
    routes->query = call_send(routes->options.client, &request);
}

/* ------------------------------------------------------------------ opening and closing */

static void on_tick(uv_timer_t *timer)
{
    struct routes *routes = timer->data;
    EACH_HASH_VALUE (struct node_link, link, routes->nodes)
        node_link_tick(link);
    send_wakes(routes); /* after a pause that a server has asked for */
}

struct routes *routes_open(const struct routes_options *options)
{
    struct routes *routes = g_new0(struct routes, 1);
    routes->options = *options;
    routes->links = (struct node_links){.loop = options->loop,
                                        .workloads = g_hash_table_new(g_str_hash, g_str_equal),
                                        .data = routes,
                                        .offered = on_offered,
                                        .withdrawn = on_withdrawn,
                                        .finish = finish_wait};
    if (gnutls_certificate_allocate_credentials(&routes->links.credentials) < 0)
        g_error("cannot set up TLS: out of memory");
    routes->nodes = nodes_new();
    routes->destinations = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, destination_free);
    client_keep_connections(options->client, WAKES_MAX + 1);
    uv_idle_init(options->loop, &routes->idle);
    routes->idle.data = routes;
    uv_timer_init(options->loop, &routes->tick);
    routes->tick.data = routes;
    uv_timer_start(&routes->tick, on_tick, NODE_LINK_TICK_MS, NODE_LINK_TICK_MS);
    deadline_open(&routes->next_query, options->loop, send_query, routes);
    deadline_set(&routes->next_query, 0);
    return routes;
}

void routes_close(struct routes *routes)
{
    if (routes->query != NULL) client_cancel(routes->query);
    g_hash_table_unref(routes->nodes);
    g_hash_table_unref(routes->destinations);
    g_hash_table_unref(routes->links.workloads);
    gnutls_certificate_free_credentials(routes->links.credentials);
    message_free(routes->listed);
    HANDLES_CLOSE(g_free, routes, &routes->idle, &routes->tick, &routes->next_query.timer);
}
