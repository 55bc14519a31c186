/* backups.h — the leader writes periodic backups of the state and its files to a directory. The
 * oldest backup of the same owner, which is a cluster in one era, is deleted once a new one is
 * complete, or lacks only objects that the cluster has lost.
 *
 * If the directory is on the disk of the data directory, every server also deletes old backups when
 * saves need the room, and then measures what takes the space.
 *
 * Only the leader is certain to have every acknowledged write. The servers may share one directory;
 * with separate directories, each holds the backups from when its server was the leader. Loop
 * thread only. File I/O runs in a detached thread, so a hung disk blocks nothing else. */
#ifndef BROOD_CONTROLPLANE_SERVER_BACKUPS_H
#define BROOD_CONTROLPLANE_SERVER_BACKUPS_H

#include "controlplane/controlplane.h"
#include <uv.h>

struct backup_options {
    const char *data_dir;         /* the server's, which may be on the same disk */
    int64_t disk_reserve;         /* space to leave free; see disk_reserve_bytes */
    const char *version;          /* of brood; a static string */
    struct object_store *objects; /* borrowed until backups_close; NULL: there is none */
};

struct backups;
/* Follows the policy in the replicated state, and records each complete backup there. */
struct backups *backups_open(uv_loop_t *loop, struct controlplane *plane, uint64_t server_id,
                             const struct backup_options *options);
/* Once the loop has closed its handles, call backups_free. Accepts NULL. */
void backups_close(struct backups *copies);
void backups_free(struct backups *copies);

/* ---- The files, named brood-OWNER-20261121T232808Z.snapshot. These block; any thread. */

/* Returns false if the directory cannot be read. The directory is never created, because a missing
 * one may mean that its disk is not mounted. */
bool backups_survey(const char *folder, const char *owner, struct backup_survey *survey,
                    GError **error);

/* Deletes the owner's backups until `keep` (at least 1) remain, and its unfinished ones that are at
 * least an hour old. The backup of `at_ms` was just written and is kept. Backups with a later time
 * are deleted first, because a clock was wrong when they were written; then the oldest. The newest
 * complete backup is kept in addition, if it is not that of `at_ms`. */
bool backups_prune(const char *folder, const char *owner, uint64_t at_ms, unsigned keep,
                   GError **error);
/* Deletes the owner's oldest backup, and sets `*at_ms` to its time. Returns false if there is none
 * besides the newest and the newest complete one, or if it cannot be deleted. */
bool backups_delete_oldest(const char *folder, const char *owner, uint64_t *at_ms);

#endif
