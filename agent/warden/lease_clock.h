/* lease_clock.h — the arithmetic of the lease: until when what may not outlive it runs.
 * Pure: the time comes in. All in milliseconds of CLOCK_BOOTTIME.
 *
 *   now ───────── stop ─────────── kill ──── end
 *                  │<─min(shutdown,►│<─T/10─►│
 *                  │       T/4)     │        └ by now nothing of it lives
 *                  └ asked to end   └ killed                                             */
#ifndef BROOD_AGENT_WARDEN_LEASE_CLOCK_H
#define BROOD_AGENT_WARDEN_LEASE_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#define FENCE_LEASE_MAX_MS 3600000u

struct fence {
    uint64_t end_ms; /* 0: there is no lease */
    uint64_t lease_ms;
};

enum fence_move { FENCE_MOVED, FENCE_SAME, FENCE_SHORTENED, FENCE_REFUSED };
/* Takes a granted renewal. An end that is earlier than the one that holds leaves everything as it
 * is (SAME); one that lies further ahead than a whole lease is SHORTENED to that, because no
 * renewal can have been sent in the future. REFUSED: `lease_ms` is 0 or above the maximum. */
enum fence_move fence_move(struct fence *fence, uint64_t now_ms, uint64_t end_ms,
                           uint64_t lease_ms);
/* When a child with that `shutdown_ms` (-1: for ever) is asked to end. */
uint64_t fence_stop_ms(const struct fence *fence, int64_t shutdown_ms);
/* When what is left is killed. */
uint64_t fence_kill_ms(const struct fence *fence);
/* When the guardian kills it, should the warden not have done so: halfway from there to the end. */
uint64_t fence_guard_ms(const struct fence *fence);
/* Whether such a child may be started now: not when it would have to be stopped at once. */
bool fence_allows(const struct fence *fence, uint64_t now_ms, int64_t shutdown_ms);

#endif
