#include "lib/model/spec/artifact.h"
#include "lib/base/hex.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/parameters.h"
#include <glib.h>
#include <string.h>

#define VARIABLE "${BROOD_ARTIFACTS}"
#define TARGET_SIZE 255
#define ARCHITECTURE_SIZE 32
#define DIGEST_PREFIX "sha256:"
#define FOLDER_DIGITS 40 /* short enough for paths, long enough to prevent collisions */

bool sha256_is_valid(const char *text)
{
    return strspn(text, HEX_DIGITS) == SHA256_DIGITS && text[SHA256_DIGITS] == '\0';
}

static bool check_sum(const char *text, struct json_path at, struct fault *fault)
{
    if (text == NULL || sha256_is_valid(text)) return true;
    return json_path_refuse(&at, fault,
                            "invalid SHA-256 '%.80s': must be 64 lower-case hexadecimal digits, as "
                            "printed by sha256sum and 'brood artifact push'",
                            text);
}

bool sha256_check(const char *text, const char *field, struct fault *fault)
{
    return check_sum(text, json_path_start(field), fault);
}

static bool check_url(const char *url, const struct json_path *at, struct fault *fault)
{
    if (!g_str_has_prefix(url, "http://") && !g_str_has_prefix(url, "https://"))
        return json_path_refuse_key(at, "url", fault, "'url' must begin with http:// or https://");
    if (strlen(url) > LIMIT_URL_BYTES)
        return json_path_refuse_key(at, "url", fault, "'url' must have at most %d characters",
                                    LIMIT_URL_BYTES);
    for (const char *c = url; *c != '\0'; c++)
        if (!g_ascii_isgraph(*c))
            return json_path_refuse_key(
                at, "url", fault, "'url' must have only printable ASCII characters and no spaces");
    g_autoptr(GUri) uri = g_uri_parse(url, G_URI_FLAGS_ENCODED, NULL);
    if (uri == NULL || g_uri_get_host(uri) == NULL || g_uri_get_host(uri)[0] == '\0') {
        return json_path_refuse_key(at, "url", fault,
                                    "'url' must be http://HOST/PATH or https://HOST/PATH");
    }
    if (g_uri_get_userinfo(uri) == NULL) return true;
    return json_path_refuse_key(
        at, "url", fault,
        "'url' must not contain a user name or password, which every reader of the spec would see: "
        "use a presigned URL, or 'brood artifact push'");
}

static bool check_text(const Brood__Artifact *artifact, const struct json_path *at,
                       struct fault *fault)
{
    if (artifact->sha256 != NULL)
        return json_path_refuse_key(at, "sha256", fault,
                                    "'text' and 'sha256' cannot be used together");
    if (artifact->unpack)
        return json_path_refuse_key(at, "unpack", fault,
                                    "'text' and 'unpack' cannot be used together");
    if (artifact->to == NULL)
        return json_path_refuse_key(at, "to", fault, "'text' requires a file name in 'to'");
    return true;
}

static bool check_blob(const Brood__ChildSpec *spec, const Brood__Artifact *artifact,
                       const struct json_path *at, struct fault *fault)
{
    const Brood__KeyParameter *declared = parameter_of_artifact(spec, artifact);
    if (declared != NULL) {
        if (declared->default_ == NULL || sha256_is_valid(declared->default_)) return true;
        return json_path_refuse_key(at, "blob", fault, "the default of '%.64s' must be a checksum",
                                    artifact->blob);
    }
    if (artifact->blob != NULL && g_str_has_prefix(artifact->blob, "${BROOD_PARAM_"))
        return json_path_refuse_key(at, "blob", fault,
                                    "'%.64s' is not a parameter in 'on_demand.parameters'",
                                    artifact->blob);
    return check_sum(artifact->blob, json_path_key(at, "blob"), fault);
}

