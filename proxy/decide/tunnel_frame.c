#include "proxy/decide/tunnel_frame.h"
#include "lib/base/little_endian.h"

enum { AT_KIND, AT_CHANNEL, AT_VALUE = 5, HEADER_BYTES = 9 };
enum { PASS_BYTES = 8 };

void tunnel_frame_append(GString *output, const struct tunnel_frame *frame)
{
    uint8_t bytes[HEADER_BYTES + PASS_BYTES] = {(uint8_t)frame->kind};
    little_endian_put(bytes + AT_CHANNEL, frame->channel, 4);
    little_endian_put(bytes + AT_VALUE, frame->value, 4);
    little_endian_put(bytes + HEADER_BYTES, frame->pass, PASS_BYTES);
    g_string_append_len(output, (const char *)bytes,
                        frame->kind == TUNNEL_CONNECT ? (gssize)sizeof bytes : HEADER_BYTES);
    if (frame->kind == TUNNEL_DATA) g_string_append_len(output, frame->data, frame->value);
}

ssize_t tunnel_frame_decode(const char *bytes, size_t size, struct tunnel_frame *frame)
{
    static const uint32_t value_max[TUNNEL_KINDS] = {[TUNNEL_DATA] = TUNNEL_DATA_MAX,
                                                     [TUNNEL_CREDIT] = TUNNEL_WINDOW,
                                                     [TUNNEL_CLOSE] = TUNNEL_REASONS - 1};
    const uint8_t *header = (const uint8_t *)bytes;
    if (size < HEADER_BYTES) return 0;
    if (header[AT_KIND] >= TUNNEL_KINDS) return -1;
    *frame = (struct tunnel_frame){.kind = header[AT_KIND],
                                   .channel = (uint32_t)little_endian_get(header + AT_CHANNEL, 4),
                                   .value = (uint32_t)little_endian_get(header + AT_VALUE, 4),
                                   .data = bytes + HEADER_BYTES};
    if (frame->value > value_max[frame->kind]) return -1;
    size_t frame_size = HEADER_BYTES + (frame->kind == TUNNEL_DATA ? frame->value : 0) +
                        (frame->kind == TUNNEL_CONNECT ? PASS_BYTES : 0);
    if (size < frame_size) return 0;
    if (frame->kind == TUNNEL_CONNECT)
        frame->pass = little_endian_get(header + HEADER_BYTES, PASS_BYTES);
    return (ssize_t)frame_size;
}
