/* json_decode.c — a cJSON tree → a message of the schema. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/nearest.h"
#include "lib/model/spec/command_text.h"
#include "lib/model/spec/expose.h"
#include <glib.h>
#include <math.h>

const char *json_kind(const cJSON *item)
{
    switch (item->type & 0xff) {
    case cJSON_False: return "false";
    case cJSON_True: return "true";
    case cJSON_NULL: return "null";
    case cJSON_Number: return "a number";
    case cJSON_String: return "a string";
    case cJSON_Array: return "an array";
    case cJSON_Object: return "an object";
    default: return "something else";
    }
}

static bool refuse_kind(const struct json_path *path, struct fault *fault, const char *wanted,
                        const cJSON *item)
{
    return json_path_refuse(path, fault, "must be %s, not %s", wanted, json_kind(item));
}

static bool decode_integer(const cJSON *item, const struct json_path *path, double min, double max,
                           double *value, struct fault *fault)
{
    if (!cJSON_IsNumber(item)) return refuse_kind(path, fault, "an integer", item);
    double number = item->valuedouble;
    if (!(number >= min && number <= max) || number != floor(number)) {
        return json_path_refuse(path, fault, "%.15g is not an integer between %.0f and %.0f",
                                number, min, max);
    }
    *value = number;
    return true;
}

static bool decode_uint64(const cJSON *item, const struct json_path *path, uint64_t *value,
                          struct fault *fault)
{
    double max = path->is_response ? (double)UINT64_MAX : JSON_INTEGER_MAX;
    double number = 0;
    if (!decode_integer(item, path, 0, max, &number, fault)) return false;
    *value = number < (double)UINT64_MAX ? (uint64_t)number : UINT64_MAX;
    return true;
}

static bool decode_time(const cJSON *item, const struct json_path *path, uint64_t *value,
                        struct fault *fault)
{
    if (!cJSON_IsString(item))
        return refuse_kind(path, fault, "a time such as \"2026-01-31T12:00:00.000Z\"", item);
    if (!json_parse_time(item->valuestring, value)) {
        return json_path_refuse(
            path, fault, "invalid time '%s': expected a time such as \"2026-01-31T12:00:00.000Z\"",
            item->valuestring);
    }
    return true;
}

static bool enum_name_is(const char *name, const char *text)
{
    for (; *name != '\0'; name++, text++)
        if (g_ascii_tolower(*name) != *text) return false;
    return *text == '\0';
}

static bool refuse_enum(const ProtobufCEnumDescriptor *type, const char *text,
                        const struct json_path *path, struct fault *fault)
{
    g_autoptr(GString) known = g_string_new(NULL);
    for (unsigned i = 0; i < type->n_values; i++) {
        g_autofree char *name = g_ascii_strdown(type->values[i].name, -1);
        g_string_append_printf(known, "%s%s", i == 0 ? "" : ", ", name);
    }
    return json_path_refuse(path, fault, "unknown value '%.64s'; allowed: %s", text, known->str);
}

int json_enum_value(const ProtobufCEnumDescriptor *type, const char *name)
{
    for (unsigned i = 0; i < type->n_values; i++)
        if (enum_name_is(type->values[i].name, name)) return type->values[i].value;
    return -1;
}

static bool decode_enum(const ProtobufCEnumDescriptor *type, const cJSON *item,
                        const struct json_path *path, int *value, struct fault *fault)
{
    if (!cJSON_IsString(item)) return refuse_kind(path, fault, "a string", item);
    int found = json_enum_value(type, item->valuestring);
    if (found < 0) return refuse_enum(type, item->valuestring, path, fault);
    *value = found;
    return true;
}

/* A label, or a number, which is kept as its digits. */
static bool decode_port(const cJSON *item, const struct json_path *path, void *member,
                        struct fault *fault)
{
    double number;
    if (cJSON_IsString(item)) {
        *(char **)member = g_strdup(item->valuestring);
        return true;
    }
    if (!cJSON_IsNumber(item))
        return refuse_kind(path, fault, "a port label or a port number", item);
    if (!decode_integer(item, path, 1, UINT16_MAX, &number, fault)) return false;
    *(char **)member = g_strdup_printf("%d", (int)number);
    return true;
}

/* Accepts the value, null, or an object that may contain the value. The error does not quote the
 * item. */
