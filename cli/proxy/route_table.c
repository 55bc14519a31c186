#include "cli/proxy/route_table.h"
#include "cli/proxy/node_link.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/manifest/replica.h"
#include <inttypes.h>
#include <string.h>

#define WAIT_MS 4000 /* of a blocking query, and of a wake-up */
#define RESPONSE_TIMEOUT_MS 3000
#define QUERY_PAUSE_MS 10
#define LOG_INTERVAL_MS 10000
/* Between two attempts for a destination without a usable route. */
#define RETRY_MIN_MS 10u
#define RETRY_MAX_MS 250u
/* Wake-ups in progress, each of which has a connection to a server. Further ones wait. */
#define WAKES_MAX 64
/* A service whose workers do not become ready must leave some for the other services. */
#define WORKLOAD_WAKES_MAX 48

struct routes {
    struct routes_options options;
    struct node_links links;
    Brood__Routes *listed;    /* the last response; NULL: none yet */
    GHashTable *nodes;        /* name, borrowed from `listed` → struct node_link */
    GHashTable *destinations; /* name → struct destination */
    GPtrArray *waking;        /* struct destination, with a wake-up in progress */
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

/* A worker, or the replicas of a workload. It exists while it has routes or is waited for. */
struct destination {
    struct routes *routes;
    char *name, *workload;
    const char *key;    /* inside `name`, or NULL */
    GPtrArray *offered; /* struct route */
    unsigned turn;
    GQueue waits;
    struct client_call *wake;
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

static enum route_outcome outcome_of_wake(const struct call_response *response)
{
    if (response->problem.code == NULL || response->retry_after_ms > 0) return ROUTE_TRY_AGAIN;
    if (response->status == 400 || response->status == 404) return ROUTE_NOT_FOUND;
    if (response->status == 429) return ROUTE_THROTTLED;
    if (response->status == 401 || response->status == 403) return ROUTE_UNAVAILABLE;
    bool has_failed = g_strcmp0(response->problem.outcome, "failed") == 0;
    return has_failed ? ROUTE_UNAVAILABLE : ROUTE_TRY_AGAIN;
}

/* A success needs no action, because the route comes from the agent. */
static void on_woken(struct call_response *response, void *data)
{
    struct destination *destination = data;
    struct routes *routes = destination->routes;
    destination->wake = NULL;
    g_ptr_array_remove_fast(routes->waking, destination);
    if (response->outcome == CLIENT_CANCELLED) return;
    if (response->status == 0 || call_failed_with(response, FAULT_NO_LEADER))
        fail_over(routes, response);
    if (response->retry_after_ms > 0)
        routes->next_wake_ms = clock_boot_ms() + response->retry_after_ms;
    enum route_outcome outcome = outcome_of_wake(response);
    if (response->error != NULL && outcome != ROUTE_NOT_FOUND)
        log_error(routes, "wake a worker", response);
    if (outcome != ROUTE_TRY_AGAIN) finish_waits(destination, outcome);
    retry_later(destination);
}

static bool may_wake(const struct destination *destination)
{
    const GPtrArray *waking = destination->routes->waking;
    if (destination->wake != NULL || waking->len >= WAKES_MAX) return false;
    if (clock_boot_ms() < destination->routes->next_wake_ms) return false;
    unsigned of_workload = 0;
    EACH_POINTER (const struct destination, other, waking)
        if (strcmp(other->workload, destination->workload) == 0) of_workload += 1;
    return of_workload < WORKLOAD_WAKES_MAX;
}

static void send_wake(struct destination *destination)
{
    struct routes *routes = destination->routes;
    if (!may_wake(destination)) return;
    g_autofree char *key = g_uri_escape_string(destination->key, NULL, FALSE);
    g_autofree char *path = g_strdup_printf("/v1/services/%s/workers/%s?visitor&timeout_ms=%d",
                                            destination->workload, key, WAIT_MS);
    struct call_request request = {.method = "PUT",
                                   .server = endpoints_current(routes->options.endpoints),
                                   .path = path,
                                   .timeout_ms = WAIT_MS + RESPONSE_TIMEOUT_MS,
                                   .data = destination,
                                   .done = on_woken};
    g_ptr_array_add(routes->waking, destination);
    destination->wake = call_send(routes->options.client, &request);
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
    else if (workload->stopped) finish_waits(destination, ROUTE_UNAVAILABLE);

    if (destination->waits.length > 0) {
        /* A worker that is offered is awake, even if its route is not usable now. */
        if (destination->key != NULL && destination->offered->len == 0) send_wake(destination);
        retry_later(destination);
    } else if (destination->offered->len == 0 && destination->wake == NULL) {
        g_hash_table_remove(routes->destinations, destination->name);
    }
}

static void destination_free(void *data)
{
    struct destination *destination = data;
    if (destination->wake != NULL) client_cancel(destination->wake);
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
    if (destination->waits.length == 1) advance(destination);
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
    const struct routes *routes = timer->data;
    EACH_HASH_VALUE (struct node_link, link, routes->nodes)
        node_link_tick(link);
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
    routes->waking = g_ptr_array_new();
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
    g_ptr_array_unref(routes->waking);
    g_hash_table_unref(routes->links.workloads);
    gnutls_certificate_free_credentials(routes->links.credentials);
    message_free(routes->listed);
    HANDLES_CLOSE(g_free, routes, &routes->idle, &routes->tick, &routes->next_query.timer);
}
