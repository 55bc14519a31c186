#include "lib/model/spec/spec_diff.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_path.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/spec/field_rules.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/line_diff.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

/* ------------------------------------------------------- changed fields */

static bool messages_equal(const ProtobufCMessageDescriptor *type, const ProtobufCMessage *a,
                           const ProtobufCMessage *b);

static bool values_equal(const ProtobufCFieldDescriptor *field, const void *a, const void *b)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        return g_strcmp0(*(const char *const *)a, *(const char *const *)b) == 0;
    case PROTOBUF_C_TYPE_MESSAGE:
        return messages_equal(field->descriptor, *(const ProtobufCMessage *const *)a,
                              *(const ProtobufCMessage *const *)b);
    case PROTOBUF_C_TYPE_BYTES: {
        const ProtobufCBinaryData *x = a, *y = b;
        return x->len == y->len && (x->len == 0 || memcmp(x->data, y->data, x->len) == 0);
    }
    default: return memcmp(a, b, message_value_size(field)) == 0;
    }
}

static bool repeated_equal(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *a,
                           const ProtobufCMessage *b)
{
    size_t count = JSON_CONST_MEMBER(size_t, a, field->quantifier_offset);
    if (count != JSON_CONST_MEMBER(size_t, b, field->quantifier_offset)) return false;
    size_t size = message_value_size(field);
    const char *x = JSON_CONST_MEMBER(char *, a, field->offset);
    const char *y = JSON_CONST_MEMBER(char *, b, field->offset);
    for (size_t i = 0; i < count; i++)
        if (!values_equal(field, x + i * size, y + i * size)) return false;
    return true;
}

/* A field that is unset equals its default; one without a default differs from every set value. */
static bool fields_equal(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *a,
                         const ProtobufCMessage *b)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) return repeated_equal(field, a, b);
    bool has_flag = field->label == PROTOBUF_C_LABEL_OPTIONAL &&
                    field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_MESSAGE;
    if (has_flag && field->default_value == NULL) {
        bool has_a = JSON_CONST_MEMBER(protobuf_c_boolean, a, field->quantifier_offset);
        bool has_b = JSON_CONST_MEMBER(protobuf_c_boolean, b, field->quantifier_offset);
        if (has_a != has_b) return false;
        if (!has_a) return true;
    }
    return values_equal(field, (const char *)a + field->offset, (const char *)b + field->offset);
}

/* An absent message equals one without fields. */
static bool messages_equal(const ProtobufCMessageDescriptor *type, const ProtobufCMessage *a,
                           const ProtobufCMessage *b)
{
    if (a == b) return true;
    g_autofree ProtobufCMessage *empty = NULL;
    if (a == NULL || b == NULL) {
        empty = message_new(type);
        if (a == NULL) a = empty;
        else b = empty;
    }
    for (unsigned i = 0; i < type->n_fields; i++)
        if (!fields_equal(&type->fields[i], a, b)) return false;
    return true;
}

const char *spec_next_change(const Brood__ChildSpec *a, const Brood__ChildSpec *b,
                             unsigned *position)
{
    const ProtobufCMessageDescriptor *type = &brood__child_spec__descriptor;
    while (*position < type->n_fields) {
        const ProtobufCFieldDescriptor *field = &type->fields[(*position)++];
        if (!fields_equal(field, &a->base, &b->base)) return field->name;
    }
    return NULL;
}

char **spec_changes(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    GPtrArray *names = g_ptr_array_new();
    const char *field;
    for (unsigned at = 0; (field = spec_next_change(a, b, &at)) != NULL;)
        g_ptr_array_add(names, g_strdup(field));
    g_ptr_array_add(names, NULL);
    return (char **)g_ptr_array_free(names, FALSE);
}

/* -------------------------------------------------- effects of a change */

/* Whether two messages differ in a field whose change has at least the impact `least`. An absent
 * message equals one without fields. */
static bool has_change(const struct field_rule *rules, enum field_change least,
                       const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    if (a == b) return false;
    const ProtobufCMessageDescriptor *type = (a != NULL ? a : b)->descriptor;
    g_autofree ProtobufCMessage *empty = a == NULL || b == NULL ? message_new(type) : NULL;
    if (a == NULL) a = empty;
    if (b == NULL) b = empty;
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (rules[i].fields != NULL && field->label != PROTOBUF_C_LABEL_REPEATED) {
            if (has_change(rules[i].fields, least, JSON_CONST_MEMBER(void *, a, field->offset),
                           JSON_CONST_MEMBER(void *, b, field->offset)))
                return true;
        } else if (rules[i].change >= least && !fields_equal(field, a, b)) {
            return true;
        }
    }
    return false;
}

/* The watchdog time that the process was given: WATCHDOG_USEC; 0: there is none. */
static int64_t watchdog_ms(const Brood__ChildSpec *spec)
{
    const Brood__Health *health = spec->health;
    if (health == NULL || health->type != BROOD__HEALTH__TYPE__NOTIFY) return 0;
    return health->interval_ms * (int64_t)health->failures;
}

static bool shares_assigned_user(const Brood__ChildSpec *spec)
{
    return spec->user == NULL && (spec->user_of != NULL || !spec_has_own_user(spec));
}

