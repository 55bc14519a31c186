#include "lib/base/message.h"
#include <glib.h>

void *message_new(const ProtobufCMessageDescriptor *descriptor)
{
    void *message = g_malloc(descriptor->sizeof_message);
    protobuf_c_message_init(descriptor, message);
    return message;
}

/* Whether a field that is not repeated would be packed. */
static bool is_present(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field->label == PROTOBUF_C_LABEL_REQUIRED) return true;
    g_assert(field->label == PROTOBUF_C_LABEL_OPTIONAL); /* the schemas are proto2 */
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
        G_STRUCT_MEMBER(uint32_t, message, field->quantifier_offset) != field->id)
        return false;
    if (field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_MESSAGE)
        return G_STRUCT_MEMBER(protobuf_c_boolean, message, field->quantifier_offset) != 0;
    const void *value = G_STRUCT_MEMBER(void *, message, field->offset);
    return value != NULL && value != field->default_value;
}

static void copy_value(const ProtobufCFieldDescriptor *field, void *to, const void *from)
{
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        const char *text = *(char *const *)from;
        *(char **)to = g_strdup(text != NULL ? text : "");
    } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *part = *(void *const *)from;
        *(void **)to = part != NULL ? message_copy(part) : message_new(field->descriptor);
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        ProtobufCBinaryData bytes = *(const ProtobufCBinaryData *)from;
        bytes.data = g_memdup2(bytes.data, bytes.len);
        *(ProtobufCBinaryData *)to = bytes;
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        *(protobuf_c_boolean *)to = *(const protobuf_c_boolean *)from != 0;
    } else {
        memcpy(to, from, message_value_size(field));
    }
}

static void copy_repeated(const ProtobufCFieldDescriptor *field, ProtobufCMessage *to,
                          const ProtobufCMessage *from)
{
    size_t count = G_STRUCT_MEMBER(size_t, from, field->quantifier_offset);
    if (count == 0) return;
    size_t size = message_value_size(field);
    const char *values = G_STRUCT_MEMBER(void *, from, field->offset);
    char *copies = g_malloc_n(count, size);
    for (size_t i = 0; i < count; i++)
        copy_value(field, copies + i * size, values + i * size);
    G_STRUCT_MEMBER(void *, to, field->offset) = copies;
    G_STRUCT_MEMBER(size_t, to, field->quantifier_offset) = count;
}

static void copy_single(const ProtobufCFieldDescriptor *field, ProtobufCMessage *to,
                        const ProtobufCMessage *from)
{
    copy_value(field, (char *)to + field->offset, (const char *)from + field->offset);
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
        G_STRUCT_MEMBER(uint32_t, to, field->quantifier_offset) = field->id;
    else if (field->quantifier_offset != 0)
        G_STRUCT_MEMBER(protobuf_c_boolean, to, field->quantifier_offset) = true;
}

/* The result is what packing and unpacking would give. That is slower, and every change of a child
 * copies messages. */
void *message_copy(const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *descriptor = message->descriptor;
    ProtobufCMessage *copy = message_new(descriptor);
    for (unsigned i = 0; i < descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
        if (field->label == PROTOBUF_C_LABEL_REPEATED) copy_repeated(field, copy, message);
        else if (is_present(message, field)) copy_single(field, copy, message);
    }
    copy->n_unknown_fields = message->n_unknown_fields;
    copy->unknown_fields = g_new(ProtobufCMessageUnknownField, message->n_unknown_fields);
    for (unsigned i = 0; i < message->n_unknown_fields; i++) {
        ProtobufCMessageUnknownField unknown = message->unknown_fields[i];
        unknown.data = g_memdup2(unknown.data, unknown.len);
        copy->unknown_fields[i] = unknown;
    }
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

size_t message_value_size(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_ENUM:
    case PROTOBUF_C_TYPE_FLOAT: return 4;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE: return 8;
    case PROTOBUF_C_TYPE_BOOL: return sizeof(protobuf_c_boolean);
    case PROTOBUF_C_TYPE_BYTES: return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE: return sizeof(void *);
    }
    g_assert_not_reached();
}

void message_borrow_fields(ProtobufCMessage *to, const ProtobufCMessage *from)
{
    EACH_IN (const ProtobufCFieldDescriptor, source, from->descriptor->fields,
             from->descriptor->n_fields) {
        const ProtobufCFieldDescriptor *target =
            protobuf_c_message_descriptor_get_field_by_name(to->descriptor, source->name);
        if (target == NULL || target->type != source->type || target->label != source->label ||
            target->descriptor != source->descriptor)
            continue;
        g_assert(((source->flags | target->flags) & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0);
        bool repeated = source->label == PROTOBUF_C_LABEL_REPEATED;
        memcpy((char *)to + target->offset, (const char *)from + source->offset,
               repeated ? sizeof(void *) : message_value_size(source));
        if (source->quantifier_offset == 0) continue; /* neither has_x nor n_x */
        memcpy((char *)to + target->quantifier_offset,
               (const char *)from + source->quantifier_offset,
               repeated ? sizeof(size_t) : sizeof(protobuf_c_boolean));
    }
}
