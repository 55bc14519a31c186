#include "base/message.h"
#include <glib.h>

void *message_new(const ProtobufCMessageDescriptor *descriptor)
{
    void *message = g_malloc(descriptor->sizeof_message);
    protobuf_c_message_init(descriptor, message);
    return message;
}

void *message_copy(const ProtobufCMessage *message)
{
    size_t size;
    g_autofree uint8_t *bytes = message_pack(message, &size);
    void *copy = protobuf_c_message_unpack(message->descriptor, NULL, size, bytes);
    g_assert(copy != NULL);
    return copy;
}

void message_free(void *message)
{
    protobuf_c_message_free_unpacked(message, NULL);
}

uint8_t *message_pack(const ProtobufCMessage *message, size_t *size)
{
    uint8_t *bytes = g_malloc(protobuf_c_message_get_packed_size(message) + 1);
    *size = protobuf_c_message_pack(message, bytes);
    return bytes;
}

bool message_equal(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    g_assert(a->descriptor == b->descriptor);
    size_t a_size, b_size;
    g_autofree uint8_t *a_bytes = message_pack(a, &a_size), *b_bytes = message_pack(b, &b_size);
    return a_size == b_size && memcmp(a_bytes, b_bytes, a_size) == 0;
}

void message_cleanup(void *variable)
{
    message_free(*(void **)variable);
}
