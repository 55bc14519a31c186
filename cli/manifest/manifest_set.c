#include "cli/manifest/manifest_set.h"
#include "cli/command.h"
#include "cli/manifest/manifest_file.h"
#include "cli/manifest/manifest_images.h"
#include "cli/manifest/manifest_include.h"
#include "cli/manifest/manifest_search.h"
#include "cli/manifest/manifest_source.h"
#include "cli/manifest/plan_text.h"
#include "cli/options/field_options.h"
#include "cli/output/show.h"
#include "lib/base/each.h"
#include "lib/client/call.h"
#include "lib/model/manifest/documents.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/manifest_vars.h"
#include <stdio.h>
#include <string.h>

static struct {
    char **files, **vars, **var_files;
    bool rollback, force;
    int64_t stable_ms;             /* -1: not given */
    cJSON *of_manifest, *of_child; /* fields to set in each; may be NULL */
    cJSON *of_release;             /* its "update" is sent as query parameters; may be NULL */
} options = {.stable_ms = -1};

const struct cli_option manifest_file_options[] = {
    {"file", 'f', OPTION_TEXTS(&options.files, "FILE|DIR"),
     "JSON or YAML manifest, directory tree of manifests, or - for standard input"},
    {"var", 0, OPTION_TEXTS(&options.vars, "NAME=VALUE"),
     "Value of a variable that is declared under 'vars' (repeatable)"},
    {"var-file", 0, OPTION_TEXTS(&options.var_files, "FILE"),
     "YAML or JSON map of variables to values; --var overrides it (repeatable)"},
    {0},
};

const struct cli_option manifest_set_options[] = {
    {"meta", 0, OPTION_FIELD(&options.of_child, field_pairs, "meta", "KEY=VALUE"),
     "Metadata entry for every child (repeatable)"},
    {"prune", 0, OPTION_FIELD(&options.of_manifest, field_flag, "prune", NULL),
     "Remove the workloads of each application that the manifests do not list"},
    {"allow-empty", 0, OPTION_FIELD(&options.of_manifest, field_flag, "allow_empty", NULL),
     "Prune even an application for which the manifests list nothing"},
    {"adopt", 0, OPTION_FIELD(&options.of_manifest, field_flag, "adopt", NULL),
     "Move workloads here that belong to another application"},
    {"message", 'm', OPTION_FIELD(&options.of_manifest, field_text, "message", "TEXT"),
     "Description of the change, shown in the history"},
    {"git-sha", 0, OPTION_FIELD(&options.of_manifest, field_text, "git_sha", "SHA"),
     "Git commit that is being deployed"},
    {"by", 0, OPTION_FIELD(&options.of_manifest, field_text, "by", "NAME"),
     "Author of the rollout (default: your login name)"},
    {"rolling", 0, OPTION_FIELD(&options.of_release, field_number, "update.max_parallel", "N"),
     "Replace N children at a time (update.max_parallel)"},
    {"force", 0, OPTION_FLAG(&options.force),
     "Replace all children at once, ignoring the availability budget for this release only"},
    {"canary", 0, OPTION_FIELD(&options.of_release, field_number, "update.canary", "N"),
     "Update N replicas of each service, then pause for 'brood rollout promote' (update.canary)"},
    {"stable", 0, OPTION_DURATION(&options.stable_ms),
     "How long a new process must stay ready (update.stable_ms)"},
    {"deadline", 0,
     OPTION_FIELD(&options.of_release, field_duration, "update.deadline_ms", "DURATION"),
     "Fail the rollout if it makes no progress for this long (update.deadline_ms)"},
    {"max-failures", 0, OPTION_FIELD(&options.of_release, field_number, "update.max_failures", "N"),
     "Fail the rollout when a new child has failed N times (update.max_failures)"},
    {"on-failure", 0, OPTION_FIELD(&options.of_release, field_text, "update.on_failure", "ACTION"),
     "Action on failure: rollback, pause or continue (update.on_failure)"},
    {"rollback", 0, OPTION_FLAG(&options.rollback), "The same as --on-failure rollback"},
    {0},
};

