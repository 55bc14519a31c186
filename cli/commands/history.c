/* history: the releases of an application; diff: between two of them, or
 * between manifests and the cluster. */
#include "cli/command.h"
#include "cli/manifest/manifest_set.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/release_text.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "cli/standard_streams.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/readable.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool parse_release(const char *text, uint64_t *number)
{
    if (g_ascii_string_to_unsigned(text, 10, 1, G_MAXINT64, number, NULL)) return true;
    return command_reject(EXIT_USAGE, "invalid release number '%s'", text);
}

/* Reads the manifests of an application or workload as they were in a release. */
static bool export_release(struct api *api, const char *name, uint64_t number,
                           struct api_response *response)
{
    g_autofree char *pattern =
        g_strdup_printf("/v1/export?release=%" G_GUINT64_FORMAT "&name={}", number);
    return api_read(api, pattern, name, response);
}

/* ---------------------------------------------------------------- history */

static void cell_status(struct table *table, const Brood__ApplicationRelease *release)
{
    table_add_format(table, "%s%s", release->status, release->current ? ",current" : "");
}

/* Such as "rollback to 2: web +worker -mailer". */
static void cell_changes(struct table *table, const Brood__ApplicationRelease *release)
{
    g_autoptr(GString) text = g_string_new(NULL);
    if (release->returns_to > 0)
        g_string_printf(text, "%srollback to %" PRIu64 "%s", release->partial ? "partial " : "",
                        release->returns_to, release->change_count > 0 ? ":" : "");
    EACH_REPEATED (const Brood__ReleaseChange, change, release, changes) {
        if (text->len > 0) g_string_append_c(text, ' ');
        if (g_strcmp0(change->action, "create") == 0) g_string_append_c(text, '+');
        if (g_strcmp0(change->action, "delete") == 0) g_string_append_c(text, '-');
        g_string_append(text, change->name);
    }
    if (release->change_count > release->n_changes)
        g_string_append_printf(text, " and %zu more", release->change_count - release->n_changes);
    table_add(table, text->str);
}

static void add_release_row(struct table *table, const void *item)
{
    const Brood__ApplicationRelease *release = item;
    cell_number(table, release->number);
    cell_age(table, release->created_at);
    cell_status(table, release);
    cell_yes_no(table, release->worked);
    table_add(table, release->rollout);
    cell_author(table, release->by, release->caller);
    cell_commit(table, release->git_sha);
    cell_first_line(table, release->message);
    cell_job_results(table, release->jobs, release->n_jobs);
    cell_changes(table, release);
}

static const struct columns release_columns = {
    .type = &brood__application_release__descriptor,
    .headings = {"RELEASE", "AGE", "STATUS", "WORKED", "ROLLOUT", "BY", "COMMIT", "MESSAGE", "JOBS",
                 "CHANGES"},
    .add_row = add_release_row,
};

static int print_history(struct api *api, const char *name)
{
    g_auto(api_response) response = {0};
    api_read(api, "/v1/applications/{}/releases", name, &response);
    g_autoptr(GPtrArray) releases = page_decode(&response, &brood__application_release__descriptor);
    if (releases == NULL) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json(response.json);
    else if (global_options.output == OUTPUT_NAME)
        EACH_POINTER (const Brood__ApplicationRelease, release, releases)
            printf("%" PRIu64 "\n", release->number);
    else show_rows(&release_columns, releases->pdata, releases->len);
    return EXIT_DONE;
}

static int print_release(struct api *api, const char *name, uint64_t number)
{
    g_auto(api_response) response = {0};
    if (!export_release(api, name, number, &response)) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) {
        show_json(response.json);
        return EXIT_DONE;
    }
    JSON_EACH (manifest, json_member(response.json, "manifests")) {
        g_autofree char *text = readable_yaml(manifest);
        fputs(text, stdout);
    }
    return EXIT_DONE;
}