static bool decode_secret(const cJSON *item, const struct json_path *path, Brood__Secret **secret,
                          struct fault *fault)
{
    static const char *const besides[] = {"value", NULL};
    const ProtobufCMessageDescriptor *type = &brood__secret__descriptor;
    const char *value = cJSON_IsString(item) ? item->valuestring : json_string(item, "value");
    if (cJSON_IsString(item) || cJSON_IsNull(item)) {
        *secret = message_new(type);
    } else {
        const char *const *skipped = value != NULL ? besides : NULL;
        *secret = (Brood__Secret *)json_decode_besides(type, item, path, skipped, NULL);
    }
    if (*secret == NULL)
        return json_path_refuse(path, fault,
                                "a secret must be a string; use {\"set\": true} for its stored "
                                "value, or {\"name\": NAME} for that of another secret");
    if (cJSON_IsNull(item)) MESSAGE_SET(*secret, set, false);
    if (value == NULL) return true;
    /* A value in JSON is always plain, whatever the client claims. */
    g_clear_pointer(&(*secret)->sealed_with, g_free);
    secret_set_value(*secret, g_strdup(value), strlen(value));
    return true;
}

/* Accepts a Boolean or the label of a port, besides an object. */
static bool decode_expose(const cJSON *item, const struct json_path *path, Brood__Expose **expose,
                          struct fault *fault)
{
    const ProtobufCMessageDescriptor *type = &brood__expose__descriptor;
    if (cJSON_IsFalse(item)) return true;
    if (cJSON_IsObject(item)) {
        *expose = (Brood__Expose *)json_decode_besides(type, item, path, NULL, fault);
        return *expose != NULL;
    }
    if (!cJSON_IsTrue(item) && !cJSON_IsString(item))
        return refuse_kind(path, fault, "true, a port label or an object", item);
    *expose = message_new(type);
    if (cJSON_IsString(item)) (*expose)->port = g_strdup(item->valuestring);
    return true;
}

/* Accepts a Boolean besides an object. */
static bool decode_isolation(const cJSON *item, const struct json_path *path,
                             Brood__Isolation **isolation, struct fault *fault)
{
    const ProtobufCMessageDescriptor *type = &brood__isolation__descriptor;
    if (!cJSON_IsBool(item) && !cJSON_IsObject(item))
        return refuse_kind(path, fault, "true, false or an object", item);
    if (cJSON_IsBool(item)) *isolation = message_new(type);
    else *isolation = (Brood__Isolation *)json_decode_besides(type, item, path, NULL, fault);
    if (*isolation == NULL) return false;
    if (!(*isolation)->has_enabled) MESSAGE_SET(*isolation, enabled, !cJSON_IsFalse(item));
    return true;
}

/* Reads one value into `member`, which is of the field's type. On failure it is left as it was. */
static bool decode_value(const ProtobufCFieldDescriptor *field, const cJSON *item,
                         const struct json_path *path, void *member, struct fault *fault)
{
    double number = 0;
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
        if (!decode_integer(item, path, INT32_MIN, INT32_MAX, &number, fault)) return false;
        *(int32_t *)member = (int32_t)number;
        return true;
    case PROTOBUF_C_TYPE_UINT32:
        if (!decode_integer(item, path, 0, UINT32_MAX, &number, fault)) return false;
        *(uint32_t *)member = (uint32_t)number;
        return true;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
        if (!decode_integer(item, path, -JSON_INTEGER_MAX, JSON_INTEGER_MAX, &number, fault))
            return false;
        *(int64_t *)member = (int64_t)number;
        return true;
    case PROTOBUF_C_TYPE_UINT64:
        if (json_field_is_time(field)) return decode_time(item, path, member, fault);
        return decode_uint64(item, path, member, fault);
    case PROTOBUF_C_TYPE_DOUBLE:
        if (!cJSON_IsNumber(item)) return refuse_kind(path, fault, "a number", item);
        number = item->valuedouble;
        if (!isfinite(number)) return json_path_refuse(path, fault, "the number is too large");
        *(double *)member = number;
        return true;
    case PROTOBUF_C_TYPE_BOOL:
        if (!cJSON_IsBool(item)) return refuse_kind(path, fault, "true or false", item);
        *(protobuf_c_boolean *)member = cJSON_IsTrue(item);
        return true;
    case PROTOBUF_C_TYPE_ENUM: return decode_enum(field->descriptor, item, path, member, fault);
    case PROTOBUF_C_TYPE_STRING:
        if (strcmp(field->name, "port") == 0) return decode_port(item, path, member, fault);
        if (!cJSON_IsString(item)) return refuse_kind(path, fault, "a string", item);
        *(char **)member = g_strdup(item->valuestring);
        return true;
    case PROTOBUF_C_TYPE_MESSAGE: {
        if (field->descriptor == &brood__secret__descriptor)
            return decode_secret(item, path, member, fault);
        if (field->descriptor == &brood__expose__descriptor)
            return decode_expose(item, path, member, fault);
        if (field->descriptor == &brood__isolation__descriptor)
            return decode_isolation(item, path, member, fault);
        if (field->descriptor == &brood__json_value__descriptor) {
            *(Brood__JsonValue **)member = json_value_new(cJSON_PrintUnformatted(item));
            return true;
        }
        ProtobufCMessage *message = json_decode_besides(field->descriptor, item, path, NULL, fault);
        if (message != NULL) *(ProtobufCMessage **)member = message;
        return message != NULL;
    }
    default: g_assert_not_reached(); /* bytes are hidden, and the API uses no other type */
    }
}

