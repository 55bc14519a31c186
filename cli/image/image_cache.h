/* image_cache.h — the flattened images in $XDG_CACHE_HOME/brood/images. Several commands may use
 * it at once, and it may be deleted at any time between them. Blocks; one thread. */
#ifndef BROOD_CLI_IMAGE_IMAGE_CACHE_H
#define BROOD_CLI_IMAGE_IMAGE_CACHE_H

#include "lib/client/summed_file.h"
#include "lib/model/json/json_tree.h"

struct flat_image {
    /* See agent/helpers/unpack/decide/image_index.h. It also has `filled_volumes`, the paths of the
     * volumes in which the image has files. */
    cJSON *description;
    struct summed_file *archive;
};
typedef struct flat_image flat_image;
/* Accepts NULL. */
void flat_image_free(struct flat_image *image);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(flat_image, flat_image_free)

/* Returns the image that was recorded under `key`, or NULL if it is missing or damaged. */
struct flat_image *image_cache_find(const char *key);
/* The image's archive must be in the cache. A failure only makes a later command slower. */
void image_cache_record(const char *key, const struct flat_image *image);

/* Returns a new, empty directory in the cache, for g_free, or NULL with an error. Until
 * it is removed, SIGINT and SIGHUP, which a terminal also sends to skopeo and brood-unpack, are
 * deferred. What a killed command has left is removed when no other has such a directory. */
char *image_cache_make_scratch(GError **error);
void image_cache_remove_scratch(const char *path);
/* Moves an archive from such a directory into the cache, and removes the least recently used ones
 * that exceed the cache's size. */
bool image_cache_keep(const char *path, struct summed_file *archive, GError **error);

#endif
