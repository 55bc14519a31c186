/* manifests.c — POST /v1/apply and PUT of a service: a release as one command, all or nothing. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/rollout_view.h"
#include "http/api/waiting.h"
#include "http/auth/auth.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_rollout.h"
#include "lib/model/spec/artifact.h"

#include <string.h>

/* For message_free. */
static Brood__ApplyResponse *response_of(struct request *request, const struct apply_result *result)
{
    Brood__ApplyResponse *response = message_new(&brood__apply_response__descriptor);
    if (result->rollout != 0) response->rollout = request_rollout_id(request, result->rollout);
    response->changed = result->changed;
    response->plan_id = g_strdup_printf("%016" G_GINT64_MODIFIER "x", result->plan_id);
    response->n_plan = result->plan != NULL ? result->plan->len : 0;
    response->plan = g_new(Brood__PlanStep *, response->n_plan);
    for (size_t i = 0; i < response->n_plan; i++)
        response->plan[i] = render_plan_step(result->plan->pdata[i]);
    response->n_left_over = result->left_over != NULL ? result->left_over->len : 0;
    response->left_over = g_new(char *, response->n_left_over);
    for (size_t i = 0; i < response->n_left_over; i++)
        response->left_over[i] = g_strdup(result->left_over->pdata[i]);
    response->n_applications = result->supervisors != NULL ? result->supervisors->len : 0;
    response->applications = g_new(Brood__ApplicationStep *, response->n_applications);
    for (size_t i = 0; i < response->n_applications; i++)
        response->applications[i] = message_copy(result->supervisors->pdata[i]);
    response->index = result->original_index != 0 ? result->original_index : result->index;
    return response;
}

/* A token may cover only a part of an application. */
static void hide_foreign(struct request *request, GPtrArray *names)
{
    const struct state *state = request_read_lock(request);
    for (guint i = names->len; i-- > 0;)
        if (!access_name(state, request->caller.rules, BROOD__RULE__RIGHT__READ, names->pdata[i],
                         NULL))
            g_ptr_array_remove_index(names, i);
    request_read_unlock(request);
}

/* Maps the name of each entry whose values a dry run does not compare to a static warning. */
static GHashTable *find_uncompared(const struct manifest *manifest, bool is_preview)
{
    static char not_allowed[] =
        "the values of its secrets were not compared, because the token lacks the right 'deploy'";
    static char not_given[] =
        "the values of some of its secrets were not compared, because they are not available here";
    GHashTable *warnings = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (size_t i = 0; i < manifest->count; i++) {
        const Brood__ChildSpec *spec = manifest->children[i];
        EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
            if (entry->value->withheld)
                g_hash_table_insert(warnings, g_strdup(spec->name), not_given);
            else if (is_preview && entry->value->has_value)
                g_hash_table_insert(warnings, g_strdup(spec->name), not_allowed);
        }
    }
    return warnings;
}

static void warn_of_uncompared(Brood__ApplyResponse *response, GHashTable *warnings)
{
    EACH_REPEATED (Brood__PlanStep, step, response, plan) {
        const char *warning = g_hash_table_lookup(warnings, step->name);
        if (warning != NULL) MESSAGE_APPEND(step, warnings, g_strdup(warning));
    }
}

static void apply_done(struct request *request, struct apply_result *result)
{
    if (result->left_over != NULL && result->left_over->len > 0)
        hide_foreign(request, result->left_over);
    char *cluster_name = g_strdup(state_settings(request_read_lock(request)).name);
    request_read_unlock(request);
    request->response.shown_index = result->index;
    message_autofree Brood__ApplyResponse *response = response_of(request, result);
    response->cluster_name = cluster_name;
    if (request->dry_run) warn_of_uncompared(response, request->data);
    if (!wait_begin(request, result, MHD_HTTP_OK, &response->base))
        response_message(request, MHD_HTTP_OK, &response->base);
}

static bool read_parameters(struct request *request, Brood__ApplyManifest *apply)
{
    const char *plan = request_parameter(request, "if_plan");
    uint64_t stable_ms = 0;
    bool force = false;
    if (!request_flag(request, "force", &force)) return false;
    if (!request_number(request, "if_index", 0, UINT64_MAX, &apply->if_index)) return false;
    if (!request_number(request, "stable_ms", 0, LIMIT_DEADLINE_MS, &stable_ms)) return false;
    if (plan != NULL && !g_ascii_string_to_unsigned(plan, 16, 0, UINT64_MAX, &apply->if_plan, NULL))
        return response_problem(request, FAULT_INVALID, "/if_plan",
                                "query parameter 'if_plan' must be the plan_id of a dry run");
    apply->has_if_index = request_parameter(request, "if_index") != NULL;
    apply->has_force = apply->force = force;
    apply->has_if_plan = plan != NULL;
    if (request_parameter(request, "stable_ms") != NULL)
        MESSAGE_SET(apply, stable_ms, (int64_t)stable_ms);
    return true;
}

/* Reads the query parameters that override the update policy. `*update` is for message_free, and
 * stays NULL if there are none. Returns false after responding with a problem. */
