/* clock.h — reads the clocks. Pure code receives the time as an argument instead. libc only; any
 * thread. */
#ifndef BROOD_BASE_CLOCK_H
#define BROOD_BASE_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline uint64_t clock_read_ms(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* The clock for leases. Unlike the clocks of GLib and libuv, it advances while the machine is
 * suspended. */
static inline uint64_t clock_boot_ms(void)
{
    return clock_read_ms(CLOCK_BOOTTIME);
}

/* Milliseconds since 1970. This clock may jump, so never use it to expire a lease. */
static inline uint64_t clock_wall_ms(void)
{
    return clock_read_ms(CLOCK_REALTIME);
}

/* How far another machine's time of day, just received, is ahead of the local one. */
static inline int64_t clock_skew_ms(uint64_t remote_ms)
{
    return (int64_t)(remote_ms - clock_wall_ms());
}

/* The time of day on a server whose Date header was `skew_ms` ahead. That header has only whole
 * seconds and arrives late, so a local clock that roughly agrees is more exact. */
static inline uint64_t clock_corrected_ms(int64_t skew_ms)
{
    return clock_wall_ms() + (skew_ms < -10000 || skew_ms > 3000 ? (uint64_t)skew_ms : 0);
}

#endif
