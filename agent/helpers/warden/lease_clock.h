/* lease_clock.h — the arithmetic of the lease: when to stop and kill the fenced children. Pure: the
 * caller passes the time. All in milliseconds of CLOCK_BOOTTIME. M is warden_kill_margin_ms.
 *
 *   now ───────── stop ─────────── kill ──── end
 *                  │<─min(shutdown,►│<── M ─►│
 *                  │       2 M)     │        └ by now nothing of it lives
 *                  └ asked to end   └ killed                                             */
#ifndef BROOD_AGENT_HELPERS_WARDEN_LEASE_CLOCK_H
#define BROOD_AGENT_HELPERS_WARDEN_LEASE_CLOCK_H

#include <stdint.h>

#define LEASE_CLOCK_MAX_MS 3600000u

struct lease_clock {
    uint64_t end_ms; /* 0: there is no lease */
    uint64_t lease_ms;
};

/* Replaces the lease; the end may move back. Returns false and changes nothing if no cluster can
 * have granted it. */
bool lease_clock_set(struct lease_clock *lease, uint64_t now_ms, uint64_t end_ms,
                     uint64_t lease_ms);
/* When a child with that `shutdown_ms` (-1: forever) is asked to end. */
uint64_t lease_clock_stop_ms(const struct lease_clock *lease, int64_t shutdown_ms);
/* When what is left is killed. */
uint64_t lease_clock_kill_ms(const struct lease_clock *lease);
/* When a process that was killed at `killed_ms` and still lives counts as unkillable: at the end of
 * the lease, or later if the kill was late, as after a suspend. */
uint64_t lease_clock_unkillable_ms(const struct lease_clock *lease, uint64_t killed_ms);
/* When the guardian kills the children if the warden has not: halfway between the kill time and the
 * end of the lease. */
uint64_t lease_clock_guard_ms(const struct lease_clock *lease);
/* The timeout of the machine's watchdog, in seconds, for leases of that length. */
int lease_clock_watchdog_s(uint64_t lease_ms);
/* Whether such a child may be started now: not when it would have to be stopped at once. */
bool lease_clock_allows(const struct lease_clock *lease, uint64_t now_ms, int64_t shutdown_ms);

#endif
