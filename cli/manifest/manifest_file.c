#include "cli/manifest/manifest_file.h"
#include "cli/command.h"
#include "lib/base/error.h"
#include "lib/model/json/json.h"
#include "lib/model/json/yaml.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/documents.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

static bool is_yaml(const char *path)
{
    return g_str_has_suffix(path, ".yaml") || g_str_has_suffix(path, ".yml");
}

static bool add_yaml(cJSON *manifests, const char *text, size_t size, int line, GError **error)
{
    g_autoptr(cJSON) documents = yaml_parse_source(text, size, line, error);
    for (cJSON *document; (document = cJSON_DetachItemFromArray(documents, 0)) != NULL;)
        if (!manifests_add(manifests, document, error)) return false;
    return documents != NULL;
}

static bool add_text(cJSON *manifests, const char *path, const char *text, size_t size, int line,
                     GError **error)
{
    if (is_yaml(path)) return add_yaml(manifests, text, size, line, error);
    struct fault fault = {0};
    cJSON *document = json_parse_source(text, size, line, &fault);
    if (document != NULL) return manifests_add(manifests, document, error);
    /* Pipes and temporary files have no extension. YAML rarely starts with a quoted key. */
    bool looks_like_json = text[strspn(text, " \t\r\n[{")] == '"';
    if (!looks_like_json && !g_str_has_suffix(path, ".json"))
        return add_yaml(manifests, text, size, line, error);
    return error_set(error, ERROR_INVALID, "%s", fault.detail);
}

static int count_objects(const cJSON *manifests)
{
    int count = 0;
    JSON_EACH (manifest, manifests)
        count += 1 + cJSON_GetArraySize(json_member(manifest, "children"));
    return count;
}

/* Reserves as many line numbers as a file of `size` bytes can have, and returns the first. */
static int track_file(GPtrArray *files, const char *name, size_t size)
{
    const struct manifest_file *last = files->len > 0 ? files->pdata[files->len - 1] : NULL;
    struct manifest_file *file = g_malloc(sizeof *file + strlen(name) + 1);
    file->first_line = last != NULL ? MIN(last->last_line + 1, G_MAXINT / 2) : 1;
    file->last_line = file->first_line + (int)size;
    memcpy(file->name, name, strlen(name) + 1);
    g_ptr_array_add(files, file);
    return file->first_line;
}

bool manifests_read(cJSON *manifests, GPtrArray *files, const char *path, GError **error)
{
    const char *file = strcmp(path, "-") == 0 ? "standard input" : path;
    g_autofree char *text = NULL;
    size_t size = 0;
    if (strcmp(path, "-") == 0) {
        GString *input = read_standard_input(LIMIT_MANIFEST_BYTES);
        size = input->len;
        text = g_string_free(input, FALSE);
        if (ferror(stdin)) return error_set(error, ERROR_INVALID, "%s", g_strerror(errno));
    } else if (!g_file_get_contents(path, &text, &size, error)) {
        return false;
    }
    int count = count_objects(manifests);
    if (size > LIMIT_MANIFEST_BYTES) {
        error_set(error, ERROR_INVALID, "the size exceeds the limit of 8 MiB");
    } else if (add_text(manifests, path, text, size, track_file(files, file, size), error)) {
        if (count_objects(manifests) > count) return true;
        /* With --prune, an empty file would remove everything that it defined before. */
        error_set(error, ERROR_INVALID,
                  "the file contains no manifest or child; add one, or remove the file");
    }
    g_prefix_error(error, "cannot read %s: ", file);
    return false;
}

bool manifest_file_has_extension(const char *path)
{
    return is_yaml(path) || g_str_has_suffix(path, ".json");
}

char *manifest_file_resolve(const char *file, const char *path)
{
    if (g_path_is_absolute(path)) return g_strdup(path);
    g_autofree char *directory = g_path_get_dirname(file);
    return g_build_filename(directory, path, NULL);
}

char *manifest_file_source(const char *file, const cJSON *child)
{
    const char *written = json_string_or_empty(child, "source");
    if (json_member(child, "name") == NULL || *written == '\0') return NULL;
    g_autofree char *path = manifest_file_resolve(file, written);
    return g_file_test(path, G_FILE_TEST_IS_DIR) ? g_canonicalize_filename(path, NULL) : NULL;
}

const char *manifest_file_at(const GPtrArray *files, int *line)
{
    for (guint i = 0; *line > 0 && i < files->len; i++) {
        const struct manifest_file *file = files->pdata[i];
        if (*line > file->last_line) continue;
        *line -= file->first_line - 1;
        return file->name;
    }
    return NULL;
}
