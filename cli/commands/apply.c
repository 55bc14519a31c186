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
     "Only print the JSON for POST /v1/apply, one manifest per line; needs no cluster"},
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
    const cJSON *step = NULL, *manifest = NULL;
    cJSON_ArrayForEach(step, json_member(report, "plan"))
    {
        if (json_string(step, "reason") == NULL) continue;
        g_string_append_printf(remarks, "%s%s: %s\n", json_string(step, "name"),
                               json_true(step, "moves") ? " moves" : "",
                               json_string(step, "reason"));
    }
    show_table(columns_table(plan_columns, json_member(report, "plan")));
    printf("%u created, %u updated, %u deleted, %u unchanged", plan_count(report, "create"),
           plan_count(report, "update"), plan_count(report, "delete"), plan_count(report, "none"));
    cJSON_ArrayForEach(manifest, json_member(report, "manifests"))
    {
        if (json_is(manifest, "supervisor_action", "none")) continue;
        printf("; supervisor %s: %s", json_string_or_empty(manifest, "supervisor"),
               json_string_or_empty(manifest, "supervisor_action"));
    }
    g_autofree char *left_over = plan_left_over(report);
    printf("%s\n%s%s", options.dry_run ? " (dry run: nothing was changed)" : "", remarks->str,
           left_over);
    fflush(stdout);
}

/* ---------------------------------------------------------------- the wait */

static int await_all(struct api *api, cJSON *report, int64_t deadline_ms)
{
    int worst = EXIT_DONE;
    const cJSON *manifest = NULL;
    cJSON_ArrayForEach(manifest, json_member(report, "manifests"))
    {
        struct wait wait = {.goal =
                                options.wait == UNTIL_COMPLETED ? GOAL_COMPLETED : GOAL_DEPLOYED,
                            .deployment = json_string_or_empty(manifest, "deployment"),
                            .since = (uint64_t)json_number(manifest, "index"),
                            .deadline_ms = deadline_ms};
        worst = exit_code_worse(worst, rollout_await(api, wait, report));
    }
    return worst;
}

/* ---------------------------------------------------------------- the command */

/* "d-17 d-18". */
static char *deployment_ids(const cJSON *report)
{
    GString *ids = g_string_new(NULL);
    const cJSON *manifest = NULL;
    cJSON_ArrayForEach(manifest, json_member(report, "manifests")) g_string_append_printf(
        ids, "%s%s", ids->len > 0 ? " " : "", json_string_or_empty(manifest, "deployment"));
    return g_string_free(ids, FALSE);
}

/* One manifest is atomic, several are not. So all get a dry run before the first is applied. */
static int post(struct api *api, const struct manifest_set *set, cJSON **report)
{
    int count = cJSON_GetArraySize(set->manifests);
    if (options.dry_run) return manifest_set_post(set, api, POST_PLAN, options.if_plan, report);
    g_autoptr(cJSON) trial = NULL;
    int exit_code = manifest_set_needs_trial(set)
                        ? manifest_set_post(set, api, POST_TRIAL, options.if_plan, &trial)
                        : EXIT_DONE;
    if (exit_code != EXIT_DONE) return exit_code;
    exit_code = manifest_set_post(set, api, POST_APPLY, options.if_plan, report);
    int applied = cJSON_GetArraySize(json_member(*report, "manifests"));
    if (exit_code == EXIT_DONE || applied == 0) return exit_code;
    g_autofree char *ids = deployment_ids(*report);
    return command_fail(exit_code,
                        "%d of %d manifests were applied before the error (deployments: %s)",
                        applied, count, ids);
}

static int apply(struct api *api, const struct manifest_set *set, int64_t deadline_ms)
{
    bool waits = !options.detach && !options.no_wait && !options.dry_run;
    g_autoptr(cJSON) report = NULL;
    if (waits) api_learn_servers(api);
    int exit_code = post(api, set, &report);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *ids = deployment_ids(report), *warnings = plan_warnings(report);
    fputs(warnings, stderr);
    if (options.detach && global_options.output != OUTPUT_JSON) {
        puts(g_strdelimit(ids, " ", '\n'));
        return exit_code;
    }
    if (waits) rollout_catch_interrupts(ids);
    if (output_is_for_people()) print_plan(report);
    if (waits) exit_code = await_all(api, report, deadline_ms);
    else if (output_is_for_people() && !options.dry_run)
        printf("Not waiting for the rollout; run 'brood ps' or 'brood deployments watch %s'\n",
               ids);
    cJSON_AddNumberToObject(report, "exit_code", exit_code);
    const cJSON *step = NULL;
    if (global_options.output == OUTPUT_JSON) show_json(report);
    if (global_options.output == OUTPUT_NAME)
        cJSON_ArrayForEach(step, json_member(report, "plan"))
            puts(json_string_or_empty(step, "name"));
    return exit_code;
}

static void print_checked(const struct manifest_set *set)
{
    const cJSON *manifest = NULL;
    if (global_options.output == OUTPUT_JSON && !options.render) puts("{\"exit_code\":0}");
    else if (!options.render) puts("valid");
    else cJSON_ArrayForEach(manifest, set->manifests) show_json(manifest);
}

static int run_apply(const struct invocation *call)
{
    (void)call;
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
    .usage = "-f FILE|DIR [OPTION...]",
    .description = "Creates and updates children from manifests. A manifest is a child spec, a\n"
                   "list of specs, or {\"supervisor\": NAME, \"children\": [...]}. Files for the\n"
                   "same supervisor are merged into one manifest, and each manifest is one\n"
                   "deployment. All manifests are validated first; then each succeeds or fails\n"
                   "independently. An entry with a 'count' is a service.\n\n"
                   "  brood apply -f deploy --var release=1.4.2 --rolling 1\n\n"
                   "The exit code is 0 if the release is running, 4 if another\n"
                   "release superseded it, 5 if a child cannot be placed on any node, 6 if the\n"
                   "rollout failed, 7 if --timeout expired, 10 if the release was rolled back,\n"
                   "and 12 if its canaries are waiting for 'brood promote'.",
    .options = {manifest_set_options, apply_options},
    .api = API_ON_DEMAND,
    .run = run_apply,
};
