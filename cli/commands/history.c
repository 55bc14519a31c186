/* history: the revisions of a workload; diff: between two of them, or
 * between manifests and the cluster. */
#include "cli/command.h"
#include "cli/manifest/manifest_set.h"
#include "cli/manifest/plan_text.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/readable.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include <stdio.h>

static const cJSON *newest(const struct api_response *response)
{
    return cJSON_GetArrayItem(json_member(response->json, "items"), 0);
}

static int get_generations(struct api *api, struct resource *resource,
                           struct api_response *response)
{
    int exit_code = resource_resolve(api, resource);
    if (exit_code != EXIT_DONE) return exit_code;
    return api_read(api, "/v1/services/{}/revisions", resource->name, response)
               ? EXIT_DONE
               : api_fail(response);
}

/* NULL after an error message. */
static const cJSON *find_generation(const struct api_response *response,
                                    const struct resource *resource, uint64_t number)
{
    for (const cJSON *item = newest(response); item != NULL; item = item->next)
        if ((uint64_t)json_number(item, "revision") == number) return item;
    command_fail(EXIT_NOT_FOUND,
                 "revision %" G_GUINT64_FORMAT " of '%s' not found; run 'brood rollout history %s'",
                 number, resource->name, resource->name);
    return NULL;
}

static bool parse_generation(const char *text, uint64_t *number)
{
    if (g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, number, NULL)) return true;
    return command_reject(EXIT_USAGE, "invalid revision number '%s'", text);
}

static cJSON *diff_of(const cJSON *from, const cJSON *to)
{
    return json_diff(json_member(from, "spec"), json_member(to, "spec"));
}

/* ---------------------------------------------------------------- history */

/* "command env/MODE": what differs from the generation before. */
static void cell_changes(struct table *table, const cJSON *generation)
{
    g_autoptr(cJSON) diff = generation->next == NULL ? NULL : diff_of(generation->next, generation);
    g_autoptr(GString) text = g_string_new(NULL);
    if (json_number(generation, "returns_to") > 0)
        g_string_printf(text, "back to %.0f:", json_number(generation, "returns_to"));
    JSON_EACH (change, diff) {
        g_string_append_printf(text, "%s%s", text->len > 0 ? " " : "",
                               json_string(change, "field") + 1);
    }
    table_add(table, text->str);
}

/* A deployment that is rolled back gives a child two generations. */
static bool undoes_deployment(const cJSON *generation)
{
    const char *id = json_string(generation, "deployment");
    return id != NULL && json_number(generation, "returns_to") > 0 &&
           json_is(generation->next, "deployment", id);
}

static void cell_deployment(struct table *table, const cJSON *generation)
{
    const char *id = json_string(generation, "deployment");
    if (undoes_deployment(generation)) table_add_format(table, "%s undone", id);
    else table_add(table, id);
}

/* Who caused the update of the service at the time `at`, for g_free. NULL if no request did, or the
 * event is no longer kept. */
static char *find_updater(struct api *api, const char *service, const cJSON *at)
{
    g_auto(api_response) response = {0};
    if (!api_read(api, "/v1/events?topic=service&follow=false&name={}", service, &response))
        return NULL;
    g_auto(GStrv) lines = g_strsplit(response.body, "\n", -1);
    for (char **line = lines; *line != NULL; line++) {
        g_autoptr(cJSON) event = cJSON_Parse(*line);
        if (json_is(event, "type", "updated") && cJSON_Compare(json_member(event, "at"), at, true))
            return g_strdup(json_string(event, "by"));
    }
    return NULL;
}

/* The author of a deployment is not the author of later additions to it, such as a new secret or
 * its rollback. A service gets its revision at once, but a child only when its step begins. */
static void correct_author(struct api *api, const struct resource *resource, cJSON *generation)
{
    cJSON *origin = json_member(generation, "origin");
    const cJSON *at = json_member(generation, "at");
    bool is_service = resource->service != NULL;
    if (is_service ? cJSON_Compare(at, json_member(origin, "created_at"), true)
                   : !undoes_deployment(generation))
        return;
    g_autofree char *caller = is_service ? find_updater(api, resource->name, at) : NULL;
    cJSON_DeleteItemFromObjectCaseSensitive(origin, "by");
    json_put(origin, "caller", caller != NULL ? cJSON_CreateString(caller) : cJSON_CreateNull());
}

