/* runs, dismiss: list the past runs of a job, and acknowledge its failure. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "lib/model/human.h"
#include <stdio.h>

static void cell_due(struct table *table, const cJSON *run)
{
    const char *first = json_string(run, "due_at");
    double count = json_number(run, "due_count");
    if (count > 1) table_add_format(table, "%s and %.0f more", first, count - 1);
    else table_add(table, first);
}

static void cell_duration(struct table *table, const cJSON *run)
{
    int64_t started_ms = 0, ended_ms = 0;
    bool is_known = human_parse_time(json_string_or_empty(run, "started_at"), &started_ms) &&
                    human_parse_time(json_string_or_empty(run, "ended_at"), &ended_ms);
    g_autofree char *text = is_known ? human_format_duration(MAX(ended_ms - started_ms, 0)) : NULL;
    table_add(table, text);
}

static void cell_exit(struct table *table, const cJSON *exit)
{
    const cJSON *code = json_member(exit, "code");
    if (cJSON_IsNumber(code)) cell_number(table, code);
    else table_add(table, json_string(exit, "signal"));
}

static const struct column run_columns[] = {
    {"RUN", "number", cell_number},
    {"STATE", "state", cell_state},
    {"DUE", NULL, cell_due},
    {"STARTED", "started_at", cell_text},
    {"DURATION", NULL, cell_duration},
    {"NODE", "node", cell_text},
    {"ATTEMPTS", "attempts", cell_positive},
    {"EXIT", "exit", cell_exit},
    {"REASON", "reason", cell_text},
    {0},
};

static int run_runs(const struct invocation *call)
{
    if (global_options.output == OUTPUT_NAME)
        return command_fail(EXIT_USAGE, "'brood job runs' does not support -o name; use -o json");
    g_auto(api_response) response = {0};
    if (!api_read(call->api, "/v1/children/{}/runs", call->arguments[0], &response))
        return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else show_table(columns_table(run_columns, json_member(response.json, "items")));
    return EXIT_DONE;
}

const struct command runs_command = {
    .name = "job runs",
    .summary = "List the last runs of a job",
    .usage = "NAME",
    .description = "Lists the recent runs of a job, newest first. 'brood logs NAME --run N'\n"
                   "prints the output of one.",
    .arguments = {1, 1},
    .run = run_runs,
};

static int run_dismiss(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!api_call(call->api, "POST", "/v1/children/{}/dismiss", call->arguments[0], NULL,
                  &response))
        return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else printf("%s: dismissed\n", call->arguments[0]);
    return EXIT_DONE;
}

const struct command dismiss_command = {
    .name = "job dismiss",
    .summary = "Acknowledge the failure of a job",
    .usage = "NAME",
    .description =
        "A failed run or an overdue job is a problem until a later run succeeds. This\n"
        "command clears the problem without another run. 'brood job runs' still lists the\n"
        "runs.",
    .arguments = {1, 1},
    .run = run_dismiss,
};
