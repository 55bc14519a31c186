#include "cli/manifest/manifest_source.h"
#include "cli/manifest/manifest_file.h"
#include "cli/manifest/source_archive.h"
#include "cli/manifest/source_tree.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ARTIFACTS "${BROOD_ARTIFACTS}"

struct sources {
    const GPtrArray *files;
    struct local_blobs *blobs;
    GArray *withheld; /* struct stat */
    GHashTable *sums; /* by the real path of each directory that has been packed */
};

/* ---------------------------------------------------------------- what is not shipped */

static void withhold(GArray *withheld, const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0) g_array_append_val(withheld, status);
}

/* The path that `value`, a scalar in one of `files`, names. For g_free. */
static char *path_of(const GPtrArray *files, const cJSON *value)
{
    const char *file = manifest_file_at(files, &(int){json_line(value)});
    return manifest_file_resolve(file ?: ".", json_source_text(value));
}

static void withhold_secrets(GArray *withheld, const GPtrArray *files, const cJSON *child)
{
    JSON_EACH (secret, json_member(child, "secrets")) {
        const cJSON *file = json_member(secret, "from_file");
        if (!cJSON_IsString(file)) continue;
        g_autofree char *path = path_of(files, file);
        withhold(withheld, path);
    }
}

/* A program's own data may have a name and a command or an image, so that is not enough. */
static bool is_surely_spec(const char *file, const cJSON *child)
{
    if (json_member(child, "command") == NULL && json_member(child, "image") == NULL) return false;
    if (json_member(child, "name") != NULL && json_member(child, "secrets") != NULL) return true;
    g_autofree char *source = manifest_file_source(file, child);
    return source != NULL;
}

/* For a manifest that is not being applied, such as that of another stage. */
static void withhold_if_manifest(GArray *withheld, const char *path)
{
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(g_free);
    if (!manifests_read(manifests, files, path, NULL)) return;
    JSON_EACH (manifest, manifests) {
        JSON_EACH (child, json_member(manifest, "children")) {
            if (!is_surely_spec(path, child)) continue;
            withhold(withheld, path);
            withhold_secrets(withheld, files, child);
        }
    }
}

static bool may_be_manifest(const struct source_entry *entry)
{
    if (!S_ISREG(entry->status.st_mode) || entry->status.st_size > LIMIT_MANIFEST_BYTES)
        return false;
    return manifest_file_has_extension(entry->path) &&
           strstr(entry->path, "node_modules/") == NULL &&
           strstr(entry->path, "site-packages/") == NULL;
}

static bool is_withheld(const GArray *withheld, const struct source_entry *entry)
{
    if (S_ISDIR(entry->status.st_mode)) return false;
    EACH_ELEMENT (const struct stat, other, withheld)
        if (other->st_dev == entry->status.st_dev && other->st_ino == entry->status.st_ino)
            return true;
    return false;
}

static void remove_withheld(const struct sources *sources, const char *directory,
                            GPtrArray *entries)
{
    g_autoptr(GArray) withheld = g_array_copy(sources->withheld);
    EACH_POINTER (const struct source_entry, entry, entries) {
        if (!may_be_manifest(entry)) continue;
        g_autofree char *path = g_build_filename(directory, entry->path, NULL);
        withhold_if_manifest(withheld, path);
    }
    for (guint i = entries->len; i-- > 0;)
        if (is_withheld(withheld, entries->pdata[i])) g_ptr_array_remove_index(entries, i);
}

static void find_withheld(struct sources *sources, const cJSON *manifests, char *const *var_files)
{
    EACH_POINTER (const struct manifest_file, file, sources->files)
        withhold(sources->withheld, file->name);
    for (; var_files != NULL && *var_files != NULL; var_files++)
        withhold(sources->withheld, *var_files);
    JSON_EACH (manifest, manifests)
        JSON_EACH (child, json_member(manifest, "children"))
            withhold_secrets(sources->withheld, sources->files, child);
    /* The files in `brood apply - <app.yaml >apply.log`. */
    struct stat status;
    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++)
        if (fstat(stream, &status) == 0) g_array_append_val(sources->withheld, status);
}

/* ---------------------------------------------------------------- packing */