static bool decode_entry(const ProtobufCMessageDescriptor *type, const cJSON *item,
                         const struct json_path *path, ProtobufCMessage **entry,
                         struct fault *fault)
{
    const ProtobufCFieldDescriptor *key = &type->fields[0], *value = &type->fields[1];
    ProtobufCMessage *made = message_new(type);
    *entry = made; /* freed with the message that it belongs to, also when its value is refused */
    JSON_MEMBER(char *, made, key->offset) = g_strdup(item->string);
    return decode_value(value, item, path, (char *)made + value->offset, fault);
}

static bool decode_map(const ProtobufCFieldDescriptor *field, const cJSON *object,
                       const struct json_path *path, ProtobufCMessage *message, struct fault *fault)
{
    if (!cJSON_IsObject(object)) return refuse_kind(path, fault, "an object", object);
    size_t capacity = (size_t)cJSON_GetArraySize(object);
    if (capacity == 0) return true;
    ProtobufCMessage **entries = g_new0(ProtobufCMessage *, capacity);
    size_t *count = &JSON_MEMBER(size_t, message, field->quantifier_offset);
    JSON_MEMBER(ProtobufCMessage **, message, field->offset) = entries;
    for (const cJSON *item = object->child; item != NULL; item = item->next) {
        struct json_path step = json_path_key(path, item->string);
        *count += 1;
        if (!decode_entry(field->descriptor, item, &step, &entries[*count - 1], fault))
            return false;
    }
    message_sort_entries(entries, *count);
    for (size_t i = 1; i < *count; i++) {
        const char *key = json_entry_key(entries[i]);
        if (strcmp(json_entry_key(entries[i - 1]), key) == 0)
            return json_path_refuse_key(path, key, fault, "duplicate key '%s'", key);
    }
    return true;
}

static bool refuse_string(const char *text, const struct json_path *path, struct fault *fault)
{
    g_autoptr(cJSON) list = cJSON_CreateStringArray(&text, 1);
    g_autofree char *written = cJSON_PrintUnformatted(list);
    return json_path_refuse(path, fault, "must be an array, not a string: write %s", written);
}

static bool decode_repeated(const ProtobufCFieldDescriptor *field, const cJSON *array,
                            const struct json_path *path, ProtobufCMessage *message,
                            struct fault *fault)
{
    g_autoptr(cJSON) list = NULL;
    if (cJSON_IsString(array) && field->type == PROTOBUF_C_TYPE_STRING) {
        if (strcmp(field->name, "command") != 0)
            return refuse_string(array->valuestring, path, fault);
        g_auto(GStrv) words = command_text_parse(array->valuestring);
        if (words == NULL)
            return json_path_refuse(path, fault, "the command is empty, or a quote is not closed");
        list = cJSON_CreateStringArray((const char *const *)words, (int)g_strv_length(words));
        array = list;
    }
    if (!cJSON_IsArray(array)) return refuse_kind(path, fault, "an array", array);
    size_t capacity = (size_t)cJSON_GetArraySize(array);
    if (capacity == 0) return true;
    size_t value_size = message_value_size(field);
    char *values = g_malloc0_n(capacity, value_size);
    size_t *count = &JSON_MEMBER(size_t, message, field->quantifier_offset);
    JSON_MEMBER(char *, message, field->offset) = values;
    for (const cJSON *item = array->child; item != NULL; item = item->next) {
        struct json_path step = json_path_index(path, *count);
        if (!decode_value(field, item, &step, values + *count * value_size, fault)) return false;
        *count += 1;
    }
    return true;
}

static bool decode_field(const ProtobufCFieldDescriptor *field, const cJSON *item,
                         const struct json_path *path, ProtobufCMessage *message,
                         struct fault *fault)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        if (json_field_is_map(field)) return decode_map(field, item, path, message, fault);
        return decode_repeated(field, item, path, message, fault);
    }
    if (!decode_value(field, item, path, (char *)message + field->offset, fault)) return false;
    bool by_pointer =
        field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE;
    if (field->label == PROTOBUF_C_LABEL_OPTIONAL && !by_pointer)
        JSON_MEMBER(protobuf_c_boolean, message, field->quantifier_offset) = 1;
    return true;
}

