/* exposed.c — state->exposed maps the name of a workload to the number of its service and child
 * records that have `expose`. */
#include "raft_fsm/store/exposed.h"
#include "lib/base/message.h"
#include "lib/model/auth/proxy_ticket.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/expose.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"
#include <string.h>

#define VISIT BROOD__RULE__RIGHT__VISIT

/* A node's credentials are a token, and the domain is a setting. */
uint64_t state_routes_index(const struct state *state)
{
    return MAX(state->routes_index, MAX(state_tokens_index(state), state->cluster_index));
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

/* The epoch with which the list has the child as a replica, or 0. */
static uint64_t listed_epoch(const struct child_record *child)
{
    bool is_listed = child != NULL && !child->is_worker && child->node != NULL &&
                     child_assigned_spec(child)->exposed;
    return is_listed ? child->epoch : 0;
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
    if (listed_epoch(old) != listed_epoch(next)) state->routes_index = state->index;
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
    return node != NULL && node->state != BROOD__NODE_STATE__NODE_LEFT &&
           node->registration->http != NULL;
}

static bool node_keeps_route(const struct node_record *old, const struct node_record *next)
{
    if (!is_listed(old) || !is_listed(next)) return is_listed(old) == is_listed(next);
    return old->certified_at == next->certified_at &&
           g_strcmp0(old->registration->http, next->registration->http) == 0 &&
           g_strcmp0(old->registration->http_key, next->registration->http_key) == 0;
}

void exposed_record_node(struct state *state, const struct node_record *old,
                         const struct node_record *next)
{
    if (!node_keeps_route(old, next)) state->routes_index = state->index;
}

/* ---------------------------------------------------------------- places */

const struct node_record *state_routed_node(const struct state *state, const char *name)
{
    const struct node_record *node = state_node(state, name);
    return is_listed(node) && !state_node_has_lost_credentials(state, node) ? node : NULL;
}

static bool is_routed(const struct state *state, const Brood__Token *token,
                      const struct child_record *child)
{
    return child != NULL && child->node != NULL && child_assigned_spec(child)->exposed &&
           state_routed_node(state, child->node) != NULL &&
           !state_is_claimed_against_placement(state, child) &&
           access_child(token, VISIT, child, NULL);
}

const struct child_record *state_routed_child(const struct state *state, const Brood__Token *token,
                                              const char *name)
{
    const struct child_record *child = state_child(state, name);
    return is_routed(state, token, child) ? child : NULL;
}

/* ---------------------------------------------------------------- the list */

/* Sets the name and the two flags, and returns false if the workload is not listed for `token`. */
static bool describe_workload(const struct state *state, const Brood__Token *token,
                              const char *name, Brood__RouteWorkload *route)
{
    const struct child_record *child = state_child(state, name);
    /* Replicas serve until the single child that replaces them exists. */
    const struct workload *service =
        child != NULL ? state_service(state, name) : state_workload(state, name);
    route->name = (char *)name;
    if (service != NULL) {
        route->on_demand = service->wanted->count == COUNT_ON_DEMAND;
        route->stopped = service->stopped;
        return access_service(token, VISIT, service, NULL);
    }
    /* Otherwise it has been removed, and its last replicas are stopping. */
    if (child == NULL || child->spec->service != NULL) return false;
    route->stopped = child->removing || child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    return access_child(token, VISIT, child, NULL);
}

static void add_replica(Brood__RouteWorkload *route, const struct state *state,
                        const Brood__Token *token, const struct child_record *child)
{
    if (!is_routed(state, token, child) || child->is_worker) return;
    if (strcmp(child_workload_name(child), route->name) != 0) return;
    Brood__RoutePlace *place = message_new(&brood__route_place__descriptor);
    place->name = g_strdup(child->name);
    place->node = g_strdup(child->node);
    MESSAGE_SET(place, epoch, child->epoch);
    MESSAGE_APPEND(route, replicas, place);
}

static void add_replicas(Brood__RouteWorkload *route, const struct state *state,
                         const Brood__Token *token)
{
    if (route->on_demand) return;
    g_autofree char *surge = g_strconcat(route->name, SURGE_SUFFIX, NULL);
    add_replica(route, state, token, state_child(state, route->name));
    add_replica(route, state, token, state_child(state, surge));
    EACH_CHILD (replica, walk_replicas(state, route->name, NULL))
        add_replica(route, state, token, replica);
}

/* Maps each host to the workload that has it. The result borrows both. */
static GHashTable *find_host_owners(const struct state *state)
{
    GHashTable *owners = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_TREE_KEY (const char, name, state->exposed) {
        const struct workload *workload = state_workload(state, name);
        char **hosts = workload != NULL ? workload->wanted->spec->rare->hosts : NULL;
        for (char **host = hosts; host != NULL && *host != NULL; host++) {
            const struct workload *other = g_hash_table_lookup(owners, *host);
            if (other == NULL || host_claim_precedes(workload, other))
                g_hash_table_insert(owners, *host, (void *)workload);
        }
    }
    return owners;
}

static void add_settings(Brood__RouteWorkload *route, const struct state *state,
                         GHashTable *host_owners)
{
    const struct workload *workload = state_workload(state, route->name);
    if (workload == NULL) return;
    const struct spec_rare *rare = workload->wanted->spec->rare;
    if (rare->expose_timeout_ms != 0) MESSAGE_SET(route, timeout_ms, rare->expose_timeout_ms);
    for (char **host = rare->hosts; host != NULL && *host != NULL; host++)
        if (g_hash_table_lookup(host_owners, *host) == workload)
            MESSAGE_APPEND(route, hosts, g_strdup(*host));
}

static void add_node(Brood__ExposedList *list, const struct node_record *node)
{
    Brood__RouteNode *route = message_new(&brood__route_node__descriptor);
    route->name = g_strdup(node->name);
    route->http = g_strdup(node->registration->http);
    route->http_key = g_strdup(node->registration->http_key);
    MESSAGE_APPEND(list, nodes, route);
}

Brood__ExposedList *state_route_list(const struct state *state, const Brood__Token *token)
{
    Brood__ExposedList *list = message_new(&brood__exposed_list__descriptor);
    list->domain = expose_url_domain(server_settings_proxy_url(state_settings(state).servers));
    g_autoptr(GHashTable) host_owners = find_host_owners(state);
    EACH_TREE_KEY (const char, name, state->exposed) {
        Brood__RouteWorkload described = BROOD__ROUTE_WORKLOAD__INIT;
        if (!describe_workload(state, token, name, &described)) continue;
        Brood__RouteWorkload *route = message_copy(&described.base);
        add_settings(route, state, host_owners);
        add_replicas(route, state, token);
        MESSAGE_APPEND(list, workloads, route);
    }
    EACH_NODE (node, state, NULL)
        if (state_routed_node(state, node->name) != NULL) add_node(list, node);
    return list;
}

char *state_route_scope(const struct state *state, const Brood__Token *token)
{
    if (token_allows_all(token, VISIT)) return g_strdup(PROXY_SCOPE_ALL);
    GString *scope = g_string_new(NULL);
    EACH_TREE_KEY (const char, name, state->exposed) {
        Brood__RouteWorkload route = BROOD__ROUTE_WORKLOAD__INIT;
        if (!describe_workload(state, token, name, &route)) continue;
        if (scope->len > 0) g_string_append_c(scope, ',');
        g_string_append(scope, name);
    }
    return g_string_free(scope, false);
}

/* ---------------------------------------------------------------- the proxy */

static bool has_key_header(const struct workload *proxy)
{
    if (proxy == NULL) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(proxy->wanted->spec);
    EACH_REPEATED (const char, word, spec, command)
        if (g_str_has_prefix(word, "--" EXPOSE_KEY_HEADER_OPTION)) return true;
    return false;
}

struct expose_proxy state_proxy(const struct state *state)
{
    return (struct expose_proxy){
        .url = server_settings_proxy_url(state_settings(state).servers),
        .has_key_header = has_key_header(state_workload(state, EXPOSE_PROXY_SERVICE)),
    };
}
