#include "http/routes.h"

#include "http/api/handlers.h"
#include "lib/model/limits.h"

#include <glib.h>
#include <string.h>

#define BLOB "/v1/blobs/{sha256}"
#define CHILD "/v1/children/{name}"
#define NODE "/v1/nodes/{name}"
#define GROUP "/v1/groups/{group}"
#define NAME "/v1/names/{name}"
#define SERVICE "/v1/services/{name}"
#define WORKER SERVICE "/workers/{key}"
#define SUPERVISOR "/v1/supervisors/{name}"
#define FILES "/{file}"

#define WAIT "wait", "timeout_ms"
#define WAITS(GOAL) .goal = GOAL_##GOAL, .parameters = {WAIT}
#define WAITS_STABLE(GOAL) .goal = GOAL_##GOAL, .parameters = {WAIT, "stable_ms"}
#define DELIVERS .where = HERE, .delivers = true, .body_max = LIMIT_MESSAGE_BYTES
#define PAGES "limit", "cursor"

/* Right and scope are pasted into names, so a row without them does not compile. */
#define ROUTE(METHOD, path, RIGHT, SCOPE, ...)                                                     \
    {.method = HTTP_##METHOD,                                                                      \
     .pattern = path,                                                                              \
     .right = RIGHT_##RIGHT,                                                                       \
     .scope = SCOPE_##SCOPE,                                                                       \
     __VA_ARGS__}

