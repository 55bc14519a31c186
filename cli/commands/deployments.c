/* deployments: list, show, watch, pause, resume, abort; rollback. */
#include "base/clock.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/wait/rollout_wait.h"
#include <stdio.h>
#include <string.h>

static char *option_owner, *option_supervisor, *option_timeout;
static gboolean option_wait, option_no_wait;

static const GOptionEntry filter_options[] = {
    {"owner", 0, 0, G_OPTION_ARG_FILENAME, &option_owner, "Deployments of this owner", "OWNER"},
    {"supervisor", 0, 0, G_OPTION_ARG_FILENAME, &option_supervisor,
     "Deployments of this supervisor", "NAME"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static const GOptionEntry wait_options[] = {
    {"wait", 'w', 0, G_OPTION_ARG_NONE, &option_wait, "Wait until the rollout has ended (default)",
     NULL},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait, "Return once the request is accepted",
     NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
     "Maximum time to wait (default: the rollout's own deadline decides)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};
static const GOptionEntry *const timeout_option = wait_options + 2;

/* ---------------------------------------------------------------- reading */

static char *list_path(void)
{
    GString *path = g_string_new("/v1/deployments");
    if (option_owner != NULL)
        g_string_append_uri_escaped(g_string_append(path, "?owner="), option_owner, NULL, FALSE);
    if (option_supervisor != NULL) {
        g_string_append(path, option_owner != NULL ? "&supervisor=" : "?supervisor=");
        g_string_append_uri_escaped(path, option_supervisor, NULL, FALSE);
    }
    return g_string_free(path, FALSE);
}

/* From `deployment` on, to the end of its list. */
static void print_rows(const cJSON *deployment)
{
    static const char *const headings[] = {"ID", "STATE",  "DONE",    "AGE",    "SUPERVISOR",
                                           "BY", "COMMIT", "MESSAGE", "REASON", NULL};
    struct table *table = table_new(headings);
    for (; deployment != NULL; deployment = deployment->next) {
        g_autofree char *age =
            age_text(json_text(deployment, "created_at"), (int64_t)clock_wall_ms());
        int exit_code = rollout_exit_code(deployment, false);
        table_add(table, json_text(deployment, "id"));
        table_add_coloured(table, rollout_state(deployment),
                           exit_code == EXIT_DONE         ? 32
                           : exit_code == ROLLOUT_GOES_ON ? 33
                                                          : 31);
        table_add_format(table, "%.0f/%.0f", json_number(deployment, "done"),
                         json_number(deployment, "total"));
        table_add(table, age);
        table_add(table, json_text(deployment, "supervisor"));
        show_add_origin(table, deployment);
        table_add(table, json_text(deployment, "reason"));
    }
    show_table(table);
}

static void print_list(const cJSON *items)
{
    print_rows(cJSON_GetArrayItem(items, 0));
}

static void print_details(const cJSON *deployment)
{
    static const char *const headings[] = {"NAME", "ACTION", "STATE", "REASON", NULL};
    struct table *table = table_new(headings);
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, json_member(deployment, "children"))
    {
        table_add(table, json_text(child, "name"));
        table_add(table, json_text(child, "action"));
        table_add(table, json_text(child, "state"));
        table_add(table, json_text(child, "reason"));
    }
    print_rows(deployment);
    putchar('\n');
    show_table(table);
    g_autofree char *failures = rollout_failures(deployment);
    if (*failures != '\0') printf("\n%s", failures);
}

/* For -o json and -o name. */
static void print_for_scripts(const cJSON *deployment)
{
    if (deployment == NULL) return;
    if (global_options.output == OUTPUT_JSON) show_json(deployment);
    if (global_options.output == OUTPUT_NAME) puts(json_text_or_empty(deployment, "id"));
}

int deployments_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[DEPLOYMENT] [OPTION...]",
        .summary = "Lists the deployments, newest first; or shows one, with its children and the\n"
                   "last output of those that have failed.",
        .options = filter_options,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    g_autofree char *path =
        line.count == 0 ? list_path() : api_path("/v1/deployments/", line.arguments[0], "");
    if (line.count == 0) return show_list(path, "items", print_list);
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    reply_autoclear struct reply reply = {0};
    if (!api_get(api, path, &reply)) return reply_fail(&reply);
    if (output_is_for_people()) print_details(reply.json);
    print_for_scripts(reply.json);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- steering */

/* `returning` has those of `ids` that were asked to roll back; it may be NULL. */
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

/* POSTs `action` to each, and watches the deployments that the servers answer with. */
static int steer(struct api *api, char **ids, const char *action, int64_t deadline_ms)
{
    g_auto(GStrv) answered = g_new0(char *, g_strv_length(ids) + 1);
    for (size_t i = 0; ids[i] != NULL; i++) {
        g_autofree char *path = api_path("/v1/deployments/", ids[i], action);
        reply_autoclear struct reply reply = {0};
        if (!api_ask(api, &(struct question){.method = "POST", .path = path}, &reply))
            return reply_fail(&reply);
        answered[i] = g_strdup(json_text_or_empty(reply.json, "id"));
        if (output_is_for_people() && strcmp(answered[i], ids[i]) != 0)
            printf("%s takes back %s\n", answered[i], ids[i]);
        if (!option_no_wait) continue;
        if (output_is_for_people()) printf("%s: %s\n", answered[i], rollout_state(reply.json));
        print_for_scripts(reply.json);
    }
    if (option_no_wait) return EXIT_DONE;
    return watch(api, answered, strcmp(action, "/rollback") == 0 ? ids : NULL, deadline_ms);
}

/* `action` NULL: it only watches. `options` NULL: it does not wait. */
static int steer_command(int argc, char **argv, const char *action, const GOptionEntry *options,
                         const char *summary)
{
    int exit_code = EXIT_DONE;
    int64_t deadline_ms = 0;
    struct command_line line = {.usage = "DEPLOYMENT... [OPTION...]",
                                .summary = summary,
                                .options = options,
                                .arguments_min = 1,
                                .arguments_max = -1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (!rollout_deadline(option_timeout, &deadline_ms)) return EXIT_USAGE;
    if (options == NULL) option_no_wait = TRUE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    return action == NULL ? watch(api, line.arguments, NULL, deadline_ms)
                          : steer(api, line.arguments, action, deadline_ms);
}

int deployments_watch_command(int argc, char **argv)
{
    return steer_command(argc, argv, NULL, timeout_option,
                         "Follows a rollout to its end, and exits as 'brood apply --wait' does.");
}

int deployments_pause_command(int argc, char **argv)
{
    return steer_command(argc, argv, "/pause", NULL,
                         "Replaces no further child until the rollout is resumed.");
}

int deployments_resume_command(int argc, char **argv)
{
    return steer_command(argc, argv, "/resume", wait_options,
                         "Goes on with a paused rollout, and exits as 'brood apply --wait' does.");
}

int deployments_abort_command(int argc, char **argv)
{
    return steer_command(argc, argv, "/abort", NULL,
                         "Ends a rollout where it is. Each child keeps the spec that it has now.");
}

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
        if (idle || !g_hash_table_add(supervisors, (char *)json_text_or_empty(one, "supervisor")))
            continue;
        if (latest == NULL) latest = one;
        const char *commit = json_text(latest, "git_sha"), *id = json_text_or_empty(one, "id");
        if (one != latest && commit == NULL) {
            return command_fail(
                EXIT_CONFLICT,
                "there are deployments of several supervisors, and no "
                "--git-sha tells which belong together: name them, or add --supervisor");
        }
        if (!json_is(one, "git_sha", commit)) continue;
        /* A job that is retried must not bring the bad release back. */
        if (json_text(one, "rollback_of") != NULL) {
            return command_fail(EXIT_CONFLICT,
                                "the latest deployment, %s, is a rollback: name the "
                                "one to take back; see brood deployments",
                                id);
        }
        if (!json_is(one, "state", "rolled_back")) *ids++ = g_strdup(id);
    }
    return latest != NULL ? EXIT_DONE : command_fail(EXIT_NOT_FOUND, "there is no such deployment");
}

static int roll_back_latest(struct api *api, int64_t deadline_ms)
{
    g_autofree char *path = list_path();
    reply_autoclear struct reply reply = {0};
    if (!pages_get(api, path, 0, 0, &reply)) return reply_fail(&reply);
    g_auto(GStrv) ids = g_new0(char *, (size_t)cJSON_GetArraySize(pages_items(&reply)) + 1);
    int exit_code = find_latest(pages_items(&reply), ids);
    if (exit_code != EXIT_DONE) return exit_code;
    if (ids[0] == NULL)
        return command_fail(EXIT_CONFLICT, "the latest release is rolled back already");
    return steer(api, ids, "/rollback", deadline_ms);
}

int rollback_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t deadline_ms = 0;
    g_autofree GOptionEntry *options = options_join(filter_options, wait_options);
    struct command_line line = {
        .usage = "DEPLOYMENT... | --owner OWNER | --supervisor NAME [OPTION...]",
        .summary =
            "Takes a deployment back, whether it is under way or has ended, and exits with 0\n"
            "once the former specs run. --owner and --supervisor mean their latest release.\n"
            "One child can also return to any generation that is kept:\n\n"
            "  brood history web 3 | brood apply -f - --wait",
        .options = options,
        .arguments_max = -1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if ((line.count > 0) == (option_owner != NULL || option_supervisor != NULL))
        return command_fail(EXIT_USAGE, "usage: brood rollback %s", line.usage);
    if (!rollout_deadline(option_timeout, &deadline_ms)) return EXIT_USAGE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    return line.count > 0 ? steer(api, line.arguments, "/rollback", deadline_ms)
                          : roll_back_latest(api, deadline_ms);
}
