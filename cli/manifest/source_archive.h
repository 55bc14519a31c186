/* source_archive.h — packs the files of a `source` directory as a tar.zst. Blocks; one thread.
 *
 * The archive depends only on names, contents, link targets and whether each file is executable
 * (docs/design/rollouts.md#source-directories). */
#ifndef BROOD_CLI_MANIFEST_SOURCE_ARCHIVE_H
#define BROOD_CLI_MANIFEST_SOURCE_ARCHIVE_H

#include "lib/client/summed_file.h"

/* `directory` is a real path, and `entries` are from source_tree_list. Shows progress under
 * `label`. Returns a temporary file without a name, for summed_file_close. Returns NULL with an
 * error if a file cannot be read or has changed since it was listed, or if a node would refuse the
 * size. */
struct summed_file *source_archive_pack(const char *directory, const GPtrArray *entries,
                                        const char *label, GError **error);

#endif