static int run_history(const struct invocation *call)
{
    const char *name = call->arguments[0];
    if (resource_is_worker(name))
        return command_fail(
            EXIT_USAGE,
            "the key '%s' has the releases of its service; for the versions of its data, "
            "run 'brood files ls %s'",
            name, advice_word(name).text);
    uint64_t number = 0;
    if (call->count > 1 && !parse_release(call->arguments[1], &number)) return EXIT_USAGE;
    int exit_code = resource_find_application(call->api, &name, &(bool){false});
    if (exit_code != EXIT_DONE) return exit_code;
    if (number == 0) return print_history(call->api, name);
    return print_release(call->api, name, number);
}

const struct command history_command = {
    .name = "history",
    .summary = "List the releases of an application",
    .usage = "NAME [RELEASE]",
    .description =
        "Lists the releases of an application, newest first, with their commits and the\n"
        "results of their jobs. NAME is the application or one of its workloads. With\n"
        "RELEASE, prints the manifest that NAME had in that release. To return to a\n"
        "release, run 'brood rollback NAME --to RELEASE'.",
    .arguments = {1, 2},
    .run = run_history,
};

/* ---------------------------------------------------------------- diff */

/* Sets the two releases to compare, from the arguments or else the history. */
static int choose_releases(struct api *api, const struct invocation *call, const char *name,
                           uint64_t numbers[2])
{
    g_auto(api_response) response = {0};
    api_read(api, "/v1/applications/{}/releases", name, &response);
    g_autoptr(GPtrArray) releases = page_decode(&response, &brood__application_release__descriptor);
    if (releases == NULL) return api_fail(&response);
    if (releases->len > 0) {
        const Brood__ApplicationRelease *newest = releases->pdata[0];
        const Brood__ApplicationRelease *previous = releases->len > 1 ? releases->pdata[1] : newest;
        numbers[0] = previous->number;
        numbers[1] = newest->number;
    }
    for (int i = 0; i < 2 && i + 1 < call->count; i++)
        if (!parse_release(call->arguments[i + 1], &numbers[i])) return EXIT_USAGE;
    return EXIT_DONE;
}

/* Removes the entries from the manifests of an export, and returns them as one array. */
static cJSON *take_entries(cJSON *export)
{
    cJSON *entries = cJSON_CreateArray();
    JSON_EACH (manifest, json_member(export, "manifests")) {
        JSON_EACH (entry, json_member(manifest, "children"))
            cJSON_AddItemToArray(entries, cJSON_Duplicate(entry, true));
        cJSON_DeleteItemFromObjectCaseSensitive(manifest, "children");
    }
    return entries;
}

/* A plan, and the values that change in each application, for which its message has no field. */
struct differences {
    apply_report report;
    cJSON *settings_diffs; /* see plan_text */
};

static void differences_clear(struct differences *differences)
{
    apply_report_clear(&differences->report);
    cJSON_Delete(differences->settings_diffs);
}

/* Compares two manifest objects, either of which may be NULL, and returns the action. Appends a
 * step to the array `steps`, which then owns `*diff`. */
static const char *compare(cJSON *steps, const char *name, const cJSON *from, const cJSON *to,
                           cJSON **diff)
{
    *diff = from != NULL && to != NULL ? json_diff(from, to) : cJSON_CreateArray();
    const char *action = (*diff)->child != NULL ? "update" : "none";
    if (from == NULL) action = "create";
    if (to == NULL) action = "delete";
    cJSON *json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "name", name);
    cJSON_AddStringToObject(json, "action", action);
    cJSON_AddItemToObject(json, "diff", *diff);
    cJSON_AddItemToArray(steps, json);
    return action;
}

static void add_entry_step(Brood__ApplyResponse *report, cJSON *steps, const cJSON *from,
                           const cJSON *to)
{
    cJSON *diff = NULL;
    Brood__PlanStep *step = message_new(&brood__plan_step__descriptor);
    step->name = g_strdup(json_string_or_empty(to != NULL ? to : from, "name"));
    step->action = g_strdup(compare(steps, step->name, from, to, &diff));
    step->diff = json_value_new(cJSON_PrintUnformatted(diff));
    MESSAGE_APPEND(report, plan, step);
    if (strcmp(step->action, "none") != 0) report->changed = true;
}

