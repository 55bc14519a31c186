/* heap_trim.h — returns free memory to the kernel after a burst of work. glibc does so only for the
 * top of a heap, but freed memory is scattered between live allocations. Loop thread only. */
#ifndef BROOD_BASE_HEAP_TRIM_H
#define BROOD_BASE_HEAP_TRIM_H

#include <stdint.h>
#include <uv.h>

/* The times are processor time of the whole process. */
struct heap_trim {
    uv_timer_t timer;
    uint64_t used_ms; /* until the last tick */
    uint64_t peak_ms; /* the most between two ticks, since the last trim */
};

void heap_trim_open(struct heap_trim *trim, uv_loop_t *loop);
/* The struct must live until the loop's next turn. */
void heap_trim_close(struct heap_trim *trim);

#endif
