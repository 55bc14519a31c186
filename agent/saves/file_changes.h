/* file_changes.h — compares a directory with an index, and reads the blocks that a new version
 * needs. It also implements file_check. Blocks; one thread at a time for each index. */
#ifndef BROOD_AGENT_SAVES_FILE_CHANGES_H
#define BROOD_AGENT_SAVES_FILE_CHANGES_H

#include "agent/saves/file_capture.h"
#include "lib/pack/entry_rules.h"

struct file_changes {
    bool is_base;               /* everything then counts as changed */
    GPtrArray *files;           /* struct indexed_file with their runs, by entry_path_compare */
    struct file_spool spool;    /* the content of their runs, in order */
    uint64_t bytes;             /* about the size of their stream */
    struct entry_totals totals; /* of the new version */
};

/* Fills in `changes`, which the caller clears, also after an error. */
bool file_changes_collect(struct file_index *index, int directory,
                          const struct capture_options *options, struct file_changes *changes,
                          GError **error);
void file_changes_clear(struct file_changes *changes);

#endif
