#include "http/core/routing.h"

#include "lib/base/each.h"
#include "lib/model/nearest.h"
#include <glib.h>
#include <string.h>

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
        [RIGHT_READ] = "read",           [RIGHT_OPERATE] = "operate", [RIGHT_DEPLOY] = "deploy",
        [RIGHT_ADMIN] = "admin",         [RIGHT_PUBLIC] = "public",   [RIGHT_KNOWN] = "known",
        [RIGHT_AGENT] = "agent",         [RIGHT_JOIN] = "join",       [RIGHT_SERVER] = "server",
        [RIGHT_BOOTSTRAP] = "bootstrap", [RIGHT_METRICS] = "metrics", [RIGHT_BACKUP] = "backup",
        [RIGHT_CALL] = "call",           [RIGHT_VISIT] = "visit"};
    return names[right];
}

const char *route_scope_name(enum route_scope scope)
{
    static const char *const names[] = {
        [SCOPE_NONE] = "none",   [SCOPE_ALL] = "all",        [SCOPE_ANY] = "any",
        [SCOPE_EACH] = "each",   [SCOPE_CHILD] = "child",    [SCOPE_APPLICATION] = "application",
        [SCOPE_GROUP] = "group", [SCOPE_ROLLOUT] = "rollout"};
    return names[scope];
}

static void allow_method(char allow[64], enum http_method method)
{
    if (strstr(allow, method_names[method]) != NULL) return; /* two patterns match */
    if (allow[0] != '\0') g_strlcat(allow, ", ", 64);
    g_strlcat(allow, method == HTTP_GET ? "GET, HEAD" : method_names[method], 64);
}

enum route_match routes_find(const struct route_list *routes, enum http_method method,
                             const struct target *target, const struct route **route,
                             const char *arguments[TARGET_ARGUMENTS], char allow[64])
{
    const char *found[TARGET_ARGUMENTS] = {NULL};

    allow[0] = '\0';
    EACH_IN (const struct route, row, routes->rows, routes->count) {
        if (row->method != method || !target_matches(target, row->pattern, found)) continue;
        memcpy(arguments, found, sizeof found);
        *route = row;
        return ROUTE_FOUND;
    }
    /* The assets' pattern matches any name, so that match proves nothing. */
    EACH_IN (const struct route, row, routes->rows, routes->count)
        if (target_matches(target, row->pattern, found) && strcmp(row->pattern, ROUTE_ASSET) != 0)
            allow_method(allow, row->method);
    return allow[0] == '\0' ? ROUTE_UNKNOWN : ROUTE_WRONG_METHOD;
}

bool route_always_waits(const struct route *route)
{
    if (route->needs_worker) return true;
    return g_strv_contains(route->parameters, "timeout_ms") &&
           !g_strv_contains(route->parameters, "wait");
}

const char *const *routes_common_parameters(const struct route *route)
{
    static const char *const local[] = {"pretty", "stale", NULL};
    static const char *const blocking[] = {"pretty",    "stale",   "redirect", "index",
                                           "min_index", "wait_ms", NULL};
    static const char *const read[] = {"pretty", "stale", "redirect", NULL};
    static const char *const write[] = {"pretty", "dry_run", "redirect", NULL};
    /* A stale state might still have a revoked token. */
    static const char *const upgrade[] = {"pretty", "dry_run", NULL};
    if (route->upgrades) return upgrade;
    if (route->interest != NULL) return blocking;
    if (route->where == HERE) return local;
    return route->method == HTTP_GET ? read : write;
}

bool route_can_follow(const struct route *route)
{
    return g_strv_contains(route->parameters, "follow");
}

/* ------------------------------------------------------------------ when no route matches */

#define ON_WORKLOADS "POST /v1/workloads with {\"verb\": VERB, \"names\": [NAME]}"
#define LIST_KEYS "GET /v1/services/SERVICE/keys"
#define ONE_KEY "/v1/services/SERVICE/keys/KEY"
#define ONE_FILE "/v1/children/SERVICE%2FKEY/files?path=PATH; add &list for a directory"
#define EXEC "'brood exec', or a WebSocket to /v1/children/SERVICE%2FKEY/exec?command=PROGRAM"
#define SET_SECRETS "PATCH /v1/applications/NAME/secrets"

