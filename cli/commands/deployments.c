/* deployments: list, show, watch, pause, resume, abort; promote. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/rollout_request.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include <stdio.h>

static struct {
    char *owner, *supervisor;
} options;

static const struct cli_option filter_options[] = {
    {"owner", 0, OPTION_TEXT(&options.owner, "OWNER"), "Filter by owner"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"), "Filter by supervisor"},
    {0},
};

static const struct cli_option watch_options[] = {
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: until the rollout's deadline)"},
    {0},
};

/* ---------------------------------------------------------------- reading */

static void cell_rollout_state(struct table *table, const cJSON *deployment)
{
    bool goes_on = json_is(deployment, "outcome", "pending") ||
                   json_is(deployment, "outcome", "awaits_promotion");
    unsigned colour = json_is(deployment, "outcome", "succeeded") ? 32 : goes_on ? 33 : 31;
    table_add_coloured(table, rollout_state(deployment), colour);
}

static void cell_progress(struct table *table, const cJSON *deployment)
{
    g_autofree char *progress = rollout_progress(deployment);
    table_add(table, progress);
}

static const struct column deployment_columns[] = {
    {"ID", "id", cell_text},
    {"KIND", "kind", cell_text},
    {"STATE", NULL, cell_rollout_state},
    {"DONE", NULL, cell_progress},
    {"AGE", "created_at", cell_age},
    {"SUPERVISOR", "supervisor", cell_text},
    {"BY", NULL, cell_author},
    {"COMMIT", "git_sha", cell_commit},
    {"MESSAGE", "message", cell_first_line},
    {"REASON", "reason", cell_text},
    {0},
};

static const struct column step_columns[] = {
    {"NAME", "name", cell_text},
    {"ACTION", "action", cell_text},
    {"STATE", "state", cell_text},
    {"REASON", "reason", cell_text},
    {0},
};

static void print_details(const cJSON *deployment)
{
    g_autoptr(cJSON) one = cJSON_CreateArrayReference(deployment);
    show_table(columns_table(deployment_columns, one));
    putchar('\n');
    show_table(columns_table(step_columns, json_member(deployment, "children")));
    g_autofree char *failures = rollout_failures(deployment);
    if (*failures != '\0') printf("\n%s", failures);
}

static int run_deployments(const struct invocation *call)
{
    const struct api_filter filters[] = {
        {"owner", options.owner}, {"supervisor", options.supervisor}, {0}};
    g_autofree char *path = call->count == 0 ? api_list_path("/v1/deployments", filters)
                                             : api_path("/v1/deployments/", call->arguments[0], "");
    if (call->count == 0)
        return show_list(call->api, &(struct listing){.path = path, .columns = deployment_columns});
    g_auto(api_response) response = {0};
    if (!api_get(call->api, path, &response)) return api_fail(&response);
    if (output_is_for_people()) print_details(response.json);
    rollout_print_for_scripts(response.json);
    return EXIT_DONE;
}

const struct command deployments_command = {
    .name = "deployments",
    .summary = "List the deployments, or show one",
    .usage = "[DEPLOYMENT] [OPTION...]",
    .description = "Lists the deployments, newest first. With DEPLOYMENT, shows that deployment,\n"
                   "its children, and the last output of the children that have failed.",
    .arguments = {0, 1},
    .options = {filter_options},
    .run = run_deployments,
};

/* ---------------------------------------------------------------- steering */

static int run_deployments_watch(const struct invocation *call)
{
    return rollout_watch(call->api, call->arguments);
}

const struct command deployments_watch_command = {
    .name = "deployments watch",
    .summary = "Follow a rollout until it finishes",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Follows a rollout until it finishes, with the same exit codes as\n"
                   "'brood apply'.",
    .arguments = {1, UNLIMITED},
    .options = {watch_options},
    .run = run_deployments_watch,
};

/* `data` is the end of the path. Only a rollout that continues can be waited for. */
static int run_steer(const struct invocation *call)
{
    bool waits = call->command == &deployments_resume_command && !wait_options.no_wait;
    return rollout_steer(call->api, call->arguments, call->command->data, NULL, waits);
}

const struct command deployments_pause_command = {
    .name = "deployments pause",
    .summary = "Pause a rollout",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Pauses a rollout. No more children are replaced until the rollout is\n"
                   "resumed.",
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/pause",
};

const struct command deployments_resume_command = {
    .name = "deployments resume",
    .summary = "Resume a paused rollout",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Resumes a paused rollout and waits for it, with the same exit codes as\n"
                   "'brood apply'.",
    .arguments = {1, UNLIMITED},
    .options = {rollout_wait_options},
    .run = run_steer,
    .data = "/resume",
};

const struct command deployments_abort_command = {
    .name = "deployments abort",
    .summary = "Abort a rollout without rolling it back",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Aborts a rollout without rolling it back. Each child keeps its current spec.",
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/abort",
};

/* ---------------------------------------------------------------- promote */

static int run_promote(const struct invocation *call)
{
    char *ids[] = {call->arguments[0], NULL};
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    if (!is_deployment_id(resource.name)) {
        g_auto(api_response) response = {0};
        int exit_code = resource_get(call->api, &resource, &response);
        if (exit_code != EXIT_DONE) return exit_code;
        ids[0] = (char *)json_string(resource.service, "deployment");
    }
    if (ids[0] == NULL)
        return command_fail(EXIT_CONFLICT, "'%s' has no rollout in progress", resource.name);
    return rollout_steer(call->api, ids, "/promote", NULL, !wait_options.no_wait);
}

const struct command promote_command = {
    .name = "promote",
    .summary = "Approve the canary replicas and continue the rollout",
    .usage = "SERVICE|DEPLOYMENT [OPTION...]",
    .description = "Rolls out the new revision to the remaining replicas and waits, with the\n"
                   "same exit codes as 'brood apply'. If you specify a service, the whole\n"
                   "deployment that includes the service is promoted. To reject the canaries,\n"
                   "use 'brood rollback'.\n\n"
                   "  brood apply -f deploy --canary 1   # exits with 12\n"
                   "  brood promote web",
    .arguments = {1, 1},
    .options = {rollout_wait_options},
    .run = run_promote,
};
