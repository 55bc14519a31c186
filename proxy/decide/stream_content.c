#include "proxy/decide/stream_content.h"

/* RFC 6455, section 5.2. These are the first bytes of frames. */
#define WEBSOCKET_CLOSE 0x88
#define WEBSOCKET_PING 0x89
#define WEBSOCKET_PONG 0x8a
#define WEBSOCKET_GOING_AWAY "\x88\x02\x03\xe9"
/* In the second byte. */
#define WEBSOCKET_MASKED 0x80
#define WEBSOCKET_SIZE_16 126
#define WEBSOCKET_SIZE_64 127

static void read_head_byte(struct stream_content *content, uint8_t byte)
{
    if (content->stage == FRAME_AT_START) {
        if (byte == WEBSOCKET_CLOSE) content->has_closed = true;
        content->is_control =
            byte == WEBSOCKET_CLOSE || byte == WEBSOCKET_PING || byte == WEBSOCKET_PONG;
        content->stage = FRAME_AT_SIZE;
        return;
    }
    if (content->stage == FRAME_AT_SIZE) {
        uint8_t size = byte & ~WEBSOCKET_MASKED;
        content->mask_bytes = (byte & WEBSOCKET_MASKED) != 0 ? 4 : 0;
        content->size_bytes = size == WEBSOCKET_SIZE_64 ? 8 : size == WEBSOCKET_SIZE_16 ? 2 : 0;
        content->rest_bytes = content->size_bytes == 0 ? size : 0;
        content->stage = FRAME_IN_LONG_SIZE;
    } else {
        content->rest_bytes = content->rest_bytes << 8 | byte;
        content->size_bytes -= 1;
    }
    if (content->size_bytes > 0) return;
    content->rest_bytes += content->mask_bytes;
    content->stage = content->rest_bytes > 0 ? FRAME_IN_REST : FRAME_AT_START;
}

static size_t scan_frames(struct stream_content *content, const char *bytes, size_t size)
{
    size_t data_size = 0;
    for (size_t at = 0; at < size;) {
        size_t part = 1;
        if (content->stage == FRAME_IN_REST) {
            part = (size_t)MIN(size - at, content->rest_bytes);
            content->rest_bytes -= part;
            if (content->rest_bytes == 0) content->stage = FRAME_AT_START;
        } else {
            read_head_byte(content, (uint8_t)bytes[at]);
        }
        if (!content->is_control) data_size += part;
        at += part;
    }
    return data_size;
}

/* A line that has only hexadecimal digits is the size of a chunk. */
static size_t scan_lines(struct stream_content *content, const char *bytes, size_t size)
{
    size_t data_size = 0;
    for (size_t at = 0; at < size; at++) {
        char byte = bytes[at];
        if (byte == '\n' || byte == '\r') content->line = LINE_BLANK;
        else if (content->line == LINE_BLANK && !g_ascii_isxdigit(byte))
            content->line = byte == ':' ? LINE_COMMENT : LINE_DATA;
        if (content->line == LINE_DATA) data_size += 1;
    }
    return data_size;
}

size_t stream_content_scan(struct stream_content *content, const char *bytes, size_t size)
{
    switch (content->format) {
    case FORMAT_WEBSOCKET: return scan_frames(content, bytes, size);
    case FORMAT_EVENTS: return scan_lines(content, bytes, size);
    case FORMAT_OPAQUE: break;
    }
    return size;
}

void stream_content_close(const struct stream_content *content, GString *output)
{
    if (content->format == FORMAT_WEBSOCKET && content->stage == FRAME_AT_START &&
        !content->has_closed)
        g_string_append(output, WEBSOCKET_GOING_AWAY);
}
