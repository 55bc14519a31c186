/* stream_content.h — tells the data on one direction of a stream from its heartbeats, which are the
 * control frames of a WebSocket and the comments of an event stream. Pure. It only looks at the
 * bytes, and accepts any: what it does not recognize is data. */
#ifndef BROOD_PROXY_DECIDE_STREAM_CONTENT_H
#define BROOD_PROXY_DECIDE_STREAM_CONTENT_H

#include <glib.h>
#include <stdint.h>

enum stream_format {
    FORMAT_OPAQUE,
    FORMAT_WEBSOCKET,
    FORMAT_EVENTS, /* with or without the framing of chunks */
};

/* The owner sets `format`, and zeroes the rest. */
struct stream_content {
    enum stream_format format;
    enum { LINE_BLANK, LINE_COMMENT, LINE_DATA } line;
    /* Of a WebSocket's present frame. */
    enum { FRAME_AT_START, FRAME_AT_SIZE, FRAME_IN_LONG_SIZE, FRAME_IN_REST } stage;
    uint8_t size_bytes, mask_bytes;
    bool is_control, has_closed;
    uint64_t rest_bytes;
};

/* Takes the next bytes of the stream, and returns how many of them are data. */
size_t stream_content_scan(struct stream_content *content, const char *bytes, size_t size);
/* For the direction to the client: appends a WebSocket's Close frame with the status "going away",
 * unless it has had one or is in the middle of a frame. */
void stream_content_close(const struct stream_content *content, GString *output);

#endif
