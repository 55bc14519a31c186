/* watchdog.h — the device of --watchdog, which resets the machine unless it is fed. That ends even
 * a process that no signal reaches (docs/design/leases.md#what-is-fenced). Without a device, these
 * functions only tell the agent that there is none. Times are CLOCK_BOOTTIME. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_WATCHDOG_H
#define BROOD_AGENT_HELPERS_WARDEN_WATCHDOG_H

#include <stdint.h>

/* Opens `device` (NULL: none), which starts its timer. A file that is not a watchdog is fed all the
 * same, after a warning. Returns false after logging the reason. */
bool watchdog_open(const char *device, uint64_t lease_ms);
/* Adjusts the timeout to the length of the lease. Does nothing while the device is starved, because
 * setting the timeout also feeds it. */
void watchdog_set_lease(uint64_t lease_ms);
/* Feeds the device when that is due, unless `starve`: a process has outlived its lease. */
void watchdog_on_tick(uint64_t now_ms, bool starve);
/* Disarms the device and restores its timeout, unless it was starved at the last tick. It
 * may be called again. */
void watchdog_close(void);

#endif
