/* apply: services and children from manifests. */
#include "cli/command.h"
#include "cli/manifest/manifest_set.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "cli/wait/job.h"
#include "cli/wait/rollout_wait.h"
#include "cli/wait/wait.h"
#include "lib/model/manifest/replica.h"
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
     "Wait for the rollout to finish; --wait=completed also waits for all jobs"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Return once the manifest is accepted (default)"},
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

static void add_child(cJSON *children, const char *name, bool ok, const char *reason,
                      const char *output)
{
    cJSON *child = cJSON_CreateObject();
    cJSON_Delete(cJSON_DetachItemViaPointer(children, json_named(children, name)));
    cJSON_AddStringToObject(child, "name", name);
    cJSON_AddBoolToObject(child, "ok", ok);
    cJSON_AddStringToObject(child, "reason", reason);
    cJSON_AddStringToObject(child, "last_output", output);
    cJSON_AddItemToArray(children, child);
}

/* A child is not "ok" if it has failed, or if the rollout ended or timed out while it started. */
static void add_children(cJSON *children, const cJSON *deployment)
{
    const cJSON *failing = json_member(deployment, "failing"), *step = NULL;
    cJSON_ArrayForEach(step, json_member(deployment, "children"))
    {
        const char *name = json_string_or_empty(step, "name");
        g_autofree char *surge_replica = g_strconcat(name, SURGE_SUFFIX, NULL);
        const cJSON *failure = json_named(failing, name);
        if (failure == NULL) failure = json_named(failing, surge_replica);
        bool stuck = json_is(step, "state", "failed") || json_is(step, "state", "starting");
        add_child(children, name, failure == NULL && !stuck,
                  json_string_or_empty(failure != NULL ? failure : step, "reason"),
                  json_string_or_empty(failure, "log_tail"));
    }
}

/* Waits for the rollouts one by one. They run concurrently, so this takes as long as the slowest.
 */
static int await_rollouts(struct api *api, cJSON *report, int64_t deadline_ms)
{
    cJSON *deployments = cJSON_AddArrayToObject(report, "deployments");
    cJSON *children = cJSON_AddArrayToObject(report, "children"), *manifest = NULL;
    int worst = EXIT_DONE;
    cJSON_ArrayForEach(manifest, json_member(report, "manifests"))
    {
        cJSON *deployment = NULL;
        int exit_code = rollout_await(api, json_string_or_empty(manifest, "deployment"),
                                      deadline_ms, false, &deployment);
        add_children(children, deployment);
        cJSON_AddItemToArray(deployments, deployment);
        if (exit_code == EXIT_NO_SERVER) return exit_code;
        worst = rollout_worse(worst, exit_code);
    }
    return worst;
}

/* Scheduled jobs are excluded, because an apply does not run them. */
static bool is_job(const cJSON *child)
{
    return !json_is(json_member(child, "spec"), "restart", "permanent") &&
           !cJSON_IsObject(json_member(child, "schedule"));
}

/* `response` holds the job on entry, and its latest state on return. */
static int await_job(struct api *api, const char *name, int64_t deadline_ms, cJSON *children,
                     struct api_response *response)
{
    /* Do not pass on the job's exit code: it could be mistaken for one of brood's. */
    struct job job = {.name = name, .timeout_ms = deadline_ms, .failure_code = EXIT_ROLLOUT_FAILED};
    if (deadline_ms != INT64_MAX) job.timeout_ms -= monotonic_ms();
    int exit_code = job_await(api, &job, response);
    /* The run that completed may be a later one. */
    if (exit_code != EXIT_ROLLOUT_FAILED && json_is(response->json, "state", "completed"))
        return EXIT_DONE;
    g_autofree char *output = rollout_show_output(api, name);
    add_child(children, name, false, json_string_or_empty(response->json, "reason"), output);
    bool ended =
        json_is(response->json, "state", "failed") || json_is(response->json, "state", "stopped");
    return ended ? EXIT_ROLLOUT_FAILED : exit_code;
}

static cJSON *result_new(const cJSON *child)
{
    cJSON *result = cJSON_CreateObject();
    cJSON_AddStringToObject(result, "name", name_of(child));
    cJSON_AddStringToObject(result, "state", json_string(child, "state"));
    cJSON_AddStringToObject(result, "reason", json_string(child, "reason"));
    cJSON_AddStringToObject(result, "restart", json_string(json_member(child, "spec"), "restart"));
    cJSON_AddBoolToObject(result, "has_readiness", wait_has_readiness(child));
    cJSON_AddBoolToObject(result, "has_schedule", cJSON_IsObject(json_member(child, "schedule")));
    cJSON_AddBoolToObject(result, "goes_on", json_is(child, "state", "running") && is_job(child));
    return result;
}

/* Replaces `response->json` with an array of the step's child or replicas. */
static bool get_children(struct api *api, const cJSON *step, struct api_response *response)
{
    const struct resource resource = {.name = json_string_or_empty(step, "name")};
    bool is_service = json_true(step, "service");
    g_autofree char *path =
        is_service ? resource_replicas_path(&resource) : resource_path(&resource, "");
    if (!(is_service ? pages_get(api, path, 0, 0, response)
                     : wait_for_change(api, path, 0, 0, response)))
        return false;
    g_autoptr(cJSON) whole = g_steal_pointer(&response->json);
    response->json =
        is_service ? cJSON_DetachItemFromObjectCaseSensitive(whole, "items") : cJSON_CreateArray();
    if (!is_service && response->status != 404)
        cJSON_AddItemToArray(response->json, g_steal_pointer(&whole));
    return true;
}

