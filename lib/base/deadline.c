#include "lib/base/deadline.h"
#include "lib/base/clock.h"
#include "lib/base/handles.h"
#include <glib.h>

#define STEP_MS 1000
#define LATE_MS 100

uint64_t deadline_grace_ms(const uv_loop_t *loop, uint64_t end_ms, uint64_t limit_ms)
{
    return uv_now(loop) >= end_ms + LATE_MS ? limit_ms : 1;
}

static void arm(struct deadline *deadline);

static void on_timer(uv_timer_t *timer)
{
    struct deadline *deadline = timer->data;
    if (clock_boot_ms() < deadline->due_ms) {
        arm(deadline);
        return;
    }
    deadline->due_ms = UINT64_MAX;
    deadline->expired(deadline->data);
}

static void arm(struct deadline *deadline)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t wait_ms = deadline->due_ms > now_ms ? deadline->due_ms - now_ms : 0;
    uv_update_time(deadline->timer.loop);
    uv_timer_start(&deadline->timer, on_timer, wait_ms < STEP_MS ? wait_ms : STEP_MS, 0);
}

void deadline_open(struct deadline *deadline, uv_loop_t *loop, void (*expired)(void *data),
                   void *data)
{
    uv_timer_init(loop, &deadline->timer);
    deadline->timer.data = deadline;
    deadline->due_ms = UINT64_MAX;
    deadline->expired = expired;
    deadline->data = data;
}

void deadline_set(struct deadline *deadline, uint64_t due_ms)
{
    if (deadline->due_ms == due_ms) return;
    deadline->due_ms = due_ms;
    if (due_ms == UINT64_MAX) uv_timer_stop(&deadline->timer);
    else arm(deadline);
}

void deadline_close(struct deadline *deadline)
{
    if (!uv_is_closing((uv_handle_t *)&deadline->timer))
        uv_close((uv_handle_t *)&deadline->timer, NULL);
}

void deadline_close_and_free(struct deadline *deadline)
{
    HANDLES_CLOSE(g_free, deadline->data, &deadline->timer);
}
