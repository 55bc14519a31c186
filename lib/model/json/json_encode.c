/* json_encode.c — a message of the schema → JSON text, in one pass and without a tree. */
#include "lib/base/decimal.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json_internal.h"
#include <glib.h>
#include <math.h>

enum form { FORM_FULL, FORM_FOR_AGENT, FORM_SET_FIELDS, FORM_SUMMARY };

struct text {
    char *data;
    size_t size, capacity;
    enum form form;
};

#define FIRST_CAPACITY 2048 /* on the stack; a child with an ordinary spec fits */

static void text_grow(struct text *text, size_t more)
{
    size_t capacity = text->capacity * 2;
    while (capacity < text->size + more)
        capacity *= 2;
    if (text->capacity == FIRST_CAPACITY)
        text->data = memcpy(g_malloc(capacity), text->data, text->size);
    else text->data = g_realloc(text->data, capacity);
    text->capacity = capacity;
}

/* The end of the text, with room for `size` more bytes. */
static inline char *text_capacity(struct text *text, size_t size)
{
    if (text->capacity - text->size < size) text_grow(text, size);
    return text->data + text->size;
}

static inline void text_put(struct text *text, const char *bytes, size_t size)
{
    memcpy(text_capacity(text, size), bytes, size);
    text->size += size;
}

static inline void text_put_char(struct text *text, char c)
{
    if (text->capacity == text->size) text_grow(text, 1);
    text->data[text->size++] = c;
}

#define TEXT_PUT_LITERAL(text, literal) text_put((text), (literal), sizeof(literal) - 1)

static void put_unsigned(struct text *text, uint64_t value)
{
    char *end = text_capacity(text, DECIMAL_SIZE);
    text->size += (size_t)(decimal_put(end, value) - end);
}

static void put_signed(struct text *text, int64_t value)
{
    if (value < 0) {
        text_put_char(text, '-');
        put_unsigned(text, 0 - (uint64_t)value);
    } else {
        put_unsigned(text, (uint64_t)value);
    }
}

/* The shortest of the forms that read back as the same number. Numbers with up to three decimals,
 * which are nearly all there are, are written without the C library. */
static void put_double(struct text *text, double value)
{
    if (!isfinite(value)) {
        TEXT_PUT_LITERAL(text, "null");
        return;
    }
    if (value >= 0 && value < 1e9 && !signbit(value)) {
        uint64_t thousandths = (uint64_t)(value * 1000 + 0.5);
        if ((double)thousandths / 1000 == value) {
            char decimals[4] = {'.', (char)('0' + thousandths / 100 % 10),
                                (char)('0' + thousandths / 10 % 10),
                                (char)('0' + thousandths % 10)};
            size_t size = 4;
            while (size > 2 && decimals[size - 1] == '0')
                size--;
            put_unsigned(text, thousandths / 1000);
            text_put(text, decimals, size);
            return;
        }
    }
    char digits[G_ASCII_DTOSTR_BUF_SIZE];
    g_ascii_formatd(digits, sizeof digits, "%.15g", value);
    if (g_ascii_strtod(digits, NULL) != value)
        g_ascii_formatd(digits, sizeof digits, "%.17g", value);
    text_put(text, digits, strlen(digits));
}

static void put_escaped(struct text *text, unsigned char c)
{
    static const char hex[] = "0123456789abcdef";
    char escape[6] = {'\\', 'u', '0', '0', hex[c >> 4], hex[c & 15]};
    switch (c) {
    case '"': TEXT_PUT_LITERAL(text, "\\\""); break;
    case '\\': TEXT_PUT_LITERAL(text, "\\\\"); break;
    case '\n': TEXT_PUT_LITERAL(text, "\\n"); break;
    case '\r': TEXT_PUT_LITERAL(text, "\\r"); break;
    case '\t': TEXT_PUT_LITERAL(text, "\\t"); break;
    case '\b': TEXT_PUT_LITERAL(text, "\\b"); break;
    case '\f': TEXT_PUT_LITERAL(text, "\\f"); break;
    default: text_put(text, escape, sizeof escape); break;
    }
}