void manifest_set_add_files(char *const *paths)
{
    for (; *paths != NULL; paths++)
        option_parse_texts(options_find(manifest_file_options, "--file"), *paths, NULL);
}

bool manifest_set_is_given(void)
{
    return options.files != NULL;
}

void manifest_set_clear(struct manifest_set *set)
{
    g_clear_pointer(&set->manifests, cJSON_Delete);
    g_clear_pointer(&set->files, g_ptr_array_unref);
    g_clear_pointer(&set->ignored, g_ptr_array_unref);
    g_clear_pointer(&set->blobs, local_blobs_free);
}

/* ---------------------------------------------------------------- errors */

/* Removes the position of the manifest and of the child, which mean nothing in a set of files. */
static void shorten_field(char *field)
{
    static const char *const lists[] = {"/manifests/", "/children/"};
    for (size_t i = 0; i < G_N_ELEMENTS(lists); i++) {
        if (!g_str_has_prefix(field, lists[i])) continue;
        const char *rest = strchrnul(field + strlen(lists[i]), '/');
        memmove(field, rest, strlen(rest) + 1);
    }
}

/* Prints a line for each mistake, and adds them to `problem` for -o json. Returns `exit_code`. */
static int report_diagnostics(const struct manifest_set *set, GArray *diagnostics, cJSON *problem,
                              int exit_code)
{
    cJSON *errors = json_put(problem, "errors", cJSON_CreateArray());
    g_autoptr(GString) text = g_string_new(NULL);
    for (guint i = 0; i < diagnostics->len; i++) {
        struct diagnostic *diagnostic = &g_array_index(diagnostics, struct diagnostic, i);
        const char *file = manifest_file_at(set->files, &diagnostic->line);
        char *field = diagnostic->fault.field;
        shorten_field(field);
        cJSON *item = diagnostic_to_json(diagnostic);
        cJSON_AddItemToArray(errors, item);
        cJSON_AddStringToObject(item, "file", file ?: "");
        if (i > 0) g_string_append(text, "\nbrood: ");
        if (file != NULL) g_string_append_printf(text, "%s:%d: ", file, diagnostic->line);
        if (*diagnostic->child != '\0')
            g_string_append_printf(text, "child '%s': ", diagnostic->child);
        g_string_append_printf(text, "%s (%s%s%s)", diagnostic->fault.detail,
                               text_or(call_problem_read(problem).code, ""),
                               *field ? ", field " : "", field);
    }
    if (diagnostics->len == DIAGNOSTICS_MAX)
        g_string_append(text, "\nbrood: there may be more errors");
    command_record_problem(problem);
    return command_fail(exit_code, "%s", text->str);
}

/* Reports a server's refusal of `body`, with the file and line if a manifest caused it. */
static int refuse(const struct manifest_set *set, const cJSON *body,
                  const struct api_response *response)
{
    bool blamed = response->status == 400 || response->status == 404 || response->status == 409 ||
                  response->status == 413;
    if (!blamed || call_problem_read(response->json).detail == NULL) return api_fail(response);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    const cJSON *first = cJSON_GetArrayItem(json_member(response->json, "errors"), 0);
    for (const cJSON *item = first ?: response->json; item != NULL; item = item->next) {
        struct call_problem problem = call_problem_read(item);
        struct fault fault;
        fault_set(&fault, FAULT_INVALID, text_or(problem.field, ""), "%s",
                  text_or(problem.detail, ""));
        diagnostics_add(diagnostics, body, &fault);
    }
    return report_diagnostics(set, diagnostics, response->json, response->exit_code);
}

/* Reports locally detected errors in the same form as a server's. */
static int refuse_here(const struct manifest_set *set, GArray *diagnostics)
{
    const struct fault *fault = &g_array_index(diagnostics, struct diagnostic, 0).fault;
    const char *code = fault_code_name(fault->code);
    g_autoptr(cJSON) problem = cJSON_CreateObject();
    cJSON_AddStringToObject(problem, "detail", fault->detail);
    cJSON_AddStringToObject(problem, "code", code);
    cJSON_AddStringToObject(problem, "field", fault->field);
    return report_diagnostics(set, diagnostics, problem, exit_code_of_problem(code, 400));
}

