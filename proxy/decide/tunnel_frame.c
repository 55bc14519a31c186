#include "proxy/decide/tunnel_frame.h"
#include "lib/base/little_endian.h"

enum { AT_KIND, AT_CHANNEL, AT_VALUE = 5, HEADER_BYTES = 9 };
enum { AT_PASS, AT_PORT = 8, AT_PREFERS_IPV6 = 10, TARGET_BYTES };

void tunnel_frame_append(GString *output, const struct tunnel_frame *frame)
{
    uint8_t bytes[HEADER_BYTES + TARGET_BYTES] = {(uint8_t)frame->kind};
    uint8_t *target = bytes + HEADER_BYTES;
    little_endian_put(bytes + AT_CHANNEL, frame->channel, 4);
    little_endian_put(bytes + AT_VALUE, frame->value, 4);
    little_endian_put(target + AT_PASS, frame->target.pass, 8);
    little_endian_put(target + AT_PORT, frame->target.port, 2);
    target[AT_PREFERS_IPV6] = frame->target.prefers_ipv6;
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
                        (frame->kind == TUNNEL_CONNECT ? TARGET_BYTES : 0);
    if (size < frame_size) return 0;
    if (frame->kind != TUNNEL_CONNECT) return (ssize_t)frame_size;
    const uint8_t *target = header + HEADER_BYTES;
    if (target[AT_PREFERS_IPV6] > 1) return -1;
    frame->target = (struct tunnel_target){.pass = little_endian_get(target + AT_PASS, 8),
                                           .port = (uint16_t)little_endian_get(target + AT_PORT, 2),
                                           .prefers_ipv6 = target[AT_PREFERS_IPV6]};
    return (ssize_t)frame_size;
}
