/* data, data rm: the files that children keep on a node. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"

#define LIST_MS 15000

static bool only_unused, force;

static const struct cli_option data_options[] = {
    {"unused", 0, OPTION_FLAG(&only_unused), "List only what removed and moved children have left"},
    {0},
};

static const struct column columns[] = {
    {"NAME", "name", cell_text},
    {"KIND", "kind", cell_text},
    {"SIZE", "size_bytes", cell_bytes},
    {"IN-USE", "in_use", cell_yes_no},
    {"STATE-DIRECTORIES", "state_directories", cell_words},
    {0},
};

static int run_data(const struct invocation *call)
{
    g_autofree char *path =
        api_path("/v1/nodes/", call->arguments[0], only_unused ? "/data?unused" : "/data");
    return show_list(call->api, &(struct listing){path, columns, .unpaged_ms = LIST_MS});
}

const struct command data_command = {
    .name = "data",
    .summary = "List the data and output that children keep on a node",
    .usage = "NODE [OPTION...]",
    .description = "Lists each child's BROOD_DATA_DIR (data) and output (logs) on the node, and\n"
                   "the bindings of removed children to the node.",
    .arguments = {1, 1},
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
    .name = "data rm",
    .summary = "Delete what removed or moved children have left on a node",
    .usage = "NODE NAME... [OPTION...]",
    .description = "Permanently deletes the BROOD_DATA_DIR, the output and the binding that each\n"
                   "child has left on the node. State directories are not deleted.",
    .arguments = {2, UNLIMITED},
    .options = {remove_options},
    .run = run_data_remove,
};
