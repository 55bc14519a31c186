#include "cli/manifest/manifest_source.h"
#include "cli/manifest/manifest_file.h"
#include "cli/manifest/source_archive.h"
#include "cli/manifest/source_tree.h"
#include "cli/output/table.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/sandbox_paths.h"
#include <fcntl.h>
#include <stdio.h>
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

/* ---------------------------------------------------------------- warnings */

/* Of each kind, for one directory. */
#define WARNINGS_MAX 5

static bool is_private(const struct stat *status)
{
    return (status->st_mode & (S_IRGRP | S_IROTH)) == 0;
}

/* The modes of installed packages are not their user's choice. */
static bool is_in_environment(const char *directory, const char *path)
{
    g_autofree char *parent = g_strconcat("/", path, NULL);
    if (strstr(parent, "/node_modules/") != NULL) return true;
    for (char *slash; (slash = strrchr(parent, '/')) != parent;) {
        *slash = '\0';
        g_autofree char *venv = g_build_filename(directory, parent, "pyvenv.cfg", NULL);
        g_autofree char *conda = g_build_filename(directory, parent, "conda-meta", NULL);
        if (access(venv, F_OK) == 0 || access(conda, F_OK) == 0) return true;
    }
    return false;
}

/* A link that leaves and comes back counts too, because the directory has another name on a node.
 */
static bool is_link_to_outside(const char *directory, const struct source_entry *entry)
{
    if (!S_ISLNK(entry->status.st_mode)) return false;
    g_autofree char *link = g_build_filename(directory, entry->path, NULL);
    g_autofree char *target = g_file_read_link(link, NULL);
    if (target == NULL || *target == '/') return false;
    g_autofree char *parent = g_path_get_dirname(entry->path);
    g_autofree char *joined = g_build_filename(parent, target, NULL);
    g_auto(GStrv) names = g_strsplit(joined, "/", -1);
    int depth = 0;
    for (char **name = names; *name != NULL && depth >= 0; name++)
        if (strcmp(*name, "..") == 0) depth--;
        else if (**name != '\0' && strcmp(*name, ".") != 0) depth++;
    return depth < 0;
}

static void warn_of_entry(const char *directory, const struct source_entry *entry, const char *text,
                          unsigned *count)
{
    *count += 1;
    g_autofree char *path = g_build_filename(directory, entry->path, NULL);
    g_autofree char *safe = text_for_terminal(path);
    if (*count <= WARNINGS_MAX) fprintf(stderr, "warning: %s %s\n", safe, text);
}

static void warn_of_entries(const char *directory, const GPtrArray *entries)
{
    /* Under a strict umask everything is private, so a mode says nothing. */
    struct stat top;
    bool is_open = stat(directory, &top) == 0 && !is_private(&top);
    unsigned private_count = 0, link_count = 0;
    const char *named = NULL; /* the last private entry, which may be a directory */
    EACH_POINTER (const struct source_entry, entry, entries) {
        if (is_link_to_outside(directory, entry))
            warn_of_entry(directory, entry,
                          "is a link that leaves the source, so it will dangle on a node",
                          &link_count);
        if (!is_open || !is_private(&entry->status)) continue;
        if (named != NULL && sandbox_path_is_within(entry->path, named)) continue;
        if (is_in_environment(directory, entry->path)) continue;
        named = entry->path;
        warn_of_entry(directory, entry,
                      "is private, but other users of a node may be able to read its upload; list "
                      "it in " SOURCE_IGNORE_FILE ", or make it readable",
                      &private_count);
    }
    if (private_count > WARNINGS_MAX)
        fprintf(stderr, "warning: %u more files are private\n", private_count - WARNINGS_MAX);
    if (link_count > WARNINGS_MAX)
        fprintf(stderr, "warning: %u more links leave the source\n", link_count - WARNINGS_MAX);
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
    warn_of_entries(real, entries);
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