static bool read_policy(struct request *request, Brood__UpdatePolicy **update)
{
    static const char *const numbers[] = {"max_parallel", "deadline_ms", "max_failures", "canary"};
    g_autoptr(cJSON) fields = cJSON_CreateObject();
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
        uint64_t value = 0;
        if (request_parameter(request, numbers[i]) == NULL) continue;
        if (!request_number(request, numbers[i], 0, UINT32_MAX, &value)) return false;
        cJSON_AddNumberToObject(fields, numbers[i], (double)value);
    }
    const char *action = request_parameter(request, "on_failure");
    if (action != NULL) cJSON_AddStringToObject(fields, "on_failure", action);
    if (fields->child == NULL) return true;

    struct fault fault;
    *update =
        (Brood__UpdatePolicy *)json_decode(&brood__update_policy__descriptor, fields, "", &fault);
    if (*update == NULL) return response_fault(request, &fault);
    Brood__Release release = BROOD__RELEASE__INIT;
    release.update = *update;
    if (release_check(&release, &fault)) return true;
    return response_problem(request, fault.code, fault.field + strlen("/update"), "%s",
                            fault.detail);
}

/* `*sums` is for g_strfreev. Returns false after responding with a problem. */
static bool read_pending_blobs(struct request *request, char ***sums)
{
    const char *list = request_parameter(request, "pending_blobs");
    *sums = g_strsplit(list ?: "", ",", -1);
    if (list != NULL && !request->dry_run)
        return response_problem(request, FAULT_INVALID, "/pending_blobs",
                                "query parameter 'pending_blobs' requires 'dry_run'");
    struct fault fault;
    for (char **sum = *sums; *sum != NULL; sum++)
        if (!sha256_check(*sum, "/pending_blobs", &fault)) return response_fault(request, &fault);
    return true;
}

/* Loading a zone reads and parses a file, so each one is checked once. */
static bool check_time_zones(const struct manifest *manifest, struct fault *fault)
{
    g_autoptr(GHashTable) checked = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < manifest->count; i++) {
        const Brood__Schedule *schedule = manifest->children[i]->schedule;
        if (schedule == NULL) continue;
        if (!g_hash_table_add(checked, schedule->time_zone)) continue;
        char at[32];
        g_snprintf(at, sizeof at, "/children/%zu", i);
        if (children_check_time_zone(manifest->children[i], at, fault)) continue;
        manifest_locate_fault(manifest, fault);
        return false;
    }
    return true;
}

/* Makes a manifest of one entry. Takes ownership of `entry`; returns NULL after responding with a
 * problem. */
static cJSON *wrap_entry(struct request *request, cJSON *entry)
{
    const char *name = request->method == HTTP_PUT ? request->arguments[0] : NULL;
    bool adopts = false;
    g_autoptr(cJSON) manifest = cJSON_CreateObject();
    cJSON_AddItemToArray(cJSON_AddArrayToObject(manifest, "children"), entry);
    if (!request_flag(request, "adopt", &adopts)) return NULL;
    cJSON_AddBoolToObject(manifest, "adopt", adopts);
    const cJSON *given = json_member(entry, "name");
    if (name != NULL && given != NULL && !cJSON_IsNull(given) && !json_is(entry, "name", name)) {
        response_problem(request, FAULT_INVALID, "/name",
                         "the name in the body must match '%s' in the path", name);
        return NULL;
    }
    if (name != NULL && cJSON_IsObject(entry)) json_put(entry, "name", cJSON_CreateString(name));
    return g_steal_pointer(&manifest);
}

static bool check_body(const cJSON *body, void *manifest, struct fault *fault)
{
    manifest_clear(manifest);
    if (!manifest_from_json(body, manifest, fault)) return false;
    return check_time_zones(manifest, fault);
}

static bool read_manifest(struct request *request, struct manifest *manifest)
{
    g_autoptr(GArray) diagnostics = diagnostics_new();
    const struct reader_shape *shape = request->method == HTTP_PUT ? &reader_entry : NULL;
    g_autoptr(cJSON) body = request_read_document(request, shape, diagnostics);
    *manifest = (struct manifest){0};
    if (body == NULL) return response_diagnostics(request, diagnostics);
    bool is_entry = (shape ?: document_shape(body)) == &reader_entry;
    if (is_entry) body = wrap_entry(request, body);
    if (body == NULL) return false;
    if (diagnostics_find(diagnostics, body, check_body, manifest)) return true;
    manifest_clear(manifest);
    static const char wrapper[] = "/children/0";
    for (guint i = 0; is_entry && i < diagnostics->len; i++) {
        char *field = g_array_index(diagnostics, struct diagnostic, i).fault.field;
        if (g_str_has_prefix(field, wrapper))
            memmove(field, field + strlen(wrapper), strlen(field) - strlen(wrapper) + 1);
    }
    return response_diagnostics(request, diagnostics);
}

void manifests_apply(struct request *request)
{
    Brood__ApplyManifest apply = BROOD__APPLY_MANIFEST__INIT;
    struct manifest manifest;
    message_autofree Brood__UpdatePolicy *update = NULL;

    if (!read_policy(request, &update)) return;
    apply.update = update;
    if (request->method == HTTP_PUT && !request_condition(request, &apply.condition)) return;
    if (!read_parameters(request, &apply)) return;
    g_auto(GStrv) pending_blobs = NULL;
    if (!read_pending_blobs(request, &pending_blobs)) return;
    apply.pending_blobs = pending_blobs;
    apply.n_pending_blobs = g_strv_length(pending_blobs);
    if (!read_manifest(request, &manifest)) return;
    if (request->dry_run)
        request_set_data(request, find_uncompared(&manifest, auth_is_preview(request)),
                         (GDestroyNotify)g_hash_table_unref);
    manifest_to_command(&manifest, &apply);
    request_write(request, COMMAND(APPLY_MANIFEST, .apply_manifest = &apply), apply_done);
    manifest_clear(&manifest);
}