/* Invalid UTF-8 (which can come from a program, but not from a request) is shown as U+FFFD. */
static void put_string(struct text *text, const char *string)
{
    text_put_char(text, '"');
    const char *plain = string;
    for (;;) {
        while (json_is_plain((unsigned char)*string))
            string++;
        text_put(text, plain, (size_t)(string - plain));
        unsigned char c = (unsigned char)*string;
        if (c == '\0') break;
        if (c < 0x80) {
            put_escaped(text, c);
            string++;
        } else if ((gint32)g_utf8_get_char_validated(string, -1) >= 0) {
            const char *next = g_utf8_next_char(string);
            text_put(text, string, (size_t)(next - string));
            string = next;
        } else {
            TEXT_PUT_LITERAL(text, "\xef\xbf\xbd");
            string++;
        }
        plain = string;
    }
    text_put_char(text, '"');
}

static void put_enum(struct text *text, const ProtobufCEnumDescriptor *type, int value)
{
    const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(type, value);
    if (known == NULL) {
        TEXT_PUT_LITERAL(text, "null");
        return;
    }
    text_put_char(text, '"');
    for (const char *c = known->name; *c != '\0'; c++)
        text_put_char(text, g_ascii_tolower(*c));
    text_put_char(text, '"');
}

static void put_uint64(struct text *text, const ProtobufCFieldDescriptor *field, uint64_t value)
{
    if (!json_field_is_time(field)) {
        put_unsigned(text, value);
        return;
    }
    char time[25];
    json_format_time(value, time);
    text_put_char(text, '"');
    text_put(text, time, sizeof time - 1);
    text_put_char(text, '"');
}

static void put_message(struct text *text, const ProtobufCMessage *message);

/* Writes one value of the field's type. */
static void put_value(struct text *text, const ProtobufCFieldDescriptor *field, const void *value)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32: put_signed(text, *(const int32_t *)value); return;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64: put_signed(text, *(const int64_t *)value); return;
    case PROTOBUF_C_TYPE_UINT32: put_unsigned(text, *(const uint32_t *)value); return;
    case PROTOBUF_C_TYPE_UINT64: put_uint64(text, field, *(const uint64_t *)value); return;
    case PROTOBUF_C_TYPE_DOUBLE: put_double(text, *(const double *)value); return;
    case PROTOBUF_C_TYPE_ENUM: put_enum(text, field->descriptor, *(const int *)value); return;
    case PROTOBUF_C_TYPE_BOOL:
        if (*(const protobuf_c_boolean *)value) TEXT_PUT_LITERAL(text, "true");
        else TEXT_PUT_LITERAL(text, "false");
        return;
    case PROTOBUF_C_TYPE_STRING: put_string(text, *(const char *const *)value); return;
    case PROTOBUF_C_TYPE_MESSAGE:
        put_message(text, *(const ProtobufCMessage *const *)value);
        return;
    default: g_assert_not_reached(); /* bytes are hidden, and the API uses no other type */
    }
}

static void put_map(struct text *text, ProtobufCMessage *const *entries, size_t count)
{
    g_autofree ProtobufCMessage **sorted = NULL;
    for (size_t i = 1; i < count; i++) {
        if (strcmp(json_entry_key(entries[i - 1]), json_entry_key(entries[i])) >= 0) {
            sorted = g_memdup2(entries, count * sizeof entries[0]);
            message_sort_entries(sorted, count);
            entries = sorted;
            break;
        }
    }
    text_put_char(text, '{');
    for (size_t i = 0, shown = 0; i < count; i++) {
        const char *key = json_entry_key(entries[i]);
        /* For a duplicate key the last entry wins, as in protobuf's own maps. */
        if (i + 1 < count && strcmp(key, json_entry_key(entries[i + 1])) == 0) continue;
        const ProtobufCFieldDescriptor *value = &entries[i]->descriptor->fields[1];
        if (shown++ > 0) text_put_char(text, ',');
        put_string(text, key);
        text_put_char(text, ':');
        put_value(text, value, (const char *)entries[i] + value->offset);
    }
    text_put_char(text, '}');
}

