#include "http/routes.h"

#include "http/api/handlers.h"
#include "model/limits.h"

#include <glib.h>
#include <string.h>

#define CHILD "/v1/children/{name}"
#define NODE "/v1/nodes/{name}"
#define GROUP "/v1/groups/{group}"
#define FILES "/{file}"

const struct route routes[] = {
    {HTTP_GET,
     "/v1/names/{name}",
     ROUTE_READ,
     names_get,
     child_interest,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_PUT, "/v1/names/{name}", ROUTE_WRITE, names_put, NULL, 0, {NULL}},
    {HTTP_DELETE, "/v1/names/{name}", ROUTE_WRITE, names_delete, NULL, 0, {NULL}},
    {HTTP_POST, "/v1/names/{name}/check", ROUTE_WRITE, names_check, NULL, 0, {NULL}},
    {HTTP_POST,
     "/v1/names/{name}/messages",
     ROUTE_SEND,
     names_send,
     NULL,
     LIMIT_MESSAGE_BYTES,
     {"timeout_ms"}},
    {HTTP_POST,
     "/v1/names/{name}/call",
     ROUTE_SEND,
     names_call,
     NULL,
     LIMIT_MESSAGE_BYTES,
     {"timeout_ms"}},

    {HTTP_GET,
     "/v1/children",
     ROUTE_READ,
     children_list,
     children_interest,
     0,
     {"supervisor", "group", "node", "state", "prefix", "limit", "cursor"}},
    {HTTP_GET, CHILD, ROUTE_READ, children_get, child_interest, 0, {"explain"}},
    {HTTP_PUT, CHILD, ROUTE_WRITE, children_put, NULL, 0, {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_DELETE,
     CHILD,
     ROUTE_WRITE,
     children_delete,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_POST,
     CHILD "/start",
     ROUTE_WRITE,
     children_start,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_POST,
     CHILD "/stop",
     ROUTE_WRITE,
     children_stop,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_POST,
     CHILD "/restart",
     ROUTE_WRITE,
     children_restart,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_POST,
     CHILD "/move",
     ROUTE_WRITE,
     children_move,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},
    {HTTP_POST, CHILD "/signal", ROUTE_WRITE, children_signal, NULL, 0, {NULL}},
    {HTTP_GET,
     CHILD "/logs",
     ROUTE_LOCAL,
     logs_get,
     NULL,
     0,
     {"stream", "tail", "follow", "epoch", "timestamps", "positions", "from"}},
    {HTTP_GET, CHILD "/events", ROUTE_READ, children_events, child_interest, 0, {"after", "limit"}},

    {HTTP_GET,
     "/v1/supervisors",
     ROUTE_READ,
     supervisors_list,
     supervisors_interest,
     0,
     {"limit", "cursor"}},
    {HTTP_GET,
     "/v1/supervisors/{name}",
     ROUTE_READ,
     supervisors_get,
     supervisor_interest,
     0,
     {NULL}},
    {HTTP_PUT, "/v1/supervisors/{name}", ROUTE_WRITE, supervisors_put, NULL, 0, {NULL}},
    {HTTP_DELETE, "/v1/supervisors/{name}", ROUTE_WRITE, supervisors_delete, NULL, 0, {NULL}},
    {HTTP_POST,
     "/v1/supervisors/{name}/children",
     ROUTE_WRITE,
     supervisors_start_child,
     NULL,
     0,
     {"wait", "timeout_ms", "stable_ms"}},

    {HTTP_GET, "/v1/groups", ROUTE_READ, groups_list, groups_interest, 0, {"limit", "cursor"}},
    {HTTP_GET, GROUP, ROUTE_READ, groups_get, group_interest, 0, {"state", "limit", "cursor"}},
    {HTTP_PUT, GROUP "/members/{name}", ROUTE_WRITE, groups_join, NULL, 0, {NULL}},
    {HTTP_DELETE, GROUP "/members/{name}", ROUTE_WRITE, groups_leave, NULL, 0, {NULL}},

    {HTTP_POST,
     GROUP "/messages",
     ROUTE_SEND,
     groups_send,
     NULL,
     LIMIT_MESSAGE_BYTES,
     {"timeout_ms"}},
    {HTTP_POST, GROUP "/call", ROUTE_SEND, groups_call, NULL, LIMIT_MESSAGE_BYTES, {"timeout_ms"}},

    {HTTP_POST, "/v1/apply", ROUTE_WRITE, apply_post, NULL, LIMIT_MANIFEST_BYTES, {"if_index"}},

    {HTTP_GET, "/v1/nodes", ROUTE_READ, nodes_list, nodes_interest, 0, {"limit", "cursor"}},
    {HTTP_GET, NODE, ROUTE_READ, nodes_get, node_interest, 0, {NULL}},
    {HTTP_PATCH, NODE, ROUTE_WRITE, nodes_patch, NULL, 0, {NULL}},
    {HTTP_DELETE, NODE, ROUTE_WRITE, nodes_delete, NULL, 0, {NULL}},
    {HTTP_POST, NODE "/drain", ROUTE_WRITE, nodes_drain, NULL, 0, {NULL}},
    {HTTP_POST, NODE "/undrain", ROUTE_WRITE, nodes_undrain, NULL, 0, {NULL}},
    {HTTP_POST, NODE "/confirm-dead", ROUTE_WRITE, nodes_confirm_dead, NULL, 0, {NULL}},

    {HTTP_POST, "/v1/rebalance", ROUTE_WRITE, rebalance_post, NULL, 0, {NULL}},

    {HTTP_GET, "/v1/cluster", ROUTE_READ, cluster_get, cluster_interest, 0, {NULL}},
    {HTTP_PATCH, "/v1/cluster", ROUTE_WRITE, cluster_patch, NULL, 0, {NULL}},
    {HTTP_GET, "/v1/cluster/self", ROUTE_LOCAL, cluster_self, NULL, 0, {NULL}},
    {HTTP_POST, "/v1/cluster/servers", ROUTE_WRITE, cluster_add_server, NULL, 0, {NULL}},
    {HTTP_PUT,
     "/v1/cluster/servers/{name}/release",
     ROUTE_WRITE,
     cluster_put_release,
     NULL,
     0,
     {NULL}},
    {HTTP_DELETE,
     "/v1/cluster/servers/{name}",
     ROUTE_WRITE,
     cluster_remove_server,
     NULL,
     0,
     {NULL}},
    {HTTP_POST, "/v1/cluster/transfer", ROUTE_WRITE, cluster_transfer, NULL, 0, {NULL}},

    {HTTP_GET, "/v1/cluster/snapshot", ROUTE_WHOLE, snapshot_get, NULL, 0, {NULL}},

    {HTTP_GET,
     "/v1/events",
     ROUTE_LOCAL,
     events_get,
     NULL,
     0,
     {"after", "topic", "name", "follow"}},

    {HTTP_PUT, "/v1/agents/{name}", ROUTE_WRITE, agents_register, NULL, 0, {NULL}},
    {HTTP_POST, "/v1/agents/{name}/lease", ROUTE_WRITE, agents_lease, NULL, 0, {NULL}},
    {HTTP_GET,
     "/v1/agents/{name}/assignments",
     ROUTE_STALE,
     agents_assignments,
     agents_assignments_interest,
     0,
     {NULL}},
    {HTTP_POST, "/v1/agents/{name}/reports", ROUTE_WRITE, agents_report, NULL, 0, {NULL}},

    {HTTP_GET, "/livez", ROUTE_LOCAL, health_live, NULL, 0, {NULL}},
    {HTTP_GET, "/readyz", ROUTE_LOCAL, health_ready, NULL, 0, {"noleader"}},
    {HTTP_GET, "/metrics", ROUTE_LOCAL, metrics_get, NULL, 0, {"children"}},
    {HTTP_GET, "/openapi.json", ROUTE_LOCAL, dashboard_openapi, NULL, 0, {NULL}},
    {HTTP_GET, "/", ROUTE_LOCAL, dashboard_file, NULL, 0, {NULL}},
    {HTTP_GET, FILES, ROUTE_LOCAL, dashboard_file, NULL, 0, {NULL}},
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
                continue; /* any name fits, so that it says nothing about what is there */
            allow_method(allow, routes[i].method);
            continue;
        }
        allow[0] = '\0'; /* the methods that stand before it are of no use to anybody now */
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
    switch (route->kind) {
    case ROUTE_LOCAL: return local;
    case ROUTE_READ:
    case ROUTE_STALE: return read;
    case ROUTE_WHOLE: return whole;
    case ROUTE_WRITE: return write;
    case ROUTE_SEND: return message;
    }
    return local;
}
