#include "cli/resource.h"
#include "cli/command.h"
#include "cli/pages.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>
#include <string.h>

static bool has_met_unknown_name;

bool resource_is_worker(const char *text)
{
    g_autofree char *service = key_name_service(text);
    return service != NULL && json_enum_value(&brood__selection__kind__descriptor, service) < 0;
}

/* A follower may not know a new name yet, so only the leader can say that there is none. Without a
 * leader, the follower's answer stands. */
static Brood__Selection *resolve_with_leader(struct api *api, const char *text)
{
    g_auto(api_response) response = {0};
    return api_fetch(api, "/v1/resolve?about={}", text, &brood__selection__descriptor, &response);
}

int resource_identify(struct api *api, const char *text, bool stale, Brood__Selection **meaning)
{
    if (!resource_is_worker(text)) {
        g_auto(api_response) response = {0};
        const char *pattern = stale ? "/v1/resolve?stale&about={}" : "/v1/resolve?about={}";
        *meaning = api_fetch(api, pattern, text, &brood__selection__descriptor, &response);
        if (stale && response.status == 404) *meaning = resolve_with_leader(api, text);
        if (*meaning != NULL) return EXIT_DONE;
        if (response.status != 404 || strchr(text, '/') != NULL) return api_fail(&response);
        has_met_unknown_name = true;
    }
    *meaning = message_new(&brood__selection__descriptor);
    (*meaning)->kind = BROOD__SELECTION__KIND__CHILD;
    (*meaning)->name = g_strdup(text);
    return EXIT_DONE;
}

void resource_advise_if_unknown(void)
{
    if (!has_met_unknown_name) return;
    fputs("'brood ls' lists the workloads. 'brood apply -f FILE' or 'brood run NAME -- COMMAND' "
          "creates one.\n",
          stderr);
}

bool resource_is_workload(const Brood__Selection *meaning)
{
    return meaning->kind == BROOD__SELECTION__KIND__SERVICE ||
           meaning->kind == BROOD__SELECTION__KIND__CHILD;
}

int resource_strip_kind(struct api *api, const char **name)
{
    message_autofree Brood__Selection *meaning = NULL;
    int exit_code = resource_identify(api, *name, false, &meaning);
    if (exit_code != EXIT_DONE || strcmp(meaning->name, *name) == 0) return exit_code;
    if (!resource_is_workload(meaning))
        return command_fail(EXIT_NOT_FOUND, "'%s' is not a service or child", *name);
    *name = strchr(*name, '/') + 1;
    return EXIT_DONE;
}

/* In the paths of applications, an application hides another's workload of the same name. */
static int check_not_hidden(struct api *api, const Brood__Selection *workload)
{
    if (workload->application == NULL || strcmp(workload->application, workload->name) == 0)
        return EXIT_DONE;
    g_auto(api_response) response = {0};
    if (api_read(api, "/v1/resolve?about=application/{}", workload->name, &response))
        return command_fail(EXIT_CONFLICT,
                            "another application is also called '%s'; write application/%s",
                            workload->name, workload->application);
    return EXIT_DONE;
}

int resource_find_application(struct api *api, const char **name, bool *is_workload)
{
    message_autofree Brood__Selection *meaning = NULL;
    int exit_code = resource_identify(api, *name, false, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    *is_workload = resource_is_workload(meaning);
    if (strcmp(meaning->name, *name) == 0) return EXIT_DONE;
    if (!*is_workload && meaning->kind != BROOD__SELECTION__KIND__APPLICATION)
        return command_fail(EXIT_NOT_FOUND, "'%s' is not an application or workload", *name);
    *name = strchr(*name, '/') + 1;
    return check_not_hidden(api, meaning);
}

void resource_clear(struct resource *resource)
{
    g_clear_pointer(&resource->service, message_free);
    g_clear_pointer(&resource->single, message_free);
    g_clear_pointer(&resource->child, message_free);
}

static int read_workload(struct api *api, struct resource *resource, struct api_response *response)
{
    resource_clear(resource);
    int exit_code = resource->is_exact ? EXIT_DONE : resource_strip_kind(api, &resource->name);
    resource->is_exact = true;
    if (exit_code != EXIT_DONE || resource_is_worker(resource->name)) return exit_code;
    Brood__Service *workload =
        api_fetch(api, "/v1/services/{}", resource->name, &brood__service__descriptor, response);
    if (response->status == 404) return EXIT_DONE;
    if (workload == NULL) return api_fail(response);
    if (workload->single) resource->single = workload;
    else resource->service = workload;
    return EXIT_DONE;
}

int resource_resolve(struct api *api, struct resource *resource)
{
    g_auto(api_response) response = {0};
    return read_workload(api, resource, &response);
}

const Brood__Service *resource_workload(const struct resource *resource)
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
    int exit_code = read_workload(api, resource, response);
    if (exit_code != EXIT_DONE || resource->service != NULL) return exit_code;
    resource->child =
        api_fetch(api, "/v1/children/{}", resource->name, &brood__child__descriptor, response);
    if (resource->child == NULL) return api_fail(response);
    return EXIT_DONE;
}

const Brood__ChildSpec *resource_spec(const struct resource *resource)
{
    return resource->service != NULL ? resource->service->spec : resource->child->spec;
}

GPtrArray *resource_get_replicas(struct api *api, const struct resource *resource,
                                 struct api_response *response)
{
    g_autofree char *path = api_path("/v1/children?service=", resource->name, "");
    return pages_get(api, path, &brood__child__descriptor, response);
}