/* Adds the current state of each step's child or replicas to the step, as "results". With
 * `until_completed`, first waits for the jobs among them. */
static int add_results(struct api *api, cJSON *report, bool until_completed, int64_t deadline_ms)
{
    int worst = EXIT_DONE;
    cJSON *step = NULL;
    cJSON_ArrayForEach(step, json_member(report, "plan"))
    {
        g_auto(api_response) children = {0};
        if (json_is(step, "action", "delete")) continue;
        if (!get_children(api, step, &children)) return api_fail(&children);
        cJSON *results = cJSON_AddArrayToObject(step, "results");
        const cJSON *child = NULL;
        cJSON_ArrayForEach(child, children.json)
        {
            g_auto(api_response) now = {.json = cJSON_Duplicate(child, true)};
            if (until_completed && is_job(child))
                worst = rollout_worse(worst, await_job(api, name_of(child), deadline_ms,
                                                       json_member(report, "children"), &now));
            cJSON_AddItemToArray(results, result_new(now.json));
        }
    }
    return worst;
}

static bool is_stopped(const cJSON *step)
{
    const cJSON *results = json_member(step, "results"), *result = NULL;
    cJSON_ArrayForEach(result, results)
    {
        if (!json_is(result, "state", "stopped")) return false;
    }
    return cJSON_GetArraySize(results) > 0;
}

/* Prints what a successful rollout has not verified. */
static void print_caveats(const cJSON *report)
{
    unsigned unchecked = 0, jobs = 0;
    const cJSON *step = NULL, *result = NULL;
    cJSON_ArrayForEach(step, json_member(report, "plan"))
    {
        if (is_stopped(step)) {
            printf("%s remains stopped; run 'brood start %s' to start it\n", name_of(step),
                   name_of(step));
            continue;
        }
        cJSON_ArrayForEach(result, json_member(step, "results"))
        {
            const char *name = json_string_or_empty(result, "name");
            if (json_true(result, "has_schedule")) continue;
            /* A transient child may be a job, but is more often a daemon. */
            jobs += json_true(result, "goes_on") && json_is(result, "restart", "temporary");
            unchecked += json_is(result, "state", "running") && !json_true(result, "has_readiness");
            if (json_is(result, "state", "stopped"))
                printf("%s remains stopped; run 'brood start %s' to start it\n", name, name);
            if (json_is(result, "state", "completed") && json_is(step, "action", "none"))
                printf("%s is unchanged, and was not run again\n", name);
        }
    }
    if (unchecked > 0)
        printf("children without a 'ready' check (running, but readiness is unknown): %u\n",
               unchecked);
    if (jobs == 0) return;
    printf("jobs still running: %u (--wait=completed waits for them)\n", jobs);
    printf("running jobs that will not be restarted or moved (restart: temporary): %u\n", jobs);
}

/* A stopped service accepts a new template without running it, so the template may be broken. */
static int check_tried(const cJSON *report)
{
    const cJSON *step = NULL;
    cJSON_ArrayForEach(step, json_member(report, "plan"))
    {
        if (!json_true(step, "service") || !is_stopped(step) ||
            cJSON_GetArraySize(json_member(step, "diff")) == 0)
            continue;
        return command_fail(EXIT_CONFLICT,
                            "%s was updated, but the new revision has not run because all replicas "
                            "are stopped; run 'brood start %s'",
                            name_of(step), name_of(step));
    }
    return EXIT_DONE;
}

static int await_all(struct api *api, cJSON *report, bool until_completed, int64_t deadline_ms)
{
    int exit_code = await_rollouts(api, report, deadline_ms);
    if (exit_code == EXIT_DONE) exit_code = add_results(api, report, until_completed, deadline_ms);
    else if (exit_code != EXIT_NO_SERVER && global_options.output == OUTPUT_JSON)
        add_results(api, report, false, deadline_ms);
    if (exit_code == EXIT_DONE) exit_code = check_tried(report);
    if (exit_code == EXIT_DONE && output_is_for_people()) print_caveats(report);
    return exit_code;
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
    bool waits = options.wait != UNTIL_NOT_GIVEN && !options.no_wait && !options.dry_run;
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
    if (waits) exit_code = await_all(api, report, options.wait == UNTIL_COMPLETED, deadline_ms);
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
    int64_t deadline_ms = rollout_deadline(options.timeout_ms);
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
                   "  brood apply -f deploy --var release=1.4.2 --rolling 1 --wait\n\n"
                   "With --wait, the exit code is 0 if the release is running, 4 if another\n"
                   "release superseded it, 5 if a child cannot be placed on any node, 6 if the\n"
                   "rollout failed, 7 if --timeout expired, 10 if the release was rolled back,\n"
                   "and 12 if its canaries are waiting for 'brood promote'.",
    .options = {manifest_set_options, apply_options},
    .api = API_ON_DEMAND,
    .run = run_apply,
};