/* Records the differences between two exports in the form of a plan. */
static void compare_exports(cJSON *from, cJSON *to, struct differences *differences)
{
    Brood__ApplyResponse *report = message_new(&brood__apply_response__descriptor);
    cJSON *json = cJSON_CreateObject();
    differences->report = (apply_report){report, json};
    cJSON *steps = cJSON_AddArrayToObject(json, "plan");
    cJSON *application_steps = cJSON_AddArrayToObject(json, "applications");
    g_autoptr(cJSON) before = take_entries(from);
    g_autoptr(cJSON) after = take_entries(to);
    JSON_EACH (entry, after)
        add_entry_step(report, steps, json_named(before, json_string(entry, "name")), entry);
    JSON_EACH (entry, before)
        if (json_named(after, json_string(entry, "name")) == NULL)
            add_entry_step(report, steps, entry, NULL);

    const cJSON *old_settings = cJSON_GetArrayItem(json_member(from, "manifests"), 0);
    const cJSON *settings = cJSON_GetArrayItem(json_member(to, "manifests"), 0);
    const char *application = json_string(settings, "application");
    if (application != NULL) {
        cJSON *diff = NULL;
        Brood__ApplicationStep *step = message_new(&brood__application_step__descriptor);
        step->name = g_strdup(application);
        step->action =
            g_strdup(compare(application_steps, application, old_settings, settings, &diff));
        MESSAGE_APPEND(report, applications, step);
        json_put(differences->settings_diffs, application, cJSON_Duplicate(diff, true));
        if (strcmp(step->action, "none") != 0) report->changed = true;
    }
    cJSON_AddBoolToObject(json, "changed", report->changed);
}

static int diff_releases(struct api *api, const struct invocation *call,
                         struct differences *differences)
{
    const char *name = call->arguments[0];
    uint64_t numbers[2] = {0};
    int exit_code = resource_find_application(api, &name, &(bool){false});
    if (exit_code == EXIT_DONE) exit_code = choose_releases(api, call, name, numbers);
    if (exit_code != EXIT_DONE) return exit_code;
    g_auto(api_response) from = {0}, to = {0};
    if (!export_release(api, name, numbers[0], &from)) return api_fail(&from);
    if (!export_release(api, name, numbers[1], &to)) return api_fail(&to);
    compare_exports(from.json, to.json, differences);
    return EXIT_DONE;
}

/* The fields in which a new child differs from the defaults. */
static cJSON *diff_of_new(const Brood__ChildSpec *spec)
{
    Brood__ChildSpec blank = BROOD__CHILD_SPEC__INIT;
    blank.name = spec->name;
    blank.service = spec->service;
    cJSON *diff = spec_diff(&blank, spec);
    JSON_EACH (change, diff)
        cJSON_ReplaceItemInObject(change, "from", cJSON_CreateNull());
    return diff;
}

/* Returns NULL if the difference cannot be determined. */
static cJSON *diff_of_settings(struct api *api, const Brood__ApplicationSettings *spec)
{
    g_auto(api_response) response = {0};
    if (!api_read(api, "/v1/applications/{}", spec->name, &response)) return NULL;
    message_autofree ProtobufCMessage *now =
        api_decode(&response, &brood__application_settings__descriptor);
    message_autofree Brood__ApplicationSettings *next = supervisor_canonical_copy(spec);
    if (now == NULL) return NULL;
    g_autoptr(cJSON) from = json_encode(now), to = json_encode(&next->base);
    return json_diff(from, to);
}

/* Sets the diff of a step in the array `list` of the output for -o json. Takes ownership of it. */
static void set_printed_diff(cJSON *json, const char *list, const char *name, cJSON *diff)
{
    cJSON *printed = json_named(json_member(json, list), name);
    if (printed != NULL) json_put(printed, "diff", diff);
    else cJSON_Delete(diff);
}

