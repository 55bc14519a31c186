#include "agent/helpers/warden/loop.h"
#include <errno.h>
#include <sys/timerfd.h>
#include <unistd.h>

static int epoll = -1, timer = -1;
static uint64_t wake_ms = UINT64_MAX;

bool loop_open(void)
{
    epoll = epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0) return false;
    timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    if (timer < 0) return false;
    return loop_add(timer, EPOLLIN, SOURCE_TIMER, 0);
}

static bool control(int operation, int descriptor, uint32_t events, enum loop_source source,
                    uint32_t slot)
{
    struct epoll_event event = {.events = events, .data.u64 = (uint64_t)source << 32 | slot};
    return epoll_ctl(epoll, operation, descriptor, &event) == 0;
}

bool loop_add(int descriptor, uint32_t events, enum loop_source source, uint32_t slot)
{
    return control(EPOLL_CTL_ADD, descriptor, events, source, slot);
}

bool loop_change(int descriptor, uint32_t events, enum loop_source source, uint32_t slot)
{
    return control(EPOLL_CTL_MOD, descriptor, events, source, slot);
}

int loop_wait(struct epoll_event events[static LOOP_EVENTS_MAX])
{
    for (;;) {
        int count = epoll_wait(epoll, events, LOOP_EVENTS_MAX, -1);
        if (count >= 0) return count;
        if (errno != EINTR) return 0;
    }
}

void loop_wake_at(uint64_t time_ms)
{
    if (time_ms >= wake_ms) return;
    wake_ms = time_ms;
    /* Add a nanosecond: a time of zero would disarm the timer. */
    struct itimerspec when = {.it_value = {.tv_sec = (time_t)(time_ms / 1000),
                                           .tv_nsec = (long)(time_ms % 1000) * 1000000 + 1}};
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &when, NULL);
}

void loop_timer_fired(void)
{
    uint64_t expirations;
    ssize_t ignored = read(timer, &expirations, sizeof expirations);
    (void)ignored;
    wake_ms = UINT64_MAX;
}
