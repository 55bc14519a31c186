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
     "Like --no-wait, but print only the rollout's id"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait (default: until the rollout's deadline)"},
    {0},
};

/* ---------------------------------------------------------------- the plan */

static void cell_action(struct table *table, const Brood__PlanStep *step)
{
    unsigned colour = 0;
    if (g_strcmp0(step->action, "create") == 0) colour = 32;
    if (g_strcmp0(step->action, "update") == 0) colour = 33;
    if (g_strcmp0(step->action, "delete") == 0) colour = 31;
    table_add_coloured(table, step->action, colour);
}

static void cell_restarts(struct table *table, const Brood__PlanStep *step)
{
    if (step->restarts) table_add(table, "yes");
    else if (step->reloads) table_add(table, "reloads");
    else table_add(table, "no");
}

static void cell_replicas(struct table *table, const Brood__PlanStep *step)
{
    g_autofree char *text = plan_replicas_text(step);
    table_add(table, text);
}

static void add_step_row(struct table *table, const void *item)
{
    const Brood__PlanStep *step = item;
    table_add(table, step->name);
    cell_action(table, step);
    cell_replicas(table, step);
    cell_restarts(table, step);
    cell_words(table, step->changes, step->n_changes);
}

static const struct columns plan_columns = {
    .type = &brood__plan_step__descriptor,
    .headings = {"NAME", "ACTION", "REPLICAS", "RESTARTS", "CHANGES"},
    .add_row = add_step_row,
};

static void print_plan(const Brood__ApplyResponse *report)
{
    g_autoptr(GString) remarks = g_string_new(NULL);
    EACH_REPEATED (const Brood__PlanStep, step, report, plan) {
        g_autofree char *data = plan_data_text(step);
        if (data != NULL) g_string_append_printf(remarks, "%s: %s\n", step->name, data);
        g_autofree char *root = plan_root_text(step);
        if (root != NULL) g_string_append_printf(remarks, "%s %s\n", step->name, root);
        if (step->reason == NULL) continue;
        g_string_append_printf(remarks, "%s%s: %s\n", step->name, step->moves ? " moves" : "",
                               step->reason);
    }
    show_rows(&plan_columns, report->plan, report->n_plan);
    printf("%u created, %u updated, %u deleted, %u unchanged", plan_count(report, "create"),
           plan_count(report, "update"), plan_count(report, "delete"), plan_count(report, "none"));
    if (report->cluster_name != NULL) printf(" in cluster %s", report->cluster_name);
    EACH_REPEATED (const Brood__ApplicationStep, step, report, applications) {
        if (g_strcmp0(step->action, "none") != 0)
            printf("; application %s: %s", step->name, step->action);
    }
    g_autofree char *left_over = plan_left_over(report);
    printf("%s\n%s%s", options.dry_run ? " (dry run: nothing was changed)" : "", remarks->str,
           left_over);
    fflush(stdout);
}

/* ---------------------------------------------------------------- the wait */

static int await_release(struct api *api, const Brood__ApplyResponse *report, cJSON *json,
                         int64_t deadline_ms)
{
    struct wait wait = {.goal = options.wait == UNTIL_COMPLETED ? GOAL_COMPLETED : GOAL_DEPLOYED,
                        .rollout = text_or(report->rollout, ""),
                        .since = report->index,
                        .shown_index = report->index,
                        .deadline_ms = deadline_ms};
    return rollout_await(api, wait, json);
}

/* ---------------------------------------------------------------- the command */

static int apply(struct api *api, const struct manifest_set *set, int64_t deadline_ms)
{
    bool waits = !options.detach && !options.no_wait && !options.dry_run;
    g_auto(apply_report) posted = {0};
    if (waits) api_learn_servers(api);
    int exit_code = manifest_set_post(set, api, options.dry_run, options.if_plan, &posted);
    if (exit_code != EXIT_DONE) return exit_code;
    const Brood__ApplyResponse *report = posted.message;
    const char *id = text_or(report->rollout, "");
    g_autofree char *warnings = plan_warnings(report->plan, report->n_plan);
    fputs(warnings, stderr);
    if (options.detach && global_options.output != OUTPUT_JSON) {
        puts(id);
        return exit_code;
    }
    if (waits) rollout_catch_interrupts(id);
    if (output_is_for_people()) print_plan(report);
    if (waits) exit_code = await_release(api, report, posted.json, deadline_ms);
    else if (output_is_for_people() && !options.dry_run)
        printf("Not waiting for the rollout; run 'brood ps' or 'brood rollout watch %s'\n", id);
    cJSON_AddNumberToObject(posted.json, "exit_code", exit_code);
    if (global_options.output == OUTPUT_JSON) show_json(posted.json);
    if (global_options.output == OUTPUT_NAME)
        EACH_REPEATED (const Brood__PlanStep, step, report, plan)
            puts(text_or(step->name, ""));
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
    enum secret_values values = options.dry_run ? SECRET_VALUES_AVAILABLE : SECRET_VALUES_ALL;
    if (options.check || options.render) values = SECRET_VALUES_NONE;
    int exit_code = manifest_set_read(&set, values);
    if (exit_code == EXIT_DONE && options.render)
        exit_code = manifest_set_resolve_images(&set, NULL);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.check || options.render) {
        print_checked(&set);
        return exit_code;
    }
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    exit_code = manifest_set_resolve_images(&set, api);
    if (exit_code != EXIT_DONE) return exit_code;
    return apply(api, &set, deadline_ms);
}

const struct command apply_command = {
    .name = "apply",
    .summary = "Create and update services and children from manifests",
    .usage = "[-f] FILE|DIR... [OPTION...]",
    .description =
        "Creates and updates children from manifests. A manifest is a child spec, a\n"
        "list of specs, or {\"application\": NAME, \"children\": [...]}. All files form\n"
        "one release, which is checked, rolled out and, after a failure, rolled back\n"
        "as a whole. An entry with a 'count' is a service. Options that override\n"
        "'update' apply to this release only.\n\n"
        "  brood apply -f deploy --var release=1.4.2 --rolling 1\n\n"
        "The exit code is 0 if the release succeeded, with a warning if an old process\n"
        "was killed or a stopped workload was not tried. It is 4 if another release\n"
        "superseded it, 5 if a child cannot be placed on any node, 6 if the rollout\n"
        "failed, 7 if --timeout expired, 10 if the release was rolled back, 12 if its\n"
        "canaries are waiting for 'brood rollout promote', and 14 if a state was lost.",
    .arguments = {0, UNLIMITED},
    .options = {manifest_file_options, manifest_set_options, apply_options},
    .api = API_ON_DEMAND,
    .run = run_apply,
};