/* Adds to each generation its deployment as "origin", if that is still kept. */
static void print_history(struct api *api, const struct resource *resource, cJSON *generations)
{
    const struct column columns[] = {
        {"REVISION", "revision", cell_number},
        {"AGE", "at", cell_age},
        {"RAN WELL", "ran_well", cell_yes_no},
        {"DEPLOYMENT", NULL, cell_deployment},
        {"BY", "origin", cell_author},
        {"COMMIT", "origin.git_sha", cell_commit},
        {"MESSAGE", "origin.message", cell_first_line},
        {"CHANGES", NULL, cell_changes},
        {0},
    };
    JSON_EACH (generation, generations) {
        const char *id = json_string(generation, "deployment");
        g_autofree char *path = id == NULL ? NULL : api_path("/v1/deployments/", id, "");
        g_auto(api_response) response = {0};
        if (path == NULL || !api_get(api, path, &response) || response.json == NULL) continue;
        json_put(generation, "origin", g_steal_pointer(&response.json));
        correct_author(api, resource, generation);
    }
    show_table(columns_table(columns, generations));
}

static int run_history(const struct invocation *call)
{
    uint64_t number = 0;
    if (call->count > 1 && !parse_generation(call->arguments[1], &number)) return EXIT_USAGE;
    g_auto(api_response) response = {0};
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    int exit_code = get_generations(call->api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    const cJSON *shown =
        call->count > 1 ? find_generation(&response, &resource, number) : response.json;
    if (shown == NULL) return EXIT_NOT_FOUND;
    if (global_options.output == OUTPUT_JSON) {
        show_json(shown);
    } else if (call->count == 1) {
        print_history(call->api, &resource, json_member(response.json, "items"));
    } else {
        const struct api_filter filters[] = {
            {"name", resource.name}, {"revision", call->arguments[1]}, {0}};
        g_autofree char *path = api_list_path("/v1/export", filters);
        if (!api_get(call->api, path, &response)) return api_fail(&response);
        cJSON *manifest = cJSON_GetArrayItem(json_member(response.json, "manifests"), 0);
        g_autofree char *text = readable_yaml(manifest);
        fputs(text, stdout);
    }
    return EXIT_DONE;
}

const struct command history_command = {
    .name = "rollout history",
    .summary = "List the revisions of a service or child",
    .usage = "NAME [NUMBER]",
    .description = "Lists the stored revisions of a service or child, newest first. With NUMBER,\n"
                   "prints that revision as a manifest. To return to an earlier revision, use\n"
                   "'brood rollback NAME --to NUMBER'.",
    .arguments = {1, 2},
    .run = run_history,
};

/* ---------------------------------------------------------------- diff */

static int diff_generations(struct api *api, const struct invocation *call, cJSON **report)
{
    g_auto(api_response) response = {0};
    resource_autoclear struct resource resource = {.name = call->arguments[0]};
    int exit_code = get_generations(api, &resource, &response);
    if (exit_code != EXIT_DONE) return exit_code;
    uint64_t current = (uint64_t)json_number(newest(&response), "revision");
    uint64_t numbers[] = {MAX(current, 2) - 1, current};
    const cJSON *ends[2];
    for (int i = 0; i < 2; i++) {
        if (call->count > i + 1 && !parse_generation(call->arguments[i + 1], &numbers[i]))
            return EXIT_USAGE;
        ends[i] = find_generation(&response, &resource, numbers[i]);
        if (ends[i] == NULL) return EXIT_NOT_FOUND;
    }
    cJSON *step = cJSON_CreateObject(), *diff = diff_of(ends[0], ends[1]);
    cJSON_AddStringToObject(step, "name", resource.name);
    cJSON_AddStringToObject(step, "action", diff->child != NULL ? "update" : "none");
    cJSON_AddItemToObject(step, "diff", diff);
    *report = cJSON_CreateObject();
    cJSON_AddBoolToObject(*report, "changed", diff->child != NULL);
    cJSON_AddItemToArray(cJSON_AddArrayToObject(*report, "plan"), step);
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
static cJSON *diff_of_supervisor(struct api *api, const Brood__SupervisorSpec *spec)
{
    g_auto(api_response) response = {0};
    if (!api_read(api, "/v1/supervisors/{}", spec->name, &response)) return NULL;
    message_autofree ProtobufCMessage *now =
        api_decode(&response, &brood__supervisor_spec__descriptor);
    message_autofree Brood__SupervisorSpec *next = supervisor_canonical_copy(spec);
    if (now == NULL) return NULL;
    g_autoptr(cJSON) from = json_encode(now), to = json_encode(&next->base);
    return json_diff(from, to);
}

/* The servers' plan has values only for children that exist. A reviewer wants the others too. */
static void add_values(struct api *api, const struct manifest_set *set, cJSON *report)
{
    g_autoptr(cJSON) body = manifest_set_body(set);
    struct manifest manifest;
    if (!manifest_from_json(body, &manifest, &(struct fault){0})) return;
    for (size_t i = 0; i < manifest.part_count; i++) {
        const Brood__SupervisorSpec *spec = manifest.parts[i]->supervisor_spec;
        cJSON *step =
            spec != NULL ? json_named(json_member(report, "supervisors"), spec->name) : NULL;
        if (step != NULL && json_member(step, "diff") == NULL)
            cJSON_AddItemToObject(step, "diff", diff_of_supervisor(api, spec));
    }
    for (size_t i = 0; i < manifest.count; i++) {
        cJSON *step = json_named(json_member(report, "plan"), manifest.children[i]->name);
        if (json_is(step, "action", "create"))
            cJSON_ReplaceItemInObject(step, "diff", diff_of_new(manifest.children[i]));
    }
    manifest_clear(&manifest);
}

static int find_differences(const struct invocation *call, cJSON **report)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    if (call->count > 0) return diff_generations(api, call, report);
    manifest_set_autoclear struct manifest_set set = {0};
    exit_code = manifest_set_read(&set, false);
    if (exit_code == EXIT_DONE) exit_code = manifest_set_post(&set, api, true, NULL, report);
    if (exit_code == EXIT_DONE) add_values(api, &set, *report);
    return exit_code;
}

static void print_differences(const cJSON *report)
{
    g_autofree char *warnings = plan_warnings(report);
    fputs(warnings, stderr);
    if (global_options.output == OUTPUT_JSON) {
        show_json(report);
    } else if (global_options.output == OUTPUT_NAME) {
        JSON_EACH (step, json_member(report, "plan"))
            if (!json_is(step, "action", "none")) puts(json_string_or_empty(step, "name"));
    } else {
        enum plan_style style = terminal_has_colours() ? PLAN_COLOURED : PLAN_PLAIN;
        g_autofree char *text = plan_text(report, global_options.markdown ? PLAN_MARKDOWN : style);
        fputs(text, stdout);
    }
}

static int run_diff(const struct invocation *call)
{
    if (manifest_set_is_given() == (call->count > 0)) return command_fail_usage(call);
    g_autoptr(cJSON) report = NULL;
    int exit_code = find_differences(call, &report);
    if (exit_code != EXIT_DONE) return MAX(exit_code, EXIT_USAGE);
    print_differences(report);
    return json_true(report, "changed") ? EXIT_FAILED : EXIT_DONE;
}

const struct command diff_command = {
    .name = "diff",
    .summary = "Compare manifests with the cluster, or compare two revisions",
    .usage = "NAME [FROM [TO]] | -f FILE|DIR [OPTION...]",
    .description = "With -f, shows what 'brood apply' would change, with old and new values.\n"
                   "With NAME, compares two revisions of a service or child, by default the\n"
                   "last two. -o markdown formats the result for a pull request.\n\n"
                   "As with diff(1), the exit code is 0 if nothing differs, 1 if something does,\n"
                   "and higher after an error.",
    .arguments = {0, 3},
    .options = {manifest_file_options, manifest_set_options},
    .api = API_ON_DEMAND,
    .has_markdown = true,
    .run = run_diff,
};
