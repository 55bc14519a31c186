/* manifest_include.h — includes local files in the artifacts of a manifest. Blocks; any thread. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_INCLUDE_H
#define BROOD_CLI_MANIFEST_MANIFEST_INCLUDE_H

#include "lib/model/manifest/diagnostics.h"

/* Replaces each artifact's "from_file" by "text" with the file's exact content. "to" defaults to
 * the file's name. `files` is from manifests_read. Errors are added to `diagnostics`. */
void manifest_include_files(cJSON *manifest, const GPtrArray *files, GArray *diagnostics);

#endif