/* ---------------------------------------------------------------- reading */

/* A variable that one file declares applies to all files. */
static int fill_in(const struct manifest_set *set, GArray *diagnostics)
{
    g_autoptr(cJSON) vars = cJSON_CreateObject();
    struct fault fault;
    JSON_EACH (manifest, set->manifests) {
        if (manifest_vars_declare(vars, manifest, &fault)) continue;
        diagnostics_add(diagnostics, manifest, &fault);
        return refuse_here(set, diagnostics);
    }
    for (char **file = options.var_files; file != NULL && *file != NULL; file++) {
        g_autoptr(GError) error = NULL;
        g_autofree char *text = NULL;
        size_t size = 0;
        if (!g_file_get_contents(*file, &text, &size, &error))
            return command_fail(EXIT_USAGE, "--var-file %s: %s", *file, error->message);
        if (!manifest_vars_load(vars, text, size, &error))
            return command_fail(EXIT_USAGE, "--var-file %s: %s", *file, error->message);
    }
    if (!manifest_vars_set(vars, options.vars, &fault))
        return command_fail(EXIT_USAGE, "%s", fault.detail);
    JSON_EACH (manifest, set->manifests)
        manifest_vars_fill(vars, manifest, diagnostics);
    return EXIT_DONE;
}

/* Runs after variable substitution, so that secret values are used literally. */
static bool read_secrets(const struct manifest_set *set, enum secret_values values, GError **error)
{
    JSON_EACH (manifest, set->manifests) {
        JSON_EACH (child, json_member(manifest, "children")) {
            const char *file = manifest_file_at(set->files, &(int){json_line(child)});
            if (spec_read_secrets(child, file, values, error)) continue;
            g_prefix_error(error, "%s: ", file);
            return false;
        }
    }
    return true;
}

/* Copies the members of `from` into `to`. Objects are merged, and other values replaced. */
static void overlay(cJSON *to, const cJSON *from)
{
    JSON_EACH (item, from) {
        cJSON *there = json_member(to, item->string);
        if (cJSON_IsObject(there) && cJSON_IsObject(item)) overlay(there, item);
        else json_put(to, item->string, cJSON_Duplicate(item, true));
    }
}

static int add_options(struct manifest_set *set)
{
    if (options.rollback && json_member_at(options.of_release, "update.on_failure") != NULL)
        return command_fail(EXIT_USAGE, "--rollback and --on-failure cannot be used together");
    JSON_EACH (manifest, set->manifests) {
        overlay(manifest, options.of_manifest);
        if (json_member(manifest, "by") == NULL)
            cJSON_AddStringToObject(manifest, "by", g_get_user_name());
        JSON_EACH (child, json_member(manifest, "children"))
            overlay(child, options.of_child);
    }
    return EXIT_DONE;
}

cJSON *manifest_set_body(const struct manifest_set *set)
{
    g_autoptr(cJSON) manifests = cJSON_Duplicate(set->manifests, true);
    JSON_EACH (manifest, manifests)
        manifest_fake_images(manifest);
    if (manifests->child->next == NULL) return cJSON_DetachItemFromArray(manifests, 0);
    cJSON *body = cJSON_CreateObject();
    json_put(body, "manifests", g_steal_pointer(&manifests));
    return body;
}

static bool check_body(const cJSON *body, void *unused, struct fault *fault)
{
    (void)unused;
    struct manifest manifest;
    if (!manifest_from_json(body, &manifest, fault)) return false;
    manifest_clear(&manifest);
    return true;
}

static int validate(const struct manifest_set *set, GArray *diagnostics)
{
    g_autoptr(cJSON) body = manifest_set_body(set);
    if (diagnostics_find_thoroughly(diagnostics, body, check_body, NULL)) return EXIT_DONE;
    return refuse_here(set, diagnostics);
}

