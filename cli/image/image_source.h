/* image_source.h — finds the image that a reference means, on this machine or through skopeo
 * (docs/reference/images.md#references). Blocks; one thread. */
#ifndef BROOD_CLI_IMAGE_IMAGE_SOURCE_H
#define BROOD_CLI_IMAGE_IMAGE_SOURCE_H

#include "cli/image/image_flatten.h"

/* Reports its progress on stderr. Returns NULL with an error. */
struct flat_image *image_source_get(const struct image_request *request, GError **error);

/* Whether `path` is a directory that holds images. */
bool image_source_is_layout(const char *path);

#endif
