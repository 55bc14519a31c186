#include "proxy/server_view.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/model/auth/proxy_ticket.h"
#include <string.h>

#define PERIOD_MS 2000
#define SPACING_MS 20 /* between two queries */
#define TIMEOUT_MS 3000
#define FULL_LIST_MS 60000 /* a token that is read from a file may be replaced by another */
#define LOG_INTERVAL_MS 10000
#define STANDBY_REPLICAS 2 /* of each workload, for whose nodes tickets are kept */

struct server_view {
    struct server_view_options options;
    enum view_state state;
    Brood__ExposedList *list; /* NULL: none; the keys of the next four are borrowed from it */
    GHashTable *workloads;    /* name → Brood__RouteWorkload */
    GHashTable *hosts;        /* host → the same */
    GHashTable *nodes;        /* name → Brood__RouteNode */
    GHashTable *standby;      /* set of names of nodes */
    GHashTable *links;        /* a node's name → struct node_link */
    bool has_limited_scope;

    struct client_call *call;           /* NULL: no query is in progress */
    bool is_stale;                      /* any server may answer it from its own state */
    uint64_t index;                     /* of the last response */
    uint64_t wanted_ms, earliest_ms;    /* for the next query */
    uint64_t periodic_ms, full_list_ms; /* when those are due */
    uint64_t next_log_ms;
    struct deadline next_query;
    uv_timer_t tick;
};

/* ------------------------------------------------------------------ the list */

const char *server_view_domain(const struct server_view *view)
{
    return view->list != NULL ? view->list->domain : NULL;
}

const Brood__RouteWorkload *server_view_workload(const struct server_view *view, const char *name)
{
    return g_hash_table_lookup(view->workloads, name);
}

const Brood__RouteWorkload *server_view_host(const struct server_view *view, const char *host)
{
    return g_hash_table_lookup(view->hosts, host);
}

struct node_link *server_view_link(struct server_view *view, const char *name)
{
    struct node_link *link = g_hash_table_lookup(view->links, name);
    const Brood__RouteNode *node = g_hash_table_lookup(view->nodes, name);
    if (link != NULL || node == NULL) return link;
    link = node_link_new(view->options.links, node);
    g_hash_table_insert(view->links, g_strdup(name), link);
    return link;
}

static void index_workload(struct server_view *view, Brood__RouteWorkload *workload)
{
    g_hash_table_insert(view->workloads, workload->name, workload);
    EACH_REPEATED (char, host, workload, hosts)
        g_hash_table_insert(view->hosts, host, workload);
    for (size_t i = 0; i < MIN(workload->n_replicas, STANDBY_REPLICAS); i++) {
        char *node = workload->replicas[i]->node;
        if (node != NULL && server_view_link(view, node) != NULL)
            g_hash_table_add(view->standby, node);
    }
}

static gboolean follow_node(void *name, void *link, void *data)
{
    const struct server_view *view = data;
    const Brood__RouteNode *node = g_hash_table_lookup(view->nodes, name);
    if (node == NULL) return true;
    node_link_update(link, node);
    if (view->has_limited_scope) node_link_renew_ticket(link);
    return false;
}

/* Takes ownership of `list`, which may be NULL. */
static void replace_list(struct server_view *view, Brood__ExposedList *list)
{
    Brood__ExposedList *former = view->list;
    view->list = list;
    g_hash_table_remove_all(view->workloads);
    g_hash_table_remove_all(view->hosts);
    g_hash_table_remove_all(view->nodes);
    g_hash_table_remove_all(view->standby);
    for (size_t i = 0; list != NULL && i < list->n_nodes; i++)
        g_hash_table_insert(view->nodes, list->nodes[i]->name, list->nodes[i]);
    g_hash_table_foreach_remove(view->links, follow_node, view);
    for (size_t i = 0; list != NULL && i < list->n_workloads; i++)
        index_workload(view, list->workloads[i]);
    view->options.listed(view->options.data);
    message_free(former);
}

