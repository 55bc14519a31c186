#include "controlplane/decide/disk_reserve.h"
#include <glib.h>

#define REPEAT_MS 120000 /* within which a node repeats a save */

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

uint64_t disk_reserve_for_object(uint64_t reserve_bytes, enum object_purpose purpose)
{
    static const unsigned quarters[] = {[FOR_PUSH] = 9, [FOR_SAVE] = 8, [FOR_MERGE] = 6};
    return reserve_bytes / 4 * quarters[purpose];
}

/* The largest are refused only once the disk counts as full, so that old versions give way. */
uint64_t disk_margin_for_holder(uint64_t reserve_bytes, uint64_t held_bytes)
{
    return MIN(held_bytes / 2, reserve_bytes / 8);
}

uint64_t disk_reserve_for_backups(uint64_t reserve_bytes)
{
    return reserve_bytes / 4 * 10;
}

/* The margin is needed because writes stop just before they reach their limit. */
static uint64_t full_below_bytes(uint64_t reserve_bytes, enum object_purpose purpose)
{
    return disk_reserve_for_object(reserve_bytes, purpose) + reserve_bytes / 8;
}

bool disk_is_full_for_files(bool was, uint64_t reserve_bytes, uint64_t free_bytes)
{
    return is_below(was, full_below_bytes(reserve_bytes, FOR_SAVE), free_bytes);
}

struct refused_object disk_refusal_after(struct refused_object previous, struct refused_object next)
{
    if (previous.stage == REFUSAL_FIRST || previous.purpose != FOR_SAVE ||
        next.purpose != FOR_SAVE || next.at_ms >= previous.at_ms + REPEAT_MS)
        return next;
    return (struct refused_object){FOR_SAVE, 2 * next.bytes, next.at_ms, REFUSAL_REPEATED};
}

bool disk_would_refuse_again(struct refused_object object, uint64_t reserve_bytes,
                             uint64_t free_bytes, uint64_t now_ms)
{
    if (object.bytes == 0 || now_ms >= object.at_ms + REFUSED_OBJECT_MS) return false;
    return free_bytes < object.bytes + full_below_bytes(reserve_bytes, object.purpose);
}
