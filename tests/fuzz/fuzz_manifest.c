/* fuzz_manifest.c — any bytes as a manifest in YAML and in JSON: a refusal has printable errors,
 * and what is accepted is a valid wire form that a second reading does not change. */
#include "lib/model/manifest/documents.h"
#include "lib/model/manifest/manifest.h"
#include "tests/fuzz/fuzz.h"

static bool check(const cJSON *body, void *unused, struct fault *fault)
{
    (void)unused;
    struct manifest manifest;
    if (!manifest_from_json(body, &manifest, fault)) return false;
    manifest_clear(&manifest);
    return true;
}

static void read_body(const char *text, size_t size, bool is_yaml)
{
    g_autoptr(GArray) diagnostics = diagnostics_new();
    g_autoptr(cJSON) body = document_read(text, size, is_yaml, NULL, diagnostics);
    if (document_shape(body) == &reader_entry) {
        cJSON *entry = body;
        body = cJSON_CreateObject();
        cJSON_AddItemToArray(cJSON_AddArrayToObject(body, "children"), entry);
    }
    g_autofree char *wire = cJSON_PrintUnformatted(body);
    if (body != NULL && diagnostics_find(diagnostics, body, check, NULL)) {
        g_autoptr(cJSON) again = document_read(wire, strlen(wire), false, NULL, diagnostics);
        g_assert(diagnostics->len == 0 && cJSON_Compare(body, again, true));
        g_assert(check(again, NULL, &(struct fault){0}));
        return;
    }
    g_assert(diagnostics->len > 0 && diagnostics->len <= DIAGNOSTICS_MAX);
    for (guint i = 0; i < diagnostics->len; i++) {
        const struct diagnostic *diagnostic = &g_array_index(diagnostics, struct diagnostic, i);
        g_assert(diagnostic->line >= 0 && (size_t)diagnostic->line <= size + 1);
        g_assert(*diagnostic->fault.detail != '\0' &&
                 g_utf8_validate(diagnostic->fault.detail, -1, NULL));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = size > 0 ? (const char *)data : "";
    read_body(text, size, true);
    read_body(text, size, false);
    return 0;
}
