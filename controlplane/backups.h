/* backups.h — the leader writes periodic backups of the state to a directory. The oldest backup is
 * deleted once a new one is complete.
 *
 * Only the leader is certain to have every acknowledged write. The servers may share one directory;
 * with separate directories, each holds the backups from when its server was the leader. Loop
 * thread only. File I/O runs in a detached thread, so a hung disk blocks nothing else. */
#ifndef BROOD_CONTROLPLANE_BACKUPS_H
#define BROOD_CONTROLPLANE_BACKUPS_H

#include "controlplane/controlplane.h"
#include <uv.h>

struct backup_options {
    const char *folder; /* must exist; NULL: no backups */
    uint64_t every_ms;
    unsigned keep;
    int64_t disk_reserve; /* space to leave free; see disk_reserve_bytes */
    const char *version;  /* of brood; a static string */
};

struct backups;
/* Returns NULL if no directory is configured. */
struct backups *backups_open(uv_loop_t *loop, struct controlplane *plane, uint64_t server_id,
                             const struct backup_options *options);
/* Once the loop has closed its handles, call backups_free. Accepts NULL. */
void backups_close(struct backups *copies);
void backups_free(struct backups *copies);

/* ---- The files, such as brood-20261121T232808Z.snapshot. These block; any thread. */

/* Finds the time of the newest backup, in milliseconds since 1970, or 0 if there is none. Returns
 * false if the directory cannot be read. The directory is never created, because a missing one may
 * mean that its disk is not mounted. */
bool backups_find_newest(const char *folder, uint64_t *at_ms, GError **error);

/* Deletes backups until `keep` (at least 1) remain, and partial files that are at least an hour
 * old. The backup of `at_ms` was just written and is kept. Backups with a later time are deleted
 * first, because a clock was wrong when they were written; then the oldest. */
bool backups_prune(const char *folder, uint64_t at_ms, unsigned keep, GError **error);

#endif
