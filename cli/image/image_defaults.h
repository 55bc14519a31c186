/* image_defaults.h — writes the settings of a container image into the fields that a spec leaves
 * unset (docs/reference/images.md#defaults). Pure. */
#ifndef BROOD_CLI_IMAGE_IMAGE_DEFAULTS_H
#define BROOD_CLI_IMAGE_IMAGE_DEFAULTS_H

#include "lib/model/json/json_tree.h"

/* `child` is a valid manifest entry after reader_convert, and loses `image.args`. `description` is
 * that of a struct flat_image, and may be hostile; the caller validates the result. Adds a sentence
 * for g_free to `warnings` for each setting that has no effect. */
bool image_defaults_apply(cJSON *child, const cJSON *description, GPtrArray *warnings,
                          GError **error);

#endif
