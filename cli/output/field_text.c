#include "cli/output/field_text.h"
#include "lib/base/each.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"

const char *text_or(const char *text, const char *fallback)
{
    return text != NULL && *text != '\0' ? text : fallback;
}

static bool has_value(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field->label == PROTOBUF_C_LABEL_REQUIRED || field->default_value != NULL) return true;
    return G_STRUCT_MEMBER(const protobuf_c_boolean, message, field->quantifier_offset);
}

const char *enum_text(const ProtobufCMessage *message, const void *member)
{
    int value = *(const int *)member;
    if (value == JSON_ENUM_UNKNOWN) return "?";
    const ProtobufCMessageDescriptor *type = message->descriptor;
    EACH_IN (const ProtobufCFieldDescriptor, field, type->fields, type->n_fields) {
        if (G_STRUCT_MEMBER_P(message, field->offset) != member) continue;
        g_assert(field->type == PROTOBUF_C_TYPE_ENUM);
        if (!has_value(message, field)) return "";
        return json_enum_name(field->descriptor, value);
    }
    g_assert_not_reached();
}

const char *name_of(const void *message)
{
    static const char *const identifiers[] = {"name", "sha256", "id"};
    const ProtobufCMessage *base = message;
    for (size_t i = 0; i < G_N_ELEMENTS(identifiers); i++) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(base->descriptor, identifiers[i]);
        if (field != NULL && field->type == PROTOBUF_C_TYPE_STRING)
            return text_or(G_STRUCT_MEMBER(const char *, message, field->offset), "");
    }
    return "";
}

struct time_text time_text(uint64_t at_ms)
{
    struct time_text time = {""};
    if (at_ms != 0) utc_format(at_ms, time.text);
    return time;
}

char *age_text(uint64_t at_ms, int64_t now_ms)
{
    if (at_ms == 0) return g_strdup("");
    return human_format_duration(now_ms - (int64_t)at_ms);
}

char *words_text(char *const *words, size_t count)
{
    static const char plain[] = G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "-_./:=@%+,";
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++) {
        const char *word = words[i];
        if (i > 0) g_string_append_c(text, ' ');
        if (*word != '\0' && strspn(word, plain) == strlen(word)) {
            g_string_append(text, word);
        } else {
            g_autofree char *quoted = g_shell_quote(word);
            g_string_append(text, quoted);
        }
    }
    return g_string_free(text, FALSE);
}

char *pairs_text(Brood__StringEntry *const *pairs, size_t count)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s%s=%s", i > 0 ? " " : "", pairs[i]->key, pairs[i]->value);
    return g_string_free(text, FALSE);
}

char *ports_text(Brood__PortEntry *const *ports, size_t count)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s%s=%u", i > 0 ? " " : "", ports[i]->key, ports[i]->value);
    return g_string_free(text, FALSE);
}

char *settings_text(const void *message)
{
    if (message == NULL) return g_strdup("");
    g_autoptr(cJSON) fields = json_encode(message);
    GString *text = g_string_new(NULL);
    JSON_EACH (field, fields) {
        const char *gap = text->len > 0 ? " " : "";
        if (cJSON_IsNumber(field))
            g_string_append_printf(text, "%s%s=%.0f", gap, field->string, field->valuedouble);
        else if (cJSON_IsString(field))
            g_string_append_printf(text, "%s%s=%s", gap, field->string, field->valuestring);
    }
    return g_string_free(text, FALSE);
}