static void put_repeated(struct text *text, const ProtobufCFieldDescriptor *field,
                         const ProtobufCMessage *message)
{
    size_t count = JSON_CONST_MEMBER(size_t, message, field->quantifier_offset);
    const char *values = JSON_CONST_MEMBER(char *, message, field->offset);
    if (json_field_is_map(field)) {
        put_map(text, (ProtobufCMessage *const *)(const void *)values, count);
        return;
    }
    size_t value_size = message_value_size(field);
    text_put_char(text, '[');
    for (size_t i = 0; i < count; i++) {
        if (i > 0) text_put_char(text, ',');
        put_value(text, field, values + i * value_size);
    }
    text_put_char(text, ']');
}

static inline bool is_set(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *message)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return JSON_CONST_MEMBER(size_t, message, field->quantifier_offset) > 0;
    if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE)
        return JSON_CONST_MEMBER(void *, message, field->offset) != NULL;
    return field->label != PROTOBUF_C_LABEL_OPTIONAL ||
           JSON_CONST_MEMBER(protobuf_c_boolean, message, field->quantifier_offset);
}

static inline bool is_absent_value(const ProtobufCFieldDescriptor *field,
                                   const ProtobufCMessage *message)
{
    return field->descriptor == &brood__json_value__descriptor &&
           field->label == PROTOBUF_C_LABEL_OPTIONAL && !is_set(field, message);
}

/* A secret in a spec is {"set": true}, with its name if that differs from the variable's. */
static bool is_shown_of_secret(const ProtobufCFieldDescriptor *field, const Brood__Secret *secret)
{
    if (field->offset == offsetof(Brood__Secret, name)) return secret->name != NULL;
    return field->offset == offsetof(Brood__Secret, set);
}

/* protobuf-c marks an unset string by a pointer to its default. */
static bool is_given(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *message)
{
    if (message->descriptor == &brood__secret__descriptor) return true;
    return is_set(field, message) &&
           (field->type != PROTOBUF_C_TYPE_STRING ||
            JSON_CONST_MEMBER(void *, message, field->offset) != field->default_value);
}

#define SUMMARY_ENV_BYTES 256

/* A summary has no `command`, so that it is refused if someone applies it as a spec. */
static bool is_in_summary(const ProtobufCFieldDescriptor *field, const Brood__ChildSpec *spec)
{
    switch (field->offset) {
    case offsetof(Brood__ChildSpec, name):
    case offsetof(Brood__ChildSpec, application):
    case offsetof(Brood__ChildSpec, service):
    case offsetof(Brood__ChildSpec, groups):
    case offsetof(Brood__ChildSpec, restart):
    case offsetof(Brood__ChildSpec, schedule): return true;
    case offsetof(Brood__ChildSpec, env): {
        size_t bytes = 0;
        EACH_REPEATED (const Brood__StringEntry, entry, spec, env)
            bytes += strlen(entry->key) + strlen(entry->value);
        return bytes <= SUMMARY_ENV_BYTES;
    }
    default: return false;
    }
}

/* The default of a spec's `application` only stands for null. */
static bool is_without_application(const ProtobufCFieldDescriptor *field,
                                   const ProtobufCMessage *message)
{
    if (field->default_value != brood__child_spec__application__default_value) return false;
    const char *application = JSON_CONST_MEMBER(char *, message, field->offset);
    return application == NULL || strcmp(application, field->default_value) == 0;
}

static void put_field(struct text *text, const ProtobufCFieldDescriptor *field,
                      const ProtobufCMessage *message)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        put_repeated(text, field, message);
        return;
    }
    if (is_without_application(field, message)) TEXT_PUT_LITERAL(text, "null");
    else if (is_set(field, message)) put_value(text, field, (const char *)message + field->offset);
    else if (field->default_value == NULL) TEXT_PUT_LITERAL(text, "null");
    else if (field->type == PROTOBUF_C_TYPE_STRING) put_string(text, field->default_value);
    else put_value(text, field, field->default_value);
}

