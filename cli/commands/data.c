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

static void add_row(struct table *table, const char *node, const Brood__DataItem *item)
{
    table_add(table, node);
    table_add(table, item->name);
    table_add(table, item->kind);
    cell_bytes(table, item->has_size_bytes, item->size_bytes);
    cell_yes_no(table, item->in_use);
    cell_words(table, item->state_directories, item->n_state_directories);
}

static const char *const headings[] = {
    "NODE", "NAME", "KIND", "SIZE", "IN-USE", "STATE-DIRECTORIES", NULL};

/* Appends the node's items to the array and the table, and prints their names for -o name. Returns
 * the exit code. */
static int list_node(struct api *api, const char *node, cJSON *items, struct table *table)
{
    g_autofree char *path = api_path("/v1/nodes/", node, "/data");
    g_auto(api_response) response = {0};
    if (!api_send(api, &(struct api_request){"GET", path, .wait_ms = LIST_MS}, &response))
        return api_fail(&response);
    g_autofree char *last = NULL;
    JSON_EACH (json, page_items(response.json, NULL)) {
        message_autofree Brood__DataItem *item =
            api_decode_part(&response, &brood__data_item__descriptor, json);
        if (item == NULL) return api_fail(&response);
        const char *name = item->name; /* a node may be compromised */
        if (!files_name_is_valid(name) || (only_unused && item->in_use)) continue;
        if (global_options.output == OUTPUT_NAME && g_strcmp0(name, last) != 0) puts(name);
        g_free(last);
        last = g_strdup(name);
        add_row(table, node, item);
        cJSON_AddStringToObject(json, "node", node);
        cJSON_AddItemToArray(items, cJSON_Duplicate(json, true));
    }
    return EXIT_DONE;
}

static int run_data(const struct invocation *call)
{
    g_autoptr(cJSON) list = cJSON_CreateObject();
    cJSON *items = cJSON_AddArrayToObject(list, "items");
    g_autoptr(GPtrArray) nodes = NULL;
    if (call->count == 0) {
        g_auto(api_response) response = {0};
        nodes = pages_get(call->api, "/v1/nodes", &brood__node__descriptor, &response);
        if (nodes == NULL) return api_fail(&response);
    }
    struct table *table = table_new(headings);
    int exit_code = EXIT_DONE;
    if (nodes == NULL) exit_code = list_node(call->api, call->arguments[0], items, table);
    else
        EACH_POINTER (const Brood__Node, node, nodes)
            exit_code =
                exit_code_worse(exit_code, list_node(call->api, name_of(node), items, table));
    bool has_output = nodes != NULL || exit_code == EXIT_DONE;
    if (has_output && global_options.output == OUTPUT_JSON) show_json(list);
    if (has_output && output_is_for_people()) show_table(table);
    else table_free(table);
    return exit_code;
}

const struct command data_command = {
    .name = "node data ls",
    .summary = "List the data and output that children keep on the nodes",
    .usage = "[NODE] [OPTION...]",
    .description = "Lists each child's BROOD_DATA_DIR (data) and output (logs), the bindings of\n"
                   "removed children, and the declared directories of keys (directory). If a\n"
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