/* Paths that users know from other APIs. */
static const struct {
    const char *pattern, *meant;
} guesses[] = {
    {"/health", "GET /healthz"},
    {"/v1/health", "GET /v1/status"},
    {"/v1/apps", "GET /v1/applications"},
    {"/v1/supervisors", "GET /v1/applications"},
    {"/v1/supervisors/{name}", "/v1/applications/NAME"},
    {"/v1/supervisors/{name}/children", "POST /v1/applications/NAME/children"},
    {"/v1/pods", "GET /v1/children"},
    {"/v1/jobs", "GET /v1/search?kind=job"},
    {"/v1/jobs/{name}", "/v1/children/NAME"},
    {"/v1/deployments", "GET /v1/rollouts"},
    {"/v1/secrets", "GET /v1/applications/NAME, which lists the secrets"},
    {"/v1/secrets/{secret}", SET_SECRETS},
    {"/v1/{kind}/{name}/secrets", SET_SECRETS},
    {"/v1/{kind}/{name}/logs", "GET /v1/logs?about=NAME"},
    {"/v1/{kind}/{name}/events", "GET /v1/events?about=NAME"},
    {"/v1/{kind}/{name}/status", "GET /v1/status?about=NAME"},
    {"/v1/{kind}/{name}/releases", "GET /v1/applications/NAME/releases"},
    {"/v1/{kind}/{name}/rollback", "POST /v1/applications/NAME/rollback"},
    {"/v1/status/leader", "GET /v1/cluster"},
    {"/v1/status/peers", "GET /v1/cluster"},
    {"/v1/cluster/leader", "GET /v1/cluster"},
    {"/v1/nodes/{name}/children", "GET /v1/children?node=NAME"},
    {"/v1/leader", "GET /v1/cluster"},
    {"/v1/servers", "GET /v1/cluster"},
    {"/v1/members", "GET /v1/cluster"},
    {"/v1/agent/members", "GET /v1/cluster"},
    {"/v1/version", "GET /v1/cluster"},
    {"/v1/metrics", "GET /metrics"},
    {"/v1/allocations", "GET /v1/children"},
    {"/v1/containers", "GET /v1/children"},
    {"/v1/processes", "GET /v1/children"},
    {"/v1/releases", "GET /v1/applications/NAME/releases"},
    {"/v1/keys", LIST_KEYS},
    {"/v1/workers", LIST_KEYS},
    {"/v1/keys/{key}", ONE_KEY},
    {"/v1/keys/{service}/{key}", ONE_KEY},
    {"/v1/services/{name}/workers", LIST_KEYS},
    {"/v1/services/{name}/workers/{key}", ONE_KEY},
    {"/v1/services/{name}/keys/{key}/files", ONE_FILE},
    {"/v1/services/{name}/keys/{key}/exec", EXEC},
    {"/v1/children/{name}/files/{path}", ONE_FILE},
    {"/v1/services/{name}/replicas", "GET /v1/children?service=NAME"},
    {"/v1/services/{name}/children", "GET /v1/children?service=NAME"},
    {"/v1/services/{name}/start", ON_WORKLOADS},
    {"/v1/services/{name}/stop", ON_WORKLOADS},
    {"/v1/services/{name}/restart", ON_WORKLOADS},
    {"/v1/services/{name}/reload", ON_WORKLOADS},
    {"/v1/services/{name}/signal", ON_WORKLOADS},
    {"/v1/applications/{name}/reload", ON_WORKLOADS},
    {"/v1/services/{name}/inbox", "GET /v1/children/NAME/inbox"},
};

/* Whether the target would match `pattern` if one misspelt word were corrected. */
static bool is_misspelling_of(const struct target *target, const char *pattern)
{
    g_auto(GStrv) words = g_strsplit(pattern + 1, "/", -1);
    if (g_strv_length(words) != target->segment_count) return false;
    unsigned misspelt = 0;
    for (size_t i = 0; i < target->segment_count; i++) {
        if (words[i][0] == '{' || strcmp(words[i], target->segments[i]) == 0) continue;
        struct nearest nearest = {.word = target->segments[i]};
        nearest_consider(&nearest, words[i]);
        if (nearest.known == NULL) return false;
        misspelt++;
    }
    return misspelt == 1;
}