static void put_key(struct text *text, char before, const char *name)
{
    size_t size = strlen(name);
    char *end = text_capacity(text, size + 4);
    text->size += size + 4;
    end[0] = before;
    end[1] = end[size + 2] = '"';
    end[size + 3] = ':';
    memcpy(end + 2, name, size);
}

static void put_message(struct text *text, const ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    if (type == &brood__json_value__descriptor) {
        const ProtobufCBinaryData *json = &((const Brood__JsonValue *)message)->text;
        text_put(text, (const char *)json->data, json->len);
        return;
    }
    if (text->form == FORM_FOR_AGENT && type == &brood__secret__descriptor &&
        secret_is_plain((const Brood__Secret *)message)) {
        g_autofree char *value = secret_text((const Brood__Secret *)message);
        put_string(text, value);
        return;
    }
    bool omits_unset = text->form == FORM_FOR_AGENT && text->size > 0;
    bool summarises = text->form == FORM_SUMMARY && type == &brood__child_spec__descriptor;
    bool is_reference = text->form != FORM_FOR_AGENT && type == &brood__secret__descriptor;
    char before = '{';
    EACH_IN (const ProtobufCFieldDescriptor, field, type->fields, type->n_fields) {
        if (is_reference && !is_shown_of_secret(field, (const Brood__Secret *)message)) continue;
        if (summarises && !is_in_summary(field, (const Brood__ChildSpec *)message)) continue;
        if (json_field_hidden(field) || is_absent_value(field, message)) continue;
        /* Defaults are written out: those of an agent of another version may differ. */
        if (omits_unset && field->default_value == NULL && !is_set(field, message)) continue;
        if (text->form == FORM_SET_FIELDS && !is_given(field, message)) continue;
        put_key(text, before, field->name);
        before = ',';
        put_field(text, field, message);
    }
    if (before == '{') text_put_char(text, '{');
    text_put_char(text, '}');
}

static char *encode(const ProtobufCMessage *message, enum form form, size_t *size)
{
    char first[FIRST_CAPACITY];
    struct text text = {.data = first, .capacity = sizeof first, .form = form};
    put_message(&text, message);
    text_put_char(&text, '\0');
    if (size != NULL) *size = text.size - 1;
    if (text.data == first) return g_memdup2(first, text.size);
    return g_realloc(text.data, text.size);
}

char *json_encode_text(const ProtobufCMessage *message, size_t *size)
{
    return encode(message, FORM_FULL, size);
}

char *json_encode_for_agent(const ProtobufCMessage *message, size_t *size)
{
    return encode(message, FORM_FOR_AGENT, size);
}

char *json_encode_summary(const ProtobufCMessage *message, size_t *size)
{
    return encode(message, FORM_SUMMARY, size);
}

static cJSON *encode_tree(const ProtobufCMessage *message, enum form form)
{
    size_t size;
    g_autofree char *text = encode(message, form, &size);
    cJSON *tree = cJSON_ParseWithLength(text, size);
    g_assert(tree != NULL); /* our own text is JSON */
    return tree;
}

cJSON *json_encode(const ProtobufCMessage *message)
{
    return encode_tree(message, FORM_FULL);
}

cJSON *json_encode_set_fields(const ProtobufCMessage *message)
{
    return encode_tree(message, FORM_SET_FIELDS);
}

Brood__JsonValue *json_value_new(char *json)
{
    Brood__JsonValue *value = message_new(&brood__json_value__descriptor);
    value->text = (ProtobufCBinaryData){.len = strlen(json), .data = (uint8_t *)json};
    return value;
}

const char *json_enum_name(const ProtobufCEnumDescriptor *type, int value)
{
    const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(type, value);
    if (known == NULL) return NULL;
    g_autofree char *name = g_ascii_strdown(known->name, -1);
    return g_intern_string(name);
}
