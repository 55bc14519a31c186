/* deadline.h — a timer that counts CLOCK_BOOTTIME. Loop thread only. libuv's timers stop while the
 * machine sleeps; this one reads the clock at least once a second. */
#ifndef BROOD_BASE_DEADLINE_H
#define BROOD_BASE_DEADLINE_H

#include <stdint.h>
#include <uv.h>

/* How much longer to wait after a timeout that was due at `end_ms` (by uv_now). Normally 1 ms, to
 * read a response that arrived in time. If the timer itself fired late, this process or the whole
 * machine was paused, so the peer gets its full `limit_ms` again. */
uint64_t deadline_grace_ms(const uv_loop_t *loop, uint64_t end_ms, uint64_t limit_ms);

struct deadline {
    uv_timer_t timer;
    uint64_t due_ms; /* UINT64_MAX: stopped */
    void (*expired)(void *data);
    void *data;
};

void deadline_open(struct deadline *deadline, uv_loop_t *loop, void (*expired)(void *data),
                   void *data);
/* Replaces the previous due time; UINT64_MAX stops the timer. `expired` is always called from the
 * loop. */
void deadline_set(struct deadline *deadline, uint64_t due_ms);
/* The struct must live until the loop's next turn. */
void deadline_close(struct deadline *deadline);
/* For a deadline that is a member of its own `data`: the loop's next turn passes that to g_free. */
void deadline_close_and_free(struct deadline *deadline);

#endif
