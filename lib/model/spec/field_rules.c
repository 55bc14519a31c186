#include "lib/model/spec/field_rules.h"
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include <glib.h>

struct field_values field_values_of(const ProtobufCMessage *message, unsigned index)
{
    const ProtobufCFieldDescriptor *field = &message->descriptor->fields[index];
    struct field_values values = {field, (const char *)message + field->offset, 1};
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        values.array = JSON_CONST_MEMBER(void *, message, field->offset);
        values.count = JSON_CONST_MEMBER(size_t, message, field->quantifier_offset);
    } else if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE) {
        values.count = JSON_CONST_MEMBER(void *, message, field->offset) != NULL;
    } else if (field->label == PROTOBUF_C_LABEL_OPTIONAL && field->default_value == NULL) {
        values.count =
            JSON_CONST_MEMBER(protobuf_c_boolean, message, field->quantifier_offset) != 0;
    }
    return values;
}

const ProtobufCMessage *field_message_at(const struct field_values *values, size_t index)
{
    return ((const ProtobufCMessage *const *)values->array)[index];
}

static const char *string_at(const struct field_values *values, size_t index)
{
    return ((const char *const *)values->array)[index];
}

double field_number_at(const struct field_values *values, size_t index)
{
    switch (values->field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32: return ((const int32_t *)values->array)[index];
    case PROTOBUF_C_TYPE_UINT32: return ((const uint32_t *)values->array)[index];
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64: return (double)((const int64_t *)values->array)[index];
    case PROTOBUF_C_TYPE_UINT64: return (double)((const uint64_t *)values->array)[index];
    case PROTOBUF_C_TYPE_DOUBLE: return ((const double *)values->array)[index];
    default: g_assert_not_reached();
    }
}

bool field_is_used(const struct field_values *values)
{
    const ProtobufCFieldDescriptor *field = values->field;
    if (values->count == 0 || field->label == PROTOBUF_C_LABEL_REPEATED) return values->count > 0;
    if (field->default_value == NULL)
        return field->type != PROTOBUF_C_TYPE_BOOL || *(const protobuf_c_boolean *)values->array;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return strcmp(string_at(values, 0), field->default_value) != 0;
    return memcmp(values->array, field->default_value, message_value_size(field)) != 0;
}

static bool check_value(const struct field_rule *rule, const struct field_values *values,
                        size_t index, const struct json_path *at, struct fault *fault)
{
    if (rule->fields != NULL)
        return field_rules_check(rule->fields, field_message_at(values, index), at, fault);
    const char *name = at->key != NULL ? at->key : rule->item;
    const char *hint = rule->hint != NULL ? rule->hint : "";
    if (rule->max_bytes > 0) {
        size_t size = strlen(string_at(values, index));
        if (size > rule->max_bytes)
            return json_path_refuse(at, fault,
                                    "'%.128s' has %zu bytes, which exceeds the limit of %u%s", name,
                                    size, rule->max_bytes, hint);
        return true;
    }
    double number = field_number_at(values, index);
    if (number >= rule->min && number <= rule->max) return true; /* false for NaN */
    int digits = values->field->type == PROTOBUF_C_TYPE_DOUBLE ? 6 : 20;
    if (rule->item != NULL)
        return json_path_refuse(at, fault, "invalid %s %.*g: must be between %.0f and %.0f%s",
                                rule->item, digits, number, rule->min, rule->max, hint);
    return json_path_refuse(at, fault, "%s is %.*g, but must be between %.0f and %.0f%s", name,
                            digits, number, rule->min, rule->max, hint);
}

static bool check_item(const struct field_rule *rule, const struct field_values *values,
                       size_t index, const struct json_path *list, struct fault *fault)
{
    if (!json_field_is_map(values->field)) {
        struct json_path at = json_path_index(list, index);
        return check_value(rule, values, index, &at, fault);
    }
    const ProtobufCMessage *entry = field_message_at(values, index);
    struct field_values value = field_values_of(entry, 1);
    struct json_path at = json_path_key(list, json_entry_key(entry));
    return check_value(rule, &value, 0, &at, fault);
}

static bool check_field(const struct field_rule *rule, const struct field_values *values,
                        const struct json_path *parent, struct fault *fault)
{
    struct json_path at = json_path_key(parent, values->field->name);
    if (rule->max_items > 0 && values->count > rule->max_items)
        return json_path_refuse(&at, fault, "too many %s: %zu exceeds the limit of %u", rule->items,
                                values->count, rule->max_items);
    if (rule->fields == NULL && rule->max_bytes == 0 && rule->min == rule->max) return true;
    if (values->field->label != PROTOBUF_C_LABEL_REPEATED)
        return check_value(rule, values, 0, &at, fault);
    for (size_t i = 0; i < values->count; i++)
        if (!check_item(rule, values, i, &at, fault)) return false;
    return true;
}

bool field_rules_check(const struct field_rule *rules, const ProtobufCMessage *message,
                       const struct json_path *at, struct fault *fault)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        struct field_values values = field_values_of(message, i);
        if (values.count > 0 && !check_field(&rules[i], &values, at, fault)) return false;
    }
    return true;
}
