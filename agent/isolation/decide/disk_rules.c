#include "agent/isolation/decide/disk_rules.h"
#include "lib/model/limits.h"
#include <glib.h>

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)

#define STEPS 16 /* between the limit and the ceiling */
#define STEP_INODES 64
#define RESERVED_STEPS (4 * STEPS) /* below what can be saved; the rest is for renewals */

#define FASTEST_BYTES_PER_MS (4 * MIB)
#define SAFE_MIN_MS 20

/* ---------------------------------------------------------------- with quotas */

struct allowance allowance_of_bytes(uint64_t limit_bytes, bool is_all_saved)
{
    /* XFS needs room for the worst case of each operation, about 240 KiB for a new name. */
    uint64_t step = CLAMP(limit_bytes / 256, MIB, 4 * MIB);
    uint64_t most = is_all_saved ? LIMIT_FILES_BYTES - RESERVED_STEPS * step : UINT64_MAX;
    return (struct allowance){.limit = MIN(limit_bytes, most), .step = step};
}

struct allowance allowance_of_inodes(uint64_t limit_bytes, bool is_all_saved)
{
    uint64_t most = is_all_saved ? LIMIT_FILES_ENTRIES - RESERVED_STEPS * STEP_INODES : UINT64_MAX;
    return (struct allowance){.limit = MIN(limit_bytes / DISK_ENTRY_BYTES, most),
                              .step = STEP_INODES};
}

void allowance_grant(struct allowance *allowance, uint64_t used)
{
    /* The key can pass its ceiling only by a few blocks of metadata. If it is further above, its
     * files have been restored, or were written without a quota. */
    bool is_unforeseen = used > allowance->ceiling + allowance->step;
    uint64_t highest = MAX(allowance->limit, used) + STEPS * allowance->step;
    if (used <= allowance->limit || is_unforeseen) allowance->ceiling = highest;
    else allowance->ceiling = MIN(allowance->ceiling, highest);
    /* Half of what is left remains for the next start. */
    uint64_t room = MIN(allowance->step, (MAX(allowance->ceiling, used) - used) / 2);
    allowance->quota = MAX(allowance->limit, used + room);
}

bool allowance_renew(struct allowance *allowance, uint64_t used)
{
    if (allowance->quota >= used + allowance->step) return false;
    allowance->quota = used + allowance->step;
    allowance->ceiling = MAX(allowance->ceiling, allowance->quota);
    return true;
}

void allowance_follow(struct allowance *allowance, uint64_t used, uint64_t used_before)
{
    /* A writer that is still at work would use up the allowance. */
    if (allowance->quota == allowance->limit && used == used_before)
        allowance_grant(allowance, used);
    else allowance->quota = CLAMP(used + allowance->step, allowance->limit, allowance->quota);
}

bool allowance_is_reached(const struct allowance *allowance, uint64_t used)
{
    return used >= allowance->limit - MIN(allowance->step, allowance->limit / 16);
}

/* ---------------------------------------------------------------- without quotas */

/* The reserve is larger than the threshold of LOW_SPACE. It is also a quarter more than a server on
 * the same disk needs for saves, which is 128 MiB or half of a small disk, because a writer passes
 * it before it is restrained. */
static uint64_t headroom_of(uint64_t free_bytes, uint64_t total_bytes)
{
    if (total_bytes == 0) return UINT64_MAX;
    uint64_t reserve = MIN(CLAMP(total_bytes / 10, 160 * MIB, 4096 * MIB), total_bytes / 8 * 5);
    return free_bytes - MIN(free_bytes, reserve);
}

static uint64_t bytes_of_entries(uint64_t count)
{
    return MIN(count, UINT64_MAX / DISK_ENTRY_BYTES) * DISK_ENTRY_BYTES;
}

uint64_t disk_headroom_bytes(struct supply bytes, struct supply inodes)
{
    uint64_t of_bytes = headroom_of(bytes.free, bytes.total);
    uint64_t of_inodes = headroom_of(bytes_of_entries(inodes.free), bytes_of_entries(inodes.total));
    return MIN(of_bytes, of_inodes);
}

void disk_guard_see_disk(struct disk_guard *guard, uint64_t headroom_bytes)
{
    if (guard->used_bytes < guard->limit_bytes) guard->restraint = DISK_WITHIN;
    else if (headroom_bytes > 0) guard->restraint = DISK_TOLERATED;
    else if (guard->restraint < DISK_EASED) guard->restraint = DISK_SMALL_FILES;
    if (guard->restraint < DISK_EASED) guard->restrained_bytes = guard->eased_file_bytes = 0;
    if (guard->restraint < DISK_NO_WRITES) guard->no_writes_bytes = 0;
}

/* Returns by how much the child has grown since `*least_bytes`. */
static uint64_t follow_growth(uint64_t *least_bytes, uint64_t used_bytes)
{
    if (*least_bytes == 0 || used_bytes < *least_bytes) *least_bytes = used_bytes;
    return used_bytes - *least_bytes;
}

bool disk_guard_may_ease(const struct disk_guard *guard)
{
    return guard->restraint == DISK_SMALL_FILES && guard->eased_file_bytes == 0;
}

void disk_guard_see_usage(struct disk_guard *guard, struct disk_usage usage, uint64_t free_bytes)
{
    bool has_settled = guard->restrained_bytes != 0 && usage.bytes <= guard->used_bytes;
    guard->used_bytes = usage.bytes;
    if (guard->restraint < DISK_EASED) return;
    uint64_t margin_bytes = MAX(free_bytes / 16, 2 * DISK_SMALL_FILE_BYTES);
    bool has_grown = follow_growth(&guard->restrained_bytes, usage.bytes) > margin_bytes;
    if (disk_guard_may_ease(guard) && has_settled) {
        guard->restraint = DISK_EASED;
        guard->eased_file_bytes = usage.largest_file_bytes + DISK_SMALL_FILE_BYTES;
    } else if (!has_grown) {
        guard->restraint = MIN(guard->restraint, DISK_SMALL_FILES);
    } else if (guard->restraint == DISK_EASED) {
        guard->restraint = DISK_SMALL_FILES;
        guard->restrained_bytes = 0;
    } else if (guard->restraint == DISK_SMALL_FILES) {
        guard->restraint = DISK_NO_WRITES;
    } else if (follow_growth(&guard->no_writes_bytes, usage.bytes) > margin_bytes) {
        guard->restraint = DISK_KILLED;
    }
}

uint64_t disk_guard_safe_ms(const struct disk_guard *guard, uint64_t headroom_bytes)
{
    uint64_t own_bytes = guard->limit_bytes - MIN(guard->used_bytes, guard->limit_bytes);
    return MAX(MAX(own_bytes, headroom_bytes) / FASTEST_BYTES_PER_MS, SAFE_MIN_MS);
}

uint64_t disk_guard_file_size_limit(const struct disk_guard *guard)
{
    if (guard->restraint < DISK_EASED) return UINT64_MAX;
    if (guard->restraint == DISK_EASED) return guard->eased_file_bytes;
    return guard->restraint == DISK_SMALL_FILES ? DISK_SMALL_FILE_BYTES : 0;
}
