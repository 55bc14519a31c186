/* image_tree.h — the files that the layers of a container image add up to. It holds names and
 * attributes; the caller keeps the content. Pure.
 *
 * Layers may be hostile. Links are followed only within the tree, and memory and time are bounded.
 * Errors are ERROR_INVALID or ERROR_TOO_LARGE, after which the tree can only be freed. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_DECIDE_IMAGE_TREE_H
#define BROOD_AGENT_HELPERS_UNPACK_DECIDE_IMAGE_TREE_H

#include "lib/pack/entry_stream.h"

struct image_tree;

struct image_tree *image_tree_new(void);
void image_tree_free(struct image_tree *tree);

/* Adds an entry to the current layer, and copies it. Its path and a hard link's target are as the
 * archive spells them. ENTRY_FIFO stands for every special file: it replaces what has its name, but
 * is not part of the result. `position` is where the caller has a file's content. */
bool image_tree_add(struct image_tree *tree, const struct entry *entry, uint64_t position,
                    GError **error);
/* Applies the current layer: first its whiteouts, and then its other entries in their order. */
bool image_tree_end_layer(struct image_tree *tree, GError **error);
/* Creates a directory and its parents, unless something else is in the way. */
bool image_tree_supply_directory(struct image_tree *tree, const char *path, GError **error);

typedef bool image_tree_visitor(const struct entry *entry, uint64_t position, void *data,
                                GError **error);
/* Visits everything below the root in the order of entry_path_compare. Of several names for one
 * file, all but the first are hard links. A node accepts each of these entries. */
bool image_tree_walk(const struct image_tree *tree, image_tree_visitor *visit, void *data,
                     GError **error);

#endif
