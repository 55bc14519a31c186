/* rollback: a service, a child, a deployment or a whole release. */
#include "cli/command.h"
#include "cli/pages.h"
#include "cli/releases.h"
#include "cli/rollout_request.h"
#include "cli/wait/wait.h"

static struct {
    char *owner, *supervisor, *to;
} options;

static const struct cli_option rollback_options[] = {
    {"to", 0, OPTION_TEXT(&options.to, "REVISION|DEPLOYMENT"),
     "Revision to return to; with --owner or --supervisor, the deployment to return to"},
    {"owner", 0, OPTION_TEXT(&options.owner, "OWNER"), "Roll back the manifests of this owner"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"),
     "Roll back the manifest of this supervisor"},
    {0},
};

static int roll_back_name(struct api *api, const char *name, cJSON *body)
{
    guint64 revision = 0;
    if (options.to != NULL) {
        if (!g_ascii_string_to_unsigned(options.to, 10, 1, G_MAXINT64, &revision, NULL)) {
            return command_fail(EXIT_USAGE,
                                "--to: invalid revision number '%s'; run 'brood history %s'",
                                options.to, name);
        }
        cJSON_AddNumberToObject(body, "revision", (double)revision);
    }
    resource_autoclear struct resource resource = {.name = name};
    int exit_code = resource_resolve(api, &resource);
    if (exit_code != EXIT_DONE) return exit_code;
    return rollout_change(api, &resource, "POST", "/rollback", body);
}

/* The second of two rollbacks in one manifest would be refused after the first has begun. */
static int check_independent(struct api *api, char **ids)
{
    g_autoptr(GHashTable) manifests = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (; *ids != NULL; ids++) {
        g_autofree char *path = api_path("/v1/deployments/", *ids, "");
        g_auto(api_response) response = {0};
        if (!api_get(api, path, &response)) return api_fail(&response);
        char *manifest = g_strconcat(json_string_or_empty(response.json, "supervisor"), " ",
                                     json_string_or_empty(response.json, "owner"), NULL);
        const char *other = g_hash_table_lookup(manifests, manifest);
        g_hash_table_insert(manifests, manifest, *ids);
        if (other == NULL) continue;
        return command_fail(EXIT_USAGE,
                            "cannot roll back %s and %s together: they have the same supervisor "
                            "and owner; to go back several "
                            "releases, use --owner or --supervisor with --to DEPLOYMENT",
                            other, *ids);
    }
    return EXIT_DONE;
}

static int roll_back_deployments(const struct invocation *call, const cJSON *body)
{
    for (int i = 0; i < call->count; i++)
        if (options.to != NULL || !is_deployment_id(call->arguments[i]))
            return command_fail_usage(call);
    int exit_code = call->count > 1 ? check_independent(call->api, call->arguments) : EXIT_DONE;
    if (exit_code != EXIT_DONE) return exit_code;
    return rollout_steer(call->api, call->arguments, "/rollback", body, !wait_options.no_wait);
}

static int roll_back_release(struct api *api, const cJSON *body)
{
    if (options.to != NULL && !is_deployment_id(options.to)) {
        return command_fail(EXIT_USAGE, "--to: invalid deployment id '%s'; run 'brood deployments'",
                            options.to);
    }
    const struct api_filter filters[] = {
        {"owner", options.owner}, {"supervisor", options.supervisor}, {0}};
    g_autofree char *path = api_list_path("/v1/deployments", filters);
    g_auto(api_response) response = {0};
    if (!pages_get(api, path, 0, 0, &response)) return api_fail(&response);
    struct fault fault;
    g_auto(GStrv) ids = options.to != NULL
                            ? releases_to_restore(pages_items(&response), options.to, &fault)
                            : releases_to_undo(pages_items(&response), &fault);
    if (ids == NULL)
        return command_fail(exit_code_of_problem(fault_code_name(fault.code), 400), "%s",
                            fault.detail);
    return rollout_steer(api, ids, options.to != NULL ? "/restore" : "/rollback", body,
                         !wait_options.no_wait);
}

static int run_rollback(const struct invocation *call)
{
    if ((call->count > 0) == (options.owner != NULL || options.supervisor != NULL))
        return command_fail_usage(call);
    g_autoptr(cJSON) body = NULL;
    int exit_code = rollout_body_new(&body);
    if (exit_code != EXIT_DONE) return exit_code;
    if (call->count == 0) return roll_back_release(call->api, body);
    if (call->count == 1 && !is_deployment_id(call->arguments[0]))
        return roll_back_name(call->api, call->arguments[0], body);
    return roll_back_deployments(call, body);
}

const struct command rollback_command = {
    .name = "rollback",
    .summary = "Return to an earlier revision or release",
    .usage = "NAME | DEPLOYMENT... | --owner OWNER | --supervisor NAME [OPTION...]",
    .description = "Rolls out an earlier revision, and exits with 0 once every replica runs it. A\n"
                   "service or child returns to the previous revision that ran well (see 'brood\n"
                   "history'), or to the revision given by --to. Later changes to the replica\n"
                   "count and to secrets are kept.\n\n"
                   "  brood rollback web\n"
                   "  brood rollback web --to 3 --rolling 2 --stable 0\n\n"
                   "With DEPLOYMENT, undoes that deployment, even if it is still in progress.\n"
                   "With --owner or --supervisor, undoes the latest release of that owner or\n"
                   "supervisor. Add --to to undo all releases after the given deployment.\n\n"
                   "  brood rollback d-46\n"
                   "  brood rollback --owner git:shop --to d-31",
    .arguments = {0, UNLIMITED},
    .options = {rollback_options, pace_options, rollout_wait_options},
    .run = run_rollback,
};
