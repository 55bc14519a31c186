#include "cli/manifest/manifest_search.h"
#include "cli/image/image_source.h"
#include "cli/manifest/manifest_file.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/model/manifest/manifest_vars.h"
#include "lib/model/spec/sandbox_paths.h"
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

struct candidate {
    char *path;
    bool is_argument;
    int cause;        /* the errno with which it could not be examined, or 0 */
    cJSON *manifests; /* NULL if the file was not read, or cannot be parsed */
};

struct search {
    GPtrArray *candidates, *ignored;
    GHashTable *visited, *included; /* sets of real paths; --var-file counts as included */
    GPtrArray *patterns; /* the absolute paths of "from_file", with * for each variable */
    GPtrArray *programs; /* the absolute paths of "source" */
    cJSON *vars;
    unsigned sightings; /* of files that may be manifests, and of entries visited before */
};

static void candidate_free(void *data)
{
    struct candidate *candidate = data;
    g_free(candidate->path);
    cJSON_Delete(candidate->manifests);
    g_free(candidate);
}

/* ---------------------------------------------------------------- listing */

static struct candidate *add_candidate(struct search *search, const char *path, bool is_argument)
{
    struct candidate *candidate = g_new0(struct candidate, 1);
    candidate->path = g_strdup(path);
    candidate->is_argument = is_argument;
    g_ptr_array_add(search->candidates, candidate);
    return candidate;
}

/* Whether a package manager has filled the directory. */
static bool has_packages(const char *name)
{
    return g_strv_contains((const char *[]){"node_modules", "site-packages", "conda-meta", NULL},
                           name);
}

static bool add_entry(struct search *search, const char *path, GError **error)
{
    g_autofree char *real = realpath(path, NULL);
    if (real == NULL) {
        int cause = errno;
        add_candidate(search, path, false)->cause = cause;
        search->sightings++;
        return true;
    }
    bool is_directory = g_file_test(path, G_FILE_TEST_IS_DIR);
    if (is_directory && image_source_is_layout(path)) return true;
    if (!is_directory && !manifest_file_has_extension(path)) {
        add_candidate(search, path, false);
        return true;
    }
    bool is_new = g_hash_table_add(search->visited, g_steal_pointer(&real));
    if (!is_new || !is_directory) search->sightings++;
    if (!is_new) return true;
    if (!is_directory) {
        add_candidate(search, path, false);
        return true;
    }
    g_autoptr(GDir) directory = g_dir_open(path, 0, error);
    if (directory == NULL) return false;
    g_autoptr(GPtrArray) entries = g_ptr_array_new_with_free_func(g_free);
    for (const char *name = g_dir_read_name(directory); name != NULL;
         name = g_dir_read_name(directory))
        g_ptr_array_add(name[0] == '.' || has_packages(name) ? search->ignored : entries,
                        g_build_filename(path, name, NULL));
    g_ptr_array_sort(entries, compare_strings);
    EACH_POINTER (const char, entry, entries)
        if (!add_entry(search, entry, error)) return false;
    return true;
}

static bool add_argument(struct search *search, const char *path, GError **error)
{
    if (strcmp(path, "-") == 0 || !g_file_test(path, G_FILE_TEST_IS_DIR)) {
        add_candidate(search, path, true);
        return true;
    }
    unsigned before = search->sightings;
    if (!add_entry(search, path, error)) return false;
    if (search->sightings > before) return true;
    return error_set(error, ERROR_INVALID, "%s contains no .json, .yaml or .yml file", path);
}

/* ---------------------------------------------------------------- finding included files */

static bool has_spec(const struct candidate *candidate)
{
    JSON_EACH (manifest, candidate->manifests) {
        JSON_EACH (child, json_member(manifest, "children"))
            if (json_member(child, "name") != NULL &&
                (cJSON_IsArray(json_member(child, "command")) ||
                 (json_string(child, "command") != NULL && json_string(child, "source") != NULL)))
                return true;
    }
    return false;
}

static void parse_candidate(struct search *search, struct candidate *candidate)
{
    const char *path = candidate->path;
    if (!candidate->is_argument && !manifest_file_has_extension(path)) return;
    /* A pipe can be read only once. */
    if (strcmp(path, "-") == 0 || !g_file_test(path, G_FILE_TEST_IS_REGULAR)) return;
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(g_free);
    if (!manifests_read(manifests, files, path, NULL)) return;
    struct fault fault;
    JSON_EACH (manifest, manifests)
        manifest_vars_declare(search->vars, manifest, &fault);
    candidate->manifests = g_steal_pointer(&manifests);
}

