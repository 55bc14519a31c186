/* export: prints the current specs as manifests for apply. */
#include "cli/command.h"
#include "cli/manifest/manifest_export.h"
#include "cli/manifest/manifest_vars.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "lib/model/json/yaml.h"
#include <stdio.h>

static int get_all(struct api *api, cJSON *manifests)
{
    g_auto(api_response) supervisors = {0}, services = {0}, children = {0};
    if (!pages_get(api, "/v1/supervisors", 0, 0, &supervisors)) return api_fail(&supervisors);
    if (!pages_get(api, "/v1/services", 0, 0, &services)) return api_fail(&services);
    if (!pages_get(api, "/v1/children", 0, 0, &children)) return api_fail(&children);
    const cJSON *supervisor = NULL;
    cJSON_ArrayForEach(supervisor, pages_items(&supervisors))
    {
        /* The list leaves out the order of the children. */
        bool has_order = !json_is(supervisor, "strategy", "one_for_one");
        g_autofree char *path = api_path("/v1/supervisors/", json_string(supervisor, "name"), "");
        g_auto(api_response) whole = {0};
        if (has_order && !api_get(api, path, &whole)) return api_fail(&whole);
        manifest_export_supervisor(manifests, has_order ? whole.json : supervisor,
                                   pages_items(&services), pages_items(&children));
    }
    return EXIT_DONE;
}

static int get_named(struct api *api, char **names, cJSON *manifests)
{
    for (; *names != NULL; names++) {
        resource_autoclear struct resource resource = {.name = *names};
        g_auto(api_response) response = {0};
        int exit_code = resource_get(api, &resource, &response);
        if (exit_code != EXIT_DONE) return exit_code;
        if (resource.service == NULL && replica_service(response.json) != NULL) {
            return command_fail(EXIT_CONFLICT, "'%s' is a replica; export its service '%s'", *names,
                                replica_service(response.json));
        }
        cJSON_AddItemToArray(manifests,
                             manifest_export(resource.service, json_member(response.json, "spec")));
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
    .summary = "Print supervisors, services and children as manifests",
    .usage = "[NAME...]",
    .description =
        "Prints the named services and children, or everything, as manifests for 'brood\n"
        "apply -f': in YAML, or in JSON with -o json. The output does not include where\n"
        "children run, or the groups that they joined at run time. To save the whole\n"
        "state, use 'brood snapshot save'.",
    .arguments = {0, UNLIMITED},
    .run = run_export,
};
