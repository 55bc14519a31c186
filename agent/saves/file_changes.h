/* file_changes.h — compares a directory with an index, and reads the blocks that a new version
 * needs. It also implements file_check. Blocks; one thread at a time for each index. */
#ifndef BROOD_AGENT_SAVES_FILE_CHANGES_H
#define BROOD_AGENT_SAVES_FILE_CHANGES_H

#include "agent/saves/file_capture.h"
#include "agent/saves/file_spool.h"

/* Set `is_base`, `next` to a new index, and initialise the spool. */
struct file_changes {
    bool is_base;            /* everything then counts as changed since the base */
    struct file_index *next; /* gets the directory as it is */
    struct file_spool spool; /* gets the blocks of `next` that have BLOCK_IS_NEW, in order */
    bool differs;            /* from the version of the old index */
};

bool file_changes_collect(const struct file_index *index, int directory,
                          const struct capture_options *options, struct file_changes *changes,
                          GError **error);

#endif
