/* manifest_images.h — turns the image references of manifests into blobs and ordinary fields. An
 * `image` that has a `blob` is left alone. All of this follows reader_convert. One thread. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_IMAGES_H
#define BROOD_CLI_MANIFEST_MANIFEST_IMAGES_H

#include "cli/manifest/local_blobs.h"
#include "lib/model/manifest/diagnostics.h"

/* Adds the errors that can be found without reading an image to `diagnostics`. */
void manifest_check_images(const cJSON *manifest, GArray *diagnostics);
/* Supplies what validation requires in place of the images that have not been resolved. */
void manifest_fake_images(cJSON *manifest);

/* Gets each image of the valid `manifests`, adds it to `blobs`, and completes its spec. `files` is
 * from manifests_read. The architecture is that of the nodes, or of this machine if `api` is NULL.
 * Refuses a default that would move existing data, and a new `reference` for the deployed `blob`.
 * Blocks. Prints progress, warnings and errors on stderr, and returns the exit code. */
int manifests_resolve_images(cJSON *manifests, const GPtrArray *files, struct api *api,
                             struct local_blobs *blobs);

#endif
