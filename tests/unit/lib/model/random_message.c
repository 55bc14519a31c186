/* random_message.c — messages with random fields, by descriptor. */
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/spec/expose.h"
#include "tests/unit/lib/model/model_test.h"

static bool chance(GRand *random, int percent)
{
    return g_rand_int_range(random, 0, 100) < percent;
}

static char *random_string(GRand *random)
{
    static const char *const pieces[] = {"a",
                                         "Z",
                                         "7",
                                         " ",
                                         "/",
                                         "~",
                                         "\"",
                                         "\\",
                                         "\n",
                                         "\x01",
                                         "\xc3\xa9",
                                         "\xe2\x82\xac",
                                         "\xf0\x9f\x98\x80",
                                         "=",
                                         "{"};
    GString *string = g_string_new(NULL);
    for (int left = g_rand_int_range(random, 0, 12); left > 0; left--)
        g_string_append(string, pieces[g_rand_int_range(random, 0, G_N_ELEMENTS(pieces))]);
    return g_string_free(string, FALSE);
}

/* Up to 2^53, with the edges and the small ones more often. */
static uint64_t random_number(GRand *random, uint64_t max)
{
    uint64_t number = ((uint64_t)g_rand_int(random) << 32) | g_rand_int(random);
    switch (g_rand_int_range(random, 0, 4)) {
    case 0: return 0;
    case 1: return max;
    case 2: return number % MIN(max, 1000);
    default: return number % max;
    }
}

static void random_value(GRand *random, const ProtobufCFieldDescriptor *field, void *member)
{
    const uint64_t time_max = UINT64_C(253402300799999), whole_max = UINT64_C(9007199254740992);
    switch (field->type) {
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_INT32: *(int32_t *)member = (int32_t)g_rand_int(random); return;
    case PROTOBUF_C_TYPE_UINT32:
        *(uint32_t *)member = (uint32_t)random_number(random, UINT32_MAX);
        return;
    case PROTOBUF_C_TYPE_INT64:
        *(int64_t *)member = (int64_t)random_number(random, whole_max);
        if (chance(random, 50)) *(int64_t *)member *= -1;
        return;
    case PROTOBUF_C_TYPE_UINT64:
        *(uint64_t *)member =
            random_number(random, json_field_is_time(field) ? time_max : whole_max);
        return;
    case PROTOBUF_C_TYPE_DOUBLE:
        *(double *)member = chance(random, 50) ? g_rand_double_range(random, -1e20, 1e20)
                                               : g_rand_int_range(random, 0, 5000) / 100.0;
        return;
    case PROTOBUF_C_TYPE_BOOL: *(protobuf_c_boolean *)member = chance(random, 50); return;
    case PROTOBUF_C_TYPE_ENUM: {
        const ProtobufCEnumDescriptor *type = field->descriptor;
        *(int *)member = type->values[g_rand_int_range(random, 0, (int)type->n_values)].value;
        return;
    }
    case PROTOBUF_C_TYPE_STRING: *(char **)member = random_string(random); return;
    case PROTOBUF_C_TYPE_MESSAGE:
        *(ProtobufCMessage **)member = random_message(random, field->descriptor);
        return;
    default: g_assert_not_reached(); /* the schema has no others that are shown */
    }
}

/* Keys of a map are sorted, and none comes twice: so a decoder leaves them. */
static void tidy_map(ProtobufCMessage **entries, size_t *count)
{
    size_t kept = 0;
    message_sort_entries(entries, *count);
    for (size_t i = 0; i < *count; i++)
        if (kept > 0 && strcmp(json_entry_key(entries[kept - 1]), json_entry_key(entries[i])) == 0)
            protobuf_c_message_free_unpacked(entries[i], NULL);
        else entries[kept++] = entries[i];
    *count = kept;
}

static void random_repeated(GRand *random, const ProtobufCFieldDescriptor *field,
                            ProtobufCMessage *message)
{
    size_t count = (size_t)g_rand_int_range(random, 0, 4);
    if (count == 0) return;
    size_t size = message_value_size(field);
    char *values = g_malloc0(count * size);
    for (size_t i = 0; i < count; i++)
        random_value(random, field, values + i * size);
    if (json_field_is_map(field)) tidy_map((ProtobufCMessage **)(void *)values, &count);
    JSON_MEMBER(size_t, message, field->quantifier_offset) = count;
    JSON_MEMBER(char *, message, field->offset) = values;
}

static bool is_shown(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *field)
{
    if (type != &brood__secret__descriptor) return !json_field_hidden(field);
    return g_str_equal(field->name, "set") || g_str_equal(field->name, "name");
}

ProtobufCMessage *random_message(GRand *random, const ProtobufCMessageDescriptor *type)
{
    if (type == &brood__json_value__descriptor)
        return &json_value_new(g_strdup_printf("[%u,{\"a\":null}]", g_rand_int(random)))->base;
    ProtobufCMessage *message = g_malloc(type->sizeof_message);
    protobuf_c_message_init(type, message);
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (!is_shown(type, field)) continue;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            random_repeated(random, field, message);
            continue;
        }
        /* An unset field that has a default is shown with it, and so is set when it is read. */
        bool optional = field->label == PROTOBUF_C_LABEL_OPTIONAL;
        if (optional && field->default_value == NULL && chance(random, 30)) continue;
        random_value(random, field, (char *)message + field->offset);
        if (optional && field->type != PROTOBUF_C_TYPE_STRING &&
            field->type != PROTOBUF_C_TYPE_MESSAGE) {
            JSON_MEMBER(protobuf_c_boolean, message, field->quantifier_offset) = 1;
        }
    }
    if (type == &brood__isolation__descriptor) ((Brood__Isolation *)message)->has_enabled = true;
    /* So is the port that `expose` implies. */
    if (type == &brood__child_spec__descriptor) expose_imply_port((Brood__ChildSpec *)message);
    return message;
}