/* Returns the checksum, which is borrowed, or NULL with an error. */
static const char *pack(struct sources *sources, const char *path, GError **error)
{
    g_autofree char *real = realpath(path, NULL);
    if (real == NULL) {
        fail_errno(error, "read", path);
        return NULL;
    }
    const char *known = g_hash_table_lookup(sources->sums, real);
    if (known != NULL) return known;
    g_autoptr(GPtrArray) entries = source_tree_list(real, error);
    if (entries == NULL) return NULL;
    remove_withheld(sources, real, entries);
    if (entries->len == 0) {
        error_set(error, ERROR_INVALID, "%s has no files, apart from those that are left out",
                  real);
        return NULL;
    }
    g_autofree char *name = g_path_get_basename(real), *label = g_strconcat(name, "/", NULL);
    struct summed_file *archive = source_archive_pack(real, entries, label, error);
    if (archive == NULL) return NULL;
    char *sum = g_strdup(summed_file_sum(archive));
    local_blobs_add_file(sources->blobs, sum, label,
                         fcntl(summed_file_descriptor(archive), F_DUPFD_CLOEXEC, 0));
    summed_file_close(archive);
    g_hash_table_insert(sources->sums, g_steal_pointer(&real), sum);
    return sum;
}

/* ---------------------------------------------------------------- the spec */

static bool is_absent(const cJSON *value)
{
    return value == NULL || cJSON_IsNull(value);
}

/* Values of a wrong type are left for validation. */
static void add_artifact(cJSON *child, const char *sum)
{
    cJSON *artifacts = json_member(child, "artifacts");
    if (is_absent(artifacts)) artifacts = json_put(child, "artifacts", cJSON_CreateArray());
    if (!cJSON_IsArray(artifacts)) return;
    cJSON *artifact = cJSON_CreateObject();
    cJSON_AddStringToObject(artifact, "blob", sum);
    cJSON_AddTrueToObject(artifact, "unpack");
    cJSON_InsertItemInArray(artifacts, 0, artifact);
}

/* A relative working directory is one of the source. */
static void set_directory(cJSON *child)
{
    const cJSON *cwd = json_member(child, "cwd");
    const char *written = is_absent(cwd) ? "." : cJSON_GetStringValue(cwd);
    if (written == NULL || *written == '/' || *written == '$') return;
    g_autofree char *path = g_canonicalize_filename(written, "/" ARTIFACTS);
    if (g_str_has_prefix(path, "/" ARTIFACTS)) json_put(child, "cwd", cJSON_CreateString(path + 1));
}

static bool convert(struct sources *sources, cJSON *child, const cJSON *source, GError **error)
{
    g_autofree char *placeholder = g_strnfill(SHA256_DIGITS, '0');
    const char *written = json_source_text(source), *sum = placeholder;
    if (written == NULL || *written == '\0') {
        error_set(error, ERROR_INVALID, "'source' must be the path of a directory, such as '.'");
    } else if (sources->blobs != NULL) {
        g_autofree char *path = path_of(sources->files, source);
        sum = pack(sources, path, error);
        g_prefix_error(error, "cannot pack '%s': ", written);
    }
    /* Also after an error, which would otherwise cause further ones. */
    add_artifact(child, sum ?: placeholder);
    set_directory(child);
    return *error == NULL;
}

static void convert_manifest(struct sources *sources, cJSON *manifest, GArray *diagnostics)
{
    size_t position = 0;
    JSON_EACH (child, json_member(manifest, "children")) {
        cJSON *source = json_member(child, "source");
        g_autofree char *field = g_strdup_printf("/children/%zu/source", position++);
        g_autoptr(GError) error = NULL;
        if (diagnostics->len > 0) sources->blobs = NULL;
        if (!is_absent(source) && !convert(sources, child, source, &error) &&
            !cJSON_IsInvalid(source)) {
            struct fault fault;
            fault_set(&fault, FAULT_INVALID, field, "%s", error->message);
            diagnostics_add(diagnostics, manifest, &fault);
        }
        cJSON_Delete(cJSON_DetachItemViaPointer(child, source));
    }
}

void manifests_pack_sources(cJSON *manifests, const GPtrArray *files, char *const *var_files,
                            struct local_blobs *blobs, GArray *diagnostics)
{
    g_autoptr(GArray) withheld = g_array_new(FALSE, FALSE, sizeof(struct stat));
    g_autoptr(GHashTable) sums = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    struct sources sources = {files, blobs, withheld, sums};
    find_withheld(&sources, manifests, var_files);
    JSON_EACH (manifest, manifests)
        convert_manifest(&sources, manifest, diagnostics);
}
