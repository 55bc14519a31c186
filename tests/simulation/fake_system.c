/* fake_system.c — replaces the C library's clocks and randomness for simulated processes. Outside
 * the events of a simulated process, the real functions are used. */
#include "lib/base/log/trace.h"
#include "tests/simulation/world.h"
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now)
{
    const struct process *process = world_current();
    if (process == NULL) return (int)syscall(SYS_clock_gettime, clock, now);
    const struct machine *machine = process->machine;
    uint64_t us = machine_boot_us(machine);
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)
        us = (uint64_t)((int64_t)us + machine->wall_us);
    else if (clock != CLOCK_BOOTTIME) us = machine_monotonic_us(machine);
    now->tv_sec = (time_t)(us / 1000000);
    now->tv_nsec = (long)(us % 1000000) * 1000;
    return 0;
}

ssize_t getrandom(void *bytes, size_t size, unsigned flags)
{
    uint8_t *at = bytes;
    (void)flags;
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)random_below(RANDOM_SERVERS, 256);
    return (ssize_t)size;
}

/* All simulated processes would share one ring, which nobody reads (see local.mk). */
void __wrap_trace_note(enum trace_topic topic, const char *format, ...);

void __wrap_trace_note(enum trace_topic topic, const char *format, ...)
{
    (void)topic;
    (void)format;
}
