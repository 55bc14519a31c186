#include "cli/resource.h"
#include "cli/command.h"

void resource_clear(struct resource *resource)
{
    g_clear_pointer(&resource->service, cJSON_Delete);
}

static bool get_service(struct api *api, const struct resource *resource,
                        struct api_response *response)
{
    g_autofree char *path =
        api_path("/v1/services/", resource->name, resource->stale ? "?stale" : "");
    return api_get(api, path, response);
}

int resource_resolve(struct api *api, struct resource *resource)
{
    g_auto(api_response) response = {0};
    resource_clear(resource);
    if (get_service(api, resource, &response)) resource->service = g_steal_pointer(&response.json);
    else if (response.status != 404) return api_fail(&response);
    return EXIT_DONE;
}

char *resource_path(const struct resource *resource, const char *suffix)
{
    return api_path(resource->service != NULL ? "/v1/services/" : "/v1/children/", resource->name,
                    suffix);
}

int resource_get(struct api *api, struct resource *resource, struct api_response *response)
{
    resource_clear(resource);
    if (get_service(api, resource, response)) {
        resource->service = cJSON_Duplicate(response->json, true);
        return EXIT_DONE;
    }
    g_autofree char *path = resource_path(resource, "");
    return response->status == 404 && api_get(api, path, response) ? EXIT_DONE : api_fail(response);
}

char *resource_replicas_path(const struct resource *resource)
{
    return api_path("/v1/children?service=", resource->name, resource->stale ? "&stale" : "");
}

const char *replica_service(const cJSON *child)
{
    return json_string(json_member(child, "spec"), "service");
}

char *service_mixed_detail(const cJSON *service)
{
    if (json_number(service, "outdated") > 0) {
        return g_strdup_printf("mixed revisions: %.0f of %.0f replicas do not have revision %.0f",
                               json_number(service, "outdated"), json_number(service, "replicas"),
                               json_number(service, "revision"));
    }
    return g_strdup_printf("surplus replicas: it has %.0f and should have %.0f",
                           json_number(service, "replicas"), json_number(service, "count"));
}

char *service_mixed_advice(const cJSON *service)
{
    const char *name = json_string_or_empty(service, "name");
    double revision = json_number(service, "revision");
    if (json_number(service, "outdated") > 0) {
        return g_strdup_printf(
            "to go back: brood rollback %s; to finish: brood rollback %s --to %.0f", name, name,
            revision);
    }
    if (json_true(service, "per_node"))
        return g_strdup_printf("brood rollback %s --to %.0f", name, revision);
    return g_strdup_printf("brood scale %s %.0f", name, json_number(service, "count"));
}
