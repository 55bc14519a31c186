#include "agent/saves/save_slots.h"
#include "lib/model/limits.h"

#define SMALL_BYTES (LIMIT_BUNDLE_BYTES / 4)
#define SMALL_READ_BYTES (UINT64_C(16) << 20)
#define MEDIUM_BYTES (UINT64_C(8) << 20)

/* Those that are sent alone stay within a node's share of a server's transfers. */
static const unsigned slots_max[SAVE_SIZES] = {
    [SAVE_SMALL] = LIMIT_BUNDLE_SAVES, [SAVE_LONG_READ] = 6, [SAVE_MEDIUM] = 10, [SAVE_LARGE] = 3};

enum save_size save_size_of(uint64_t changed_bytes, uint64_t read_bytes)
{
    if (changed_bytes <= SMALL_BYTES)
        return read_bytes <= SMALL_READ_BYTES ? SAVE_SMALL : SAVE_LONG_READ;
    return changed_bytes <= MEDIUM_BYTES ? SAVE_MEDIUM : SAVE_LARGE;
}

bool save_slots_exchange(struct save_slots *slots, enum save_size *held, enum save_size size)
{
    if (*held == size) return true;
    for (unsigned taken = slots->taken[size]; size != SAVE_NONE;) {
        if (taken == slots_max[size]) return false;
        if (atomic_compare_exchange_weak(&slots->taken[size], &taken, taken + 1)) break;
    }
    if (*held != SAVE_NONE) slots->taken[*held]--;
    *held = size;
    return true;
}
