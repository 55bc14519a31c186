#include "http/routes.h"

#include "http/api/handlers.h"
#include "model/limits.h"

#include <glib.h>
#include <string.h>

#define CHILD "/v1/children/{name}"
#define NODE "/v1/nodes/{name}"
#define GROUP "/v1/groups/{group}"
#define NAME "/v1/names/{name}"
#define SUPERVISOR "/v1/supervisors/{name}"
#define FILES "/{file}"

#define WAIT "wait", "timeout_ms", "stable_ms"
#define PAGES "limit", "cursor"

const struct route routes[] = {
    {HTTP_GET, NAME, .where = ON_LEADER_OR_STALE, .who = READER, .handle = names_get,
     .interest = child_interest, .parameters = {WAIT}},
    {HTTP_PUT, NAME, .where = ON_LEADER, .who = OPERATOR, .handle = names_put},
    {HTTP_DELETE, NAME, .where = ON_LEADER, .who = OPERATOR, .handle = names_delete},
    {HTTP_POST, NAME "/check", .where = ON_LEADER, .who = READER, .handle = names_check},
    {HTTP_POST, NAME "/messages", .where = ON_LEADER_OR_STALE, .who = OPERATOR,
     .handle = names_send, .body_max = LIMIT_MESSAGE_BYTES, .parameters = {"timeout_ms"}},
    {HTTP_POST, NAME "/call", .where = ON_LEADER_OR_STALE, .who = OPERATOR, .handle = names_call,
     .body_max = LIMIT_MESSAGE_BYTES, .parameters = {"timeout_ms"}},

    {HTTP_GET, "/v1/children", .where = ON_LEADER_OR_STALE, .who = READER, .handle = children_list,
     .interest = children_interest,
     .parameters = {"supervisor", "group", "node", "state", "prefix", PAGES}},
    {HTTP_GET, CHILD, .where = ON_LEADER_OR_STALE, .who = READER, .handle = children_get,
     .interest = child_interest, .parameters = {"explain"}},
    {HTTP_PUT, CHILD, .where = ON_LEADER, .who = OPERATOR, .handle = children_put,
     .parameters = {WAIT}},
    {HTTP_DELETE, CHILD, .where = ON_LEADER, .who = OPERATOR, .handle = children_delete,
     .parameters = {WAIT}},
    {HTTP_POST, CHILD "/start", .where = ON_LEADER, .who = OPERATOR, .handle = children_start,
     .parameters = {WAIT}},
    {HTTP_POST, CHILD "/stop", .where = ON_LEADER, .who = OPERATOR, .handle = children_stop,
     .parameters = {WAIT}},
    {HTTP_POST, CHILD "/restart", .where = ON_LEADER, .who = OPERATOR, .handle = children_restart,
     .parameters = {WAIT}},
    {HTTP_POST, CHILD "/move", .where = ON_LEADER, .who = OPERATOR, .handle = children_move,
     .parameters = {WAIT}},
    {HTTP_POST, CHILD "/signal", .where = ON_LEADER, .who = OPERATOR, .handle = children_signal},
    {HTTP_GET, CHILD "/logs", .where = HERE, .who = READER, .handle = logs_get,
     .parameters = {"stream", "tail", "follow", "epoch", "timestamps", "positions", "from"}},
    {HTTP_GET, CHILD "/events", .where = ON_LEADER_OR_STALE, .who = READER,
     .handle = children_events, .interest = child_interest, .parameters = {"after", "limit"}},

    {HTTP_GET, "/v1/supervisors", .where = ON_LEADER_OR_STALE, .who = READER,
     .handle = supervisors_list, .interest = supervisors_interest, .parameters = {PAGES}},
    {HTTP_GET, SUPERVISOR, .where = ON_LEADER_OR_STALE, .who = READER, .handle = supervisors_get,
     .interest = supervisor_interest},
    {HTTP_PUT, SUPERVISOR, .where = ON_LEADER, .who = OPERATOR, .handle = supervisors_put},
    {HTTP_DELETE, SUPERVISOR, .where = ON_LEADER, .who = OPERATOR, .handle = supervisors_delete},
    {HTTP_POST, SUPERVISOR "/children", .where = ON_LEADER, .who = OPERATOR,
     .handle = children_create, .parameters = {WAIT}},

    {HTTP_GET, "/v1/groups", .where = ON_LEADER_OR_STALE, .who = READER, .handle = groups_list,
     .interest = groups_interest, .parameters = {PAGES}},
    {HTTP_GET, GROUP, .where = ON_LEADER_OR_STALE, .who = READER, .handle = groups_get,
     .interest = group_interest, .parameters = {"state", PAGES}},
    {HTTP_PUT, GROUP "/members/{name}", .where = ON_LEADER, .who = OPERATOR, .handle = groups_join},
    {HTTP_DELETE, GROUP "/members/{name}", .where = ON_LEADER, .who = OPERATOR,
     .handle = groups_leave},

    {HTTP_POST, GROUP "/messages", .where = ON_LEADER_OR_STALE, .who = OPERATOR,
     .handle = groups_send, .body_max = LIMIT_MESSAGE_BYTES, .parameters = {"timeout_ms"}},
    {HTTP_POST, GROUP "/call", .where = ON_LEADER_OR_STALE, .who = OPERATOR, .handle = groups_call,
     .body_max = LIMIT_MESSAGE_BYTES, .parameters = {"timeout_ms"}},

    {HTTP_POST, "/v1/apply", .where = ON_LEADER, .who = OPERATOR, .handle = manifests_apply,
     .body_max = LIMIT_MANIFEST_BYTES, .parameters = {"if_index"}},

    {HTTP_GET, "/v1/nodes", .where = ON_LEADER_OR_STALE, .who = READER, .handle = nodes_list,
     .interest = nodes_interest, .parameters = {PAGES}},
    {HTTP_GET, NODE, .where = ON_LEADER_OR_STALE, .who = READER, .handle = nodes_get,
     .interest = node_interest},
    {HTTP_PATCH, NODE, .where = ON_LEADER, .who = OPERATOR, .handle = nodes_patch},
    {HTTP_DELETE, NODE, .where = ON_LEADER, .who = OPERATOR, .handle = nodes_delete},
    {HTTP_POST, NODE "/drain", .where = ON_LEADER, .who = OPERATOR, .handle = nodes_drain},
    {HTTP_POST, NODE "/undrain", .where = ON_LEADER, .who = OPERATOR, .handle = nodes_undrain},
    {HTTP_POST, NODE "/confirm-dead", .where = ON_LEADER, .who = OPERATOR,
     .handle = nodes_confirm_dead},

    {HTTP_POST, "/v1/rebalance", .where = ON_LEADER, .who = OPERATOR, .handle = nodes_rebalance},

    {HTTP_GET, "/v1/cluster", .where = ON_LEADER_OR_STALE, .who = READER, .handle = cluster_get,
     .interest = cluster_interest},
    {HTTP_PATCH, "/v1/cluster", .where = ON_LEADER, .who = OPERATOR, .handle = cluster_patch},
    {HTTP_GET, "/v1/cluster/trace", .where = HERE, .who = READER, .handle = cluster_trace},
    {HTTP_GET, "/v1/cluster/self", .where = HERE, .who = SERVER, .handle = cluster_self},
    {HTTP_POST, "/v1/cluster/servers", .where = ON_LEADER, .who = OPERATOR,
     .handle = cluster_add_server},
    {HTTP_PUT, "/v1/cluster/servers/{name}/release", .where = ON_LEADER, .who = SERVER,
     .handle = cluster_put_release},
    {HTTP_DELETE, "/v1/cluster/servers/{name}", .where = ON_LEADER, .who = OPERATOR,
     .handle = cluster_remove_server},
    {HTTP_POST, "/v1/cluster/transfer", .where = ON_LEADER, .who = OPERATOR,
     .handle = cluster_transfer},

    {HTTP_GET, "/v1/cluster/snapshot", .where = HERE_CAUGHT_UP, .who = OPERATOR,
     .handle = snapshot_get},

    {HTTP_GET, "/v1/events", .where = HERE, .who = READER, .handle = events_get,
     .parameters = {"after", "topic", "name", "follow"}},

    {HTTP_PUT, "/v1/agents/{name}", .where = ON_LEADER, .who = AGENT, .handle = agents_register},
    {HTTP_POST, "/v1/agents/{name}/lease", .where = ON_LEADER, .who = AGENT,
     .handle = agents_lease},
    {HTTP_GET, "/v1/agents/{name}/assignments", .where = HERE, .who = AGENT,
     .handle = agents_assignments, .interest = agents_assignments_interest},
    {HTTP_POST, "/v1/agents/{name}/reports", .where = ON_LEADER, .who = AGENT,
     .handle = agents_report},

    {HTTP_GET, "/livez", .where = HERE, .who = ANYONE, .handle = health_live},
    {HTTP_GET, "/readyz", .where = HERE, .who = ANYONE, .handle = health_ready,
     .parameters = {"noleader"}},
    {HTTP_GET, "/metrics", .where = HERE, .who = READER, .handle = metrics_get,
     .parameters = {"children"}},
    {HTTP_GET, "/openapi.json", .where = HERE, .who = ANYONE, .handle = dashboard_openapi},
    {HTTP_GET, "/", .where = HERE, .who = ANYONE, .handle = dashboard_file},
    {HTTP_GET, FILES, .where = HERE, .who = ANYONE, .handle = dashboard_file},
};
const size_t route_count = G_N_ELEMENTS(routes);
G_STATIC_ASSERT(G_N_ELEMENTS(routes) < ROUTES_MAX);

