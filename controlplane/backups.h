/* backups.h — while this server leads, it keeps copies of the state in a folder: a new one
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

struct snapshot_copies_options {
    const char *folder; /* must be there: it is never made; NULL: none */
    uint64_t every_ms;
    unsigned keep;
    int64_t disk_reserve; /* as disk_reserve_bytes has it: so much is left free there */
    const char *version;  /* of brood; must stay for good */
};

struct snapshot_copies;
/* NULL without a folder. */
struct snapshot_copies *snapshot_copies_open(uv_loop_t *loop, struct controlplane *plane,
                                             uint64_t server_id,
                                             const struct snapshot_copies_options *options);
/* Once the loop has closed its handles, call snapshot_copies_free. Accepts NULL. */
void snapshot_copies_close(struct snapshot_copies *copies);
void snapshot_copies_free(struct snapshot_copies *copies);

#endif
