/* backup_files.h — the files of backups.h: brood-20261121T232808Z.snapshot. Blocks; any
 * thread. */
#ifndef BROOD_CONTROLPLANE_BACKUP_FILES_H
#define BROOD_CONTROLPLANE_BACKUP_FILES_H

#include "raft_fsm/snapshot/snapshot_file.h"

/* Finds when the newest copy was made: milliseconds since 1970; 0: there is none. False: the folder
 * cannot be read. It is never made: where a disk is not mounted, its folder is missing. */
bool copy_folder_newest(const char *folder, uint64_t *at_ms, GError **error);

/* Stores a copy of `at_ms`, and leaves at least as much free as disk_reserve_bytes says. Stops when
 * `*ends` is set (atomically), as if it had failed. */
bool copy_folder_add(const char *folder, uint64_t at_ms, struct snapshot_file *copy,
                     int64_t disk_reserve, const gint *ends, GError **error);

/* Removes copies until there are `keep` (1 or more), and what copies that were interrupted an hour
 * ago or longer have left. The one of `at_ms` has just been made, and stays. Those of a later time
 * go first, since a clock was wrong when they were made; then the oldest. */
bool copy_folder_tidy(const char *folder, uint64_t at_ms, unsigned keep, GError **error);

#endif
