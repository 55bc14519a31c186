#include "cli/image/image_source.h"
#include "lib/base/error.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define REGISTRY "docker://"

/* skopeo's names for what brood-unpack reads itself, and for other places than a registry. */
static const char *const local_transports[] = {"oci:", "oci-archive:", "docker-archive:", NULL};
static const char *const other_transports[] = {
    "docker-daemon:", "containers-storage:", "dir:", NULL};

/* The length of the one with which `reference` begins, or 0. */
static size_t transport_size(const char *reference, const char *const *transports)
{
    for (; *transports != NULL; transports++)
        if (g_str_has_prefix(reference, *transports)) return strlen(*transports);
    return 0;
}

/* ---------------------------------------------------------------- local images */

static bool has_file(const char *directory, const char *name)
{
    g_autofree char *path = g_build_filename(directory, name, NULL);
    return g_file_test(path, G_FILE_TEST_EXISTS);
}

bool image_source_is_layout(const char *path)
{
    return has_file(path, "oci-layout") ||
           (has_file(path, "manifest.json") && has_file(path, "repositories"));
}

/* A file or directory that merely has the name of an image, such as `nginx`, is not meant. */
static bool is_local(const struct image_request *request)
{
    const char *reference = request->reference;
    if (*reference == '.' || *reference == '/') return true;
    if (transport_size(reference, local_transports) > 0) return true;
    g_autofree char *written = g_strndup(reference, strcspn(reference, ":"));
    if (g_regex_match_simple("\\.(tar(\\.\\w+)?|tgz)$", written, 0, 0)) return true;
    g_autofree char *path = g_build_filename(request->directory, written, NULL);
    return image_source_is_layout(path);
}

/* Both the path and the name may contain colons, so the longest path that exists is taken. */
static struct flat_image *get_local(const struct image_request *request, GError **error)
{
    const char *written = request->reference + transport_size(request->reference, local_transports);
    g_autofree char *whole = g_path_is_absolute(written)
                                 ? g_strdup(written)
                                 : g_build_filename(request->directory, written, NULL);
    g_autofree char *path = g_strdup(whole);
    const char *own_part = path + strlen(path) - strlen(written);
    for (char *colon; access(path, F_OK) != 0 && (colon = strrchr(own_part, ':')) != NULL;)
        *colon = '\0';
    const char *rest = whole + strlen(path);
    return image_flatten(request, path, rest + (*rest == ':'), error);
}

/* ---------------------------------------------------------------- skopeo */

/* Its last line is `time="…" level=fatal msg="TEXT"`. For g_free. */
static char *skopeo_reason(char *messages)
{
    const char *text = g_strrstr(g_strstrip(messages), " msg=\"");
    if (text == NULL || !g_str_has_suffix(text + strlen(" msg=\""), "\""))
        return g_strdup(messages);
    messages[strlen(messages) - 1] = '\0';
    return g_strcompress(text + strlen(" msg=\""));
}

static const char *skopeo_advice(const char *reason)
{
    if (strstr(reason, "unauthorized") != NULL || strstr(reason, "denied") != NULL ||
        strstr(reason, "authentication required") != NULL)
        return "; check the name, or log in with 'skopeo login REGISTRY'";
    if (strstr(reason, "HTTP response to HTTPS client") != NULL)
        return "; to use plain HTTP, mark the registry as insecure in registries.conf";
    return "";
}

/* skopeo finds the user's credentials itself. Sets `*output`, for g_free; if `output` is NULL,
 * skopeo writes to stdout. */
static bool run_skopeo(const struct image_request *request, const char *const *words, char **output,
                       GError **error)
{
    g_autofree char *program = g_find_program_in_path("skopeo");
    if (program == NULL)
        return error_set(error, ERROR_NOT_FOUND,
                         "skopeo is needed to pull it, but is not installed; install skopeo, or "
                         "write ./PATH for a local OCI layout or an archive from 'docker save'");
    g_autoptr(GStrvBuilder) builder = g_strv_builder_new();
    g_strv_builder_add_many(builder, program, "--override-os", "linux", "--override-arch",
                            request->architectures[0], NULL);
    g_strv_builder_addv(builder, (const char **)words);
    g_auto(GStrv) arguments = g_strv_builder_end(builder);
    g_autofree char *messages = NULL;
    int status;
    if (!g_spawn_sync(request->directory, arguments, NULL, G_SPAWN_CLOEXEC_PIPES, NULL, NULL,
                      output, &messages, &status, error))
        return false;
    if (status == 0) return true;
    g_autofree char *reason = skopeo_reason(messages);
    return error_set(error, ERROR_FAILED, "skopeo failed: %s%s", reason, skopeo_advice(reason));
}

static struct flat_image *pull(const struct image_request *request, const char *source,
                               GError **error)
{
    g_autofree char *scratch = image_cache_make_scratch(error);
    if (scratch == NULL) return NULL;
    fprintf(stderr, "%s: pulling\n", request->reference);
    g_autofree char *layout = g_strconcat("oci:", scratch, ":image", NULL), *output = NULL;
    /* A layout cannot hold signatures. skopeo still verifies them, if its policy says so. */
    const char *const words[] = {"copy",
                                 "--remove-signatures",
                                 "--retry-times=3",
                                 "--dest-oci-accept-uncompressed-layers",
                                 source,
                                 layout,
                                 NULL};
    struct flat_image *image = NULL;
    /* Its output is progress, which must not get into a pipe or a file. */
    if (run_skopeo(request, words, isatty(STDOUT_FILENO) ? NULL : &output, error))
        image = image_flatten(request, scratch, "", error);
    image_cache_remove_scratch(scratch);
    return image;
}

/* The digest that the name has now, for g_free. */
static char *find_digest(const struct image_request *request, const char *name, GError **error)
{
    if (strchr(name, '@') != NULL) return g_strdup(strchr(name, '@') + 1);
    g_autofree char *source = g_strconcat(REGISTRY, name, NULL), *manifest = NULL;
    if (!run_skopeo(request, (const char *[]){"inspect", "--raw", source, NULL}, &manifest, error))
        return NULL;
    g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, manifest, -1);
    return g_strconcat("sha256:", sum, NULL);
}

/* Pulls by digest, because the tag may move meanwhile. */
static struct flat_image *get_from_registry(const struct image_request *request, GError **error)
{
    const char *name = request->reference;
    if (g_str_has_prefix(name, REGISTRY)) name += strlen(REGISTRY);
    g_autofree char *digest = find_digest(request, name, error);
    if (digest == NULL) return NULL;
    g_autofree char *architectures = g_strjoinv(" ", (char **)request->architectures);
    g_autofree char *key = g_strconcat(digest, " for ", architectures, NULL);
    struct flat_image *image = image_cache_find(key);
    if (image != NULL) return image;

    g_autofree char *repository = g_strndup(name, strcspn(name, "@"));
    char *tag = strchr(strrchr(repository, '/') ?: repository, ':');
    if (tag != NULL) *tag = '\0';
    g_autofree char *source = g_strconcat(REGISTRY, repository, "@", digest, NULL);
    image = pull(request, source, error);
    if (image == NULL) return NULL;
    /* The copy's own digest may differ, and could not be pulled. */
    json_put(image->description, "digest", cJSON_CreateString(digest));
    image_cache_record(key, image);
    return image;
}

struct flat_image *image_source_get(const struct image_request *request, GError **error)
{
    if (transport_size(request->reference, other_transports) > 0)
        return pull(request, request->reference, error);
    if (is_local(request)) return get_local(request, error);
    return get_from_registry(request, error);
}
