#include "cli/output/supervisor_text.h"

/* Such as "3 in 10 s, stop_all". */
static void cell_limit(struct table *table, const Brood__Supervisor *supervisor)
{
    if (!supervisor->has_max_restarts) {
        table_add(table, NULL);
        return;
    }
    table_add_format(table, "%u in %u s, %s", supervisor->max_restarts, supervisor->max_seconds,
                     ENUM_TEXT(supervisor, on_limit));
}

/* Why the supervisor stopped all its children, or its next planned step. */
static void cell_reason(struct table *table, const Brood__Supervisor *supervisor)
{
    const Brood__Supervisor__Plan *plan = supervisor->plan;
    const char *reason = supervisor->reason;
    if (reason[0] != '\0') table_add(table, reason);
    else if (plan != NULL)
        table_add_format(table, "%s %u: %s", plan->step, plan->waiting, plan->reason);
    else table_add(table, NULL);
}

static void add_supervisor_row(struct table *table, const void *item)
{
    const Brood__Supervisor *supervisor = item;
    static const Brood__Supervisor__Counts none = BROOD__SUPERVISOR__COUNTS__INIT;
    const Brood__Supervisor__Counts *counts =
        supervisor->counts != NULL ? supervisor->counts : &none;
    table_add(table, supervisor->name);
    table_add(table, ENUM_TEXT(supervisor, strategy));
    if (supervisor->has_max_children) cell_number(table, supervisor->max_children);
    else table_add(table, NULL);
    cell_limit(table, supervisor);
    cell_number(table, counts->specs);
    cell_number(table, counts->active);
    cell_number(table, counts->stopped);
    cell_number(table, counts->failed);
    cell_reason(table, supervisor);
}

static const struct columns supervisor_columns = {
    .type = &brood__supervisor__descriptor,
    .headings = {"NAME", "STRATEGY", "MAX", "RESTARTS", "SPECS", "ACTIVE", "STOPPED", "FAILED",
                 "REASON"},
    .add_row = add_supervisor_row,
};

const struct listing supervisor_listing = {.path = "/v1/supervisors",
                                           .columns = &supervisor_columns};
