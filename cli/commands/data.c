/* data, data rm: the files that children keep on a node. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "lib/model/manifest/key_files.h"
#include <stdio.h>

#define LIST_MS 15000

static bool only_unused, force;

static const struct cli_option data_options[] = {
    {"unused", 0, OPTION_FLAG(&only_unused), "List only what removed and moved children have left"},
    {0},
};

static const struct column columns[] = {
    {"NODE", "node", cell_text},
    {"NAME", "name", cell_text},
    {"KIND", "kind", cell_text},
    {"SIZE", "size_bytes", cell_bytes},
    {"IN-USE", "in_use", cell_yes_no},
    {"STATE-DIRECTORIES", "state_directories", cell_words},
    {0},
};

/* Appends the node's items, and prints their names for -o name. Returns the exit code. */
static int list_node(struct api *api, const char *node, cJSON *items)
{
    g_autofree char *path = api_path("/v1/nodes/", node, "/data");
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){"GET", path, .wait_ms = LIST_MS}, &response))
        return api_fail(&response);
    const char *last = "";
    JSON_EACH (item, pages_items(&response)) {
        const char *name = json_string_or_empty(item, "name"); /* a node may be compromised */
        if (!files_name_is_valid(name) || (only_unused && json_true(item, "in_use"))) continue;
        if (global_options.output == OUTPUT_NAME && strcmp(name, last) != 0) puts(last = name);
        cJSON_AddStringToObject(item, "node", node);
        cJSON_AddItemToArray(items, cJSON_Duplicate(item, true));
    }
    return EXIT_DONE;
}

static int run_data(const struct invocation *call)
{
    g_autoptr(cJSON) list = cJSON_CreateObject();
    cJSON *items = cJSON_AddArrayToObject(list, "items");
    g_auto(api_response) nodes = {0};
    if (call->count == 0 && !pages_get(call->api, "/v1/nodes", &nodes)) return api_fail(&nodes);
    int exit_code = call->count > 0 ? list_node(call->api, call->arguments[0], items) : EXIT_DONE;
    if (exit_code != EXIT_DONE) return exit_code;
    JSON_EACH (node, pages_items(&nodes))
        exit_code = exit_code_worse(exit_code, list_node(call->api, name_of(node), items));
    if (global_options.output == OUTPUT_JSON) show_json(list);
    if (output_is_for_people()) show_table(columns_table(columns, items));
    return exit_code;
}

const struct command data_command = {
    .name = "node data ls",
    .summary = "List the data and output that children keep on the nodes",
    .usage = "[NODE] [OPTION...]",
    .description = "Lists each child's BROOD_DATA_DIR (data) and output (logs), the bindings of\n"
                   "removed children, and the declared directories of workers (directory). If a\n"
                   "node is down, it lists the others and then fails.",
    .arguments = {0, 1},
    .options = {data_options},
    .run = run_data,
};

static const struct cli_option remove_options[] = {
    {"force", 0, OPTION_FLAG(&force),
     "Drop the binding even if the node is gone or the child had state directories"},
    {0},
};

static int run_data_remove(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    g_autofree char *path =
        api_path("/v1/nodes/", call->arguments[0], force ? "/data/{}?force" : "/data/{}");
    for (int i = 1; i < call->count; i++) {
        g_auto(api_response) response = {0};
        if (!api_call(call->api, "DELETE", path, call->arguments[i], NULL, &response))
            exit_code = api_fail(&response);
        else show_action(call->arguments[i], "delete", "removed");
    }
    return exit_code;
}

const struct command data_remove_command = {
    .name = "node data rm",
    .summary = "Delete what removed or moved children have left on a node",
    .usage = "NODE NAME... [OPTION...]",
    .description = "Permanently deletes the BROOD_DATA_DIR, the output and the binding that each\n"
                   "child has left on the node. State directories are not deleted.",
    .arguments = {2, UNLIMITED},
    .options = {remove_options},
    .run = run_data_remove,
};
