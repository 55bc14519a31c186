/* artifact.h — the artifacts of a spec: which are valid, and where their files go. Pure; any
 * thread. */
#ifndef BROOD_MODEL_SPEC_ARTIFACT_H
#define BROOD_MODEL_SPEC_ARTIFACT_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>

#define SHA256_DIGITS 64
#define ARTIFACTS_DIRECTORY "artifacts" /* below an agent's data directory */
#define LIBRARIES_DIRECTORY "libraries" /* likewise: brood's own libraries for workers */

/* 64 hexadecimal digits in lower case, as sha256sum prints them. */
bool sha256_is_valid(const char *text);
/* The same with a fault that names `field`. */
bool sha256_check(const char *text, const char *field, struct fault *fault);

/* Validates `artifacts`, and what identifies the `image`, of the spec at `at`. */
bool artifacts_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);
/* Whether the spec has artifacts, and `path` is ${BROOD_ARTIFACTS} or below it. */
bool artifacts_hold_path(const Brood__ChildSpec *spec, const char *path);
/* Whether the working directory is such a path. */
bool artifacts_are_cwd(const Brood__ChildSpec *spec);

/* The checksum that the download of a URL or a blob must have; borrowed. */
const char *artifact_sum(const Brood__Artifact *artifact);
/* `to`, or else "." for an archive and the last part of the URL's path for a file. For g_free. */
char *artifact_target(const Brood__Artifact *artifact);
/* For messages: "blob 3fa2…", "inline text", or the URL without its query, which may be a
 * signature. For g_free. */
char *artifact_describe(const Brood__Artifact *artifact);
/* The name of the directory that holds these artifacts on a node. It depends on their content, not
 * on their source. For g_free; NULL if `count` is 0. */
char *artifacts_folder(Brood__Artifact *const *artifacts, size_t count);
/* The same for the directory that holds the spec's image; NULL if it has none. */
char *image_folder(const Brood__ChildSpec *spec);
/* To a node, an image is an archive with this `to`, which no spec may give to an artifact. */
#define IMAGE_TARGET "/"

/* Whether a node must fetch anything before it can start the spec. */
bool spec_has_downloads(const Brood__ChildSpec *spec);
/* What it must fetch: a Brood__ArtifactSet for the image, and one for `artifacts`. They have a
 * directory each, so that a change of one does not fetch the other again. For g_ptr_array_unref. */
GPtrArray *spec_artifact_sets(const Brood__ChildSpec *spec);
/* The names of those directories, for g_strfreev. */
char **spec_folders(const Brood__ChildSpec *spec);

#endif
