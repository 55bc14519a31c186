/* image_flatten.h — has brood-unpack turn a local image into one archive. Blocks; one thread. */
#ifndef BROOD_CLI_IMAGE_IMAGE_FLATTEN_H
#define BROOD_CLI_IMAGE_IMAGE_FLATTEN_H

#include "cli/image/image_cache.h"

struct image_request {
    const char *reference;      /* as the manifest has it */
    const char *directory;      /* of the manifest */
    char *const *architectures; /* at least one; see agent/helpers/unpack/decide/image_index.h */
};

/* `path` and `name` are as in agent/helpers/unpack/flatten.h. Takes the archive from the cache, or
 * adds it there. Returns NULL with an error. */
struct flat_image *image_flatten(const struct image_request *request, const char *path,
                                 const char *name, GError **error);

#endif
