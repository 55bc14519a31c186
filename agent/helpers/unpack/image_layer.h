/* image_layer.h — reads one layer of a container image. The process must be in the C locale; in
 * another one, libarchive would normalise names. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_IMAGE_LAYER_H
#define BROOD_AGENT_HELPERS_UNPACK_IMAGE_LAYER_H

#include "agent/helpers/unpack/decide/image_tree.h"
#include "agent/helpers/unpack/image_files.h"
#include "lib/model/json/json_tree.h"

/* Verifies `layer`, an item of "layers" from image_index_select, and applies it to the tree. The
 * content of its files goes to the spool. `*budget` is as for budget_take. */
bool image_layer_apply(struct image_files *files, const cJSON *layer, struct image_tree *tree,
                       uint64_t *budget, GError **error);

#endif
