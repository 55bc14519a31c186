#include "lib/base/heap_trim.h"
#include "lib/base/clock.h"
#include <malloc.h>

#define POLL_MS 400
#define BURST_MS 20  /* of processor time between two ticks */
#define CALM_SHARE 4 /* a burst ends when the load falls to 1/CALM_SHARE of its peak */

/* Under a steady load nothing is trimmed: the pages would be needed again at once. Trimming in
 * another thread would still block the loop, because malloc_trim holds the heap's lock. */
static void on_tick(uv_timer_t *timer)
{
    struct heap_trim *trim = timer->data;
    uint64_t spent_ms = clock_read_ms(CLOCK_PROCESS_CPUTIME_ID) - trim->used_ms;
    if (spent_ms > trim->peak_ms) trim->peak_ms = spent_ms;
    if (trim->peak_ms >= BURST_MS && spent_ms <= trim->peak_ms / CALM_SHARE) {
        malloc_trim(0);
        trim->peak_ms = spent_ms;
    }
    trim->used_ms = clock_read_ms(CLOCK_PROCESS_CPUTIME_ID); /* do not count the trim as load */
}

void heap_trim_open(struct heap_trim *trim, uv_loop_t *loop)
{
    *trim = (struct heap_trim){.timer.data = trim};
    uv_timer_init(loop, &trim->timer);
    uv_timer_start(&trim->timer, on_tick, POLL_MS, POLL_MS);
    uv_unref((uv_handle_t *)&trim->timer);
}

void heap_trim_close(struct heap_trim *trim)
{
    uv_close((uv_handle_t *)&trim->timer, NULL);
}
