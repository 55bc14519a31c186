#include "cli/resource.h"
#include "cli/command.h"
#include "lib/model/advice.h"
#include <string.h>

int resource_identify(struct api *api, const char *text, bool stale, cJSON **meaning)
{
    g_auto(api_response) response = {0};
    if (api_read(api, stale ? "/v1/resolve?stale&about={}" : "/v1/resolve?about={}", text,
                 &response)) {
        *meaning = g_steal_pointer(&response.json);
        return EXIT_DONE;
    }
    if (response.status != 404 || strchr(text, '/') != NULL) return api_fail(&response);
    *meaning = cJSON_CreateObject();
    cJSON_AddStringToObject(*meaning, "kind", "child");
    cJSON_AddStringToObject(*meaning, "name", text);
    return EXIT_DONE;
}

bool resource_is_workload(const cJSON *meaning)
{
    return json_is(meaning, "kind", "service") || json_is(meaning, "kind", "child");
}

int resource_strip_kind(struct api *api, const char **name)
{
    const char *slash = strchr(*name, '/');
    if (slash == NULL) return EXIT_DONE;
    g_autoptr(cJSON) meaning = NULL;
    int exit_code = resource_identify(api, *name, false, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!resource_is_workload(meaning))
        return command_fail(EXIT_NOT_FOUND, "'%s' is not a service or child", *name);
    *name = slash + 1;
    return EXIT_DONE;
}

void resource_clear(struct resource *resource)
{
    g_clear_pointer(&resource->service, cJSON_Delete);
    g_clear_pointer(&resource->single, cJSON_Delete);
}

int resource_resolve(struct api *api, struct resource *resource)
{
    g_auto(api_response) response = {0};
    resource_clear(resource);
    int exit_code = resource_strip_kind(api, &resource->name);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!api_read(api, "/v1/services/{}", resource->name, &response))
        return response.status == 404 ? EXIT_DONE : api_fail(&response);
    if (json_true(response.json, "single")) resource->single = g_steal_pointer(&response.json);
    else resource->service = g_steal_pointer(&response.json);
    return EXIT_DONE;
}

const cJSON *resource_workload(const struct resource *resource)
{
    return resource->service != NULL ? resource->service : resource->single;
}

char *resource_path(const struct resource *resource, const char *suffix)
{
    return api_path(resource->service != NULL ? "/v1/services/" : "/v1/children/", resource->name,
                    suffix);
}

int resource_get(struct api *api, struct resource *resource, struct api_response *response)
{
    resource_clear(resource);
    int exit_code = resource_strip_kind(api, &resource->name);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!api_read(api, "/v1/services/{}", resource->name, response)) {
        if (response->status != 404) return api_fail(response);
    } else if (!json_true(response->json, "single")) {
        resource->service = cJSON_Duplicate(response->json, true);
        return EXIT_DONE;
    }
    g_autofree char *path = resource_path(resource, "");
    return api_get(api, path, response) ? EXIT_DONE : api_fail(response);
}

char *resource_replicas_path(const struct resource *resource)
{
    return api_path("/v1/children?service=", resource->name, "");
}

const char *replica_service(const cJSON *child)
{
    return json_string(json_member(child, "spec"), "service");
}

/* The fields that lib/model/advice.h reads. The name is borrowed. */
static Brood__Service mixed_service_of(const cJSON *json)
{
    Brood__Service service = BROOD__SERVICE__INIT;
    service.name = (char *)json_string_or_empty(json, "name");
    service.revision = (uint64_t)json_number(json, "revision");
    service.count = (uint32_t)json_number(json, "count");
    service.replicas = (uint32_t)json_number(json, "replicas");
    service.outdated = (uint32_t)json_number(json, "outdated");
    service.per_node = json_true(json, "per_node");
    return service;
}

char *service_mixed_detail(const cJSON *service)
{
    Brood__Service message = mixed_service_of(service);
    return advice_describe_mixed_service(&message);
}

char *service_mixed_advice(const cJSON *service)
{
    Brood__Service message = mixed_service_of(service);
    return advice_for_mixed_service(&message);
}
