/* exposed.c — state->exposed maps the name of a workload to the number of its service and child
 * records that have `expose`. */
#include "raft_fsm/store/exposed.h"
#include "lib/base/message.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

uint64_t state_routes_index(const struct state *state)
{
    return state->routes_index;
}

const char *state_route_key(const struct state *state)
{
    return state->route_key;
}

char *route_secret_new(const char *route_key, const char *application, const char *workload)
{
    g_autofree char *subject = g_strjoin("/", application, workload, NULL);
    return g_compute_hmac_for_string(G_CHECKSUM_SHA256, (const guchar *)route_key,
                                     strlen(route_key), subject, -1);
}

const char *state_route_secrets_key(const struct state *state)
{
    return state->route_secrets_key;
}

bool state_set_route_secrets_key(struct state *state, const char *id)
{
    if (state->route_key == NULL) return false;
    if (g_strcmp0(state->route_secrets_key, id) == 0) return false;
    string_set(&state->route_secrets_key, id);
    state->routes_index = state->index;
    return true;
}

/* ---------------------------------------------------------------- the index */

static int record_count(const struct state *state, const char *workload)
{
    return GPOINTER_TO_INT(g_tree_lookup(state->exposed, workload));
}

static void count_record(struct state *state, const char *workload, int step)
{
    int before = record_count(state, workload);
    int after = before + step;
    if (after == 0) g_tree_remove(state->exposed, workload);
    else g_tree_insert(state->exposed, g_strdup(workload), GINT_TO_POINTER(after));
    if (before == 0 || after == 0) state->routes_index = state->index;
}

static void count_child(struct state *state, const struct child_record *child, int step)
{
    if (child == NULL) return;
    if (!child->spec->exposed && !child_assigned_spec(child)->exposed) return;
    count_record(state, child_workload_name(child), step);
}

void exposed_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next)
{
    const struct child_record *either = next != NULL ? next : old;
    g_assert(either != NULL);
    /* In this order, the count does not pass through 0. */
    count_child(state, next, 1);
    count_child(state, old, -1);
    /* The spec and the groups decide which tokens see the route. */
    bool keeps_route = old != NULL && next != NULL && old->spec == next->spec &&
                       old->desired == next->desired && old->removing == next->removing &&
                       old->rare->n_joined == next->rare->n_joined;
    if (!keeps_route && record_count(state, either->name) > 0) state->routes_index = state->index;
}

void exposed_record_service(struct state *state, const struct workload *old,
                            const struct workload *next)
{
    const struct workload *either = next != NULL ? next : old;
    g_assert(either != NULL);
    if (next != NULL && next->wanted->spec->exposed) count_record(state, next->name, 1);
    if (old != NULL && old->wanted->spec->exposed) count_record(state, old->name, -1);
    bool keeps_route = old != NULL && next != NULL && old->wanted->spec == next->wanted->spec &&
                       old->stopped == next->stopped && old->wanted->count == next->wanted->count;
    if (!keeps_route && record_count(state, either->name) > 0) state->routes_index = state->index;
}

static bool is_listed(const struct node_record *node)
{
    return node != NULL && node->state != BROOD__NODE_STATE__NODE_LEFT;
}

static bool node_keeps_route(const struct node_record *old, const struct node_record *next)
{
    if (!is_listed(old) || !is_listed(next)) return is_listed(old) == is_listed(next);
    return g_strcmp0(old->registration->address, next->registration->address) == 0 &&
           g_strcmp0(old->registration->http, next->registration->http) == 0 &&
           g_strcmp0(old->registration->http_key, next->registration->http_key) == 0;
}

void exposed_record_node(struct state *state, const struct node_record *old,
                         const struct node_record *next)
{
    if (!node_keeps_route(old, next)) state->routes_index = state->index;
}

/* ---------------------------------------------------------------- the list */

static void add_workload(Brood__Routes *routes, const struct state *state,
                         const Brood__Token *token, const char *name)
{
    const struct child_record *child = state_child(state, name);
    /* Replicas serve until the single child that replaces them exists. */
    const struct workload *service =
        child != NULL ? state_service(state, name) : state_workload(state, name);
    Brood__RouteWorkload route = BROOD__ROUTE_WORKLOAD__INIT;
    const char *application = NULL;
    if (service != NULL) {
        if (!access_service(token, BROOD__RULE__RIGHT__CALL, service, NULL)) return;
        application = service->wanted->spec->application;
        route.on_demand = service->wanted->count == COUNT_ON_DEMAND;
        route.stopped = service->stopped;
    } else if (child != NULL && child->spec->service == NULL) {
        if (!access_child(token, BROOD__RULE__RIGHT__CALL, child, NULL)) return;
        application = child->spec->application;
        route.stopped = child->removing || child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    } else {
        return; /* it has been removed, and its last replicas are stopping */
    }
    g_autofree char *secret = route_secret_new(state->route_key, application, name);
    route.name = (char *)name;
    route.secret = secret;
    MESSAGE_APPEND(routes, workloads, message_copy(&route.base));
}

static void add_node(Brood__Routes *routes, const struct node_record *node)
{
    Brood__RouteNode *route = message_new(&brood__route_node__descriptor);
    route->name = g_strdup(node->name);
    route->address = g_strdup(node->registration->address);
    route->http = g_strdup(node->registration->http);
    route->http_key = g_strdup(node->registration->http_key);
    MESSAGE_APPEND(routes, nodes, route);
}

Brood__Routes *state_routes(const struct state *state, const Brood__Token *token)
{
    Brood__Routes *routes = message_new(&brood__routes__descriptor);
    if (state->route_key == NULL) return routes;
    EACH_TREE_KEY (const char, name, state->exposed)
        add_workload(routes, state, token, name);
    EACH_NODE (node, state, NULL)
        if (is_listed(node)) add_node(routes, node);
    return routes;
}
