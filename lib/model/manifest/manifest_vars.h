/* manifest_vars.h — fills in the ${NAME}s of manifests. Pure.
 *
 * It works on parsed values and not on text, so a value needs no quoting and cannot change a
 * manifest's structure. "$${" stands for "${". */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_VARS_H
#define BROOD_MODEL_MANIFEST_MANIFEST_VARS_H

#include "lib/model/manifest/diagnostics.h"

/* Moves the declarations ("vars") of a manifest and of its children into the object `vars`: name →
 * its default as a string, or null. */
bool manifest_vars_declare(cJSON *vars, cJSON *manifest, struct fault *fault);

/* Sets declared variables from `size` bytes of YAML or JSON that map names to values. Returns false
 * with an error if the text has another form, or a name is not declared. */
bool manifest_vars_load(cJSON *vars, const char *text, size_t size, GError **error);

/* Takes "NAME=VALUE"s (NULL: none). Refuses a name that is not declared, and a variable that has no
 * value afterwards. */
bool manifest_vars_set(cJSON *vars, char *const *assignments, struct fault *fault);

/* Fills in all keys and strings of a manifest or spec. A resulting value is treated like an
 * unquoted scalar, which reader_convert turns into text where the schema has text. Each ${…} that
 * neither `vars` nor the agent fills in is added to `diagnostics`, as is a key that becomes equal
 * to another. */
void manifest_vars_fill(const cJSON *vars, cJSON *manifest, GArray *diagnostics);

/* Changes a spec, a manifest or a list of them so that manifest_vars_fill restores the original. */
void manifest_vars_escape(cJSON *document);

#endif
