#include "http/core/routing.h"

#include "lib/base/each.h"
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
        if (!target_matches(target, row->pattern, found)) continue;
        if (row->method != method) {
            if (strcmp(row->pattern, ROUTE_ASSET) == 0)
                continue; /* it matches any name, so a match proves nothing */
            allow_method(allow, row->method);
            continue;
        }
        allow[0] = '\0';
        memcpy(arguments, found, sizeof found);
        *route = row;
        return ROUTE_FOUND;
    }
    return allow[0] == '\0' ? ROUTE_UNKNOWN : ROUTE_WRONG_METHOD;
}

bool route_always_waits(const struct route *route)
{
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
