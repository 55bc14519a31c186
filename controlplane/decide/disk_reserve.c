#include "controlplane/decide/disk_reserve.h"
#include <glib.h>

uint64_t disk_reserve_bytes(int64_t configured, uint64_t total_bytes, uint64_t snapshot_bytes)
{
    if (configured == 0) return 0;
    uint64_t bytes =
        configured > 0 ? (uint64_t)configured : MIN(DISK_RESERVE_DEFAULT_BYTES, total_bytes / 4);
    return bytes + snapshot_bytes;
}

/* Hysteresis: the threshold is higher if the free space `was` already below it. */
static bool is_below(bool was, uint64_t bytes, uint64_t free_bytes)
{
    return free_bytes < bytes + (was ? bytes / 16 : 0);
}

enum disk_level disk_level_next(enum disk_level level, uint64_t reserve_bytes, uint64_t free_bytes)
{
    if (is_below(level != DISK_ENOUGH, reserve_bytes, free_bytes)) return DISK_LOW;
    return DISK_ENOUGH;
}

uint64_t disk_reserve_for_files(uint64_t reserve_bytes)
{
    return 2 * reserve_bytes;
}

uint64_t disk_reserve_for_backups(uint64_t reserve_bytes)
{
    return disk_reserve_for_files(reserve_bytes) + reserve_bytes / 2;
}

/* The margin is needed because saves stop just before they reach their limit. */
bool disk_is_full_for_files(bool was, uint64_t reserve_bytes, uint64_t free_bytes)
{
    return is_below(was, disk_reserve_for_files(reserve_bytes) + reserve_bytes / 8, free_bytes);
}

bool disk_would_refuse_again(struct refused_save save, uint64_t reserve_bytes, uint64_t free_bytes,
                             uint64_t now_ms)
{
    if (save.bytes == 0 || now_ms >= save.at_ms + REFUSED_SAVE_MS) return false;
    return free_bytes < save.bytes ||
           disk_is_full_for_files(false, reserve_bytes, free_bytes - save.bytes);
}
