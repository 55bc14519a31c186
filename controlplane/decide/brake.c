#include "controlplane/decide/brake.h"
#include <glib.h>

#define MISSING_MIN 3

bool brake_look(struct brake *brake, uint64_t now_ms, const struct brake_count *count)
{
    g_assert(count->missing <= count->nodes);
    bool mass = count->missing >= MISSING_MIN && 2 * count->missing > count->nodes;
    if (!mass) brake->spent = false;
    if (brake->until_ms != 0) {
        if (now_ms < brake->until_ms && count->missing > 0) return true;
        brake->until_ms = 0;
        brake->spent = mass;
        return false;
    }
    if (!mass || count->over == 0 || brake->spent) return false;
    brake->until_ms = now_ms + BRAKE_MS;
    return true;
}
