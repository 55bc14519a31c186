/* json_internal.h — what the parts of the codec share among themselves and with the manifest's
 * reader. */
#ifndef BROOD_MODEL_JSON_JSON_INTERNAL_H
#define BROOD_MODEL_JSON_JSON_INTERNAL_H

#include "lib/model/json/json.h"
#include "lib/model/json/json_path.h"
#include <string.h>

/* The largest whole number that every reader of JSON keeps exactly (2^53). */
#define JSON_INTEGER_MAX 9007199254740992.0

/* The member of a message that a field describes. */
#define JSON_MEMBER(type, message, offset) (*(type *)((char *)(message) + (offset)))
#define JSON_CONST_MEMBER(type, message, offset)                                                   \
    (*(type const *)((const char *)(message) + (offset)))

/* Bytes fields and the members of a oneof have no form in JSON. */
static inline bool json_field_hidden(const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_BYTES || (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF);
}

/* Milliseconds since 1970, shown as a string: `at`, or a name that ends in `_at`. */
static inline bool json_field_is_time(const ProtobufCFieldDescriptor *field)
{
    if (field->type != PROTOBUF_C_TYPE_UINT64) return false;
    size_t size = strlen(field->name);
    if (size < 2 || field->name[size - 1] != 't' || field->name[size - 2] != 'a') return false;
    return size == 2 || field->name[size - 3] == '_';
}

/* A repeated (key, value) message: an object in JSON. */
static inline bool json_field_is_map(const ProtobufCFieldDescriptor *field)
{
    if (field->label != PROTOBUF_C_LABEL_REPEATED || field->type != PROTOBUF_C_TYPE_MESSAGE)
        return false;
    const ProtobufCMessageDescriptor *type = field->descriptor;
    size_t size = strlen(type->short_name);
    return size >= 5 && memcmp(type->short_name + size - 5, "Entry", 5) == 0;
}

/* The key of an entry, its first field. */
static inline const char *json_entry_key(const ProtobufCMessage *entry)
{
    return JSON_CONST_MEMBER(char *, entry, entry->descriptor->fields[0].offset);
}

/* RFC 3339 with any offset and any number of decimals, from 1970 to 9999. */
bool json_parse_time(const char *text, uint64_t *at_ms);

/* json_decode, leaving out the members `besides` (NULL-terminated, or NULL) that belong to the
 * caller. */
ProtobufCMessage *json_decode_besides(const ProtobufCMessageDescriptor *type, const cJSON *object,
                                      const struct json_path *path, const char *const *besides,
                                      struct fault *fault);

/* "a string", "an array" …: the item's type, for an error message. */
const char *json_kind(const cJSON *item);

/* Whether the byte stands for itself in a string. */
static inline bool json_is_plain(unsigned char c)
{
    return c >= 0x20 && c < 0x80 && c != '"' && c != '\\';
}

#endif