static void record_included(struct search *search, const char *path)
{
    char *real = realpath(path, NULL);
    if (real != NULL) g_hash_table_add(search->included, real);
}

/* Returns the path that `source` in `file` names with these variables, for g_free. */
static char *source_path(const cJSON *source, const cJSON *vars, const char *file)
{
    g_autoptr(cJSON) copy = cJSON_Duplicate(source, true);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    manifest_vars_fill(vars, copy, diagnostics);
    return manifest_file_resolve(file, json_string_or_empty(copy, "from_file"));
}

static void record_sources(struct search *search, const cJSON *sources, const char *file)
{
    JSON_EACH (source, sources) {
        if (json_string(source, "from_file") == NULL) continue;
        g_autofree char *path = source_path(source, search->vars, file);
        record_included(search, path);
        g_autoptr(cJSON) wildcards = cJSON_CreateObject();
        JSON_EACH (variable, search->vars)
            cJSON_AddStringToObject(wildcards, variable->string, "*");
        g_autofree char *pattern = source_path(source, wildcards, file);
        g_ptr_array_add(search->patterns, g_canonicalize_filename(pattern, NULL));
    }
}

static void record_program(struct search *search, const cJSON *child, const char *file)
{
    if (json_member(child, "source") == NULL) return;
    g_autoptr(cJSON) copy = cJSON_Duplicate(child, true);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    manifest_vars_fill(search->vars, copy, diagnostics);
    char *directory = manifest_file_source(file, copy);
    if (directory != NULL) g_ptr_array_add(search->programs, directory);
}

/* Errors are ignored here, because they are reported when the selected files are read. */
static void find_included(struct search *search, const struct manifest_sources *sources)
{
    EACH_POINTER (struct candidate, candidate, search->candidates)
        parse_candidate(search, candidate);
    for (char **file = sources->var_files; file != NULL && *file != NULL; file++) {
        if (!g_file_test(*file, G_FILE_TEST_IS_REGULAR)) continue;
        record_included(search, *file);
        g_autofree char *text = NULL;
        size_t size = 0;
        if (g_file_get_contents(*file, &text, &size, NULL))
            manifest_vars_load(search->vars, text, size, NULL);
    }
    struct fault fault;
    manifest_vars_set(search->vars, sources->vars, &fault);
    EACH_POINTER (const struct candidate, candidate, search->candidates) {
        JSON_EACH (manifest, candidate->manifests) {
            JSON_EACH (child, json_member(manifest, "children")) {
                record_sources(search, json_member(child, "artifacts"), candidate->path);
                record_sources(search, json_member(child, "secrets"), candidate->path);
                record_program(search, child, candidate->path);
            }
        }
    }
}

/* ---------------------------------------------------------------- selecting */

/* Whether a file only assigns declared variables, as that of another stage does. */
static bool is_var_file(const struct search *search, const struct candidate *candidate)
{
    if (cJSON_GetArraySize(candidate->manifests) != 1) return false;
    const cJSON *manifest = cJSON_GetArrayItem(candidate->manifests, 0);
    const cJSON *documents = json_member(manifest, "children");
    if (cJSON_GetArraySize(manifest) != 1 || cJSON_GetArraySize(documents) != 1) return false;
    const cJSON *map = cJSON_GetArrayItem(documents, 0);
    JSON_EACH (item, map)
        if (json_source_text(item) == NULL || json_member(search->vars, item->string) == NULL)
            return false;
    return cJSON_GetArraySize(map) > 0;
}

static bool contains_command(const cJSON *value)
{
    JSON_EACH (item, value)
        if (contains_command(item)) return true;
    return json_member(value, "command") != NULL;
}

/* Also true for a manifest in which one field is misspelled. */
static bool resembles_manifest(const struct candidate *candidate)
{
    JSON_EACH (manifest, candidate->manifests) {
        if (json_member(manifest, "children") != NULL && cJSON_GetArraySize(manifest) > 1)
            return true;
        JSON_EACH (child, json_member(manifest, "children"))
            if (json_member(child, "name") != NULL || json_member(child, "application") != NULL)
                return true;
    }
    return contains_command(candidate->manifests);
}

