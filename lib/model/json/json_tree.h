/* json_tree.h — reads and changes the members of cJSON objects. Pure; any thread.
 *
 * Keys are case-sensitive. Every reading function accepts NULL, or a value that is not an object,
 * as an object without members, so calls can be nested. Results are borrowed from the tree. */
#ifndef BROOD_MODEL_JSON_JSON_TREE_H
#define BROOD_MODEL_JSON_JSON_TREE_H

#include <cjson/cJSON.h>
#include <glib.h>

G_DEFINE_AUTOPTR_CLEANUP_FUNC(cJSON, cJSON_Delete)

/* A loop over the items of an array or object, which may be NULL. It declares `item`. */
#define JSON_EACH(item, container)                                                                 \
    for (cJSON *item = cJSON_GetArrayItem(container, 0); item != NULL; item = item->next)

/* NULL if there is no such member. */
cJSON *json_member(const cJSON *object, const char *key);
/* The same for keys joined by dots, such as "limits.pids". */
cJSON *json_member_at(const cJSON *object, const char *path);

/* NULL, "", 0 and false if the member is missing or has another type. */
const char *json_string(const cJSON *object, const char *key);
const char *json_string_or_empty(const cJSON *object, const char *key);
double json_number(const cJSON *object, const char *key);
bool json_true(const cJSON *object, const char *key);
/* `fallback` also replaces an empty string. */
const char *json_string_or(const cJSON *object, const char *key, const char *fallback);
/* Whether json_string would return `text`, which may be NULL. */
bool json_is(const cJSON *object, const char *key, const char *text);

/* The first item of an array whose member "name" is `name`, or NULL. */
cJSON *json_named(const cJSON *array, const char *name);

/* Adds `value` as the last member and deletes an earlier one with this key. Takes ownership of
 * `value`, and returns it. */
cJSON *json_put(cJSON *object, const char *key, cJSON *value);
/* The same for keys joined by dots. Creates the objects on the way that are missing. */
cJSON *json_put_at(cJSON *object, const char *path, cJSON *value);

/* Records where a value was written. `text` is the source of a number or a boolean, which is
 * copied; it is ignored for other types. Both survive cJSON_Duplicate, because they are kept in
 * `valueint` and `valuestring`. Do not read `valueint` in such a tree. */
void json_set_source(cJSON *value, int line, const char *text, size_t size);
/* The recorded line, or 0. */
int json_line(const cJSON *value);
/* A string, or the recorded text of a number or a boolean. NULL for anything else. */
const char *json_source_text(const cJSON *value);
/* Changes the type of a value in place, and keeps its line and text. */
void json_set_type(cJSON *value, int type);

#endif
