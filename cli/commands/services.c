/* ls: list the workloads; scale: change the number of replicas. */
#include "cli/command.h"
#include "cli/output/release_text.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/rollout_request.h"
#include <stdio.h>

static struct {
    char *application, *replicas;
} options;

static const struct cli_option ls_options[] = {
    {"application", 0, OPTION_TEXT(&options.application, "NAME"), "Filter by application"},
    {0},
};

/* Only the output is kept between pages, because each child may be an application. */
struct ls_output {
    struct api *api;
    struct table *table;
    cJSON *items; /* for -o json */
    int exit_code;
};

static void add_workloads(struct ls_output *output, const Brood__Application *application)
{
    EACH_REPEATED (const Brood__ApplicationWorkload, workload, application, workloads) {
        if (global_options.output == OUTPUT_NAME) puts(workload->name);
        if (output_is_for_people()) workload_table_add(output->table, application->name, workload);
    }
}

/* Joins two parts of an application for -o json, with the fields that this version does not know.
 */
static void append_workloads(cJSON *json, const cJSON *rest)
{
    cJSON *workloads = json_member(json, "workloads");
    JSON_EACH (workload, json_member(rest, "workloads"))
        cJSON_AddItemToArray(workloads, cJSON_Duplicate(workload, true));
    json_put(json, "more_workloads_after", cJSON_CreateNull());
}

/* Also reads the workloads that did not fit into the first response. */
static void add_application(void *item, cJSON *json, void *data)
{
    message_autofree Brood__Application *part = item;
    struct ls_output *output = data;
    if (output->exit_code != EXIT_DONE) return;
    add_workloads(output, part);
    while (part->more_workloads_after != NULL) {
        const struct api_filter filters[] = {{"workloads_after", part->more_workloads_after}, {0}};
        g_autofree char *base = api_path("/v1/applications/", part->name, "");
        g_autofree char *path = api_list_path(base, filters);
        g_auto(api_response) response = {0};
        api_get(output->api, path, &response);
        message_free(part);
        part = api_decode(&response, &brood__application__descriptor);
        if (part == NULL) {
            output->exit_code = api_fail(&response);
            return;
        }
        add_workloads(output, part);
        if (global_options.output == OUTPUT_JSON) append_workloads(json, response.json);
    }
    if (global_options.output == OUTPUT_JSON)
        cJSON_AddItemToArray(output->items, cJSON_Duplicate(json, true));
}

/* Whoever lists a key may have expected its files. */
static int list_processes(const struct invocation *call)
{
    const char *name = call->arguments[0];
    int exit_code = ps_command.run(call);
    if (strchr(name, '/') != NULL && output_is_for_people())
        fprintf(stderr, "note: to list the files of a key, run 'brood files ls %s%s'\n", name,
                strchr(name, ':') != NULL ? "" : ":");
    return exit_code;
}

static int run_ls(const struct invocation *call)
{
    if (call->count > 0 && options.application != NULL) return command_fail_usage(call);
    if (call->count > 0) return list_processes(call);
    const struct api_filter filters[] = {{"application", options.application}, {0}};
    g_autofree char *path = api_list_path("/v1/applications", filters);
    g_autoptr(cJSON) document = cJSON_CreateObject();
    struct ls_output output = {.api = call->api,
                               .table = workload_table_new(),
                               .items = cJSON_AddArrayToObject(document, "items")};
    cJSON_AddNullToObject(document, "next_cursor");
    g_auto(api_response) response = {0};
    const struct pages_query query = {.path = path, .type = &brood__application__descriptor};
    if (pages_each(call->api, &query, add_application, &output, &response) == 0)
        output.exit_code = api_fail(&response);

    bool is_complete = output.exit_code == EXIT_DONE;
    if (is_complete && global_options.output == OUTPUT_JSON) show_json(document);
    if (is_complete && output_is_for_people()) show_table(output.table);
    else table_free(output.table);
    return output.exit_code;
}

const struct command ls_command = {
    .name = "ls",
    .summary = "List the applications and their workloads",
    .usage = "[NAME] [OPTION...]",
    .description = "Lists every workload with the release and commit that it runs, grouped by\n"
                   "application. With NAME, lists its processes or keys, as 'brood ps NAME' does.",
    .arguments = {0, 1},
    .options = {ls_options},
    .run = run_ls,
};

static const struct cli_option scale_options[] = {
    {"replicas", 0, OPTION_TEXT(&options.replicas, "COUNT"), NULL},
    {0},
};

static int run_scale(const struct invocation *call)
{
    /* Docker and Heroku write SERVICE=COUNT, and kubectl writes SERVICE --replicas=COUNT. */
    g_autofree char *line = g_strjoin("=", call->arguments[0], call->arguments[1], NULL);
    g_autofree char *whole = g_strjoin("=", line, options.replicas, NULL);
    g_auto(GStrv) words = g_strsplit(whole, "=", 0);
    if (g_strv_length(words) != 2) return command_fail_usage(call);
    guint64 count = 0;
    if (!g_ascii_string_to_unsigned(words[1], 10, 0, G_MAXUINT32, &count, NULL))
        return command_fail(EXIT_USAGE, "invalid number of replicas '%s'; usage: brood scale %s",
                            words[1], call->command->usage);
    resource_autoclear struct resource resource = {.name = words[0]};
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
    .arguments = {1, 2},
    .options = {scale_options, pace_options, rollout_wait_options},
    .run = run_scale,
};