/* Whether other values of the variables would include this file. */
static bool is_included_by_another_stage(const struct search *search,
                                         const struct candidate *candidate)
{
    if (candidate->manifests == NULL || resembles_manifest(candidate)) return false;
    g_autofree char *path = g_canonicalize_filename(candidate->path, NULL);
    EACH_POINTER (const char, pattern, search->patterns)
        if (fnmatch(pattern, path, FNM_PATHNAME) == 0) return true;
    return false;
}

/* A manifest with a mistake in its syntax must not be skipped. */
static bool has_line_of_spec(const char *path)
{
    g_autofree char *text = NULL;
    if (!manifest_file_has_extension(path) || !g_file_test(path, G_FILE_TEST_IS_REGULAR))
        return false;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return true;
    return g_regex_match_simple("^(- |  )?\"?(command|source|image|children)\"?:", text,
                                G_REGEX_MULTILINE | G_REGEX_RAW, 0);
}

/* Unlike resembles_manifest, this is false for package.json, or a list of names and pictures. */
static bool names_workload(const struct candidate *candidate)
{
    if (candidate->manifests == NULL) return has_line_of_spec(candidate->path);
    bool is_json = g_str_has_suffix(candidate->path, ".json");
    JSON_EACH (manifest, candidate->manifests) {
        if (json_member(manifest, "application") != NULL || json_member(manifest, "vars") != NULL)
            return true;
        JSON_EACH (child, json_member(manifest, "children")) {
            if (json_member(child, "name") == NULL) continue;
            if (json_member(child, "command") != NULL) return true;
            g_autofree char *source = manifest_file_source(candidate->path, child);
            if (is_json && source == NULL) continue;
            if (json_member(child, "image") != NULL || json_member(child, "source") != NULL)
                return true;
        }
    }
    return false;
}

static bool is_of_program(const struct search *search, const struct candidate *candidate)
{
    g_autofree char *path = g_canonicalize_filename(candidate->path, NULL);
    EACH_POINTER (const char, directory, search->programs)
        if (sandbox_path_is_within(path, directory)) return !names_workload(candidate);
    return false;
}

static GPtrArray *select_manifests(const struct search *search, GError **error)
{
    g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
    EACH_POINTER (const struct candidate, candidate, search->candidates) {
        g_autofree char *real = realpath(candidate->path, NULL);
        if (candidate->is_argument) {
            g_ptr_array_add(paths, g_strdup(candidate->path));
            continue;
        }
        if (real != NULL && g_hash_table_contains(search->included, real)) {
            if (!has_spec(candidate)) continue;
            error_set(error, ERROR_INVALID,
                      "%s looks like a manifest, but 'from_file' or --var-file names it; if it is "
                      "not a manifest, change its extension",
                      candidate->path);
            return NULL;
        }
        if (is_var_file(search, candidate) || is_included_by_another_stage(search, candidate))
            continue;
        bool has_extension = manifest_file_has_extension(candidate->path);
        if (is_of_program(search, candidate)) {
            if (has_extension) g_ptr_array_add(search->ignored, g_strdup(candidate->path));
            continue;
        }
        if (candidate->cause != 0) {
            error_set(error, ERROR_INVALID, "cannot read %s: %s", candidate->path,
                      g_strerror(candidate->cause));
            return NULL;
        }
        g_ptr_array_add(has_extension ? paths : search->ignored, g_strdup(candidate->path));
    }
    g_ptr_array_sort(search->ignored, compare_strings);
    return g_steal_pointer(&paths);
}

GPtrArray *manifest_search(const struct manifest_sources *sources, GPtrArray *ignored,
                           GError **error)
{
    g_autoptr(GPtrArray) candidates = g_ptr_array_new_with_free_func(candidate_free);
    g_autoptr(GPtrArray) patterns = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GPtrArray) programs = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GHashTable) visited = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GHashTable) included = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(cJSON) vars = cJSON_CreateObject();
    struct search search = {.candidates = candidates,
                            .ignored = ignored,
                            .visited = visited,
                            .included = included,
                            .patterns = patterns,
                            .programs = programs,
                            .vars = vars};
    for (char **path = sources->paths; *path != NULL; path++)
        if (!add_argument(&search, *path, error)) return NULL;
    if (search.sightings > 0) find_included(&search, sources);
    return select_manifests(&search, error);
}
