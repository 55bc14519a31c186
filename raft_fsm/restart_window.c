/* restart_window.c — a bounded memory of when something was started again. */
#include "raft_fsm/records.h"
#include <string.h>

struct restart_window *restart_window_ref(const struct restart_window *window)
{
    struct restart_window *mutable = (struct restart_window *)window;
    if (mutable != NULL) g_atomic_int_inc(&mutable->references);
    return mutable;
}

void restart_window_unref(struct restart_window *window)
{
    if (window != NULL && g_atomic_int_dec_and_test(&window->references)) g_free(window);
}

static struct restart_window *window_alloc(size_t count)
{
    struct restart_window *window = g_malloc0(sizeof *window + count * sizeof window->at_ms[0]);
    g_atomic_ref_count_init(&window->references);
    window->count = count;
    return window;
}

struct restart_window *restart_window_new(const uint64_t *at_ms, size_t count)
{
    if (count == 0) return NULL;
    struct restart_window *window = window_alloc(count);
    memcpy(window->at_ms, at_ms, count * sizeof *at_ms);
    return window;
}

static bool still_counts(uint64_t at_ms, uint64_t now_ms, uint64_t width_ms)
{
    return (at_ms > now_ms ? at_ms - now_ms : now_ms - at_ms) < width_ms;
}

struct restart_window *restart_window_add(const struct restart_window *window, uint32_t added,
                                          uint64_t now_ms, uint64_t width_ms, size_t keep)
{
    size_t before = window != NULL ? window->count : 0, kept = 0;
    size_t fresh = MIN(added, keep);
    g_autofree uint64_t *at_ms = g_new(uint64_t, before + fresh + 1);
    for (size_t i = 0; i < before; i++)
        if (still_counts(window->at_ms[i], now_ms, width_ms)) at_ms[kept++] = window->at_ms[i];
    for (size_t i = 0; i < fresh; i++)
        at_ms[kept++] = now_ms;
    size_t dropped = kept > keep ? kept - keep : 0;
    return restart_window_new(at_ms + dropped, kept - dropped);
}