static bool check_source(const Brood__Artifact *artifact, const struct json_path *at,
                         struct fault *fault)
{
    if (!check_sum(artifact->sha256, json_path_key(at, "sha256"), fault)) return false;
    if ((artifact->url != NULL) + (artifact->blob != NULL) + (artifact->text != NULL) != 1)
        return json_path_refuse(at, fault,
                                "an artifact requires exactly one of 'url', 'blob' and 'text'");
    if (artifact->text != NULL) return check_text(artifact, at, fault);
    if (artifact->blob != NULL) {
        if (artifact->sha256 == NULL || strcmp(artifact->sha256, artifact->blob) == 0) return true;
        return json_path_refuse_key(
            at, "sha256", fault,
            "'sha256' must be omitted or equal to 'blob', which is already a checksum");
    }
    if (artifact->sha256 != NULL) return check_url(artifact->url, at, fault);
    return json_path_refuse_key(
        at, "sha256", fault,
        "'sha256' is required with 'url': without it, nodes could run different files");
}

/* Relative, and without empty parts, "." and "..". */
static bool is_plain_path(const char *path)
{
    if (path[0] == '\0' || strlen(path) > TARGET_SIZE) return false;
    for (const char *c = path; *c != '\0'; c++)
        if (g_ascii_iscntrl(*c)) return false;
    g_auto(GStrv) parts = g_strsplit(path, "/", -1);
    for (char **part = parts; *part != NULL; part++)
        if (g_str_has_prefix("..", *part)) return false;
    return true;
}

static bool is_at_or_below(const char *path, const char *folder)
{
    size_t size = strlen(folder);
    return strncmp(path, folder, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

static bool check_target(Brood__Artifact *const *artifacts, size_t index,
                         const struct json_path *at, struct fault *fault)
{
    const Brood__Artifact *artifact = artifacts[index];
    g_autofree char *target = artifact_target(artifact);
    if (!is_plain_path(target) && !(artifact->unpack && strcmp(target, ".") == 0)) {
        if (artifact->to == NULL)
            return json_path_refuse_key(
                at, "to", fault,
                "cannot derive a file name for the artifact: set 'to' to a file name, or set "
                "'unpack' if the artifact is an archive");
        return json_path_refuse_key(at, "to", fault,
                                    "invalid path '%.64s': must be a relative path such as "
                                    "'bin/web', without '.' or '..', and at most %d bytes long",
                                    target, TARGET_SIZE);
    }
    for (size_t i = 0; i < index; i++) {
        g_autofree char *other = artifact_target(artifacts[i]);
        if ((!artifacts[i]->unpack && is_at_or_below(target, other)) ||
            (!artifact->unpack && is_at_or_below(other, target)))
            return json_path_refuse_key(at, "to", fault,
                                        "the path '%.64s' conflicts with the path of the artifact "
                                        "at index %zu",
                                        target, i);
    }
    return true;
}

static bool is_architecture(const char *text)
{
    size_t size = strspn(text, G_CSET_a_2_z G_CSET_DIGITS "_");
    return size > 0 && size <= ARCHITECTURE_SIZE && text[size] == '\0';
}

static bool check_image(const Brood__Image *image, struct json_path at, struct fault *fault)
{
    if (image->blob == NULL)
        return json_path_refuse_key(&at, "blob", fault,
                                    "'image' requires the checksum of an uploaded archive in "
                                    "'blob'; only 'brood apply' resolves a reference");
    if (!check_sum(image->blob, json_path_key(&at, "blob"), fault)) return false;
    if (image->digest != NULL && !(g_str_has_prefix(image->digest, DIGEST_PREFIX) &&
                                   sha256_is_valid(image->digest + strlen(DIGEST_PREFIX))))
        return json_path_refuse_key(
            &at, "digest", fault, "'digest' must be '" DIGEST_PREFIX "' and 64 hexadecimal digits");
    if (image->architecture == NULL || is_architecture(image->architecture)) return true;
    return json_path_refuse_key(&at, "architecture", fault,
                                "'architecture' must be a name such as 'amd64' or 'arm64'");
}

bool artifacts_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    if (spec->image != NULL && !check_image(spec->image, json_path_key(at, "image"), fault))
        return false;
    struct json_path list = json_path_key(at, "artifacts");
    for (size_t i = 0; i < spec->n_artifacts; i++) {
        struct json_path item = json_path_index(&list, i);
        if (!check_blob(spec, spec->artifacts[i], &item, fault)) return false;
        if (!check_source(spec->artifacts[i], &item, fault)) return false;
        if (!check_target(spec->artifacts, i, &item, fault)) return false;
    }
    return true;
}

bool artifacts_hold_path(const Brood__ChildSpec *spec, const char *path)
{
    return spec->n_artifacts > 0 && is_at_or_below(path, VARIABLE);
}

bool artifacts_are_cwd(const Brood__ChildSpec *spec)
{
    return spec->cwd != NULL && artifacts_hold_path(spec, spec->cwd);
}

const char *artifact_sum(const Brood__Artifact *artifact)
{
    if (artifact->blob != NULL) return artifact->blob;
    return artifact->sha256 != NULL ? artifact->sha256 : "";
}

char *artifact_target(const Brood__Artifact *artifact)
{
    if (artifact->to != NULL) return g_strdup(artifact->to);
    g_autofree char *path = NULL;
    if (artifact->unpack || artifact->url == NULL ||
        !g_uri_split(artifact->url, G_URI_FLAGS_ENCODED, NULL, NULL, NULL, NULL, &path, NULL, NULL,
                     NULL))
        return g_strdup(".");
    const char *slash = strrchr(path, '/');
    return g_strdup(slash != NULL ? slash + 1 : path);
}

char *artifact_describe(const Brood__Artifact *artifact)
{
    if (artifact->text != NULL) return g_strdup("inline text");
    if (artifact->url == NULL) return g_strdup_printf("blob %.12s", artifact_sum(artifact));
    return g_strndup(artifact->url, MIN(strcspn(artifact->url, "?#"), 160));
}

char *artifacts_folder(Brood__Artifact *const *artifacts, size_t count)
{
    if (count == 0) return NULL;
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        g_autofree char *target = artifact_target(artifacts[i]);
        g_autofree char *sum =
            artifacts[i]->text != NULL
                ? g_compute_checksum_for_string(G_CHECKSUM_SHA256, artifacts[i]->text, -1)
                : g_strdup(artifact_sum(artifacts[i]));
        g_string_append_printf(text, "%s %s %s\n", sum, artifacts[i]->unpack ? "archive" : "file",
                               target);
    }
    char *folder = g_compute_checksum_for_string(G_CHECKSUM_SHA256, text->str, -1);
    folder[FOLDER_DIGITS] = '\0';
    return folder;
}