static bool read_files(struct manifest_set *set, GError **error)
{
    struct manifest_sources sources = {
        .paths = options.files, .vars = options.vars, .var_files = options.var_files};
    g_autoptr(GPtrArray) paths = manifest_search(&sources, set->ignored, error);
    if (paths == NULL) return false;
    EACH_POINTER (const char, path, paths)
        if (!manifests_read(set->manifests, set->files, path, error)) return false;
    return true;
}

/* A directory is taken to have all manifests of its applications, and so is standard input. */
static bool lists_only_files(void)
{
    for (char **file = options.files; *file != NULL; file++)
        if (strcmp(*file, "-") == 0 || g_file_test(*file, G_FILE_TEST_IS_DIR)) return false;
    return true;
}

/* Takes ownership of `blobs`. If that is NULL, no local blob is made. */
static int read_set(struct manifest_set *set, enum secret_values values, struct local_blobs *blobs)
{
    *set = (struct manifest_set){.manifests = cJSON_CreateArray(),
                                 .files = g_ptr_array_new_with_free_func(g_free),
                                 .ignored = g_ptr_array_new_with_free_func(g_free),
                                 .blobs = blobs};
    g_autoptr(GError) error = NULL;
    if (options.files == NULL)
        return command_fail(EXIT_USAGE, "no manifest given; use -f FILE|DIR");
    set->may_be_partial = lists_only_files() && !json_true(options.of_manifest, "prune");
    if (!read_files(set, &error)) return command_fail(EXIT_USAGE, "%s", error->message);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    int exit_code = fill_in(set, diagnostics);
    if (exit_code != EXIT_DONE) return exit_code;
    JSON_EACH (manifest, set->manifests)
        manifest_include_files(manifest, set->files, diagnostics);
    manifests_pack_sources(set->manifests, set->files, options.var_files, set->blobs, diagnostics);
    JSON_EACH (manifest, set->manifests) {
        reader_convert(manifest, &reader_manifest, diagnostics);
        manifest_check_images(manifest, diagnostics);
    }
    if (!read_secrets(set, diagnostics->len > 0 ? SECRET_VALUES_NONE : values, &error))
        return command_fail(EXIT_USAGE, "%s", error->message);
    bool is_joined = manifests_join(set->manifests, &error);
    if (!is_joined && diagnostics->len == 0) return command_fail(EXIT_USAGE, "%s", error->message);
    if (set->manifests->child == NULL) return command_fail(EXIT_USAGE, "the manifest is empty");
    exit_code = add_options(set);
    if (exit_code != EXIT_DONE) return exit_code;
    return validate(set, diagnostics);
}

int manifest_set_read(struct manifest_set *set, enum secret_values values)
{
    return read_set(set, values, local_blobs_new());
}

int manifest_set_read_names(struct manifest_set *set)
{
    return read_set(set, SECRET_VALUES_NONE, NULL);
}

int manifest_set_resolve_images(struct manifest_set *set, struct api *api)
{
    return manifests_resolve_images(set->manifests, set->files, api, set->blobs);
}

/* ---------------------------------------------------------------- posting */

static char *apply_path(const struct manifest_set *set, bool dry_run, const char *plan_id)
{
    GString *path = g_string_new(NULL);
    g_string_printf(path, "/v1/apply?dry_run=%s", dry_run ? "true" : "false");
    g_autofree char *sums = dry_run ? local_blobs_sums(set->blobs) : NULL;
    if (sums != NULL) g_string_append_printf(path, "&pending_blobs=%s", sums);
    if (options.force) g_string_append(path, "&force");
    if (options.rollback) g_string_append(path, "&on_failure=rollback");
    JSON_EACH (field, json_member(options.of_release, "update")) {
        g_string_append_printf(path, "&%s=", field->string);
        if (cJSON_IsString(field))
            g_string_append_uri_escaped(path, field->valuestring, NULL, FALSE);
        else g_string_append_printf(path, "%.15g", field->valuedouble);
    }
    if (options.stable_ms >= 0)
        g_string_append_printf(path, "&stable_ms=%" G_GINT64_FORMAT, options.stable_ms);
    if (plan_id != NULL)
        g_string_append_uri_escaped(g_string_append(path, "&if_plan="), plan_id, NULL, FALSE);
    return g_string_free(path, FALSE);
}