/* Returns the route that the target probably means, or NULL. */
static const char *guess_route(const struct route_list *routes, const struct target *target)
{
    const char *arguments[TARGET_ARGUMENTS];
    for (size_t i = 0; i < G_N_ELEMENTS(guesses); i++)
        if (target_matches(target, guesses[i].pattern, arguments)) return guesses[i].meant;
    for (size_t i = 0; i < routes->count; i++)
        if (is_misspelling_of(target, routes->rows[i].pattern)) return routes->rows[i].pattern;
    return NULL;
}

/* Lists the last words of the routes that differ from the target only in that word. For g_free. */
static char *list_siblings(const struct route_list *routes, const struct target *target)
{
    g_autoptr(GPtrArray) words = g_ptr_array_new();
    struct target sibling = *target;
    EACH_IN (const struct route, row, routes->rows, routes->count) {
        const char *arguments[TARGET_ARGUMENTS];
        char *word = strrchr(row->pattern, '/') + 1;
        sibling.segments[sibling.segment_count - 1] = word;
        if (target_matches(&sibling, row->pattern, arguments) &&
            !g_ptr_array_find_with_equal_func(words, word, g_str_equal, NULL))
            g_ptr_array_add(words, word);
    }
    if (words->len == 0) return NULL;
    g_ptr_array_add(words, NULL);
    return g_strjoinv(", ", (char **)words->pdata);
}

/* Whether the target continues after what looks like the path of a key. */
static bool is_below_key(const struct target *target)
{
    const char *arguments[TARGET_ARGUMENTS];
    struct target parent = *target;
    while (parent.segment_count > 0) {
        parent.segment_count--;
        if (target_matches(&parent, "/v1/services/{name}/keys/{key}", arguments) ||
            target_matches(&parent, "/v1/services/{name}/workers/{key}", arguments) ||
            target_matches(&parent, "/v1/children/{service}/{key}", arguments))
            return true;
    }
    return false;
}

bool route_advice_not_found(const struct route_list *routes, const struct target *target,
                            const char *raw, struct fault *fault)
{
    const char *meant = guess_route(routes, target);
    if (meant != NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "", "route '%.100s' not found; use %s", raw,
                         meant);
    if (is_below_key(target))
        return fault_set(
            fault, FAULT_NOT_FOUND, "",
            "route '%.100s' not found; a key has the routes of a child, such as "
            "/v1/children/SERVICE%%2FKEY/logs, /files?path=PATH, /state, /exec and /restart",
            raw);
    /* Directly below /v1, there are too many. */
    g_autofree char *siblings = target->segment_count > 2 ? list_siblings(routes, target) : NULL;
    if (siblings != NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "",
                         "route '%.100s' not found; its last part can be one of: %s%s", raw,
                         siblings,
                         strcmp(target->segments[1], "children") == 0
                             ? ". The name of a key is written SERVICE%2FKEY"
                             : "");
    return fault_set(fault, FAULT_NOT_FOUND, "",
                     "route '%.100s' not found; GET /v1 lists the main paths, and /openapi.json "
                     "describes all of them",
                     raw);
}

/* Whether the target is a list whose items are created by a PUT on their names. */
static bool has_named_items(const struct route_list *routes, const struct target *target)
{
    if (target->segment_count == TARGET_SEGMENTS) return false;
    struct target item = *target;
    item.segments[item.segment_count++] = "name";
    const struct route *route;
    const char *arguments[TARGET_ARGUMENTS];
    char allow[64];
    return routes_find(routes, HTTP_PUT, &item, &route, arguments, allow) == ROUTE_FOUND;
}

bool route_advice_not_allowed(const struct route_list *routes, const struct target *target,
                              const char *method, const char *allow, struct fault *fault)
{
    bool creates = strcmp(method, "POST") == 0 || strcmp(method, "PUT") == 0;
    return fault_set(fault, FAULT_NOT_ALLOWED, "", "%s is not allowed here; use %s%s", method,
                     allow,
                     creates && has_named_items(routes, target)
                         ? ". To create an item, add /NAME to the path, and use PUT"
                         : "");
}
