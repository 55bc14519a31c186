/* apply: services and children from manifests. */
#include "cli/command.h"
#include "cli/manifest/manifest_set.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "cli/wait/job.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include <stdio.h>

static struct {
    bool check, render, dry_run, no_wait, detach;
    char *if_plan;
    int64_t timeout_ms; /* -1: not given */
    enum wait_option wait;
} options = {.timeout_ms = -1};

static const struct cli_option apply_options[] = {
    {"check", 0, OPTION_FLAG(&options.check), "Only validate the files; needs no cluster"},
    {"render", 0, OPTION_FLAG(&options.render),
     "Only print the JSON for POST /v1/apply; needs no cluster"},
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the plan without applying it"},
    {"if-plan", 0, OPTION_TEXT(&options.if_plan, "ID"),
     "Apply only if the plan still has this ID (plan_id in 'brood diff -o json')"},
    {"wait", 'w', OPTION_WAIT(&options.wait),
     "Wait for the rollout to finish (default); --wait=completed also waits for all jobs"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Return once the manifest is accepted"},
    {"detach", 'd', OPTION_FLAG(&options.detach),
     "Like --no-wait, but print only the deployment's id"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait (default: until the rollout's deadline)"},
    {0},
};

/* ---------------------------------------------------------------- the plan */

static void cell_action(struct table *table, const cJSON *step)
{
    unsigned colour = json_is(step, "action", "create")   ? 32
                      : json_is(step, "action", "update") ? 33
                      : json_is(step, "action", "delete") ? 31
                                                          : 0;
    table_add_coloured(table, json_string(step, "action"), colour);
}

static void cell_restarts(struct table *table, const cJSON *step)
{
    table_add(table, json_true(step, "restarts")  ? "yes"
                     : json_true(step, "reloads") ? "reloads"
                                                  : "no");
}

static void cell_replicas(struct table *table, const cJSON *step)
{
    g_autofree char *text = plan_replicas_text(step);
    table_add(table, text);
}

static const struct column plan_columns[] = {
    {"NAME", "name", cell_text},        {"ACTION", NULL, cell_action},
    {"REPLICAS", NULL, cell_replicas},  {"RESTARTS", NULL, cell_restarts},
    {"CHANGES", "changes", cell_words}, {0},
};

static void print_plan(const cJSON *report)
{
    g_autoptr(GString) remarks = g_string_new(NULL);
    JSON_EACH (step, json_member(report, "plan")) {
        g_autofree char *root = plan_root_text(step);
        if (root != NULL) g_string_append_printf(remarks, "%s %s\n", name_of(step), root);
        if (json_string(step, "reason") == NULL) continue;
        g_string_append_printf(remarks, "%s%s: %s\n", json_string(step, "name"),
                               json_true(step, "moves") ? " moves" : "",
                               json_string(step, "reason"));
    }
    show_table(columns_table(plan_columns, json_member(report, "plan")));
    printf("%u created, %u updated, %u deleted, %u unchanged", plan_count(report, "create"),
           plan_count(report, "update"), plan_count(report, "delete"), plan_count(report, "none"));
    if (json_string(report, "cluster_name") != NULL)
        printf(" in cluster %s", json_string(report, "cluster_name"));
    JSON_EACH (step, json_member(report, "supervisors")) {
        if (!json_is(step, "action", "none"))
            printf("; supervisor %s: %s", name_of(step), json_string_or_empty(step, "action"));
    }
    g_autofree char *left_over = plan_left_over(report);
    printf("%s\n%s%s", options.dry_run ? " (dry run: nothing was changed)" : "", remarks->str,
           left_over);
    fflush(stdout);
}

/* ---------------------------------------------------------------- the wait */

static int await_release(struct api *api, cJSON *report, int64_t deadline_ms)
{
    struct wait wait = {.goal = options.wait == UNTIL_COMPLETED ? GOAL_COMPLETED : GOAL_DEPLOYED,
                        .deployment = json_string_or_empty(report, "deployment"),
                        .since = (uint64_t)json_number(report, "index"),
                        .deadline_ms = deadline_ms};
    return rollout_await(api, wait, report);
}

/* ---------------------------------------------------------------- the command */

static int apply(struct api *api, const struct manifest_set *set, int64_t deadline_ms)
{
    bool waits = !options.detach && !options.no_wait && !options.dry_run;
    g_autoptr(cJSON) report = NULL;
    if (waits) api_learn_servers(api);
    int exit_code = manifest_set_post(set, api, options.dry_run, options.if_plan, &report);
    if (exit_code != EXIT_DONE) return exit_code;
    const char *id = json_string_or_empty(report, "deployment");
    g_autofree char *warnings = plan_warnings(report);
    fputs(warnings, stderr);
    if (options.detach && global_options.output != OUTPUT_JSON) {
        puts(id);
        return exit_code;
    }
    if (waits) rollout_catch_interrupts(id);
    if (output_is_for_people()) print_plan(report);
    if (waits) exit_code = await_release(api, report, deadline_ms);
    else if (output_is_for_people() && !options.dry_run)
        printf("Not waiting for the rollout; run 'brood ps' or 'brood rollout watch %s'\n", id);
    cJSON_AddNumberToObject(report, "exit_code", exit_code);
    if (global_options.output == OUTPUT_JSON) show_json(report);
    if (global_options.output == OUTPUT_NAME)
        JSON_EACH (step, json_member(report, "plan"))
            puts(json_string_or_empty(step, "name"));
    return exit_code;
}

static void print_checked(const struct manifest_set *set)
{
    g_autoptr(cJSON) body = manifest_set_body(set);
    if (global_options.output == OUTPUT_JSON && !options.render)
        show_json_text("{\"exit_code\":0}");
    else if (!options.render) puts("valid");
    else show_json(body);
}

static int run_apply(const struct invocation *call)
{
    manifest_set_add_files(call->arguments);
    if (options.detach && (options.wait != UNTIL_NOT_GIVEN || options.dry_run))
        return command_fail(EXIT_USAGE,
                            "--detach cannot be used together with --wait or --dry-run");
    int64_t deadline_ms = wait_deadline(options.timeout_ms);
    manifest_set_autoclear struct manifest_set set = {0};
    int exit_code = manifest_set_read(&set, options.check || options.render);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.check || options.render) {
        print_checked(&set);
        return exit_code;
    }
    api_autoclose struct api *api = api_open(&exit_code);
    return api == NULL ? exit_code : apply(api, &set, deadline_ms);
}

const struct command apply_command = {
    .name = "apply",
    .summary = "Create and update services and children from manifests",
    .usage = "[-f] FILE|DIR... [OPTION...]",
    .description = "Creates and updates children from manifests. A manifest is a child spec, a\n"
                   "list of specs, or {\"supervisor\": NAME, \"children\": [...]}. All files form\n"
                   "one release, which is checked, rolled out and, after a failure, rolled back\n"
                   "as a whole. An entry with a 'count' is a service. Options that override\n"
                   "'update' apply to this release only.\n\n"
                   "  brood apply -f deploy --var release=1.4.2 --rolling 1\n\n"
                   "The exit code is 0 if the release is running, 4 if another\n"
                   "release superseded it, 5 if a child cannot be placed on any node, 6 if the\n"
                   "rollout failed, 7 if --timeout expired, 10 if the release was rolled back,\n"
                   "and 12 if its canaries are waiting for 'brood rollout promote'.",
    .arguments = {0, UNLIMITED},
    .options = {manifest_file_options, manifest_set_options, apply_options},
    .api = API_ON_DEMAND,
    .run = run_apply,
};
