/* packed_renewals.c — renewals and grants travel as protobuf in base64, because their JSON took a
 * tenth of the simulation's time. A build with sanitizers leaves this file out (see local.mk). */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <string.h>

/* The linker wraps the product's functions with these. */
typeof(json_encode_text) __real_json_encode_text, __wrap_json_encode_text;
typeof(json_decode_tolerant) __real_json_decode_tolerant, __wrap_json_decode_tolerant;

static bool is_packed(const ProtobufCMessageDescriptor *type)
{
    return type == &brood__lease_request__descriptor || type == &brood__lease_grant__descriptor;
}

char *__wrap_json_encode_text(const ProtobufCMessage *message, size_t *size)
{
    if (!is_packed(message->descriptor)) return __real_json_encode_text(message, size);
    g_autofree uint8_t *bytes = message_pack(message, size);
    char *text = g_base64_encode(bytes, *size);
    *size = strlen(text);
    return text;
}

ProtobufCMessage *__wrap_json_decode_tolerant(const ProtobufCMessageDescriptor *type,
                                              const char *text, size_t size, struct fault *fault)
{
    if (!is_packed(type)) return __real_json_decode_tolerant(type, text, size, fault);
    g_autofree guchar *bytes = g_base64_decode(text, &size);
    return protobuf_c_message_unpack(type, NULL, size, bytes);
}
