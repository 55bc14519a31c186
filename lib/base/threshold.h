/* threshold.h — decides whether a client may take more of a resource that it shares with others.
 * Pure.
 *
 * A client may hold twice as much as is still free, so one client can use most of the resource, but
 * leaves room for the next (Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory
 * Packet Switches", 1998). Nothing is taken back, so several clients that never release anything
 * would exhaust it. Therefore a further eighth is available to clients that hold very little. */
#ifndef BROOD_BASE_THRESHOLD_H
#define BROOD_BASE_THRESHOLD_H

#include <stdint.h>

#define THRESHOLD_LITTLE 4

/* `held` is the client's part of `used`. */
static inline bool threshold_allows(uint64_t held, uint64_t used, uint64_t capacity)
{
    if (held < THRESHOLD_LITTLE) return used < capacity + capacity / 8;
    return used < capacity && held < 2 * (capacity - used);
}

#endif
