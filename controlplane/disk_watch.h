/* disk_watch.h — measures the disk of a data directory, a few times a second, in a thread of
 * libuv's pool. Loop thread only. */
#ifndef BROOD_CONTROLPLANE_DISK_WATCH_H
#define BROOD_CONTROLPLANE_DISK_WATCH_H

#include "controlplane/decide/disk_reserve.h"
#include "lib/base/replaced_code.h"
#include "lib/model/machine.h"
#include <uv.h>

struct disk_state {
    enum disk_level level;
    uint64_t free_bytes, reserve_bytes;
    bool is_full_for_files;
    struct refused_object refused; /* only while it still would not fit; see server_status.h */
    Brood__Machine__Condition condition; /* LOW_SPACE: only objects are refused */
    int probe_ms; /* how long a flush took in this measurement; -1: none was tried */
    char replaced_file[REPLACED_PATH_SIZE]; /* that this server still runs, or "" */
};

/* Whether saves or pushes are refused for lack of space, or are about to be. */
static inline bool disk_state_is_full(const struct disk_state *disk)
{
    return disk->level != DISK_ENOUGH || disk->condition == MACHINE(LOW_SPACE);
}

struct disk_watch;
/* `reserve`: see disk_reserve_bytes. Measures once before it returns, and then calls
 * `seen(data, state)` after each measurement, from the loop. `seen` returns whether flushes seem
 * slow; one is then timed every second instead of every minute. */
struct disk_watch *disk_watch_open(uv_loop_t *loop, const char *data_dir, int64_t reserve,
                                   bool (*seen)(void *data, const struct disk_state *state),
                                   void *data);
/* Once the loop has closed its handles, call disk_watch_free. Accepts NULL. */
void disk_watch_close(struct disk_watch *watch);
void disk_watch_free(struct disk_watch *watch);

#endif
