/* watchdog.h — the machine's watchdog (--watchdog /dev/watchdog): resets the machine when it is not
 * fed, so that even what no signal reaches ends. Fed once a second by the warden's loop, and so not
 * when that hangs; nor while something lives on that the end of the lease should have killed. */
#ifndef BROOD_WARDEN_WATCHDOG_H
#define BROOD_WARDEN_WATCHDOG_H

#include <stdbool.h>
#include <stdint.h>

/* Opens the device, which begins to count. False: `errno` says why. */
bool watchdog_open(const char *device);
/* Feeds it when it is time, unless there is something `unkillable`. Does nothing without a device.
 */
void watchdog_on_tick(uint64_t now_ms, bool unkillable);
/* A clean leave: the device is told not to count any more. */
void watchdog_close(void);

#endif
