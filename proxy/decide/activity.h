/* activity.h — whether the connections to one process are using it, and so keep its place when
 * another key needs one (docs/design/workers.md#connections). Pure. Times are in milliseconds on
 * any monotonic clock.
 *
 * A request in progress is use, and so is data on a stream. Either could go on for ever at no cost
 * to the visitor, so they keep the place only for `patience_ms` after the last progress. */
#ifndef BROOD_PROXY_DECIDE_ACTIVITY_H
#define BROOD_PROXY_DECIDE_ACTIVITY_H

#include <stddef.h>
#include <stdint.h>

/* A stream is silent after this long without data. The same pause begins a new period of use. */
#define ACTIVITY_PAUSE_MS 2000
/* This much data is progress. A request counts as ACTIVITY_REQUEST_BYTES more than its bodies. */
#define ACTIVITY_PROGRESS_BYTES (16 * 1024)
#define ACTIVITY_REQUEST_BYTES 1024
/* Any request keeps the place for this long. */
#define ACTIVITY_REQUEST_MS 1000

/* Initially zero. */
struct activity {
    uint64_t used_ms;   /* the last request or data */
    unsigned requests;  /* in progress, apart from streams */
    uint64_t silent_ms; /* when its streams will be silent */
    uint64_t progress_ms, bytes;
};

void activity_begin_request(struct activity *activity, uint64_t now_ms);
/* The request has ended or become a stream. `is_use` is false if the proxy has cut it off. */
void activity_end_request(struct activity *activity, bool is_use, uint64_t now_ms);
/* Data has passed in either direction. Heartbeats must be left out. */
void activity_record_data(struct activity *activity, size_t size, bool is_of_stream,
                          uint64_t now_ms);

/* Whether the connections together keep the place. */
bool activity_keeps_place(const struct activity *activity, uint64_t patience_ms, uint64_t now_ms);
/* Whether a request of this age does so even if they do not. One that is safe to repeat may be only
 * the latest of a series of long polls. */
bool activity_request_keeps_place(uint64_t age_ms, bool may_repeat, uint64_t patience_ms);

#endif
