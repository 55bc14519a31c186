#include "lib/httpd/link_frame.h"
#include "lib/base/little_endian.h"
#include "lib/model/json/json.h"
#include <string.h>

enum {
    AT_KIND,
    AT_NAME_SIZE,
    AT_BODY_SIZE,
    AT_TIMEOUT = 6,
    AT_ID = 10,
    AT_EPOCH = 18,
    AT_RECEIPT_SIZE = 26,
};
#define HEADER_BYTES 27
static_assert(LIMIT_CHILD_NAME_SIZE <= UINT8_MAX);

void link_frame_append(GString *output, const struct link_frame *frame)
{
    uint8_t header[HEADER_BYTES] = {(uint8_t)frame->kind, (uint8_t)strlen(frame->name)};
    little_endian_put(header + AT_BODY_SIZE, frame->body.size, 4);
    little_endian_put(header + AT_TIMEOUT, frame->timeout_ms, 4);
    little_endian_put(header + AT_ID, frame->id, 8);
    little_endian_put(header + AT_EPOCH, frame->epoch, 8);
    header[AT_RECEIPT_SIZE] = (uint8_t)strlen(frame->receipt_id);
    g_string_append_len(output, (const char *)header, sizeof header);
    g_string_append(output, frame->name);
    g_string_append(output, frame->receipt_id);
    g_string_append_len(output, frame->body.text, (gssize)frame->body.size);
}

ssize_t link_frame_decode(const char *bytes, size_t size, struct link_frame *frame)
{
    const uint8_t *header = (const uint8_t *)bytes;
    if (size < HEADER_BYTES) return 0;
    size_t name_size = header[AT_NAME_SIZE];
    size_t body_size = (size_t)little_endian_get(header + AT_BODY_SIZE, 4);
    if (header[AT_KIND] >= FRAME_KINDS || name_size > LIMIT_CHILD_NAME_SIZE ||
        body_size > LIMIT_MESSAGE_BYTES)
        return -1;
    size_t receipt_size = header[AT_RECEIPT_SIZE];
    if (receipt_size != 0 && receipt_size != RECEIPT_ID_SIZE) return -1;
    size_t frame_size = HEADER_BYTES + name_size + receipt_size + body_size;
    if (size < frame_size) return 0;
    const char *name = bytes + HEADER_BYTES, *body = name + name_size + receipt_size;
    *frame = (struct link_frame){.kind = header[AT_KIND],
                                 .id = little_endian_get(header + AT_ID, 8),
                                 .epoch = little_endian_get(header + AT_EPOCH, 8),
                                 .timeout_ms = (uint32_t)little_endian_get(header + AT_TIMEOUT, 4),
                                 .body = {body, body_size}};
    memcpy(frame->name, name, name_size);
    memcpy(frame->receipt_id, name + name_size, receipt_size);
    if (receipt_size != 0 && !receipt_id_is_valid(frame->receipt_id)) return -1;
    if (strlen(frame->name) != name_size || frame->timeout_ms > LIMIT_CALL_MS) return -1;
    if (body_size > 0 &&
        (memchr(body, '\n', body_size) != NULL || !json_check(body, body_size, NULL)))
        return -1;
    return (ssize_t)frame_size;
}
