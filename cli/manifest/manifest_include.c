#include "cli/manifest/manifest_include.h"
#include "cli/manifest/manifest_file.h"
#include "lib/base/error.h"
#include <errno.h>
#include <sys/stat.h>

/* The exact limit of "text" is checked with the rest of the spec. */
static bool read_text(const char *path, char **text, GError **error)
{
    struct stat status;
    if (stat(path, &status) != 0)
        return error_set(error, ERROR_INVALID, "cannot read %s: %s", path, g_strerror(errno));
    if (!S_ISREG(status.st_mode))
        return error_set(error, ERROR_INVALID, "%s is not a regular file", path);
    if ((guint64)status.st_size > LIMIT_MANIFEST_BYTES)
        return error_set(error, ERROR_INVALID, "%s is too large; use 'brood artifact push'", path);
    size_t size = 0;
    if (!g_file_get_contents(path, text, &size, error)) return false;
    if (g_utf8_validate_len(*text, size, NULL)) return true;
    return error_set(error, ERROR_INVALID, "%s is not UTF-8 text; use 'brood artifact push'", path);
}

static bool has_value(const cJSON *artifact, const char *key)
{
    const cJSON *value = json_member(artifact, key);
    return value != NULL && !cJSON_IsNull(value);
}

static bool include_file(cJSON *artifact, const GPtrArray *files, GError **error)
{
    const cJSON *source = json_member(artifact, "from_file");
    const char *written = json_source_text(source);
    if (written == NULL) return error_set(error, ERROR_INVALID, "'from_file' must be a path");
    static const char *const rivals[] = {"text", "url", "blob"};
    for (size_t i = 0; i < G_N_ELEMENTS(rivals); i++)
        if (has_value(artifact, rivals[i]))
            return error_set(error, ERROR_INVALID, "'from_file' cannot be used with '%s'",
                             rivals[i]);
    int line = json_line(source);
    g_autofree char *path = manifest_file_resolve(manifest_file_at(files, &(int){line}), written);
    g_autofree char *text = NULL;
    if (!read_text(path, &text, error)) return false;
    cJSON *content = json_put(artifact, "text", cJSON_CreateString(text));
    json_set_source(content, line, NULL, 0);
    if (!has_value(artifact, "to")) {
        g_autofree char *name = g_path_get_basename(path);
        json_put(artifact, "to", cJSON_CreateString(name));
    }
    return true;
}

static void include_in_child(cJSON *manifest, cJSON *child, size_t child_position,
                             const GPtrArray *files, GArray *diagnostics)
{
    size_t position = 0;
    JSON_EACH (artifact, json_member(child, "artifacts")) {
        g_autoptr(GError) error = NULL;
        bool good = !cJSON_IsInvalid(json_member(artifact, "from_file"));
        if (good && has_value(artifact, "from_file")) good = include_file(artifact, files, &error);
        if (error != NULL) {
            g_autofree char *field =
                g_strdup_printf("/children/%zu/artifacts/%zu/from_file", child_position, position);
            struct fault fault;
            fault_set(&fault, FAULT_INVALID, field, "%s", error->message);
            diagnostics_add(diagnostics, manifest, &fault);
        }
        cJSON_Delete(cJSON_DetachItemViaPointer(artifact, json_member(artifact, "from_file")));
        if (!good) json_set_type(artifact, cJSON_Invalid);
        position++;
    }
}

void manifest_include_files(cJSON *manifest, const GPtrArray *files, GArray *diagnostics)
{
    size_t position = 0;
    JSON_EACH (child, json_member(manifest, "children"))
        include_in_child(manifest, child, position++, files, diagnostics);
}
