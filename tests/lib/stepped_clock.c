#include "tests/lib/stepped_clock.h"

#include <glib.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS INT64_C(1000000000)
/* Ordinary scheduling delays count, or tests would be very slow under load. */
#define OVERSLEEP_MAX_MS 10

static const clockid_t clocks[] = {CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW,
                                   CLOCK_BOOTTIME};
static _Atomic int64_t times_ns[G_N_ELEMENTS(clocks)];
static atomic_bool is_stepping;
static int64_t last_step_ns; /* real time */

int clock_gettime(clockid_t clock, struct timespec *now)
{
    for (size_t i = 0; is_stepping && i < G_N_ELEMENTS(clocks); i++) {
        if (clocks[i] != clock) continue;
        int64_t time_ns = times_ns[i];
        *now = (struct timespec){.tv_sec = (time_t)(time_ns / SECOND_NS),
                                 .tv_nsec = (long)(time_ns % SECOND_NS)};
        return 0;
    }
    /* Not dlsym: it may allocate, and a sanitizer's allocator reads the clock. */
    return (int)syscall(SYS_clock_gettime, clock, now);
}

static int64_t real_ns(clockid_t clock)
{
    struct timespec now;
    syscall(SYS_clock_gettime, clock, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

void stepped_clock_begin(void)
{
    for (size_t i = 0; i < G_N_ELEMENTS(clocks); i++)
        times_ns[i] = real_ns(clocks[i]);
    last_step_ns = real_ns(CLOCK_MONOTONIC);
    is_stepping = true;
}

void stepped_clock_sleep(unsigned duration_ms)
{
    g_usleep(duration_ms * 1000UL);
    int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    int64_t step_ns =
        MIN(now_ns - last_step_ns, (duration_ms + OVERSLEEP_MAX_MS) * (SECOND_NS / 1000));
    last_step_ns = now_ns;
    for (size_t i = 0; i < G_N_ELEMENTS(clocks); i++)
        times_ns[i] += step_ns;
}

void stepped_clock_end(void)
{
    is_stepping = false;
}