/* The result borrows from `image`. */
static Brood__Artifact artifact_of_image(const Brood__Image *image)
{
    Brood__Artifact artifact = BROOD__ARTIFACT__INIT;
    artifact.blob = image->blob;
    artifact.to = IMAGE_TARGET;
    MESSAGE_SET(&artifact, unpack, true);
    return artifact;
}

char *image_folder(const Brood__ChildSpec *spec)
{
    if (spec->image == NULL) return NULL;
    Brood__Artifact archive = artifact_of_image(spec->image);
    return artifacts_folder((Brood__Artifact *[]){&archive}, 1);
}

bool spec_has_downloads(const Brood__ChildSpec *spec)
{
    return spec->image != NULL || spec->n_artifacts > 0;
}

static void add_set(GPtrArray *sets, Brood__Artifact **artifacts, size_t count)
{
    Brood__ArtifactSet set = BROOD__ARTIFACT_SET__INIT;
    set.artifacts = artifacts;
    set.n_artifacts = count;
    g_ptr_array_add(sets, message_copy(&set.base));
}

GPtrArray *spec_artifact_sets(const Brood__ChildSpec *spec)
{
    GPtrArray *sets = g_ptr_array_new_with_free_func(message_free);
    if (spec->image != NULL) {
        Brood__Artifact archive = artifact_of_image(spec->image);
        add_set(sets, (Brood__Artifact *[]){&archive}, 1);
    }
    if (spec->n_artifacts > 0) add_set(sets, spec->artifacts, spec->n_artifacts);
    return sets;
}

char **spec_folders(const Brood__ChildSpec *spec)
{
    char **folders = g_new0(char *, 3);
    size_t count = 0;
    if (spec->image != NULL) folders[count++] = image_folder(spec);
    folders[count] = artifacts_folder(spec->artifacts, spec->n_artifacts);
    return folders;
}
