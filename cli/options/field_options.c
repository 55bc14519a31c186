#include "cli/options/field_options.h"
#include "lib/base/error.h"
#include <string.h>

static cJSON *document_of(const struct cli_option *option)
{
    cJSON **document = option->value.target;
    if (*document == NULL) *document = cJSON_CreateObject();
    return *document;
}

static cJSON *find_or_create(const struct cli_option *option, cJSON *(*create)(void))
{
    cJSON *document = document_of(option);
    cJSON *found = json_member_at(document, option->value.field);
    if (found != NULL) return found;
    return json_put_at(document, option->value.field, create());
}

bool field_set(const struct cli_option *option, cJSON *value)
{
    json_put_at(document_of(option), option->value.field, value);
    return true;
}

bool field_append(const struct cli_option *option, cJSON *value)
{
    cJSON_AddItemToArray(find_or_create(option, cJSON_CreateArray), value);
    return true;
}

cJSON *field_object(const struct cli_option *option)
{
    return find_or_create(option, cJSON_CreateObject);
}

bool field_flag(const struct cli_option *option, const char *text, GError **error)
{
    (void)text, (void)error;
    return field_set(option, cJSON_CreateTrue());
}

bool field_text(const struct cli_option *option, const char *text, GError **error)
{
    (void)error;
    return field_set(option, cJSON_CreateString(text));
}

bool field_texts(const struct cli_option *option, const char *text, GError **error)
{
    (void)error;
    return field_append(option, cJSON_CreateString(text));
}

bool field_pairs(const struct cli_option *option, const char *text, GError **error)
{
    const char *equals = strchr(text, '=');
    if (equals == NULL || equals == text) {
        return error_set(error, ERROR_INVALID, "--%s: '%s' is not of the form %s", option->name,
                         text, option->value.argument);
    }
    g_autofree char *key = g_strndup(text, (size_t)(equals - text));
    json_put(field_object(option), key, cJSON_CreateString(equals + 1));
    return true;
}

bool field_number(const struct cli_option *option, const char *text, GError **error)
{
    guint64 number = 0;
    if (!g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT32, &number, NULL))
        return option_invalid(option, text, "a number", error);
    return field_set(option, cJSON_CreateNumber((double)number));
}

bool field_duration(const struct cli_option *option, const char *text, GError **error)
{
    int64_t ms = 0;
    const struct cli_option duration = {.name = option->name, .value = OPTION_DURATION(&ms)};
    if (!option_parse_duration(&duration, text, error)) return false;
    return field_set(option, cJSON_CreateNumber((double)ms));
}

bool field_size(const struct cli_option *option, const char *text, GError **error)
{
    uint64_t bytes = 0;
    const struct cli_option size = {.name = option->name, .value = OPTION_SIZE(&bytes)};
    if (!option_parse_size(&size, text, error)) return false;
    return field_set(option, cJSON_CreateNumber((double)bytes));
}
