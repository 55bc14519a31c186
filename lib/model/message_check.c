/* message_check.c — walks a message by its descriptors. */
#include "lib/model/message_check.h"
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/schema/spec.pb-c.h"

static bool check_message(const ProtobufCMessage *message, const struct json_path *path,
                          struct fault *fault);

static bool check_value(const ProtobufCFieldDescriptor *field, const void *value,
                        const struct json_path *path, struct fault *fault)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *message = *(const ProtobufCMessage *const *)value;
        if (message == NULL) return true;
        return check_message(message, path, fault);
    }
    if (field->type == PROTOBUF_C_TYPE_ENUM &&
        protobuf_c_enum_descriptor_get_value(field->descriptor, *(const int *)value) == NULL) {
        return json_path_refuse(path, fault, "unknown enum value %d", *(const int *)value);
    }
    if (field->type == PROTOBUF_C_TYPE_STRING && *(const char *const *)value == NULL)
        return json_path_refuse(path, fault, "a name is required");
    return true;
}

static bool check_field(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *message,
                        const struct json_path *path, struct fault *fault)
{
    const char *member = (const char *)message + field->offset;
    if (field->label != PROTOBUF_C_LABEL_REPEATED) return check_value(field, member, path, fault);
    size_t count = JSON_CONST_MEMBER(size_t, message, field->quantifier_offset);
    size_t size = message_value_size(field);
    const char *values = *(const char *const *)member;
    for (size_t i = 0; i < count; i++) {
        struct json_path step = json_path_index(path, i);
        if (!check_value(field, values + i * size, &step, fault)) return false;
    }
    return true;
}

/* Only enums and names can be wrong, and the messages that hold them. Every server checks this for
 * every field of every command. */
static bool needs_check(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *message)
{
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
        JSON_CONST_MEMBER(uint32_t, message, field->quantifier_offset) != field->id)
        return false; /* the union holds another member */
    if (field->type == PROTOBUF_C_TYPE_MESSAGE)
        return JSON_CONST_MEMBER(void *, message, field->offset) != NULL;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return field->name[0] == 'n' && strcmp(field->name, "name") == 0;
    return field->type == PROTOBUF_C_TYPE_ENUM;
}

static bool check_message(const ProtobufCMessage *message, const struct json_path *path,
                          struct fault *fault)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    if (type == &brood__secret__descriptor) return true; /* its name is optional */
    EACH_IN (const ProtobufCFieldDescriptor, field, type->fields, type->n_fields) {
        if (!needs_check(field, message)) continue;
        struct json_path step = json_path_key(path, field->name);
        if (!check_field(field, message, &step, fault)) return false;
    }
    return true;
}

bool message_check(const ProtobufCMessage *message, struct fault *fault)
{
    struct json_path start = json_path_start("");
    return check_message(message, &start, fault);
}