/* A manifest that prunes what another file of its application may list; or NULL. */
static const cJSON *find_blind_prune(const struct manifest_set *set)
{
    JSON_EACH (manifest, set->manifests)
        if (set->may_be_partial && json_true(manifest, "prune")) return manifest;
    return NULL;
}

static int check_pruning(const struct manifest_set *set, const cJSON *manifest,
                         const Brood__ApplyResponse *result)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new();
    EACH_REPEATED (const Brood__PlanStep, step, result, plan) {
        if (g_strcmp0(step->action, "delete") == 0)
            g_ptr_array_add(names, (char *)text_or(step->name, ""));
    }
    if (names->len == 0) return EXIT_DONE;
    const char *cluster = text_or(result->cluster_name, "");
    const char *place =
        manifest_file_at(set->files, &(int){json_line(json_member(manifest, "prune"))});
    g_autofree char *list = words_text((char **)names->pdata, names->len);
    return command_fail(
        EXIT_CONFLICT,
        "%s: 'prune' would remove %s%s%s, which another manifest may still list; pass the "
        "directory with all of the application's manifests, or confirm with --prune",
        place, list, *cluster != '\0' ? " from cluster " : "", cluster);
}

void apply_report_clear(apply_report *report)
{
    g_clear_pointer(&report->message, message_free);
    g_clear_pointer(&report->json, cJSON_Delete);
}

static int post(const struct manifest_set *set, struct api *api, const char *path,
                bool retries_conflict, apply_report *report)
{
    g_autoptr(cJSON) json = manifest_set_body(set);
    g_autofree char *body = cJSON_PrintUnformatted(json);
    struct api_request request = {
        .method = "POST", .path = path, .body = body, .retries_conflict = retries_conflict};
    g_auto(api_response) response = {0};
    if (!api_send(api, &request, &response)) return refuse(set, json, &response);
    report->message = api_decode(&response, &brood__apply_response__descriptor);
    if (report->message == NULL) return api_fail(&response);
    report->json = g_steal_pointer(&response.json);
    return EXIT_DONE;
}

/* An ignored file may be the reason why a plan removes something. Names each file only once. */
static void warn_of_ignored(GPtrArray *ignored)
{
    EACH_POINTER (const char, path, ignored) {
        g_autofree char *safe = text_for_terminal(path);
        fprintf(stderr,
                "warning: pruning without reading %s, which is hidden or does not look like "
                "a manifest\n",
                safe);
    }
    g_ptr_array_set_size(ignored, 0);
}

/* Asks for the plan first, if the release could remove too much or needs an upload. */
static int rehearse(const struct manifest_set *set, struct api *api, bool dry_run,
                    const char *plan_id)
{
    const cJSON *pruning = find_blind_prune(set);
    g_autofree char *uploads = dry_run ? NULL : local_blobs_sums(set->blobs);
    if (pruning == NULL && uploads == NULL) return EXIT_DONE;
    g_autofree char *path = apply_path(set, true, plan_id);
    g_auto(apply_report) preview = {0};
    int exit_code = post(set, api, path, !dry_run, &preview);
    if (exit_code != EXIT_DONE || pruning == NULL) return exit_code;
    return check_pruning(set, pruning, preview.message);
}

int manifest_set_post(const struct manifest_set *set, struct api *api, bool dry_run,
                      const char *plan_id, apply_report *report)
{
    int exit_code = rehearse(set, api, dry_run, plan_id);
    if (exit_code == EXIT_DONE && !dry_run) exit_code = local_blobs_push(set->blobs, api);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *path = apply_path(set, dry_run, plan_id);
    exit_code = post(set, api, path, !dry_run, report);
    if (exit_code == EXIT_DONE && plan_count(report->message, "delete") > 0)
        warn_of_ignored(set->ignored);
    return exit_code;
}
