/* clock.c — preloaded into brood's programs: clocks that are wrong.
 *   BROOD_CLOCK_RATE   how fast the clocks since boot run (1.02: 2 % too fast), and all waits
 *   BROOD_CLOCK_STEP   a file with the seconds by which the time of day is off; read at each call
 *
 * libfaketime answers CLOCK_BOOTTIME with a time of day, so it cannot be used for either.
 * The warden is linked statically and keeps the true clock: a wrong rate is therefore a server's,
 * against the nodes'. */
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define NS 1000000000ll

static struct {
    double rate;
    long long begun_ns[16]; /* of each clock since boot, when we were loaded */
    const char *step_file;
    int (*next)(clockid_t, struct timespec *);
} clocks = {.rate = 1.0};

static int true_time(clockid_t clock, struct timespec *now)
{
    /* A sanitizer's allocator asks before open_clocks has run; dlsym must not be called there. */
    if (clocks.next == NULL) return (int)syscall(SYS_clock_gettime, clock, now);
    return clocks.next(clock, now);
}

static int is_since_boot(clockid_t clock)
{
    return clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_RAW ||
           clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_BOOTTIME;
}

__attribute__((constructor)) static void open_clocks(void)
{
    const char *rate = getenv("BROOD_CLOCK_RATE");
    *(void **)&clocks.next = dlsym(RTLD_NEXT, "clock_gettime");
    for (clockid_t clock = 0; clock < 16; clock++) {
        struct timespec now;
        if (is_since_boot(clock) && true_time(clock, &now) == 0)
            clocks.begun_ns[clock] = now.tv_sec * NS + now.tv_nsec;
    }
    clocks.step_file = getenv("BROOD_CLOCK_STEP");
    if (rate != NULL && strtod(rate, NULL) > 0) clocks.rate = strtod(rate, NULL);
}

static long step_s(void)
{
    char text[32] = "";
    if (clocks.step_file == NULL) return 0;
    int file = open(clocks.step_file, O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    ssize_t size = read(file, text, sizeof text - 1);
    close(file);
    return size > 0 ? strtol(text, NULL, 10) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = true_time(clock, now);
    if (result != 0) return result;
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        now->tv_sec += step_s();
    } else if (is_since_boot(clock) && clocks.rate != 1.0) {
        long long passed = now->tv_sec * NS + now->tv_nsec - clocks.begun_ns[clock];
        long long shown = clocks.begun_ns[clock] + (long long)((double)passed * clocks.rate);
        *now = (struct timespec){(time_t)(shown / NS), (long)(shown % NS)};
    }
    return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
    struct timespec exact;
    (void)zone;
    if (clock_gettime(CLOCK_REALTIME, &exact) != 0) return -1;
    *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *result)
{
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    if (result != NULL) *result = exact.tv_sec;
    return exact.tv_sec;
}

/* What a program with this clock waits when it means `ms`. */
static int scaled(int ms)
{
    return ms <= 0 ? ms : (int)((double)ms / clocks.rate + 0.999);
}

int epoll_pwait(int epoll, struct epoll_event *events, int count, int ms, const sigset_t *mask)
{
    static int (*next)(int, struct epoll_event *, int, int, const sigset_t *);
    if (next == NULL) *(void **)&next = dlsym(RTLD_NEXT, "epoll_pwait");
    return next(epoll, events, count, scaled(ms), mask);
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int ms)
{
    return epoll_pwait(epoll, events, count, ms, NULL);
}

int poll(struct pollfd *polled, nfds_t count, int ms)
{
    static int (*next)(struct pollfd *, nfds_t, int);
    if (next == NULL) *(void **)&next = dlsym(RTLD_NEXT, "poll");
    return next(polled, count, scaled(ms));
}
