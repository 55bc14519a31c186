#include "model/spec/spec_diff.h"
#include "base/message.h"
#include "model/json/json.h"
#include "model/json/json_path.h"
#include "model/json/json_tree.h"
#include "model/limits.h"
#include "model/spec/spec.h"

static cJSON *copy_or_null(const cJSON *value)
{
    return value != NULL ? cJSON_Duplicate(value, true) : cJSON_CreateNull();
}

static void compare(cJSON *diff, const struct json_path *path, const cJSON *from, const cJSON *to)
{
    if (cJSON_IsObject(from) && cJSON_IsObject(to)) {
        for (const cJSON *item = from->child; item != NULL; item = item->next) {
            struct json_path inner = json_path_key(path, item->string);
            compare(diff, &inner, item, json_member(to, item->string));
        }
        for (const cJSON *item = to->child; item != NULL; item = item->next) {
            struct json_path inner = json_path_key(path, item->string);
            if (json_member(from, item->string) == NULL) compare(diff, &inner, NULL, item);
        }
        return;
    }
    if (cJSON_IsArray(from) && cJSON_IsArray(to) && cJSON_IsObject(from->child) &&
        cJSON_GetArraySize(from) == cJSON_GetArraySize(to)) {
        size_t position = 0;
        for (const cJSON *a = from->child, *b = to->child; a != NULL; a = a->next, b = b->next) {
            struct json_path inner = json_path_index(path, position++);
            compare(diff, &inner, a, b);
        }
        return;
    }
    if (cJSON_Compare(from, to, true)) return;
    char field[LIMIT_TEXT_BYTES];
    cJSON *change = cJSON_CreateObject();
    json_path_format(path, field, sizeof field);
    cJSON_AddStringToObject(change, "field", field);
    cJSON_AddItemToObject(change, "from", copy_or_null(from));
    cJSON_AddItemToObject(change, "to", copy_or_null(to));
    cJSON_AddItemToArray(diff, change);
}

cJSON *json_diff(const cJSON *from, const cJSON *to)
{
    cJSON *diff = cJSON_CreateArray();
    struct json_path path = json_path_start("");
    compare(diff, &path, from, to);
    return diff;
}

static cJSON *shown(const Brood__ChildSpec *spec)
{
    message_autofree Brood__ChildSpec *whole = message_copy(&spec->base);
    spec_fill_defaults(whole);
    return json_encode(&whole->base);
}

cJSON *spec_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to)
{
    cJSON *old = shown(from), *next = shown(to), *diff = json_diff(old, next);
    cJSON_Delete(old);
    cJSON_Delete(next);
    return diff;
}
