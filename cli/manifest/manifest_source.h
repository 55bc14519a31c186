/* manifest_source.h — turns the `source` of manifest entries into artifacts. Blocks; one thread. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_SOURCE_H
#define BROOD_CLI_MANIFEST_MANIFEST_SOURCE_H

#include "cli/manifest/local_blobs.h"
#include "lib/model/manifest/diagnostics.h"

/* Replaces each "source" in the array `manifests` by a first artifact and a working directory, and
 * adds the archive to `blobs`. The archive omits the manifests, the files of their secrets, and
 * `var_files`, which ends with NULL or is NULL. `files` is from manifests_read.
 *
 * If `blobs` is NULL, or `diagnostics` has an error already, nothing is read, and the checksums are
 * placeholders. Errors are added to `diagnostics`. */
void manifests_pack_sources(cJSON *manifests, const GPtrArray *files, char *const *var_files,
                            struct local_blobs *blobs, GArray *diagnostics);

#endif
