/* services: list them; scale: change the number of replicas. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/rollout_request.h"

static struct {
    char *owner, *supervisor;
} options;

static const struct cli_option services_options[] = {
    {"owner", 0, OPTION_TEXT(&options.owner, "OWNER"), "Filter by owner"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"), "Filter by supervisor"},
    {0},
};

static void cell_ready(struct table *table, const cJSON *service)
{
    if (json_true(service, "on_demand"))
        table_add_format(table, "%.0f/%.0f (%.0f asleep)", json_number(service, "ready"),
                         json_number(service, "replicas"), json_number(service, "sleeping"));
    else
        table_add_format(table, "%.0f/%.0f%s", json_number(service, "ready"),
                         json_number(service, "count"),
                         json_true(service, "per_node") ? " (per node)" : "");
}

static const struct column service_columns[] = {
    {"NAME", "name", cell_text},
    {"STATE", "state", cell_state},
    {"READY", NULL, cell_ready},
    {"REVISION", "revision", cell_number},
    {"OUTDATED", "outdated", cell_positive},
    {"DEPLOYMENT", "deployment", cell_text},
    {"SUPERVISOR", "spec.supervisor", cell_text},
    {"OWNER", "spec.owner", cell_text},
    {0},
};

static int run_services(const struct invocation *call)
{
    const struct api_filter filters[] = {
        {"owner", options.owner}, {"supervisor", options.supervisor}, {0}};
    g_autofree char *path = api_list_path("/v1/services", filters);
    return show_list(
        call->api, &(struct listing){.path = path, .has_specs = true, .columns = service_columns});
}

const struct command services_command = {
    .name = "ls",
    .summary = "List the services",
    .usage = "[OPTION...]",
    .description = "Lists the services, that is, the manifest entries with a 'count'. To list the\n"
                   "replicas of a service, run 'brood ps --service NAME'.",
    .options = {services_options},
    .run = run_services,
};

static int run_scale(const struct invocation *call)
{
    guint64 count = 0;
    if (!g_ascii_string_to_unsigned(call->arguments[1], 10, 0, G_MAXUINT32, &count, NULL))
        return command_fail(EXIT_USAGE, "invalid number of replicas '%s'", call->arguments[1]);
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    if (exit_code == EXIT_DONE) exit_code = resource_resolve(call->api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    cJSON_AddNumberToObject(body, "count", (double)count);
    return rollout_change(call->api, &resource, "POST", "/scale", body);
}

const struct command scale_command = {
    .name = "scale",
    .summary = "Change the number of a service's replicas",
    .usage = "SERVICE COUNT [OPTION...]",
    .description = "Adds or removes replicas: brood scale web 5\n\n"
                   "Scaling down removes the replicas with the highest numbers, as fast as the\n"
                   "service's limit on unavailable replicas (its availability budget) allows. The\n"
                   "next 'brood apply' resets the count to the value in the manifest.",
    .arguments = {2, 2},
    .options = {pace_options, rollout_wait_options},
    .run = run_scale,
};
