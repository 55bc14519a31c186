/* deployments: list, show, watch, pause, resume, abort; promote. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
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

/* Appends the ids of the rollouts in progress that concern `name`. If there is none and `or_latest`
 * is set, appends the id of the latest one. Returns the exit code. */
static int add_rollouts(struct api *api, const char *name, bool or_latest, GPtrArray *ids)
{
    g_autofree char *path = api_path("/v1/deployments?about=", name, "");
    g_auto(api_response) list = {0};
    if (!pages_get(api, path, &list)) return api_fail(&list);
    const cJSON *latest = cJSON_GetArrayItem(pages_items(&list), 0);
    guint before = ids->len;
    JSON_EACH (item, pages_items(&list))
        if (json_is(item, "state", "running") || json_is(item, "state", "paused"))
            g_ptr_array_add(ids, g_strdup(name_of(item)));
    if (ids->len == before && or_latest && latest != NULL)
        g_ptr_array_add(ids, g_strdup(name_of(latest)));
    if (ids->len > before) return EXIT_DONE;
    if (!api_read(api, "/v1/resolve?about={}", name, &list)) return api_fail(&list);
    return command_fail(EXIT_CONFLICT, "'%s' has no rollout in progress", name);
}

/* Sets `*ids`, for g_strfreev, to the rollouts that the arguments mean. Returns the exit code. */
static int find_rollouts(const struct invocation *call, bool or_latest, char ***ids)
{
    GPtrArray *found = g_ptr_array_new();
    int exit_code = EXIT_DONE;
    for (char **name = call->arguments; *name != NULL && exit_code == EXIT_DONE; name++)
        if (is_deployment_id(*name)) g_ptr_array_add(found, g_strdup(*name));
        else exit_code = add_rollouts(call->api, *name, or_latest, found);
    g_ptr_array_add(found, NULL);
    *ids = (char **)g_ptr_array_free(found, FALSE);
    return exit_code;
}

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

static void cell_step_action(struct table *table, const cJSON *step)
{
    g_autofree char *action = g_strconcat(json_true(step, "undo") ? "undo: " : "",
                                          json_string_or_empty(step, "action"), NULL);
    table_add(table, action);
}

static const struct column step_columns[] = {
    {"NAME", "name", cell_text},
    {"ACTION", NULL, cell_step_action},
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
    g_autofree char *path = api_list_path("/v1/deployments", filters);
    if (call->count == 0)
        return show_list(call->api, &(struct listing){.path = path, .columns = deployment_columns});
    g_auto(api_response) response = {0};
    g_auto(GStrv) ids = NULL;
    int exit_code = find_rollouts(call, true, &ids);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!api_read(call->api, "/v1/deployments/{}", ids[0], &response)) return api_fail(&response);
    if (output_is_for_people()) print_details(response.json);
    rollout_print_for_scripts(response.json);
    return EXIT_DONE;
}

const struct command deployments_command = {
    .name = "rollout ls",
    .summary = "List the deployments",
    .usage = "[OPTION...]",
    .description = "Lists the deployments, newest first.",
    .run = run_deployments,
    .options = {filter_options},
};

const struct command deployments_show_command = {
    .name = "rollout show",
    .summary = "Show a deployment and its children",
    .usage = "DEPLOYMENT [OPTION...]",
    .description =
        "Shows a deployment, its children, and the last output of those that have failed.",
    .arguments = {1, 1},
    .run = run_deployments,
};

/* ---------------------------------------------------------------- steering */

static int run_deployments_watch(const struct invocation *call)
{
    g_auto(GStrv) ids = NULL;
    int exit_code = find_rollouts(call, true, &ids);
    return exit_code == EXIT_DONE ? rollout_watch(call->api, ids) : exit_code;
}

const struct command deployments_watch_command = {
    .name = "rollout watch",
    .summary = "Follow a rollout until it finishes",
    .usage = "DEPLOYMENT|NAME... [OPTION...]",
    .description = "Follows a rollout until it finishes, with the same exit codes as\n"
                   "'brood apply'. The NAME of a workload or supervisor means its rollouts in\n"
                   "progress, or else its latest one.",
    .arguments = {1, UNLIMITED},
    .options = {watch_options},
    .run = run_deployments_watch,
};

/* `data` is the end of the path. Only a rollout that continues can be waited for. */
static int run_steer(const struct invocation *call)
{
    bool continues = call->command->options[0] == rollout_wait_options;
    g_auto(GStrv) ids = NULL;
    int exit_code = find_rollouts(call, false, &ids);
    if (exit_code != EXIT_DONE) return exit_code;
    return rollout_steer(call->api, ids, call->command->data, NULL,
                         continues && !wait_options.no_wait);
}

const struct command deployments_pause_command = {
    .name = "rollout pause",
    .summary = "Pause a rollout",
    .usage = "DEPLOYMENT|NAME... [OPTION...]",
    .description = "Pauses a rollout. No more children are replaced until the rollout is\n"
                   "resumed.",
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/pause",
};

const struct command deployments_resume_command = {
    .name = "rollout resume",
    .summary = "Resume a paused rollout",
    .usage = "DEPLOYMENT|NAME... [OPTION...]",
    .description = "Resumes a paused rollout and waits for it, with the same exit codes as\n"
                   "'brood apply'.",
    .arguments = {1, UNLIMITED},
    .options = {rollout_wait_options},
    .run = run_steer,
    .data = "/resume",
};

const struct command deployments_abort_command = {
    .name = "rollout abort",
    .summary = "Abort a rollout without rolling it back",
    .usage = "DEPLOYMENT|NAME... [OPTION...]",
    .description = "Aborts a rollout without rolling it back. Each child keeps its current spec.",
    .arguments = {1, UNLIMITED},
    .run = run_steer,
    .data = "/abort",
};

const struct command promote_command = {
    .name = "rollout promote",
    .summary = "Approve the canary replicas and continue the rollout",
    .usage = "SERVICE|DEPLOYMENT [OPTION...]",
    .description = "Rolls out the new revision to the remaining replicas and waits, with the\n"
                   "same exit codes as 'brood apply'. If you specify a service, the whole\n"
                   "deployment that includes the service is promoted. To reject the canaries,\n"
                   "use 'brood rollback'.\n\n"
                   "  brood apply -f deploy --canary 1   # exits with 12\n"
                   "  brood rollout promote web",
    .arguments = {1, 1},
    .options = {rollout_wait_options},
    .run = run_steer,
    .data = "/promote",
};
