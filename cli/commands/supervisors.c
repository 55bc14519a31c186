/* supervisors: lists them, with the counts of their children. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"

/* Such as "3 in 10 s, stop_all". */
static void add_limit(struct table *table, const cJSON *supervisor)
{
    const cJSON *max = json_member(supervisor, "max_restarts");
    if (!cJSON_IsNumber(max)) {
        table_add(table, NULL);
        return;
    }
    table_add_format(table, "%.0f in %.0f s, %s", max->valuedouble,
                     json_number(supervisor, "max_seconds"), json_text(supervisor, "on_limit"));
}

/* Why it has stopped everything, or what it is about to do. */
static void add_reason(struct table *table, const cJSON *supervisor)
{
    const cJSON *plan = json_member(supervisor, "plan");
    const char *reason = json_text(supervisor, "reason");
    if (reason != NULL && reason[0] != '\0') {
        table_add(table, reason);
    } else if (cJSON_IsObject(plan)) {
        table_add_format(table, "%s %.0f: %s", json_text(plan, "step"),
                         json_number(plan, "waiting"), json_text(plan, "reason"));
    } else {
        table_add(table, NULL);
    }
}

static void print_supervisors(const cJSON *items)
{
    static const char *const headings[] = {"NAME",   "STRATEGY", "MAX",    "RESTARTS", "SPECS",
                                           "ACTIVE", "STOPPED",  "FAILED", "REASON",   NULL};
    static const char *const counted[] = {"specs", "active", "stopped", "failed"};
    struct table *table = table_new(headings);
    const cJSON *supervisor = NULL;
    cJSON_ArrayForEach(supervisor, items)
    {
        const cJSON *counts = json_member(supervisor, "counts");
        const cJSON *max = json_member(supervisor, "max_children");
        table_add(table, json_text(supervisor, "name"));
        table_add(table, json_text(supervisor, "strategy"));
        if (cJSON_IsNumber(max)) table_add_format(table, "%.0f", max->valuedouble);
        else table_add(table, NULL);
        add_limit(table, supervisor);
        for (size_t i = 0; i < G_N_ELEMENTS(counted); i++)
            table_add_format(table, "%.0f", json_number(counts, counted[i]));
        add_reason(table, supervisor);
    }
    show_table(table);
}

int supervisors_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary = "Lists the supervisors and counts their children."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return show_list("/v1/supervisors", "items", print_supervisors);
}
