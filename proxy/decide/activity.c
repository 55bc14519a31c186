#include "proxy/decide/activity.h"
#include <glib.h>

static void record_use(struct activity *activity, size_t size, uint64_t now_ms)
{
    bool has_paused = activity->requests == 0 &&
                      (activity->used_ms == 0 || now_ms >= activity->used_ms + ACTIVITY_PAUSE_MS);
    activity->used_ms = now_ms;
    activity->bytes += size;
    if (!has_paused && activity->bytes < ACTIVITY_PROGRESS_BYTES) return;
    activity->progress_ms = now_ms;
    activity->bytes = 0;
}

void activity_begin_request(struct activity *activity, uint64_t now_ms)
{
    record_use(activity, ACTIVITY_REQUEST_BYTES, now_ms);
    activity->requests += 1;
}

void activity_end_request(struct activity *activity, bool is_use, uint64_t now_ms)
{
    g_assert(activity->requests > 0);
    if (is_use) record_use(activity, 0, now_ms);
    activity->requests -= 1;
}

void activity_record_data(struct activity *activity, size_t size, bool is_of_stream,
                          uint64_t now_ms)
{
    record_use(activity, size, now_ms);
    if (is_of_stream) activity->silent_ms = now_ms + ACTIVITY_PAUSE_MS;
}

bool activity_keeps_place(const struct activity *activity, uint64_t patience_ms, uint64_t now_ms)
{
    if (activity->requests == 0 && now_ms >= activity->silent_ms) return false;
    return now_ms < activity->progress_ms + patience_ms;
}

bool activity_request_keeps_place(uint64_t age_ms, bool may_repeat, uint64_t patience_ms)
{
    return age_ms < (may_repeat ? ACTIVITY_REQUEST_MS : patience_ms);
}