/* ------------------------------------------------------------------ queries */

static void schedule_query(struct server_view *view)
{
    if (view->call != NULL) return;
    uint64_t due_ms = MIN(view->wanted_ms, view->periodic_ms);
    deadline_set(&view->next_query, MAX(due_ms, view->earliest_ms));
}

void server_view_refresh(struct server_view *view, uint64_t delay_ms)
{
    view->wanted_ms = MIN(view->wanted_ms, clock_boot_ms() + delay_ms);
    schedule_query(view);
}

uint64_t server_view_record_failure(struct server_view *view, const char *action,
                                    const struct call_response *response)
{
    if (clock_boot_ms() >= view->next_log_ms) {
        view->next_log_ms = clock_boot_ms() + LOG_INTERVAL_MS;
        g_warning("cannot %s server=%s: %s", action, response->server, response->error);
    }
    /* Of the requests that fail together, the first selects the next server. */
    struct endpoints *endpoints = view->options.endpoints;
    if (strcmp(response->server, endpoints_current(endpoints)) != 0) return 0;
    return endpoints_failed(endpoints);
}

static void take_failure(struct server_view *view, const struct call_response *response)
{
    uint64_t pause_ms = server_view_record_failure(view, "list the routes", response);
    bool is_denied = !response->foreign && (call_failed_with(response, FAULT_UNAUTHORIZED) ||
                                            call_failed_with(response, FAULT_FORBIDDEN));
    if (is_denied) {
        view->state = VIEW_DENIED;
        pause_ms = MAX(pause_ms, PERIOD_MS);
        if (view->list != NULL) replace_list(view, NULL);
    } else if (view->state == VIEW_CURRENT) {
        view->state = VIEW_OUTDATED;
    }
    view->is_stale = !is_denied;
    view->earliest_ms = clock_boot_ms() + SPACING_MS + MAX(pause_ms, response->retry_after_ms);
    view->wanted_ms = 0;
    view->options.answered(NULL, view->options.data);
}

static void take_tickets(struct server_view *view, const Brood__Routes *routes)
{
    if (routes->scope == NULL) return;
    g_autoptr(GRefString) scope = g_ref_string_new(routes->scope);
    view->has_limited_scope = strcmp(scope, PROXY_SCOPE_ALL) != 0;
    EACH_REPEATED (const Brood__RouteTicket, ticket, routes, tickets) {
        struct node_link *link = g_hash_table_lookup(view->links, ticket->node);
        if (link != NULL) node_link_set_ticket(link, ticket->ticket, scope);
    }
}

static bool lacks_tickets(const struct server_view *view)
{
    EACH_HASH_KEY (const char, node, view->links)
        if (node_link_wants_ticket(g_hash_table_lookup(view->links, node),
                                   g_hash_table_contains(view->standby, node)))
            return true;
    return false;
}

static void take_routes(struct server_view *view, Brood__Routes *routes, bool is_leaderless)
{
    /* Only a leader may go back, after a recovery from a backup. */
    bool is_behind = view->is_stale && view->list != NULL && routes->index < view->index;
    view->state = view->is_stale || is_leaderless ? VIEW_OUTDATED : VIEW_CURRENT;
    view->is_stale = is_leaderless;
    if (is_behind) {
        endpoints_failed(view->options.endpoints);
        view->options.answered(NULL, view->options.data);
        return;
    }
    endpoints_succeeded(view->options.endpoints);
    view->index = routes->index;
    bool has_list = routes->list != NULL;
    if (has_list) {
        view->full_list_ms = clock_boot_ms() + FULL_LIST_MS;
        replace_list(view, g_steal_pointer(&routes->list));
    }
    take_tickets(view, routes);
    if (has_list && lacks_tickets(view)) view->wanted_ms = 0;
    view->options.answered(routes, view->options.data);
}