static const char *const method_names[HTTP_METHODS + 1] = {
    [HTTP_GET] = "GET",     [HTTP_PUT] = "PUT",       [HTTP_POST] = "POST",
    [HTTP_PATCH] = "PATCH", [HTTP_DELETE] = "DELETE", [HTTP_METHODS] = "unknown",
};

enum http_method http_method_from_name(const char *name)
{
    if (strcmp(name, "HEAD") == 0) return HTTP_GET;
    for (int method = 0; method < HTTP_METHODS; method++)
        if (strcmp(name, method_names[method]) == 0) return (enum http_method)method;
    return HTTP_METHODS;
}

const char *http_method_name(enum http_method method)
{
    return method_names[method];
}

static void allow_method(char allow[64], enum http_method method)
{
    if (allow[0] != '\0') g_strlcat(allow, ", ", 64);
    g_strlcat(allow, method == HTTP_GET ? "GET, HEAD" : method_names[method], 64);
}

enum route_answer routes_find(enum http_method method, const struct target *target,
                              const struct route **route, const char *arguments[TARGET_ARGUMENTS],
                              char allow[64])
{
    const char *found[TARGET_ARGUMENTS] = {NULL};

    allow[0] = '\0';
    for (size_t i = 0; i < route_count; i++) {
        if (!target_matches(target, routes[i].pattern, found)) continue;
        if (routes[i].method != method) {
            if (strcmp(routes[i].pattern, FILES) == 0)
                continue; /* it matches any name, so a match proves nothing */
            allow_method(allow, routes[i].method);
            continue;
        }
        allow[0] = '\0';
        memcpy(arguments, found, sizeof found);
        *route = &routes[i];
        return ROUTE_FOUND;
    }
    return allow[0] == '\0' ? ROUTE_UNKNOWN : ROUTE_WRONG_METHOD;
}

const char *const *routes_common_parameters(const struct route *route)
{
    static const char *const local[] = {"pretty", "stale", NULL};
    static const char *const read[] = {"pretty", "stale",     "consistent", "redirect",
                                       "index",  "min_index", "wait_ms",    NULL};
    static const char *const whole[] = {"pretty", "stale", "min_index", "wait_ms", NULL};
    static const char *const message[] = {"pretty", "stale", "redirect", NULL};
    static const char *const write[] = {"pretty", "dry_run", "redirect", NULL};
    if (route->interest != NULL) return read;
    switch (route->where) {
    case HERE: return local;
    case HERE_CAUGHT_UP: return whole;
    case ON_LEADER: return write;
    case ON_LEADER_OR_STALE: return message;
    }
    g_assert_not_reached();
}
