/* next: the next due times of a cron expression or of a scheduled job. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/base/clock.h"
#include "lib/base/time_zone.h"
#include "lib/base/utc.h"
#include "lib/model/human.h"
#include "lib/model/schedule/cron.h"
#include <stdio.h>

#define COUNT_MAX 10000

static struct {
    int count;
    char *time_zone, *after;
} options = {.count = 5};

static const struct cli_option next_options[] = {
    {"count", 'n', OPTION_NUMBER(&options.count, "N"),
     "Number of scheduled times to show (default: 5)"},
    {"time-zone", 0, OPTION_TEXT(&options.time_zone, "ZONE"),
     "Time zone of the expression, such as Europe/Berlin (default: UTC)"},
    {"after", 0, OPTION_TEXT(&options.after, "TIME"),
     "Show only times after this one, such as 2027-03-27T12:00:00Z (default: now)"},
    {0},
};

/* Adds the time to the array and the table, and prints it for -o name. */
static void add_due_time(cJSON *items, struct table *table, GTimeZone *zone, uint64_t due_ms)
{
    g_autoptr(GDateTime) utc = g_date_time_new_from_unix_utc((int64_t)(due_ms / 1000));
    g_autoptr(GDateTime) local = utc == NULL ? NULL : g_date_time_to_timezone(utc, zone);
    if (local == NULL) return; /* after the year 9999 */
    g_autofree char *local_time = g_date_time_format(local, "%a %F %T %Z");
    char due_at[UTC_SIZE];
    utc_format(due_ms, due_at);
    cJSON *item = cJSON_CreateObject();
    cJSON_AddStringToObject(item, "due_at", due_at);
    cJSON_AddStringToObject(item, "local_time", local_time);
    cJSON_AddItemToArray(items, item);
    table_add(table, local_time);
    table_add(table, due_at);
    if (global_options.output == OUTPUT_NAME) puts(due_at);
}

/* `expression` is NULL for a schedule that has the interval `every_ms`. */
static int show_due_times(const char *expression, uint64_t every_ms, const char *zone_name)
{
    struct cron cron;
    struct fault fault;
    if (expression != NULL && !cron_parse(expression, &cron, "", &fault))
        return command_fail(EXIT_USAGE, "%s", fault.detail);
    g_autoptr(GError) error = NULL;
    g_autoptr(GTimeZone) zone = time_zone_load(zone_name, &error);
    if (zone == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    uint64_t due_ms = clock_wall_ms();
    if (options.after != NULL) {
        int64_t after_ms = 0;
        if (!human_parse_time(options.after, &after_ms) || after_ms < 0)
            return command_fail(EXIT_USAGE,
                                "--after: invalid time '%s': expected a time after 1970, such as "
                                "2027-03-27T12:00:00Z or 2027-03-27T13:00:00+01:00",
                                options.after);
        due_ms = (uint64_t)after_ms;
    }
    g_autoptr(cJSON) list = cJSON_CreateObject();
    cJSON *items = cJSON_AddArrayToObject(list, "items");
    struct table *table = table_new((const char *const[]){"LOCAL TIME", "UTC", NULL});
    for (int i = 0; i < options.count; i++) {
        due_ms = expression != NULL ? cron_next_ms(&cron, zone, due_ms)
                                    : interval_next_ms(every_ms, due_ms);
        if (due_ms == 0) break;
        add_due_time(items, table, zone, due_ms);
    }
    if (global_options.output == OUTPUT_JSON) show_json(list);
    if (output_is_for_people()) show_table(table);
    else table_free(table);
    return EXIT_DONE;
}

static int show_due_times_of_job(const char *name)
{
    if (options.time_zone != NULL)
        return command_fail(EXIT_USAGE, "--time-zone can only be used with a cron expression; a "
                                        "job uses the time zone in its spec");
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    resource_autoclear struct resource resource = {.name = name};
    g_auto(api_response) response = {0};
    exit_code = resource_get(api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    const Brood__Child *job = resource.child;
    if (job == NULL || job->spec->schedule == NULL || job->schedule == NULL)
        return command_fail(EXIT_FAILED, "%s has no schedule", name);
    const Brood__Schedule *schedule = job->spec->schedule;
    const Brood__ScheduleStatus *status = job->schedule;
    if (schedule->cron == NULL && schedule->every_ms <= 0)
        return command_fail(EXIT_FAILED,
                            "%s has a kind of schedule that this version does not support", name);
    if (status->error != NULL)
        return command_fail(EXIT_FAILED, "%s is never due to run: %s", name, status->error);
    if (status->paused || g_strcmp0(job->desired, "stopped") == 0)
        fprintf(stderr, "%s is %s, and will not run at these times\n", name,
                status->paused ? "paused" : "stopped");
    return show_due_times(schedule->cron, schedule->every_ms, schedule->time_zone);
}

static int run_next(const struct invocation *call)
{
    const char *subject = call->arguments[0];
    if (options.count < 1 || options.count > COUNT_MAX)
        return command_fail(EXIT_USAGE, "--count must be between 1 and %d", COUNT_MAX);
    /* Only a key can have these characters. An expression has several fields, or begins with @. */
    bool is_expression = strpbrk(subject, "* \t") != NULL || subject[0] == '@';
    if (is_expression) return show_due_times(subject, 0, options.time_zone);
    return show_due_times_of_job(subject);
}

const struct command next_command = {
    .name = "job next",
    .summary = "Print the next due times of a job or a cron expression",
    .usage = "NAME|'EXPRESSION' [OPTION...]",
    .description = "Prints the next due times of a job's schedule or of a cron expression, using\n"
                   "this machine's clock and time zone data. An expression needs no cluster.\n\n"
                   "  brood job next backup\n"
                   "  brood job next '30 2 * * mon-fri' --time-zone Europe/Berlin",
    .arguments = {1, 1},
    .options = {next_options},
    .api = API_ON_DEMAND,
    .run = run_next,
};
