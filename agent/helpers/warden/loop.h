/* loop.h — the one epoll of the warden and its one timer. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_LOOP_H
#define BROOD_AGENT_HELPERS_WARDEN_LOOP_H

#include "lib/base/clock.h"
#include <stdint.h>
#include <sys/epoll.h>

enum loop_source {
    SOURCE_SIGNALS,
    SOURCE_TIMER,
    SOURCE_AGENT,
    SOURCE_LEASE,
    SOURCE_RELOAD,
    SOURCE_CHANNEL,
    SOURCE_OUTCOME,
    SOURCE_EVENTS,
    SOURCE_FREEZER
};

#define LOOP_EVENTS_MAX 64

/* False with errno. */
bool loop_open(void);
/* `slot` comes back with the event. */
bool loop_add(int descriptor, uint32_t events, enum loop_source source, uint32_t slot);
bool loop_change(int descriptor, uint32_t events, enum loop_source source, uint32_t slot);
/* How many of `events` are set. Waits until there is one. */
int loop_wait(struct epoll_event events[static LOOP_EVENTS_MAX]);

static inline enum loop_source loop_source_of(const struct epoll_event *event)
{
    return (enum loop_source)(event->data.u64 >> 32);
}
static inline uint32_t loop_slot_of(const struct epoll_event *event)
{
    return (uint32_t)event->data.u64;
}

/* Makes SOURCE_TIMER fire at `time_ms` (CLOCK_BOOTTIME) or earlier: the earliest request since
 * loop_timer_fired applies. */
void loop_wake_at(uint64_t time_ms);
/* Call when the timer has fired. Clears the requested time. */
void loop_timer_fired(void);

#endif
