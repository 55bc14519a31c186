/* runs, dismiss: list the past runs of a job, and acknowledge its failure. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "lib/model/human.h"
#include <inttypes.h>
#include <stdio.h>

static void cell_due(struct table *table, const Brood__Run *run)
{
    struct time_text first = time_text(run->due_at);
    if (run->due_count > 1)
        table_add_format(table, "%s and %" PRIu64 " more", first.text, run->due_count - 1);
    else table_add(table, first.text);
}

static void cell_duration(struct table *table, const Brood__Run *run)
{
    int64_t duration_ms = run->ended_at - run->started_at;
    g_autofree char *text = NULL;
    if (run->has_started_at && run->has_ended_at) text = human_format_duration(MAX(duration_ms, 0));
    table_add(table, text);
}

static void cell_exit(struct table *table, const Brood__LastExit *exit)
{
    if (exit == NULL) table_add(table, NULL);
    else if (exit->has_code) table_add_format(table, "%d", exit->code);
    else table_add(table, exit->signal);
}

static void add_run_row(struct table *table, const void *item)
{
    const Brood__Run *run = item;
    cell_number(table, run->number);
    cell_state(table, ENUM_TEXT(run, state));
    cell_due(table, run);
    table_add(table, time_text(run->started_at).text);
    cell_duration(table, run);
    table_add(table, run->node);
    cell_positive(table, run->attempts);
    cell_exit(table, run->exit);
    table_add(table, run->reason);
}

static const struct columns run_columns = {
    .type = &brood__run__descriptor,
    .headings = {"RUN", "STATE", "DUE", "STARTED", "DURATION", "NODE", "ATTEMPTS", "EXIT",
                 "REASON"},
    .add_row = add_run_row,
};

static int run_runs(const struct invocation *call)
{
    if (global_options.output == OUTPUT_NAME)
        return command_fail(EXIT_USAGE, "'brood job runs' does not support -o name; use -o json");
    g_auto(api_response) response = {0};
    api_read(call->api, "/v1/children/{}/runs", call->arguments[0], &response);
    g_autoptr(GPtrArray) runs = page_decode(&response, &brood__run__descriptor);
    if (runs == NULL) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else show_rows(&run_columns, runs->pdata, runs->len);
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
