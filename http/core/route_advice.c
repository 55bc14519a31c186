#include "http/core/route_advice.h"
#include "lib/model/nearest.h"
#include <glib.h>
#include <string.h>

#define ON_WORKLOADS "POST /v1/workloads with {\"verb\": VERB, \"names\": [NAME]}"
#define SET_SECRETS "PATCH /v1/applications/NAME/secrets"

/* Paths that users know from other APIs. */
static const struct {
    const char *pattern, *meant;
} guesses[] = {
    {"/health", "GET /healthz"},
    {"/v1/health", "GET /v1/status"},
    {"/v1/apps", "GET /v1/applications"},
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
    {"/v1/services/{name}/keys", "GET /v1/services/NAME/workers"},
    {"/v1/services/{name}/start", ON_WORKLOADS},
    {"/v1/services/{name}/stop", ON_WORKLOADS},
    {"/v1/services/{name}/restart", ON_WORKLOADS},
    {"/v1/services/{name}/reload", ON_WORKLOADS},
    {"/v1/services/{name}/signal", ON_WORKLOADS},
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

bool route_advice_not_found(const struct route_list *routes, const struct target *target,
                            const char *raw, struct fault *fault)
{
    const char *meant = guess_route(routes, target);
    if (meant != NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "", "route '%.100s' not found; use %s", raw,
                         meant);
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