static void add_new_values(apply_report *report, const Brood__ChildSpec *spec)
{
    EACH_REPEATED (Brood__PlanStep, step, report->message, plan) {
        if (g_strcmp0(step->name, spec->name) != 0 || g_strcmp0(step->action, "create") != 0)
            continue;
        cJSON *diff = diff_of_new(spec);
        message_free(step->diff);
        step->diff = json_value_new(cJSON_PrintUnformatted(diff));
        set_printed_diff(report->json, "plan", spec->name, diff);
    }
}

/* The servers' plan has values only for children that exist. A reviewer wants the others too. */
static void add_values(struct api *api, const struct manifest_set *set,
                       struct differences *differences)
{
    g_autoptr(cJSON) body = manifest_set_body(set);
    struct manifest manifest;
    if (!manifest_from_json(body, &manifest, &(struct fault){0})) return;
    for (size_t i = 0; i < manifest.part_count; i++) {
        const Brood__ApplicationSettings *spec = manifest.parts[i]->supervisor_spec;
        if (spec == NULL || json_member(differences->settings_diffs, spec->name) != NULL) continue;
        cJSON *diff = diff_of_settings(api, spec);
        if (diff == NULL) continue;
        json_put(differences->settings_diffs, spec->name, cJSON_Duplicate(diff, true));
        set_printed_diff(differences->report.json, "applications", spec->name, diff);
    }
    for (size_t i = 0; i < manifest.count; i++)
        add_new_values(&differences->report, manifest.children[i]);
    manifest_clear(&manifest);
}

static int find_differences(const struct invocation *call, struct differences *differences)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    if (call->count > 0) return diff_releases(api, call, differences);
    manifest_set_autoclear struct manifest_set set = {0};
    exit_code = manifest_set_read(&set, SECRET_VALUES_AVAILABLE);
    if (exit_code == EXIT_DONE) exit_code = manifest_set_resolve_images(&set, api);
    if (exit_code == EXIT_DONE)
        exit_code = manifest_set_post(&set, api, true, NULL, &differences->report);
    if (exit_code == EXIT_DONE) add_values(api, &set, differences);
    return exit_code;
}

static void print_differences(const struct differences *differences)
{
    const Brood__ApplyResponse *report = differences->report.message;
    g_autofree char *warnings = plan_warnings(report->plan, report->n_plan);
    fputs(warnings, stderr);
    if (global_options.output == OUTPUT_JSON) {
        show_json(differences->report.json);
    } else if (global_options.output == OUTPUT_NAME) {
        EACH_REPEATED (const Brood__PlanStep, step, report, plan)
            if (g_strcmp0(step->action, "none") != 0) puts(text_or(step->name, ""));
    } else {
        enum plan_style style = terminal_has_colours() ? PLAN_COLOURED : PLAN_PLAIN;
        g_autofree char *text = plan_text(report, differences->settings_diffs,
                                          global_options.markdown ? PLAN_MARKDOWN : style);
        terminal_print(stdout, text);
    }
}

static int run_diff(const struct invocation *call)
{
    if (manifest_set_is_given() == (call->count > 0)) return command_fail_usage(call);
    __attribute__((cleanup(differences_clear))) struct differences differences = {
        .settings_diffs = cJSON_CreateObject()};
    int exit_code = find_differences(call, &differences);
    if (exit_code != EXIT_DONE) return MAX(exit_code, EXIT_USAGE);
    print_differences(&differences);
    return differences.report.message->changed ? EXIT_FAILED : EXIT_DONE;
}

const struct command diff_command = {
    .name = "diff",
    .summary = "Compare manifests with the cluster, or compare two releases",
    .usage = "NAME [FROM [TO]] | -f FILE|DIR [OPTION...]",
    .description = "With -f, shows what 'brood apply' would change, with old and new values.\n"
                   "With NAME, compares two releases of an application or workload, by default\n"
                   "the last two. -o markdown formats the result for a pull request.\n\n"
                   "As with diff(1), the exit code is 0 if nothing differs, 1 if something does,\n"
                   "and higher after an error.",
    .arguments = {0, 3},
    .options = {manifest_file_options, manifest_set_options},
    .api = API_ON_DEMAND,
    .has_markdown = true,
    .run = run_diff,
};
