/* rebalance: moves children until the nodes are even, or says which it would move. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include <stdio.h>
#include <string.h>

static gboolean option_dry_run;
static char *option_policy;

static const GOptionEntry options[] = {
    {"dry-run", 0, 0, G_OPTION_ARG_NONE, &option_dry_run, "Show the moves without making them",
     NULL},
    {"policy", 0, 0, G_OPTION_ARG_FILENAME, &option_policy,
     "Only set when the cluster rebalances: on_request (default) or on_join", "POLICY"},
    {NULL, 0, 0, 0, NULL, NULL, NULL}};

static void print_moves(const cJSON *plan)
{
    static const char *const headings[] = {"NAME", "FROM", "TO", NULL};
    const cJSON *moves = json_member(plan, "moves"), *move = NULL;
    if (cJSON_GetArraySize(moves) == 0) {
        printf("the nodes are even: nothing is to be moved\n");
        return;
    }
    struct table *table = table_new(headings);
    cJSON_ArrayForEach(move, moves)
    {
        table_add(table, json_text(move, "name"));
        table_add(table, json_text(move, "from"));
        table_add(table, json_text(move, "to"));
    }
    show_table(table);
    if (!json_true(plan, "complete")) printf("… and more\n");
}

static void print_reply(const struct reply *reply)
{
    const cJSON *move = NULL;
    if (global_options.output == OUTPUT_JSON) {
        printf("%s\n", reply->body);
    } else if (option_policy != NULL) {
        printf("rebalance: %s\n", json_text(reply->json, "rebalance"));
    } else if (global_options.output == OUTPUT_NAME) {
        cJSON_ArrayForEach(move, json_member(reply->json, "moves"))
            printf("%s\n", json_text(move, "name"));
    } else {
        print_moves(reply->json);
    }
}

int rebalance_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary =
            "Moves children, a few at a time, until each node's share matches its weight and\n"
            "each child with the 'ring' strategy is on the node it hashes to. Placement\n"
            "constraints are always respected.\n\n"
            "  brood rebalance --dry-run",
        .options = options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (option_policy != NULL && strcmp(option_policy, "on_join") != 0 &&
        strcmp(option_policy, "on_request") != 0) {
        return command_fail(EXIT_USAGE, "--policy takes on_request or on_join");
    }
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *body =
        option_policy == NULL ? NULL : g_strdup_printf("{\"rebalance\":\"%s\"}", option_policy);
    const char *dry = option_dry_run ? "?dry_run" : "";
    g_autofree char *path = g_strconcat(body == NULL ? "/v1/rebalance" : "/v1/cluster", dry, NULL);
    struct question question = {
        .method = body == NULL ? "POST" : "PATCH", .path = path, .body = body};
    reply_autoclear struct reply reply = {0};
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else print_reply(&reply);
    return exit_code;
}
