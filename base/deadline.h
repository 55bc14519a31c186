/* deadline.h — a timer that counts CLOCK_BOOTTIME. Loop thread only.
 * libuv's timers stand still while the machine sleeps; this one looks at least once a second. */
#ifndef BROOD_BASE_DEADLINE_H
#define BROOD_BASE_DEADLINE_H

#include <stdint.h>
#include <uv.h>

/* The limit of something outside is over, which was to be at `end_ms` (of uv_now): how long it is
 * waited for still. What came in time may not have been read yet. Who looks late was halted or
 * kept busy himself, perhaps with the whole machine: then the whole `limit_ms` begins anew. */
uint64_t deadline_grace_ms(const uv_loop_t *loop, uint64_t end_ms, uint64_t limit_ms);

struct deadline {
    uv_timer_t timer;
    uint64_t due_ms; /* UINT64_MAX: it stands */
    void (*expired)(void *data);
    void *data;
};

void deadline_open(struct deadline *deadline, uv_loop_t *loop, void (*expired)(void *data),
                   void *data);
/* Replaces what was set before; UINT64_MAX stops it. `expired` always comes from the loop. */
void deadline_set(struct deadline *deadline, uint64_t due_ms);
/* The struct must live until the loop's next turn. */
void deadline_close(struct deadline *deadline);

#endif