const struct route routes[] = {
    ROUTE(GET, NAME, READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = names_get,
          .interest = child_interest, WAITS_STABLE(READY)),
    ROUTE(PUT, NAME, DEPLOY, CHILD, .where = ON_LEADER, .handle = names_put),
    ROUTE(DELETE, NAME, DEPLOY, CHILD, .where = ON_LEADER, .handle = names_delete),
    ROUTE(GET, NAME "/members", READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = names_members,
          .interest = name_members_interest, .parameters = {PAGES}),
    ROUTE(GET, NAME "/outcome", READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = outcome_of_name,
          .goal = GOAL_RUNNING,
          .parameters = {WAIT, "stable_ms", "since", "revision", "run", "after_epoch"}),
    ROUTE(POST, NAME "/check", READ, CHILD, .where = ON_LEADER, .handle = names_check),
    ROUTE(POST, NAME "/messages", CALL, CHILD, DELIVERS, .handle = names_send,
          .parameters = {"timeout_ms"}),
    ROUTE(POST, NAME "/call", CALL, CHILD, DELIVERS, .handle = names_call,
          .parameters = {"timeout_ms"}),

    ROUTE(GET, "/v1/children", READ, EACH, .where = ON_LEADER_OR_STALE, .handle = children_list,
          .interest = children_interest,
          .parameters = {"supervisor", "service", "group", "node", "state", "prefix", "failed_run",
                         PAGES}),
    ROUTE(GET, CHILD, READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = children_get,
          .interest = child_interest, .parameters = {"explain"}),
    ROUTE(PUT, CHILD, DEPLOY, CHILD, .where = ON_LEADER, .handle = children_put,
          .goal = GOAL_RUNNING, .parameters = {"replace", "adopt", WAIT, "stable_ms"}),
    ROUTE(DELETE, CHILD, DEPLOY, CHILD, .where = ON_LEADER, .handle = children_delete,
          WAITS(REMOVED)),
    ROUTE(POST, CHILD "/start", OPERATE, CHILD, .where = ON_LEADER, .handle = children_start,
          WAITS_STABLE(RUNNING)),
    ROUTE(POST, CHILD "/stop", OPERATE, CHILD, .where = ON_LEADER, .handle = children_stop,
          WAITS_STABLE(STOPPED)),
    ROUTE(POST, CHILD "/restart", OPERATE, CHILD, .where = ON_LEADER, .handle = children_restart,
          WAITS_STABLE(RUNNING)),
    ROUTE(POST, CHILD "/move", OPERATE, CHILD, .where = ON_LEADER, .handle = children_move,
          WAITS_STABLE(MOVED)),
    ROUTE(POST, CHILD "/signal", OPERATE, CHILD, .where = ON_LEADER, .handle = children_signal),
    ROUTE(POST, CHILD "/reload", OPERATE, CHILD, .where = ON_LEADER, .handle = children_reload,
          WAITS(RELOADED)),
    ROUTE(POST, CHILD "/trigger", OPERATE, CHILD, .where = ON_LEADER, .handle = children_trigger,
          WAITS(COMPLETED)),
    ROUTE(POST, CHILD "/pause", OPERATE, CHILD, .where = ON_LEADER, .handle = children_pause),
    ROUTE(POST, CHILD "/resume", OPERATE, CHILD, .where = ON_LEADER, .handle = children_resume),
    ROUTE(POST, CHILD "/runs", DEPLOY, CHILD, .where = ON_LEADER, .handle = children_run,
          .goal = GOAL_COMPLETED, .parameters = {"like", "replace", "adopt", WAIT, "stable_ms"}),
    ROUTE(GET, CHILD "/runs", READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = runs_get,
          .interest = child_interest, .parameters = {"run"}),
    ROUTE(POST, CHILD "/dismiss", OPERATE, CHILD, .where = ON_LEADER, .handle = children_dismiss),
    ROUTE(GET, CHILD "/logs", READ, CHILD, .where = HERE, .handle = logs_get,
          .parameters = {"stream", "tail", "follow", "epoch", "timestamps", "positions",
                         "incarnations", "until_end", "from"}),
    ROUTE(GET, CHILD "/events", READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = children_events,
          .interest = child_interest, .parameters = {"after", "limit"}),

    ROUTE(GET, "/v1/services", READ, EACH, .where = ON_LEADER_OR_STALE, .handle = services_list,
          .interest = services_interest, .parameters = {"supervisor", "owner", PAGES}),
    ROUTE(GET, SERVICE, READ, CHILD, .where = ON_LEADER_OR_STALE, .handle = services_get,
          .interest = service_interest),
    ROUTE(PUT, SERVICE, DEPLOY, CHILD, .where = ON_LEADER, .handle = manifests_apply,
          .goal = GOAL_DEPLOYED, .parameters = {"adopt", WAIT, "stable_ms"}),
    ROUTE(PATCH, SERVICE, DEPLOY, CHILD, .where = ON_LEADER, .handle = services_patch,
          WAITS(DEPLOYED)),
    ROUTE(DELETE, SERVICE, DEPLOY, CHILD, .where = ON_LEADER, .handle = services_delete,
          .goal = GOAL_REMOVED, .parameters = {WAIT, "purge"}),
    ROUTE(GET, SERVICE "/revisions", READ, CHILD, .where = ON_LEADER_OR_STALE,
          .handle = revisions_get, .interest = service_interest, .parameters = {"revision"}),
    ROUTE(
        GET, SERVICE "/logs", READ, CHILD, .where = HERE, .handle = logs_get_merged,
        .parameters = {"stream", "tail", "follow", "timestamps", "positions", "until_end", "from"}),
    ROUTE(POST, SERVICE "/start", OPERATE, CHILD, .where = ON_LEADER, .handle = services_start,
          WAITS_STABLE(RUNNING)),
    ROUTE(POST, SERVICE "/stop", OPERATE, CHILD, .where = ON_LEADER, .handle = services_stop,
          WAITS(STOPPED)),
    ROUTE(POST, SERVICE "/restart", OPERATE, CHILD, .where = ON_LEADER, .handle = services_restart,
          WAITS(DEPLOYED)),
    ROUTE(POST, SERVICE "/signal", OPERATE, CHILD, .where = ON_LEADER, .handle = services_signal),
    ROUTE(POST, SERVICE "/reload", OPERATE, CHILD, .where = ON_LEADER, .handle = services_reload,
          WAITS(RELOADED)),
    ROUTE(POST, SERVICE "/scale", DEPLOY, CHILD, .where = ON_LEADER, .handle = services_scale,
          WAITS(DEPLOYED)),
    ROUTE(POST, SERVICE "/rollback", DEPLOY, CHILD, .where = ON_LEADER, .handle = services_rollback,
          WAITS(ROLLED_BACK)),

    ROUTE(PUT, WORKER, CALL, CHILD, .servers_too = true, .where = ON_LEADER, .handle = workers_put,
          .goal = GOAL_READY, .parameters = {"timeout_ms", "async"}),
    ROUTE(DELETE, WORKER, OPERATE, CHILD, .where = ON_LEADER, .handle = workers_delete,
          WAITS(REMOVED)),
    ROUTE(POST, WORKER "/call", CALL, CHILD, DELIVERS, .handle = workers_call,
          .parameters = {"timeout_ms"}),

    ROUTE(GET, "/v1/supervisors", READ, EACH, .where = ON_LEADER_OR_STALE,
          .handle = supervisors_list, .interest = supervisors_interest, .parameters = {PAGES}),
    ROUTE(GET, SUPERVISOR, READ, SUPERVISOR, .where = ON_LEADER_OR_STALE, .handle = supervisors_get,
          .interest = supervisor_interest),
    ROUTE(PUT, SUPERVISOR, DEPLOY, SUPERVISOR, .where = ON_LEADER, .handle = supervisors_put),
    ROUTE(DELETE, SUPERVISOR, DEPLOY, SUPERVISOR, .where = ON_LEADER, .handle = supervisors_delete,
          .goal = GOAL_SUPERVISOR_REMOVED, .parameters = {WAIT, "force"}),
    ROUTE(POST, SUPERVISOR "/children", DEPLOY, EACH, .where = ON_LEADER, .handle = children_create,
          WAITS_STABLE(RUNNING)),

    ROUTE(GET, "/v1/groups", READ, EACH, .where = ON_LEADER_OR_STALE, .handle = groups_list,
          .interest = groups_interest, .parameters = {PAGES}),
    ROUTE(GET, GROUP, READ, EACH, .where = ON_LEADER_OR_STALE, .handle = groups_get,
          .interest = group_interest, .parameters = {"state", PAGES}),
    ROUTE(PUT, GROUP "/members/{name}", DEPLOY, EACH, .where = ON_LEADER, .handle = groups_join),
    ROUTE(DELETE, GROUP "/members/{name}", DEPLOY, EACH, .where = ON_LEADER,
          .handle = groups_leave),

    ROUTE(POST, GROUP "/messages", CALL, GROUP, DELIVERS, .handle = groups_send,
          .parameters = {"timeout_ms"}),
    ROUTE(POST, GROUP "/call", CALL, GROUP, DELIVERS, .handle = groups_call,
          .parameters = {"timeout_ms"}),

    ROUTE(POST, "/v1/apply", DEPLOY, EACH, .readers_may_try = true, .where = ON_LEADER,
          .handle = manifests_apply, .body_max = LIMIT_MANIFEST_BYTES, .goal = GOAL_DEPLOYED,
          .parameters = {"if_index", "if_plan", WAIT, "stable_ms"}),
    ROUTE(GET, "/v1/export", READ, EACH, .where = HERE_CAUGHT_UP, .handle = export_get,
          .parameters = {"supervisor", "name", "revision"}),
    ROUTE(GET, "/v1/deployments", READ, EACH, .where = ON_LEADER_OR_STALE,
          .handle = deployments_list, .interest = deployments_interest,
          .parameters = {PAGES, "owner", "supervisor", "state"}),
    ROUTE(GET, "/v1/deployments/{id}", READ, DEPLOYMENT, .where = ON_LEADER_OR_STALE,
          .handle = deployments_get, .interest = deployment_interest),
    ROUTE(GET, "/v1/deployments/{id}/outcome", READ, DEPLOYMENT, .where = ON_LEADER_OR_STALE,
          .handle = outcome_of_deployment, .goal = GOAL_DEPLOYED, .parameters = {WAIT, "since"}),
    ROUTE(POST, "/v1/deployments/{id}/pause", DEPLOY, DEPLOYMENT, .where = ON_LEADER,
          .handle = deployments_pause),
    ROUTE(POST, "/v1/deployments/{id}/resume", DEPLOY, DEPLOYMENT, .where = ON_LEADER,
          .handle = deployments_resume, WAITS(DEPLOYED)),
    ROUTE(POST, "/v1/deployments/{id}/abort", DEPLOY, DEPLOYMENT, .where = ON_LEADER,
          .handle = deployments_abort),
    ROUTE(POST, "/v1/deployments/{id}/rollback", DEPLOY, DEPLOYMENT, .where = ON_LEADER,
          .handle = deployments_rollback, WAITS(ROLLED_BACK)),
    ROUTE(POST, "/v1/deployments/{id}/promote", DEPLOY, DEPLOYMENT, .where = ON_LEADER,
          .handle = deployments_promote, WAITS(DEPLOYED)),
    ROUTE(POST, "/v1/rollback", DEPLOY, EACH, .where = ON_LEADER,
          .handle = deployments_rollback_release, WAITS(ROLLED_BACK)),

    ROUTE(GET, "/v1/usage", READ, EACH, .where = HERE, .handle = usage_get,
          .parameters = {"node", "name", "service", "history", "timeout_ms"}),

    ROUTE(GET, "/v1/nodes", READ, ANY, .where = ON_LEADER_OR_STALE, .leader_knows_more = true,
          .handle = nodes_list, .interest = nodes_interest, .parameters = {PAGES}),
    ROUTE(GET, NODE, READ, ANY, .where = ON_LEADER_OR_STALE, .leader_knows_more = true,
          .handle = nodes_get, .interest = node_interest),
    ROUTE(PATCH, NODE, ADMIN, ALL, .where = ON_LEADER, .handle = nodes_patch),
    ROUTE(DELETE, NODE, ADMIN, ALL, .where = ON_LEADER, .handle = nodes_delete),
    ROUTE(POST, NODE "/cordon", OPERATE, ALL, .where = ON_LEADER, .handle = nodes_cordon),
    ROUTE(POST, NODE "/uncordon", OPERATE, ALL, .where = ON_LEADER, .handle = nodes_uncordon),
    ROUTE(POST, NODE "/drain", OPERATE, ALL, .where = ON_LEADER, .handle = nodes_drain,
          WAITS(DRAINED)),
    ROUTE(GET, NODE "/outcome", READ, ALL, .where = ON_LEADER_OR_STALE, .handle = outcome_of_name,
          .goal = GOAL_DRAINED, .parameters = {WAIT, "since"}),
    ROUTE(POST, NODE "/undrain", OPERATE, ALL, .where = ON_LEADER, .handle = nodes_undrain),
    ROUTE(POST, NODE "/revoke", ADMIN, ALL, .where = ON_LEADER, .handle = nodes_revoke,
          .parameters = {"force"}),
    ROUTE(POST, NODE "/confirm-dead", ADMIN, ALL, .where = ON_LEADER, .handle = nodes_confirm_dead),

    ROUTE(GET, "/v1/blobs", READ, ALL, .servers_too = true, .where = ON_LEADER_OR_STALE,
          .leader_knows_more = true, .handle = blobs_list, .interest = blobs_interest,
          .parameters = {"missing", PAGES}),
    ROUTE(GET, BLOB, READ, ANY, .where = ON_LEADER_OR_STALE, .handle = blobs_get,
          .interest = blobs_interest),
    ROUTE(PUT, BLOB, DEPLOY, ANY, .where = ON_LEADER, .receive = blobs_receive, .handle = blobs_put,
          .parameters = {"majority"}),
    ROUTE(DELETE, BLOB, ADMIN, ALL, .where = ON_LEADER, .handle = blobs_delete),
    ROUTE(GET, BLOB "/content", ADMIN, ALL, .servers_too = true, .where = HERE,
          .handle = blobs_content),
    ROUTE(PUT, BLOB "/copy", SERVER, NONE, .where = HERE, .handle = blobs_copy,
          .parameters = {"size_bytes", "from", "asked_index"}),

    ROUTE(POST, "/v1/rebalance", OPERATE, ALL, .where = ON_LEADER, .handle = nodes_rebalance,
          WAITS(REBALANCED)),
    ROUTE(GET, "/v1/rebalance/outcome", READ, ALL, .where = ON_LEADER_OR_STALE,
          .handle = outcome_of_rebalance, .goal = GOAL_REBALANCED, .parameters = {WAIT, "since"}),

    ROUTE(GET, "/v1/cluster", READ, ANY, .servers_too = true, .where = ON_LEADER_OR_STALE,
          .leader_knows_more = true, .handle = cluster_get, .interest = cluster_interest),
    ROUTE(PATCH, "/v1/cluster", ADMIN, ALL, .where = ON_LEADER, .handle = cluster_patch),
    ROUTE(GET, "/v1/cluster/trace", ADMIN, ALL, .where = HERE, .handle = cluster_trace),
    ROUTE(GET, "/v1/cluster/self", ADMIN, ALL, .servers_too = true, .where = HERE,
          .handle = cluster_self),
    ROUTE(POST, "/v1/cluster/servers", ADMIN, ALL, .servers_too = true, .where = ON_LEADER,
          .handle = cluster_add_server, WAITS(SERVER_JOINED)),
    ROUTE(PUT, "/v1/cluster/servers/{name}/release", SERVER, NONE, .where = ON_LEADER,
          .handle = cluster_put_release),
    ROUTE(DELETE, "/v1/cluster/servers/{name}", ADMIN, ALL, .where = ON_LEADER,
          .handle = cluster_remove_server, WAITS(SERVER_REMOVED)),
    ROUTE(GET, "/v1/cluster/servers/{name}/outcome", READ, ALL, .where = ON_LEADER_OR_STALE,
          .handle = outcome_of_server, .goal = GOAL_SERVER_JOINED, .parameters = {WAIT, "since"}),
    ROUTE(POST, "/v1/cluster/transfer", ADMIN, ALL, .where = ON_LEADER, .handle = cluster_transfer),

    ROUTE(GET, "/v1/cluster/snapshot", BACKUP, ALL, .where = HERE_CAUGHT_UP, .handle = snapshot_get,
          .parameters = {"plain_secrets"}),

    ROUTE(POST, "/v1/secrets/reseal", ADMIN, ALL, .where = ON_LEADER, .handle = secrets_reseal),

    ROUTE(GET, "/v1/problems", READ, EACH, .where = ON_LEADER_OR_STALE, .leader_knows_more = true,
          .handle = problems_list),
    ROUTE(GET, "/v1/targets/children", METRICS, EACH, .where = ON_LEADER_OR_STALE,
          .handle = targets_children, .parameters = {"supervisor", "service", "group", "port"}),
    ROUTE(GET, "/v1/targets/agents", METRICS, ANY, .where = ON_LEADER_OR_STALE,
          .handle = targets_agents),

    ROUTE(GET, "/v1/events", READ, EACH, .where = HERE, .handle = events_get,
          .parameters = {"after", "topic", "name", "follow"}),

    ROUTE(GET, "/v1/tokens/self", KNOWN, NONE, .where = HERE, .handle = tokens_self),
    ROUTE(POST, "/v1/tokens/bootstrap", BOOTSTRAP, NONE, .where = ON_LEADER,
          .handle = tokens_bootstrap),
    ROUTE(POST, "/v1/tokens/recover", SERVER, NONE, .where = ON_LEADER, .handle = tokens_recover),
    ROUTE(GET, "/v1/tokens", ADMIN, EACH, .where = ON_LEADER_OR_STALE, .handle = tokens_list,
          .interest = tokens_interest, .parameters = {PAGES}),
    ROUTE(POST, "/v1/tokens", ADMIN, EACH, .where = ON_LEADER, .handle = tokens_create),
    ROUTE(GET, "/v1/tokens/{id}", ADMIN, EACH, .where = ON_LEADER_OR_STALE, .handle = tokens_get,
          .interest = tokens_interest),
    ROUTE(DELETE, "/v1/tokens/{id}", ADMIN, EACH, .where = ON_LEADER, .handle = tokens_delete),
    ROUTE(GET, "/v1/routes", KNOWN, NONE, .where = HERE, .handle = routes_list),

    ROUTE(POST, "/v1/agents/{name}/join", JOIN, NONE, .where = ON_LEADER, .handle = agents_join),
    ROUTE(PUT, "/v1/agents/{name}", AGENT, NONE, .where = ON_LEADER, .handle = agents_register),
    ROUTE(POST, "/v1/agents/{name}/lease", AGENT, NONE, .where = ON_LEADER, .handle = agents_lease),
    ROUTE(GET, "/v1/agents/{name}/assignments", AGENT, NONE, .where = HERE,
          .handle = agents_assignments, .interest = agents_assignments_interest),
    ROUTE(GET, "/v1/agents/{name}/blobs/{sha256}", AGENT, NONE, .where = HERE,
          .handle = agents_blob),
    ROUTE(POST, "/v1/agents/{name}/reports", AGENT, NONE, .where = ON_LEADER,
          .handle = agents_report),
    ROUTE(POST, "/v1/agents/{name}/call", AGENT, NONE, DELIVERS, .handle = agents_call,
          .parameters = {"from", "epoch", "to", "key", "timeout_ms"}),

    ROUTE(GET, "/livez", PUBLIC, NONE, .where = HERE, .handle = health_live),
    ROUTE(GET, "/readyz", PUBLIC, NONE, .where = HERE, .handle = health_ready,
          .parameters = {"noleader"}),
    ROUTE(GET, "/metrics", METRICS, ALL, .where = HERE, .handle = metrics_get,
          .parameters = {"children"}),
    ROUTE(GET, "/openapi.json", PUBLIC, NONE, .where = HERE, .handle = dashboard_openapi),
    ROUTE(GET, "/", PUBLIC, NONE, .where = HERE, .handle = dashboard_file),
    ROUTE(GET, FILES, PUBLIC, NONE, .where = HERE, .handle = dashboard_file),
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

const char *route_right_name(enum route_right right)
{
    static const char *const names[] = {
        [RIGHT_READ] = "read",       [RIGHT_OPERATE] = "operate",
        [RIGHT_DEPLOY] = "deploy",   [RIGHT_ADMIN] = "admin",
        [RIGHT_PUBLIC] = "public",   [RIGHT_KNOWN] = "known",
        [RIGHT_AGENT] = "agent",     [RIGHT_JOIN] = "join",
        [RIGHT_SERVER] = "server",   [RIGHT_BOOTSTRAP] = "bootstrap",
        [RIGHT_METRICS] = "metrics", [RIGHT_BACKUP] = "backup",
        [RIGHT_CALL] = "call"};
    return names[right];
}

const char *route_scope_name(enum route_scope scope)
{
    static const char *const names[] = {[SCOPE_NONE] = "none",   [SCOPE_ALL] = "all",
                                        [SCOPE_ANY] = "any",     [SCOPE_EACH] = "each",
                                        [SCOPE_CHILD] = "child", [SCOPE_SUPERVISOR] = "supervisor",
                                        [SCOPE_GROUP] = "group", [SCOPE_DEPLOYMENT] = "deployment"};
    return names[scope];
}

static void allow_method(char allow[64], enum http_method method)
{
    if (strstr(allow, method_names[method]) != NULL) return; /* two patterns match */
    if (allow[0] != '\0') g_strlcat(allow, ", ", 64);
    g_strlcat(allow, method == HTTP_GET ? "GET, HEAD" : method_names[method], 64);
}

enum route_match routes_find(enum http_method method, const struct target *target,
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
    static const char *const stale[] = {"pretty", "stale", "redirect", NULL};
    static const char *const write[] = {"pretty", "dry_run", "redirect", NULL};
    if (route->interest != NULL) return read;
    switch (route->where) {
    case HERE: return local;
    case HERE_CAUGHT_UP: return whole;
    case ON_LEADER: return write;
    case ON_LEADER_OR_STALE: return stale;
    }
    g_assert_not_reached();
}
