/* deployments: list, show, watch, pause, resume, abort; rollback. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/wait/rollout_wait.h"
#include <stdio.h>
#include <string.h>

static struct {
    char *owner, *supervisor;
    bool wait, no_wait;
    int64_t timeout_ms; /* -1: not given */
} options = {.timeout_ms = -1};

static const struct cli_option filter_options[] = {
    {"owner", 0, OPTION_TEXT(&options.owner, "OWNER"), "Deployments of this owner"},
    {"supervisor", 0, OPTION_TEXT(&options.supervisor, "NAME"), "Deployments of this supervisor"},
    {0},
};

#define TIMEOUT_OPTION                                                                             \
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),                                         \
     "Maximum time to wait (default: the rollout's own deadline decides)"}

static const struct cli_option watch_options[] = {TIMEOUT_OPTION, {0}};

static const struct cli_option wait_options[] = {
    {"wait", 'w', OPTION_FLAG(&options.wait), "Wait until the rollout has ended (default)"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Return once the request is accepted"},
    TIMEOUT_OPTION,
    {0},
};

/* ---------------------------------------------------------------- reading */

static char *list_path(void)
{
    GString *path = g_string_new("/v1/deployments");
    if (options.owner != NULL)
        g_string_append_uri_escaped(g_string_append(path, "?owner="), options.owner, NULL, FALSE);
    if (options.supervisor != NULL) {
        g_string_append(path, options.owner != NULL ? "&supervisor=" : "?supervisor=");
        g_string_append_uri_escaped(path, options.supervisor, NULL, FALSE);
    }
    return g_string_free(path, FALSE);
}

static void cell_rollout_state(struct table *table, const cJSON *deployment)
{
    int exit_code = rollout_exit_code(deployment, false);
    unsigned colour = exit_code == EXIT_DONE ? 32 : exit_code == ROLLOUT_GOES_ON ? 33 : 31;
    table_add_coloured(table, rollout_state(deployment), colour);
}

static void cell_progress(struct table *table, const cJSON *deployment)
{
    table_add_format(table, "%.0f/%.0f", json_number(deployment, "done"),
                     json_number(deployment, "total"));
}

static const struct column deployment_columns[] = {
    {"ID", "id", cell_text},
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

/* For -o json and -o name. */
static void print_for_scripts(const cJSON *deployment)
{
    if (deployment == NULL) return;
    if (global_options.output == OUTPUT_JSON) show_json(deployment);
    if (global_options.output == OUTPUT_NAME) puts(json_string_or_empty(deployment, "id"));
}

static int run_deployments(const struct invocation *call)
{
    g_autofree char *path =
        call->count == 0 ? list_path() : api_path("/v1/deployments/", call->arguments[0], "");
    if (call->count == 0)
        return show_list(call->api, &(struct listing){.path = path, .columns = deployment_columns});
    g_auto(api_response) response = {0};
    if (!api_get(call->api, path, &response)) return api_fail(&response);
    if (output_is_for_people()) print_details(response.json);
    print_for_scripts(response.json);
    return EXIT_DONE;
}

const struct command deployments_command = {
    .name = "deployments",
    .summary = "List the deployments, or show one",
    .usage = "[DEPLOYMENT] [OPTION...]",
    .description = "Lists the deployments, newest first; or shows one, with its children and the\n"
                   "last output of those that have failed.",
    .arguments = {0, 1},
    .options = {filter_options},
    .run = run_deployments,
};

/* ---------------------------------------------------------------- steering */

/* `returning` has those of `ids` for which a rollback was requested; it may be NULL. */
static int watch(struct api *api, char **ids, char **returning, int64_t deadline_ms)
{
    g_autofree char *all = g_strjoinv(" ", ids);
    int worst = EXIT_DONE;
    rollout_catch_interrupts(all);
    api_learn_servers(api);
    for (; *ids != NULL && worst != EXIT_NO_SERVER; ids++) {
        g_autoptr(cJSON) deployment = NULL;
        bool returns = returning != NULL && g_strv_contains((const char *const *)returning, *ids);
        worst = rollout_worse(worst, rollout_await(api, *ids, deadline_ms, returns, &deployment));
        print_for_scripts(deployment);
    }
    return worst;
}

/* POSTs `action` to each, and watches the deployments in the responses. */
static int steer(struct api *api, char **ids, const char *action, bool waits)
{
    int64_t deadline_ms = rollout_deadline(options.timeout_ms);
    g_auto(GStrv) resulting = g_new0(char *, g_strv_length(ids) + 1);
    for (size_t i = 0; ids[i] != NULL; i++) {
        g_autofree char *path = api_path("/v1/deployments/", ids[i], action);
        g_auto(api_response) response = {0};
        if (!api_send(api, &(struct api_request){.method = "POST", .path = path}, &response))
            return api_fail(&response);
        resulting[i] = g_strdup(json_string_or_empty(response.json, "id"));
        if (output_is_for_people() && strcmp(resulting[i], ids[i]) != 0)
            printf("%s takes back %s\n", resulting[i], ids[i]);
        if (waits) continue;
        if (output_is_for_people()) printf("%s: %s\n", resulting[i], rollout_state(response.json));
        print_for_scripts(response.json);
    }
    if (!waits) return EXIT_DONE;
    return watch(api, resulting, strcmp(action, "/rollback") == 0 ? ids : NULL, deadline_ms);
}

static int run_deployments_watch(const struct invocation *call)
{
    return watch(call->api, call->arguments, NULL, rollout_deadline(options.timeout_ms));
}

const struct command deployments_watch_command = {
    .name = "deployments watch",
    .summary = "Follow a rollout to its end",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Follows a rollout to its end, and exits as 'brood apply --wait' does.",
    .arguments = {1, UNLIMITED},
    .options = {watch_options},
    .run = run_deployments_watch,
};

static int run_deployments_pause(const struct invocation *call)
{
    return steer(call->api, call->arguments, "/pause", false);
}

const struct command deployments_pause_command = {
    .name = "deployments pause",
    .summary = "Pause a rollout",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Replaces no further child until the rollout is resumed.",
    .arguments = {1, UNLIMITED},
    .run = run_deployments_pause,
};

static int run_deployments_resume(const struct invocation *call)
{
    return steer(call->api, call->arguments, "/resume", !options.no_wait);
}

const struct command deployments_resume_command = {
    .name = "deployments resume",
    .summary = "Resume a paused rollout",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Goes on with a paused rollout, and exits as 'brood apply --wait' does.",
    .arguments = {1, UNLIMITED},
    .options = {wait_options},
    .run = run_deployments_resume,
};

static int run_deployments_abort(const struct invocation *call)
{
    return steer(call->api, call->arguments, "/abort", false);
}

const struct command deployments_abort_command = {
    .name = "deployments abort",
    .summary = "End a rollout where it is",
    .usage = "DEPLOYMENT... [OPTION...]",
    .description = "Ends a rollout where it is. Each child keeps the spec that it has now.",
    .arguments = {1, UNLIMITED},
    .run = run_deployments_abort,
};

/* ---------------------------------------------------------------- rollback */

/* Sets `ids` to the latest release: the newest deployment that had something to do, and the newest
 * ones of other supervisors if they are of the same commit. Guesses nothing else. */
static int find_latest(const cJSON *deployments, char **ids)
{
    g_autoptr(GHashTable) supervisors = g_hash_table_new(g_str_hash, g_str_equal);
    const cJSON *latest = NULL, *one = NULL;
    cJSON_ArrayForEach(one, deployments)
    {
        bool idle = json_number(one, "total") == 0 && json_is(one, "state", "succeeded");
        if (idle || !g_hash_table_add(supervisors, (char *)json_string_or_empty(one, "supervisor")))
            continue;
        if (latest == NULL) latest = one;
        const char *commit = json_string(latest, "git_sha"), *id = json_string_or_empty(one, "id");
        if (one != latest && commit == NULL) {
            return command_fail(
                EXIT_CONFLICT,
                "there are deployments of several supervisors, and no "
                "--git-sha tells which belong together: name them, or add --supervisor");
        }
        if (!json_is(one, "git_sha", commit)) continue;
        /* A job that is retried must not bring the bad release back. */
        if (json_string(one, "rollback_of") != NULL) {
            return command_fail(EXIT_CONFLICT,
                                "the latest deployment, %s, is a rollback: name the "
                                "one to take back; see brood deployments",
                                id);
        }
        if (!json_is(one, "state", "rolled_back")) *ids++ = g_strdup(id);
    }
    return latest != NULL ? EXIT_DONE : command_fail(EXIT_NOT_FOUND, "there is no such deployment");
}

static int roll_back_latest(struct api *api)
{
    g_autofree char *path = list_path();
    g_auto(api_response) response = {0};
    if (!pages_get(api, path, 0, 0, &response)) return api_fail(&response);
    g_auto(GStrv) ids = g_new0(char *, (size_t)cJSON_GetArraySize(pages_items(&response)) + 1);
    int exit_code = find_latest(pages_items(&response), ids);
    if (exit_code != EXIT_DONE) return exit_code;
    if (ids[0] == NULL)
        return command_fail(EXIT_CONFLICT, "the latest release is rolled back already");
    return steer(api, ids, "/rollback", !options.no_wait);
}

static int run_rollback(const struct invocation *call)
{
    if ((call->count > 0) == (options.owner != NULL || options.supervisor != NULL))
        return command_fail_usage(call);
    return call->count > 0 ? steer(call->api, call->arguments, "/rollback", !options.no_wait)
                           : roll_back_latest(call->api);
}

const struct command rollback_command = {
    .name = "rollback",
    .summary = "Take a deployment back",
    .usage = "DEPLOYMENT... | --owner OWNER | --supervisor NAME [OPTION...]",
    .description =
        "Takes a deployment back, whether it is under way or has ended, and exits with 0\n"
        "once the former specs run. --owner and --supervisor mean their latest release.\n"
        "One child can also return to any generation that is kept:\n\n"
        "  brood history web 3 | brood apply -f - --wait",
    .arguments = {0, UNLIMITED},
    .options = {filter_options, wait_options},
    .run = run_rollback,
};