bool spec_needs_restart(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    if (has_change(child_spec_rules, FIELD_CHANGE_RESTART, &a->base, &b->base)) return true;
    /* The same names may have other values in another application. */
    if (b->n_secrets > 0 && strcmp(a->application, b->application) != 0) return true;
    /* Otherwise the new application's tokens could run commands as the old application's user. */
    if (shares_assigned_user(a) && strcmp(a->application, b->application) != 0) return true;
    /* A process that was not started as a job may never end, and make every due time overlap. */
    if (b->schedule != NULL && a->restart != BROOD__RESTART_POLICY__TEMPORARY) return true;
    /* A directory becomes a copy, or stops being one, only at a start. */
    if (spec_is_saved(a) != spec_is_saved(b)) return true;
    /* A running process can neither leave the fence nor get a runner that checks its data. */
    if (b->restart != BROOD__RESTART_POLICY__TEMPORARY && spec_is_bound(b) && !spec_is_bound(a))
        return true;
    /* A process that was held for its data would never fail over. A job is left to finish. */
    if (b->restart == BROOD__RESTART_POLICY__PERMANENT && spec_is_bound(a) &&
        spec_partition(b) == BROOD__PARTITION_POLICY__AUTO)
        return true;
    /* A sandbox is built at the start. The spec of a service does not say whether it has keys. */
    if (isolation_is_wanted(b, true) && !sandbox_has_programs(a, b)) return true;
    /* NOTIFY_SOCKET is set at the start too; a socket that is no longer needed does no harm. */
    return watchdog_ms(a) != watchdog_ms(b) || (spec_uses_notify(b) && !spec_uses_notify(a));
}

bool spec_changes_life(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    return has_change(child_spec_rules, FIELD_CHANGE_LIVE, &a->base, &b->base);
}

bool spec_changes_health(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    return !messages_equal(&brood__health__descriptor, (const ProtobufCMessage *)a->health,
                           (const ProtobufCMessage *)b->health);
}

bool spec_needs_reload(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    const char *version = spec_reload(b)->config_version;
    return version != NULL && g_strcmp0(spec_reload(a)->config_version, version) != 0;
}

/* --------------------------------------------------- old and new values */

static cJSON *copy_or_null(const cJSON *value)
{
    return value != NULL ? cJSON_Duplicate(value, true) : cJSON_CreateNull();
}

static bool contains_newline(const cJSON *value)
{
    JSON_EACH (item, value)
        if (contains_newline(item)) return true;
    return strchr(cJSON_GetStringValue(value) ?: "", '\n') != NULL;
}

/* Whether two values are compared member by member. Text with several lines always gets a change of
 * its own, even if the list or object around it is added, removed or resized. */
static bool is_compared_in_parts(const cJSON *from, const cJSON *to)
{
    if (cJSON_IsObject(from) && cJSON_IsObject(to)) return true;
    if (cJSON_IsArray(from) && cJSON_IsArray(to)) {
        if (cJSON_IsObject(cJSON_GetArrayItem(from, 0)) &&
            cJSON_GetArraySize(from) == cJSON_GetArraySize(to))
            return true;
        return contains_newline(from) || contains_newline(to);
    }
    if (from != NULL && to != NULL) return false;
    const cJSON *only = from ?: to;
    return !cJSON_IsString(only) && contains_newline(only);
}

static void add_lines(cJSON *change)
{
    const char *from = json_string_or_empty(change, "from"),
               *to = json_string_or_empty(change, "to");
    if (strchr(from, '\n') == NULL && strchr(to, '\n') == NULL) return;
    g_autofree char *lines = line_diff(from, to);
    if (lines != NULL) cJSON_AddStringToObject(change, "lines", lines);
}

static void compare(cJSON *diff, const struct json_path *path, const cJSON *from, const cJSON *to)
{
    bool in_parts = is_compared_in_parts(from, to);
    if (in_parts && cJSON_IsObject(from ?: to)) {
        JSON_EACH (item, from) {
            struct json_path inner = json_path_key(path, item->string);
            compare(diff, &inner, item, json_member(to, item->string));
        }
        JSON_EACH (item, to) {
            struct json_path inner = json_path_key(path, item->string);
            if (json_member(from, item->string) == NULL) compare(diff, &inner, NULL, item);
        }
        return;
    }
    if (in_parts) {
        const cJSON *a = cJSON_GetArrayItem(from, 0), *b = cJSON_GetArrayItem(to, 0);
        for (size_t position = 0; a != NULL || b != NULL; position++) {
            struct json_path inner = json_path_index(path, position);
            compare(diff, &inner, a, b);
            if (a != NULL) a = a->next;
            if (b != NULL) b = b->next;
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
    add_lines(change);
    cJSON_AddItemToArray(diff, change);
}

cJSON *json_diff(const cJSON *from, const cJSON *to)
{
    cJSON *diff = cJSON_CreateArray();
    struct json_path path = json_path_start("");
    compare(diff, &path, from, to);
    return diff;
}

static cJSON *encode_with_defaults(const Brood__ChildSpec *spec)
{
    message_autofree Brood__ChildSpec *whole = message_copy(&spec->base);
    spec_fill_defaults(whole);
    return json_encode(&whole->base);
}

cJSON *spec_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to)
{
    g_autoptr(cJSON) old = encode_with_defaults(from), next = encode_with_defaults(to);
    return json_diff(old, next);
}
