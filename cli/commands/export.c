/* export: prints the current specs as manifests for apply. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/model/manifest/manifest_vars.h"
#include "lib/model/manifest/readable.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>

static char *application;

static const struct cli_option export_options[] = {
    {"application", 0, OPTION_TEXT(&application, "NAME"), "Export only this application"},
    {0},
};

/* `name` is NULL for all workloads. */
static int get_manifests(struct api *api, const char *name, cJSON *manifests)
{
    struct api_filter filters[] = {{"name", NULL}, {"application", application}, {0}};
    message_autofree Brood__Selection *meaning = NULL;
    if (name != NULL) {
        int exit_code = resource_identify(api, name, false, &meaning);
        if (exit_code != EXIT_DONE) return exit_code;
        if (key_name_key(meaning->name) != NULL)
            return command_fail(EXIT_USAGE,
                                "a key has no manifest of its own; to download its data, use "
                                "'brood files get %s FILE.tar.zst'",
                                meaning->name);
        if (meaning->kind == BROOD__SELECTION__KIND__APPLICATION && application == NULL)
            filters[1] = (struct api_filter){"application", meaning->name};
        else if (resource_is_workload(meaning))
            filters[0] = (struct api_filter){"name", meaning->name};
        else return command_fail(EXIT_NOT_FOUND, "'%s' is not a service or child", name);
    }
    g_autofree char *path = api_list_path("/v1/export", filters);
    g_auto(api_response) response = {0};
    if (!api_get(api, path, &response)) return api_fail(&response);
    cJSON *list = json_member(response.json, "manifests");
    for (cJSON *item; (item = cJSON_DetachItemFromArray(list, 0)) != NULL;)
        cJSON_AddItemToArray(manifests, item);
    return EXIT_DONE;
}

static void print(cJSON *manifests)
{
    if (global_options.output == OUTPUT_JSON && !global_options.yaml) {
        manifest_vars_escape(manifests);
        show_json(manifests);
        return;
    }
    JSON_EACH (manifest, manifests) {
        g_autofree char *text = readable_yaml(manifest);
        fputs(text, stdout);
    }
}

static int run_export(const struct invocation *call)
{
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    int exit_code = EXIT_DONE;
    if (call->count == 0) exit_code = get_manifests(call->api, NULL, manifests);
    for (char **name = call->arguments; *name != NULL && exit_code == EXIT_DONE; name++)
        exit_code = get_manifests(call->api, *name, manifests);
    if (exit_code == EXIT_DONE) print(manifests);
    return exit_code;
}

const struct command export_command = {
    .name = "export",
    .summary = "Print applications and workloads as manifests",
    .usage = "[NAME...]",
    .description =
        "Prints the named services and children, or everything, as manifests for 'brood\n"
        "apply -f': in YAML, or in JSON with -o json. A new cluster does not start what is\n"
        "stopped, paused or finished here. The output includes neither the values of\n"
        "secrets nor where children run. To save the whole state, use 'brood cluster snapshot\n"
        "save'.",
    .arguments = {0, UNLIMITED},
    .options = {export_options},
    .run = run_export,
};
