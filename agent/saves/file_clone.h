/* file_clone.h — finds the changed parts of a large file without reading it, on file systems with
 * reflinks, such as XFS and btrfs. A clone shares its extents with the file, so a later write has
 * to go elsewhere, even one through a mapping. Two clones therefore have the same bytes wherever
 * they have the same extents. Blocks; any thread. */
#ifndef BROOD_AGENT_SAVES_FILE_CLONE_H
#define BROOD_AGENT_SAVES_FILE_CLONE_H

#include "lib/pack/entry_stream.h"

/* A smaller file is read faster than it is cloned. */
#define CLONE_BYTES_MIN (UINT64_C(4) << 20)

struct file_clone {
    int file; /* unnamed */
};

/* Clones the open `file` into the directory `scratch`. Returns NULL if that is not possible, if the
 * file no longer has this size, or if the node has too many clones. */
struct file_clone *file_clone_new(int file, uint64_t size, const char *scratch);
/* Accepts NULL. */
void file_clone_free(struct file_clone *clone);
/* Extends the empty `runs` by RUN_OLD where both are known to have the same blocks, and by RUN_NEW
 * between these parts. The rest after the last run may differ too. */
void file_clone_compare(const struct file_clone *old, const struct file_clone *new, GArray *runs);

#endif
