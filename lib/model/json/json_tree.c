#include "lib/model/json/json_tree.h"
#include <string.h>

cJSON *json_member(const cJSON *object, const char *key)
{
    return cJSON_IsObject(object) ? cJSON_GetObjectItemCaseSensitive(object, key) : NULL;
}

cJSON *json_member_at(const cJSON *object, const char *path)
{
    const char *dot = strchr(path, '.');
    if (dot == NULL) return json_member(object, path);
    g_autofree char *key = g_strndup(path, (size_t)(dot - path));
    return json_member_at(json_member(object, key), dot + 1);
}

const char *json_string(const cJSON *object, const char *key)
{
    return cJSON_GetStringValue(json_member(object, key));
}

const char *json_string_or(const cJSON *object, const char *key, const char *fallback)
{
    const char *text = json_string(object, key);
    return text == NULL || *text == '\0' ? fallback : text;
}

const char *json_string_or_empty(const cJSON *object, const char *key)
{
    return json_string_or(object, key, "");
}

double json_number(const cJSON *object, const char *key)
{
    const cJSON *member = json_member(object, key);
    return cJSON_IsNumber(member) ? member->valuedouble : 0;
}

bool json_true(const cJSON *object, const char *key)
{
    return cJSON_IsTrue(json_member(object, key));
}

bool json_is(const cJSON *object, const char *key, const char *text)
{
    return g_strcmp0(json_string(object, key), text) == 0;
}

cJSON *json_named(const cJSON *array, const char *name)
{
    JSON_EACH (item, array)
        if (json_is(item, "name", name)) return item;
    return NULL;
}

cJSON *json_put(cJSON *object, const char *key, cJSON *value)
{
    cJSON *former = json_member(object, key);
    cJSON_AddItemToObject(object, key, value); /* first: `key` may belong to `former` */
    cJSON_Delete(cJSON_DetachItemViaPointer(object, former));
    return value;
}

cJSON *json_put_at(cJSON *object, const char *path, cJSON *value)
{
    const char *dot = strchr(path, '.');
    if (dot == NULL) return json_put(object, path, value);
    g_autofree char *key = g_strndup(path, (size_t)(dot - path));
    cJSON *inner = json_member(object, key);
    if (!cJSON_IsObject(inner)) inner = json_put(object, key, cJSON_CreateObject());
    return json_put_at(inner, dot + 1, value);
}

static bool is_unquoted(const cJSON *value)
{
    return cJSON_IsNumber(value) || cJSON_IsBool(value);
}

void json_set_source(cJSON *value, int line, const char *text, size_t size)
{
    value->valueint = line;
    if (is_unquoted(value) && value->valuestring == NULL)
        value->valuestring = g_strndup(text, size);
}

int json_line(const cJSON *value)
{
    return value == NULL || (is_unquoted(value) && value->valuestring == NULL) ? 0
                                                                               : value->valueint;
}

const char *json_source_text(const cJSON *value)
{
    return is_unquoted(value) || cJSON_IsString(value) ? value->valuestring : NULL;
}

void json_set_type(cJSON *value, int type)
{
    value->valueint = json_line(value);
    value->type = type;
}
