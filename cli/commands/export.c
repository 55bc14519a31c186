/* export: what there is, as manifests that apply takes. */
#include "cli/command.h"
#include "cli/manifest/manifest_vars.h"
#include "cli/pages.h"
#include "model/brood.pb-c.h"
#include "model/json/yaml.h"
#include "model/limits.h"
#include <stdio.h>
#include <string.h>

/* A manifest with a supervisor's settings, under the names that they have there. */
static cJSON *manifest_new(const cJSON *supervisor)
{
    const ProtobufCMessageDescriptor *settings = &brood__supervisor_spec__descriptor;
    cJSON *manifest = cJSON_CreateObject();
    cJSON_AddStringToObject(manifest, "supervisor", json_string(supervisor, "name"));
    for (size_t i = 0; i < settings->n_fields; i++) {
        const char *field = settings->fields[i].name;
        const cJSON *value = json_member(supervisor, field);
        if (value != NULL && !cJSON_IsNull(value) && strcmp(field, "name") != 0)
            cJSON_AddItemToObject(manifest, field, cJSON_Duplicate(value, true));
    }
    cJSON_AddArrayToObject(manifest, "children");
    return manifest;
}

/* Of one supervisor: as many manifests as its children need. */
static void add_supervisor(cJSON *manifests, const cJSON *supervisor, const cJSON *children)
{
    cJSON *manifest = manifest_new(supervisor);
    const cJSON *child = NULL;
    cJSON_AddItemToArray(manifests, manifest);
    cJSON_ArrayForEach(child, children)
    {
        const cJSON *spec = json_member(child, "spec");
        cJSON *list = json_member(manifest, "children");
        if (g_strcmp0(json_string(spec, "supervisor"), json_string(supervisor, "name")) != 0)
            continue;
        if (cJSON_GetArraySize(list) == LIMIT_MANIFEST_CHILDREN) {
            manifest = manifest_new(supervisor);
            cJSON_AddItemToArray(manifests, manifest);
            list = json_member(manifest, "children");
        }
        cJSON_AddItemToArray(list, cJSON_Duplicate(spec, true));
    }
}

static int get_all(struct api *api, cJSON *manifests)
{
    g_auto(api_response) supervisors = {0}, children = {0};
    if (!pages_get(api, "/v1/supervisors", 0, 0, &supervisors)) return api_fail(&supervisors);
    if (!pages_get(api, "/v1/children", 0, 0, &children)) return api_fail(&children);
    const cJSON *supervisor = NULL;
    cJSON_ArrayForEach(supervisor, pages_items(&supervisors))
        add_supervisor(manifests, supervisor, pages_items(&children));
    return EXIT_DONE;
}

static int get_named(struct api *api, char **names, cJSON *manifests)
{
    for (; *names != NULL; names++) {
        g_autofree char *path = api_path("/v1/children/", *names, "");
        g_auto(api_response) response = {0};
        if (!api_get(api, path, &response)) return api_fail(&response);
        cJSON_AddItemToArray(manifests,
                             cJSON_DetachItemFromObjectCaseSensitive(response.json, "spec"));
    }
    return EXIT_DONE;
}

static void print(const cJSON *manifests)
{
    const cJSON *manifest = NULL;
    if (global_options.output == OUTPUT_JSON) {
        char *text = cJSON_PrintUnformatted(manifests);
        puts(text);
        cJSON_free(text);
        return;
    }
    cJSON_ArrayForEach(manifest, manifests)
    {
        g_autofree char *text = yaml_write(manifest);
        fputs(text, stdout);
    }
}

static int run_export(const struct invocation *call)
{
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    int exit_code = call->count > 0 ? get_named(call->api, call->arguments, manifests)
                                    : get_all(call->api, manifests);
    manifest_vars_escape(manifests);
    if (exit_code == EXIT_DONE) print(manifests);
    return exit_code;
}

const struct command export_command = {
    .name = "export",
    .summary = "Print supervisors and children as manifests",
    .usage = "[NAME...]",
    .description = "Prints the named children, or all supervisors and children, as manifests for\n"
                   "'brood apply -f': in YAML, or in JSON with -o json. Current nodes and groups\n"
                   "joined at run time are left out; 'brood snapshot save' saves the whole state.",
    .arguments = {0, UNLIMITED},
    .run = run_export,
};
