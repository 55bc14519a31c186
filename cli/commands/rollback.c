/* rollback: a service, a child, a deployment or a whole release. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"

static struct {
    char *owner, *supervisor, *to;
    bool discard_state;
} options;

static const struct cli_option rollback_options[] = {
    {"to", 0, OPTION_TEXT(&options.to, "REVISION|DEPLOYMENT"),
     "Revision to return to; with --owner or --supervisor, the deployment to return to"},
    {"owner", 0, OPTION_TEXT(&options.owner, "OWNER"),
     "Roll back the latest release of this owner"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"),
     "Roll back the latest release of this supervisor"},
    {"discard-state", 0, OPTION_FLAG(&options.discard_state),
     "Start the new processes without the state of the old ones"},
    {0},
};

static int roll_back_name(struct api *api, const char *name, cJSON *body)
{
    guint64 revision = 0;
    if (options.to != NULL) {
        if (!g_ascii_string_to_unsigned(options.to, 10, 1, G_MAXINT64, &revision, NULL)) {
            return command_fail(
                EXIT_USAGE, "--to: invalid revision number '%s'; run 'brood rollout history %s'",
                options.to, name);
        }
        cJSON_AddNumberToObject(body, "revision", (double)revision);
    }
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resource_resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    return rollout_change(api, &resource, "POST", "/rollback", body);
}

static int roll_back_release(struct api *api, cJSON *body)
{
    if (options.owner != NULL) cJSON_AddStringToObject(body, "owner", options.owner);
    if (options.supervisor != NULL) cJSON_AddStringToObject(body, "supervisor", options.supervisor);
    if (options.to != NULL) cJSON_AddStringToObject(body, "to", options.to);
    return rollout_roll_back_release(api, body);
}

/* A removed workload can be restored, so it still hides a supervisor of the same name. */
static int roll_back_any(struct api *api, const char *text, cJSON *body)
{
    g_autoptr(cJSON) meaning = NULL;
    g_auto(api_response) history = {0};
    int exit_code = resource_identify(api, text, false, &meaning);
    if (exit_code != EXIT_DONE) return exit_code;
    if (resource_is_workload(meaning)) return roll_back_name(api, name_of(meaning), body);
    if (!api_read(api, "/v1/deployments?limit=1&about=service/{}", text, &history))
        return api_fail(&history);
    if (!json_is(meaning, "kind", "supervisor") || cJSON_GetArraySize(pages_items(&history)) > 0)
        return roll_back_name(api, text, body);
    options.supervisor = g_strdup(name_of(meaning));
    return roll_back_release(api, body);
}

static int run_rollback(const struct invocation *call)
{
    if ((call->count > 0) == (options.owner != NULL || options.supervisor != NULL))
        return command_fail_usage(call);
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.discard_state) cJSON_AddTrueToObject(body, "discard_state");
    if (call->count == 0) return roll_back_release(call->api, body);
    if (!is_deployment_id(call->arguments[0]))
        return roll_back_any(call->api, call->arguments[0], body);
    if (options.to != NULL) return command_fail_usage(call);
    return rollout_steer(call->api, call->arguments, "/rollback", body, !wait_options.no_wait);
}

const struct command rollback_command = {
    .name = "rollback",
    .summary = "Return to an earlier revision or release",
    .usage = "NAME | DEPLOYMENT | --owner OWNER | --supervisor NAME [OPTION...]",
    .description = "Rolls out an earlier revision, and exits with 0 once every replica runs it. A\n"
                   "service or child returns to the previous revision that ran well (see 'brood\n"
                   "rollout history'), or to the one given by --to. Later changes to the replica\n"
                   "count and to secrets are kept.\n\n"
                   "  brood rollback web\n"
                   "  brood rollback web --to 3 --rolling 2 --stable 0\n\n"
                   "With DEPLOYMENT, undoes that deployment, even if it is still in progress.\n"
                   "With --owner or --supervisor, undoes the latest release of that owner or\n"
                   "supervisor. Add --to to undo all releases after the given deployment.\n"
                   "The NAME of a supervisor has the same effect as --supervisor.\n\n"
                   "  brood rollback d-46\n"
                   "  brood rollback --owner git:shop --to d-31",
    .arguments = {0, 1},
    .options = {rollback_options, pace_options, rollout_wait_options},
    .run = run_rollback,
};
