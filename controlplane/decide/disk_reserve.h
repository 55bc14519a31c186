/* disk_reserve.h — how much of the disk a server keeps free, and what it still takes when there is
 * less. Pure.
 *
 * Leases, reads that are current, and the moves of a lost node's names are entries of the log, too:
 * a server that filled its disk with what users write could keep no promise any more. libraft has
 * three segments of 8 MiB ready, and takes another at each snapshot before the oldest goes; a
 * snapshot is written beside the two that are kept. So writes end early, and what keeps the cluster
 * going ends later: at half of the reserve. */
#ifndef BROOD_CONTROLPLANE_DECIDE_DISK_RESERVE_H
#define BROOD_CONTROLPLANE_DECIDE_DISK_RESERVE_H

#include "model/brood.pb-c.h"
#include <stdbool.h>
#include <stdint.h>

/* Eight segments; a quarter of a disk that is smaller than four times that. */
#define DISK_RESERVE_DEFAULT ((int64_t)-1)
#define DISK_RESERVE_DEFAULT_BYTES (64ull * 1024 * 1024)

enum disk_level {
    DISK_ENOUGH,
    DISK_LOW,    /* what users write is refused */
    DISK_SCARCE, /* so is all but barriers (leases, reads) and changes of the servers; a leader
                  * hands over */
};

/* `asked`: by --disk-reserve; DISK_RESERVE_DEFAULT: nothing was. Room for one more snapshot, like
 * the newest, is added. An `asked` of 0 is no reserve at all. */
uint64_t disk_reserve_bytes(int64_t asked, uint64_t total_bytes, uint64_t snapshot_bytes);
/* A level is left again with a sixteenth more than what it began at, so that it does not flicker.
 */
enum disk_level disk_level_next(enum disk_level level, uint64_t reserve_bytes, uint64_t free_bytes);
/* Is such a command still taken? */
bool disk_level_admits(enum disk_level level, Brood__Command__KindCase kind);

#endif
