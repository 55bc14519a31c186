/* manifests.c — POST /v1/apply: a manifest of many children as one command, all or nothing. */
#include "base/message.h"
#include "http/api/deployments.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "model/json/json.h"
#include "model/limits.h"
#include "model/manifest/manifest.h"
#include "model/spec/spec_diff.h"
#include "raft_fsm/deployments/deployments.h"

#include <string.h>

#define TIMEOUT_DEFAULT_MS 300000

static void append_diff(GString *text, const Brood__PlanStep *step)
{
    message_autofree Brood__ChildSpec *before =
        brood__child_spec__unpack(NULL, step->before.len, step->before.data);
    message_autofree Brood__ChildSpec *after =
        brood__child_spec__unpack(NULL, step->after.len, step->after.data);
    cJSON *diff = spec_diff(before, after);
    g_autofree char *printed = cJSON_PrintUnformatted(diff);
    g_string_append(text, printed);
    cJSON_Delete(diff);
}

/* The schema has no type for a value of any kind, so `diff` is added to the step's text. */
static void append_step(GString *text, const Brood__PlanStep *step)
{
    size_t size = 0;
    g_autofree char *step_text = json_encode_text(&step->base, &size);
    g_string_append_len(text, step_text, (gssize)size - 1);
    g_string_append(text, ",\"diff\":");
    if (step->has_before) append_diff(text, step);
    else g_string_append(text, "[]");
    g_string_append_c(text, '}');
}

/* Without its closing brace. */
static GString *answer_of(const struct apply_result *result)
{
    GString *text = g_string_new("{\"deployment\":");
    g_autofree char *id = deployment_id(result->deployment);
    if (result->deployment != 0) g_string_append_printf(text, "\"%s\"", id);
    else g_string_append(text, "null");
    g_string_append_printf(text,
                           ",\"changed\":%s,\"plan_id\":\"%016" G_GINT64_MODIFIER "x\",\"plan\":[",
                           result->changed ? "true" : "false", result->plan_id);
    for (guint i = 0; result->plan != NULL && i < result->plan->len; i++) {
        if (i > 0) g_string_append_c(text, ',');
        append_step(text, result->plan->pdata[i]);
    }
    g_string_append(text, "],\"left_over\":[");
    for (guint i = 0; result->left_over != NULL && i < result->left_over->len; i++) {
        g_string_append_printf(text, "%s\"%s\"", i > 0 ? "," : "",
                               (const char *)result->left_over->pdata[i]);
    }
    g_string_append_printf(text, "],\"supervisor_action\":\"%s\",\"index\":%" G_GUINT64_FORMAT,
                           result->supervisor_action != NULL ? result->supervisor_action : "none",
                           result->revision);
    return text;
}

/* A wait whose time is up is no 504, which `curl --retry` would repeat. */
static void wait_done(struct request *request, const Brood__Deployment *deployment,
                      const char *prefix)
{
    size_t size;
    g_autofree char *shown = json_encode_text(&deployment->base, &size);
    if (deployment->state == DEPLOYMENT(SUCCEEDED)) {
        response_format(request, MHD_HTTP_OK, "%s,\"result\":%s}", prefix, shown);
        return;
    }
    struct fault fault;
    fault_set(&fault, FAULT_CONFLICT, "", "the state of %s is %s%s%s", deployment->id,
              json_enum_name(&brood__deployment__state__descriptor, (int)deployment->state),
              deployment->reason[0] != '\0' ? ": " : "", deployment->reason);
    Brood__Problem problem = problem_from_fault(&fault);
    problem.deployment = JSON_VALUE(shown, size);
    response_problem_document(request, problem);
}

/* Any manifest can name another team's owner. */
static void hide_foreign(struct request *request, GPtrArray *names)
{
    const struct state *state = request_read_lock(request);
    for (guint i = names->len; i-- > 0;)
        if (!access_name(state, request->caller.rules, BROOD__RULE__RIGHT__READ, names->pdata[i],
                         NULL))
            g_ptr_array_remove_index(names, i);
    request_read_unlock(request);
}

static void apply_done(struct request *request, struct apply_result *result)
{
    if (result->left_over != NULL && result->left_over->len > 0)
        hide_foreign(request, result->left_over);
    request->shown_index = result->revision;
    GString *text = answer_of(result);
    if (request_parameter(request, "wait") == NULL || result->deployment == 0)
        response_string(request, MHD_HTTP_OK, g_string_append_c(text, '}'));
    else
        deployment_show(request, result->deployment, request->number, wait_done,
                        g_string_free(text, FALSE));
}

/* Leaves ?timeout_ms in request->number. */
static bool read_parameters(struct request *request, Brood__ApplyManifest *apply)
{
    const char *plan = request_parameter(request, "if_plan"),
               *wait = request_parameter(request, "wait");
    uint64_t stable_ms = 0;
    request->number = TIMEOUT_DEFAULT_MS;
    if (!request_number(request, "if_index", 0, UINT64_MAX, &apply->if_index) ||
        !request_number(request, "stable_ms", 0, LIMIT_DEADLINE_MS, &stable_ms) ||
        !request_number(request, "timeout_ms", 0, LIMIT_WAIT_MS, &request->number))
        return false;
    if (plan != NULL && !g_ascii_string_to_unsigned(plan, 16, 0, UINT64_MAX, &apply->if_plan, NULL))
        return response_problem(request, FAULT_INVALID, "/if_plan",
                                "query parameter 'if_plan' must be the plan_id of a dry run");
    if (wait != NULL && strcmp(wait, "running") != 0)
        return response_problem(request, FAULT_INVALID, "/wait",
                                "query parameter 'wait' can only be 'running' here");
    apply->has_if_index = request_parameter(request, "if_index") != NULL;
    apply->has_if_plan = plan != NULL;
    if (request_parameter(request, "stable_ms") != NULL)
        MESSAGE_SET(apply, stable_ms, (int64_t)stable_ms);
    return true;
}

static bool read_manifest(struct request *request, struct manifest *manifest)
{
    struct fault fault = {.code = FAULT_NONE};
    cJSON *body = request_parse_body(request);
    if (body == NULL) return false;
    bool read = manifest_from_json(body, manifest, &fault);

    cJSON_Delete(body);
    return read || response_fault(request, &fault);
}

void manifests_apply(struct request *request)
{
    Brood__ApplyManifest apply = BROOD__APPLY_MANIFEST__INIT;
    struct manifest manifest;

    if (!read_parameters(request, &apply) || !read_manifest(request, &manifest)) return;
    manifest_to_command(&manifest, &apply);
    request_write(request, COMMAND(APPLY_MANIFEST, .apply_manifest = &apply), apply_done);
    manifest_clear(&manifest);
}
