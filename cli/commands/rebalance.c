/* rebalance: moves children until the nodes are even, or says which it would move. */
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <string.h>

static struct {
    bool dry_run;
    char *policy;
} options;

static const struct cli_option rebalance_options[] = {
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the moves without making them"},
    {"policy", 0, OPTION_TEXT(&options.policy, "POLICY"),
     "Only set when the cluster rebalances: on_request (default) or on_join"},
    {0},
};

static const struct column move_columns[] = {
    {"NAME", "name", cell_text},
    {"FROM", "from", cell_text},
    {"TO", "to", cell_text},
    {0},
};

static void print_moves(const cJSON *plan)
{
    const cJSON *moves = json_member(plan, "moves");
    if (cJSON_GetArraySize(moves) == 0) {
        printf("the nodes are even: nothing is to be moved\n");
        return;
    }
    show_table(columns_table(move_columns, moves));
    if (!json_true(plan, "complete")) printf("… and more\n");
}

static void print_reply(const struct reply *reply)
{
    const cJSON *move = NULL;
    if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", reply->body);
    } else if (options.policy != NULL) {
        printf("rebalance: %s\n", json_text(reply->json, "rebalance"));
    } else if (global_options.output == OUTPUT_NAME) {
        cJSON_ArrayForEach(move, json_member(reply->json, "moves"))
            printf("%s\n", json_text(move, "name"));
    } else {
        print_moves(reply->json);
    }
}

static int run_rebalance(const struct invocation *call)
{
    int exit_code = EXIT_DONE;
    if (options.policy != NULL && strcmp(options.policy, "on_join") != 0 &&
        strcmp(options.policy, "on_request") != 0) {
        return command_fail(EXIT_USAGE, "--policy takes on_request or on_join");
    }
    g_autofree char *body =
        options.policy == NULL ? NULL : g_strdup_printf("{\"rebalance\":\"%s\"}", options.policy);
    const char *dry = options.dry_run ? "?dry_run" : "";
    g_autofree char *path = g_strconcat(body == NULL ? "/v1/rebalance" : "/v1/cluster", dry, NULL);
    struct question question = {
        .method = body == NULL ? "POST" : "PATCH", .path = path, .body = body};
    reply_autoclear struct reply reply = {0};
    if (!api_ask(call->api, &question, &reply)) exit_code = reply_fail(&reply);
    else print_reply(&reply);
    return exit_code;
}

const struct command rebalance_command = {
    .name = "rebalance",
    .summary = "Spread children evenly across the nodes",
    .usage = "[OPTION...]",
    .description =
        "Moves children, a few at a time, until each node's share matches its weight and\n"
        "each child with the 'ring' strategy is on the node it hashes to. Placement\n"
        "constraints are always respected.\n\n"
        "  brood rebalance --dry-run",
    .options = {rebalance_options},
    .run = run_rebalance,
};
