/* manifests.c — POST /v1/apply: a manifest of many children as one command, all or nothing. */
#include "base/message.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "model/json.h"
#include "model/manifest.h"

#include <string.h>

static void apply_done(struct request *request, struct apply_result *result)
{
    GString *text = g_string_new("{\"plan\":[");
    size_t size = 0;

    for (guint i = 0; result->plan != NULL && i < result->plan->len; i++) {
        const Brood__PlanStep *step = result->plan->pdata[i];
        g_autofree char *step_text = json_encode_text(&step->base, &size);
        if (i > 0) g_string_append_c(text, ',');
        g_string_append_len(text, step_text, (gssize)size);
    }
    g_string_append(text, "],\"left_over\":[");
    for (guint i = 0; result->left_over != NULL && i < result->left_over->len; i++) {
        g_string_append_printf(text, "%s\"%s\"", i > 0 ? "," : "",
                               (const char *)result->left_over->pdata[i]);
    }
    g_string_append_printf(text, "],\"supervisor_action\":\"%s\",\"index\":%" G_GUINT64_FORMAT "}",
                           result->supervisor_action != NULL ? result->supervisor_action : "none",
                           result->revision);
    response_string(request, MHD_HTTP_OK, text);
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
    uint64_t if_index = 0;

    if (!request_number(request, "if_index", 0, UINT64_MAX, &if_index)) return;
    if (!read_manifest(request, &manifest)) return;
    apply.supervisor = manifest.supervisor;
    apply.supervisor_spec = manifest.supervisor_spec;
    apply.children = manifest.children;
    apply.n_children = manifest.count;
    MESSAGE_SET(&apply, prune, manifest.prune);
    MESSAGE_SET(&apply, adopt, manifest.adopt);
    apply.has_if_index = request_parameter(request, "if_index") != NULL;
    apply.if_index = if_index;
    request_write(request, COMMAND(APPLY_MANIFEST, .apply_manifest = &apply), apply_done);
    manifest_clear(&manifest);
}
