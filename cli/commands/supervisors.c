/* supervisors: lists them, with the counts of their children. */
#include "cli/command.h"
#include "cli/output/show.h"

/* Such as "3 in 10 s, stop_all". */
static void cell_limit(struct table *table, const cJSON *supervisor)
{
    const cJSON *max = json_member(supervisor, "max_restarts");
    if (!cJSON_IsNumber(max)) {
        table_add(table, NULL);
        return;
    }
    table_add_format(table, "%.0f in %.0f s, %s", max->valuedouble,
                     json_number(supervisor, "max_seconds"), json_string(supervisor, "on_limit"));
}

/* Why the supervisor stopped all its children, or its next planned step. */
static void cell_reason(struct table *table, const cJSON *supervisor)
{
    const cJSON *plan = json_member(supervisor, "plan");
    const char *reason = json_string(supervisor, "reason");
    if (reason != NULL && reason[0] != '\0') {
        table_add(table, reason);
    } else if (cJSON_IsObject(plan)) {
        table_add_format(table, "%s %.0f: %s", json_string(plan, "step"),
                         json_number(plan, "waiting"), json_string(plan, "reason"));
    } else {
        table_add(table, NULL);
    }
}

static void cell_maximum(struct table *table, const cJSON *max)
{
    if (cJSON_IsNumber(max)) cell_number(table, max);
    else table_add(table, NULL);
}

static const struct column supervisor_columns[] = {
    {"NAME", "name", cell_text},
    {"STRATEGY", "strategy", cell_text},
    {"MAX", "max_children", cell_maximum},
    {"RESTARTS", NULL, cell_limit},
    {"SPECS", "counts.specs", cell_number},
    {"ACTIVE", "counts.active", cell_number},
    {"STOPPED", "counts.stopped", cell_number},
    {"FAILED", "counts.failed", cell_number},
    {"REASON", NULL, cell_reason},
    {0},
};

const struct command supervisors_command = {
    .name = "ls supervisors",
    .summary = "List the supervisors",
    .usage = "[OPTION...]",
    .description = "Lists the supervisors and counts their children.",
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/supervisors", .columns = supervisor_columns},
};