static void on_response(struct call_response *response, void *data)
{
    struct server_view *view = data;
    if (response->outcome == CLIENT_CANCELLED) return;
    view->call = NULL;
    if (response->message == NULL) take_failure(view, response);
    else take_routes(view, response->message, response->leaderless);
    schedule_query(view);
}

static void describe_links(const struct server_view *view, Brood__RouteQuery *query)
{
    EACH_HASH_KEY (const char, node, view->links) {
        const struct node_link *link = g_hash_table_lookup(view->links, node);
        if (node_link_wants_ticket(link, g_hash_table_contains(view->standby, node)))
            MESSAGE_APPEND(query, tickets, g_strdup(node));
        char *error =
            query->n_failures < LIMIT_ROUTE_FAILURES ? node_link_describe_failure(link) : NULL;
        if (error == NULL) continue;
        Brood__RouteFailure *failure = message_new(&brood__route_failure__descriptor);
        failure->node = g_strdup(node);
        failure->error = error;
        MESSAGE_APPEND(query, failures, failure);
    }
}

static void send_query(void *data)
{
    struct server_view *view = data;
    uint64_t now_ms = clock_boot_ms();
    bool is_periodic = now_ms >= view->periodic_ms;
    if (is_periodic) view->periodic_ms = now_ms + PERIOD_MS;
    view->wanted_ms = UINT64_MAX;
    view->earliest_ms = now_ms + SPACING_MS;

    message_autofree Brood__RouteQuery *query = message_new(&brood__route_query__descriptor);
    if (view->list != NULL && now_ms < view->full_list_ms) MESSAGE_SET(query, index, view->index);
    describe_links(view, query);
    view->options.asking(query, is_periodic, view->options.data);
    struct call_request request = {.method = "POST",
                                   .server = endpoints_current(view->options.endpoints),
                                   .path = view->is_stale ? "/v1/proxy/routes?stale"
                                                          : "/v1/proxy/routes",
                                   .message = &query->base,
                                   .response_type = &brood__routes__descriptor,
                                   .requires_server = true,
                                   .timeout_ms = TIMEOUT_MS,
                                   .data = view,
                                   .done = on_response};
    view->call = call_send(view->options.client, &request);
}

/* ------------------------------------------------------------------ opening and closing */

enum view_state server_view_state(const struct server_view *view)
{
    return view->state;
}

static void on_tick(uv_timer_t *timer)
{
    struct server_view *view = timer->data;
    EACH_HASH_VALUE (struct node_link, link, view->links)
        node_link_tick(link);
}

struct server_view *server_view_open(const struct server_view_options *options)
{
    struct server_view *view = g_new(struct server_view, 1);
    *view = (struct server_view){.options = *options,
                                 .workloads = g_hash_table_new(g_str_hash, g_str_equal),
                                 .hosts = g_hash_table_new(g_str_hash, g_str_equal),
                                 .nodes = g_hash_table_new(g_str_hash, g_str_equal),
                                 .standby = g_hash_table_new(g_str_hash, g_str_equal),
                                 .links = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
                                                                (GDestroyNotify)node_link_free)};
    uv_timer_init(options->links->loop, &view->tick);
    view->tick.data = view;
    uv_timer_start(&view->tick, on_tick, NODE_LINK_TICK_MS, NODE_LINK_TICK_MS);
    deadline_open(&view->next_query, options->links->loop, send_query, view);
    schedule_query(view);
    return view;
}

void server_view_close(struct server_view *view)
{
    g_hash_table_unref(view->links);
    if (view->call != NULL) client_cancel(view->call);
    g_hash_table_unref(view->workloads);
    g_hash_table_unref(view->hosts);
    g_hash_table_unref(view->nodes);
    g_hash_table_unref(view->standby);
    message_free(view->list);
    HANDLES_CLOSE(g_free, view, &view->tick, &view->next_query.timer);
}