static bool refuse_unknown(const ProtobufCMessageDescriptor *type, const struct json_path *path,
                           const char *key, const char *const *besides, struct fault *fault)
{
    struct nearest nearest = {.word = key};
    for (unsigned i = 0; i < type->n_fields; i++)
        if (!json_field_hidden(&type->fields[i])) nearest_consider(&nearest, type->fields[i].name);
    for (; besides != NULL && *besides != NULL; besides++)
        nearest_consider(&nearest, *besides);
    if (nearest.known == NULL)
        return json_path_refuse_key(path, key, fault, "unknown field '%.64s'", key);
    return json_path_refuse_key(path, key, fault, "unknown field '%.64s'; did you mean '%s'?", key,
                                nearest.known);
}

/* Fields come mostly in the schema's order, so the one after the last found is tried first. */
static const ProtobufCFieldDescriptor *find_field(const ProtobufCMessageDescriptor *type,
                                                  const char *key, unsigned guess)
{
    const ProtobufCFieldDescriptor *field = NULL;
    if (guess < type->n_fields && strcmp(type->fields[guess].name, key) == 0)
        field = &type->fields[guess];
    else field = protobuf_c_message_descriptor_get_field_by_name(type, key);
    return field != NULL && !json_field_hidden(field) ? field : NULL;
}

static bool is_unknown_enum(const ProtobufCFieldDescriptor *field, const cJSON *item)
{
    if (field->type != PROTOBUF_C_TYPE_ENUM || field->label == PROTOBUF_C_LABEL_REPEATED)
        return false;
    return cJSON_IsString(item) && json_enum_value(field->descriptor, item->valuestring) < 0;
}

static bool decode_fields(const cJSON *object, const struct json_path *path,
                          const char *const *besides, ProtobufCMessage *message,
                          struct fault *fault)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    uint64_t seen = 0;
    unsigned guess = 0;
    g_assert(type->n_fields <= 64);
    for (const cJSON *item = object->child; item != NULL; item = item->next) {
        if (besides != NULL && g_strv_contains(besides, item->string)) continue;
        const ProtobufCFieldDescriptor *field = find_field(type, item->string, guess);
        if (field == NULL && path->tolerant) continue;
        if (field == NULL) return refuse_unknown(type, path, item->string, besides, fault);
        struct json_path step = json_path_key(path, field->name);
        unsigned position = (unsigned)(field - type->fields);
        guess = position + 1;
        if (cJSON_IsNull(item)) continue;
        if (seen & (UINT64_C(1) << position))
            return json_path_refuse(&step, fault, "duplicate key '%s'", field->name);
        seen |= UINT64_C(1) << position;
        if (path->tolerant && is_unknown_enum(field, item)) {
            if (path->is_response) JSON_MEMBER(int, message, field->offset) = JSON_ENUM_UNKNOWN;
            if (path->is_response || field->label == PROTOBUF_C_LABEL_OPTIONAL) continue;
        }
        if (!decode_field(field, item, &step, message, fault)) return false;
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->label == PROTOBUF_C_LABEL_REQUIRED && !(seen & (UINT64_C(1) << i)) &&
            !json_field_hidden(field)) {
            return json_path_refuse_key(path, field->name, fault, "'%s' is required", field->name);
        }
    }
    return true;
}

ProtobufCMessage *json_decode_besides(const ProtobufCMessageDescriptor *type, const cJSON *object,
                                      const struct json_path *path, const char *const *besides,
                                      struct fault *fault)
{
    if (!cJSON_IsObject(object)) {
        refuse_kind(path, fault, "an object", object);
        return NULL;
    }
    message_autofree ProtobufCMessage *message = message_new(type);
    if (!decode_fields(object, path, besides, message, fault)) return NULL;
    if (type == &brood__child_spec__descriptor) expose_imply_port((Brood__ChildSpec *)message);
    return g_steal_pointer(&message);
}

ProtobufCMessage *json_decode(const ProtobufCMessageDescriptor *type, const cJSON *object,
                              const char *at, struct fault *fault)
{
    struct json_path start = json_path_start(at);
    return json_decode_besides(type, object, &start, NULL, fault);
}

void *json_decode_response(const ProtobufCMessageDescriptor *type, const cJSON *object,
                           struct fault *fault)
{
    struct json_path start = {.key = "", .tolerant = true, .is_response = true};
    return json_decode_besides(type, object, &start, NULL, fault);
}
