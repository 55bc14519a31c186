/* backups.h — while this server leads, it keeps backups of the state in a folder: a new one
 * every so often, and the oldest goes once a new one is stored whole.
 *
 * The leader alone has all that was acknowledged. So all servers may be given one folder on a disk
 * that they share; with folders of their own, each has the copies of when it led. Loop thread only;
 * the folder is left to a thread that nothing waits for, so that a disk that hangs holds nobody up.
 */
#ifndef BROOD_CONTROLPLANE_BACKUPS_H
#define BROOD_CONTROLPLANE_BACKUPS_H

#include "controlplane/controlplane.h"
#include <uv.h>

struct backup_options {
    const char *folder; /* must be there: it is never made; NULL: none */
    uint64_t every_ms;
    unsigned keep;
    int64_t disk_reserve; /* as disk_reserve_bytes has it: so much is left free there */
    const char *version;  /* of brood; must stay for good */
};

struct backups;
/* NULL without a folder. */
struct backups *backups_open(uv_loop_t *loop, struct controlplane *plane, uint64_t server_id,
                             const struct backup_options *options);
/* Once the loop has closed its handles, call backups_free. Accepts NULL. */
void backups_close(struct backups *copies);
void backups_free(struct backups *copies);

/* ---- The files, such as brood-20261121T232808Z.snapshot. These block; any thread. */

/* Finds when the newest copy was made: milliseconds since 1970; 0: there is none. False: the folder
 * cannot be read. It is never made: where a disk is not mounted, its folder is missing. */
bool backups_find_newest(const char *folder, uint64_t *at_ms, GError **error);

/* Removes copies until there are `keep` (1 or more), and what copies that were interrupted an hour
 * ago or longer have left. The one of `at_ms` has just been made, and stays. Those of a later time
 * go first, since a clock was wrong when they were made; then the oldest. */
bool backups_prune(const char *folder, uint64_t at_ms, unsigned keep, GError **error);

#endif
