#include "lib/base/message.h"
#include <string.h>

void *message_new(const ProtobufCMessageDescriptor *descriptor)
{
    void *message = g_malloc(descriptor->sizeof_message);
    protobuf_c_message_init(descriptor, message);
    return message;
}

/* Whether packing would write a field that is not repeated. */
static bool is_present(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field->label == PROTOBUF_C_LABEL_REQUIRED) return true;
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
        if (G_STRUCT_MEMBER(uint32_t, message, field->quantifier_offset) != field->id) return false;
    } else if (field->quantifier_offset != 0) {
        return G_STRUCT_MEMBER(protobuf_c_boolean, message, field->quantifier_offset);
    }
    if (field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_MESSAGE)
        return true;
    const void *value = G_STRUCT_MEMBER(void *, message, field->offset);
    return value != NULL && value != field->default_value;
}

static void copy_value(const ProtobufCFieldDescriptor *field, void *to, const void *from)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING: *(char **)to = g_strdup(*(char *const *)from ?: ""); break;
    case PROTOBUF_C_TYPE_MESSAGE: {
        const ProtobufCMessage *inner = *(ProtobufCMessage *const *)from;
        *(void **)to = inner != NULL ? message_copy(inner) : message_new(field->descriptor);
        break;
    }
    case PROTOBUF_C_TYPE_BYTES: {
        const ProtobufCBinaryData *bytes = from;
        *(ProtobufCBinaryData *)to =
            (ProtobufCBinaryData){bytes->len, g_memdup2(bytes->data, bytes->len)};
        break;
    }
    case PROTOBUF_C_TYPE_BOOL:
        *(protobuf_c_boolean *)to = *(const protobuf_c_boolean *)from != 0;
        break;
    default: memcpy(to, from, message_value_size(field));
    }
}

static void copy_repeated(const ProtobufCFieldDescriptor *field, ProtobufCMessage *to,
                          const ProtobufCMessage *from)
{
    size_t count = G_STRUCT_MEMBER(size_t, from, field->quantifier_offset);
    if (count == 0) return;
    size_t size = message_value_size(field);
    const char *values = G_STRUCT_MEMBER(char *, from, field->offset);
    char *copies = g_malloc_n(count, size);
    for (size_t i = 0; i < count; i++)
        copy_value(field, copies + i * size, values + i * size);
    G_STRUCT_MEMBER(char *, to, field->offset) = copies;
    G_STRUCT_MEMBER(size_t, to, field->quantifier_offset) = count;
}

/* protobuf-c has no such function. Packing and unpacking gives the same result at several times
 * the cost, and the state machine copies messages for every change of a key. */
void *message_copy(const ProtobufCMessage *message)
{
    ProtobufCMessage *copy = message_new(message->descriptor);
    EACH_IN (const ProtobufCFieldDescriptor, field, message->descriptor->fields,
             message->descriptor->n_fields) {
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            copy_repeated(field, copy, message);
        } else if (is_present(message, field)) {
            copy_value(field, G_STRUCT_MEMBER_P(copy, field->offset),
                       G_STRUCT_MEMBER_P(message, field->offset));
            if (field->quantifier_offset != 0) /* has_x, or the case of a oneof */
                G_STRUCT_MEMBER(uint32_t, copy, field->quantifier_offset) =
                    field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF ? field->id : true;
        }
    }
    copy->n_unknown_fields = message->n_unknown_fields;
    copy->unknown_fields = g_memdup2(message->unknown_fields,
                                     message->n_unknown_fields * sizeof *message->unknown_fields);
    EACH_IN (ProtobufCMessageUnknownField, unknown, copy->unknown_fields, copy->n_unknown_fields)
        unknown->data = g_memdup2(unknown->data, unknown->len);
    return copy;
}

static bool has_valid_numbers(const ProtobufCMessage *message)
{
    if (message == NULL) return true;
    for (size_t i = 0; i < message->n_unknown_fields; i++)
        if (message->unknown_fields[i].tag == 0) return false;
    EACH_IN (const ProtobufCFieldDescriptor, field, message->descriptor->fields,
             message->descriptor->n_fields) {
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) continue;
        const void *member = (const char *)message + field->offset;
        const void *quantifier = (const char *)message + field->quantifier_offset;
        bool is_oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        if (is_oneof && *(const uint32_t *)quantifier != field->id) continue;
        ProtobufCMessage *const *values = member;
        size_t count = 1;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            values = *(ProtobufCMessage * *const *)member;
            count = *(const size_t *)quantifier;
        }
        for (size_t i = 0; i < count; i++)
            if (!has_valid_numbers(values[i])) return false;
    }
    return true;
}

void *message_unpack(const ProtobufCMessageDescriptor *descriptor, ProtobufCAllocator *allocator,
                     size_t size, const uint8_t *bytes)
{
    ProtobufCMessage *message = protobuf_c_message_unpack(descriptor, allocator, size, bytes);
    if (has_valid_numbers(message)) return message;
    protobuf_c_message_free_unpacked(message, allocator);
    return NULL;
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

static int compare_entries(gconstpointer a, gconstpointer b, gpointer unused G_GNUC_UNUSED)
{
    const ProtobufCMessage *const *left = a, *const *right = b;
    size_t offset = (*left)->descriptor->fields[0].offset;
    return strcmp(G_STRUCT_MEMBER(char *, *left, offset), G_STRUCT_MEMBER(char *, *right, offset));
}

void message_sort_entries(void *entries, size_t count)
{
    ProtobufCMessage **all = entries;
    for (size_t i = 1; i < count; i++) {
        if (compare_entries(&all[i - 1], &all[i], NULL) <= 0) continue;
        g_qsort_with_data(all, (gint)count, sizeof all[0], compare_entries, NULL);
        return;
    }
}

void string_set(char **string, const char *value)
{
    char *copy = g_strdup(value);
    g_free(*string);
    *string = copy;
}
