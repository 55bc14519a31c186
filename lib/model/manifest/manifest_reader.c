#include "lib/model/manifest/manifest_reader.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/manifest/foreign_fields.h"
#include "lib/model/nearest.h"
#include "lib/model/spec/signals.h"

#define LISTED_FIELDS_MAX 20 /* more would not fit in an error message */

const struct reader_shape reader_manifests = {{&brood__release__descriptor},
                                              {"manifests", "prune", "adopt"}};
const struct reader_shape reader_manifest = {
    {&brood__release__descriptor, &brood__application_settings__descriptor},
    {"application", "prune", "adopt", "children"}};
const struct reader_shape reader_entry = {
    {&brood__child_spec__descriptor}, {"count", "keep_count", "after", "update", "initial_state"}};

struct reader {
    const cJSON *tree;
    GArray *diagnostics;
    struct fault fault;
};

/* Records a mistake at a json_path, with a printf format. Its value is false. */
#define REFUSE(reader, at, ...)                                                                    \
    (json_path_refuse(at, &(reader)->fault, __VA_ARGS__), record_fault(reader))

static bool record_fault(struct reader *reader)
{
    diagnostics_add(reader->diagnostics, reader->tree, &reader->fault);
    return false;
}

/* ---------------------------------------------------------------- names */

size_t reader_stem_size(const char *name)
{
    bool has_unit = g_str_has_suffix(name, "_ms") || g_str_has_suffix(name, "_bytes");
    return has_unit ? (size_t)(strrchr(name, '_') - name) : strlen(name);
}

/* The field that `key` names, with or without its unit, or NULL. */
static const ProtobufCFieldDescriptor *find_field(const struct reader_shape *shape, const char *key)
{
    static const char *const units[] = {"", "_ms", "_bytes"};
    for (size_t i = 0; i < G_N_ELEMENTS(units); i++) {
        g_autofree char *with_unit = i > 0 ? g_strconcat(key, units[i], NULL) : NULL;
        for (const ProtobufCMessageDescriptor *const *type = shape->messages; *type; type++) {
            const ProtobufCFieldDescriptor *field =
                protobuf_c_message_descriptor_get_field_by_name(*type, with_unit ?: key);
            if (field != NULL) return field;
        }
    }
    return NULL;
}

static bool is_known(const struct reader_shape *shape, const char *key)
{
    return g_strv_contains(shape->others, key) || find_field(shape, key) != NULL;
}

/* The field that an unknown key probably means, for g_free, or NULL. It may belong to a nested
 * object, as in "limits.memory". */
static char *guess_field(const struct reader_shape *shape, const char *key)
{
    g_autoptr(GStringChunk) names = g_string_chunk_new(1024);
    g_autofree char *lower = g_ascii_strdown(key, -1), *nested = NULL;
    struct nearest nearest = {.word = lower};
    for (const char *const *other = shape->others; *other != NULL; other++)
        nearest_consider(&nearest, *other);
    for (const ProtobufCMessageDescriptor *const *type = shape->messages; *type; type++) {
        for (unsigned i = 0; i < (*type)->n_fields; i++) {
            const ProtobufCFieldDescriptor *field = &(*type)->fields[i];
            gssize stem = (gssize)reader_stem_size(field->name);
            nearest_consider(&nearest, field->name);
            nearest_consider(&nearest, g_string_chunk_insert_len(names, field->name, stem));
            if (nested == NULL && field->type == PROTOBUF_C_TYPE_MESSAGE &&
                !json_field_is_map(field) &&
                is_known(&(struct reader_shape){.messages = {field->descriptor}}, lower))
                nested = g_strconcat(field->name, ".", lower, NULL);
        }
    }
    return g_strdup(nearest.known ?: nested);
}

/* The fields of a message as a manifest writes them, separated by commas. For g_free. */
static char *list_fields(const ProtobufCMessageDescriptor *type)
{
    GString *list = g_string_new(NULL);
    for (unsigned i = 0; i < type->n_fields; i++)
        g_string_append_printf(list, "%s%.*s", i > 0 ? ", " : "",
                               (int)reader_stem_size(type->fields[i].name), type->fields[i].name);
    return g_string_free(list, FALSE);
}

/* Reports an unknown field. Returns the field that was meant, for g_free, or NULL. */
static char *refuse_field(struct reader *reader, const struct reader_shape *shape, cJSON *item,
                          const struct json_path *at)
{
    const struct foreign_field *term = foreign_field_find(shape->messages[0]->short_name, at->key);
    if (term != NULL && term->ours != NULL && !is_known(shape, term->ours)) term = NULL;
    char *meant = term != NULL ? g_strdup(term->ours) : guess_field(shape, at->key);
    if (term != NULL && term->advice != NULL) {
        REFUSE(reader, at, "unknown field '%.64s'; %s", at->key, term->advice);
        json_set_type(item, cJSON_Invalid);
    } else if (meant != NULL) {
        REFUSE(reader, at, "unknown field '%.64s'; did you mean '%s'?", at->key, meant);
    } else if (shape->others[0] == NULL && shape->messages[0]->n_fields <= LISTED_FIELDS_MAX) {
        g_autofree char *fields = list_fields(shape->messages[0]);
        REFUSE(reader, at, "unknown field '%.64s'; the fields here are %s", at->key, fields);
    } else {
        REFUSE(reader, at, "unknown field '%.64s'", at->key);
    }
    return meant;
}

/* ---------------------------------------------------------------- values */

static void convert_object(struct reader *reader, const struct reader_shape *shape, cJSON *object,
                           const struct json_path *at);

/* Returns whether `value` is a string afterwards. */
static bool convert_text(cJSON *value)
{
    if (json_source_text(value) != NULL) json_set_type(value, cJSON_String);
    return cJSON_IsString(value);
}

static bool convert_unit(struct reader *reader, const char *name, cJSON *value,
                         const struct json_path *at)
{
    const char *text = json_source_text(value) ?: "";
    int64_t ms = 0;
    uint64_t bytes = 0;
    if (g_str_has_suffix(name, "_bytes")) {
        if (!human_parse_size(text, &bytes))
            return REFUSE(reader, at, "must be a size such as 64K, 512M or 2G");
    } else if (!human_parse_duration(text, &ms) || (ms != 0 && strpbrk(text, "smhd") == NULL)) {
        /* A bare 5000 might mean seconds or milliseconds. */
        return REFUSE(reader, at, "must be a duration with a unit, such as 500ms, 30s or 1h30m");
    }
    json_set_type(value, cJSON_Number);
    value->valuedouble = (double)ms + (double)bytes;
    return true;
}

static void correct_enum(struct reader *reader, const ProtobufCEnumDescriptor *type, cJSON *value,
                         const struct json_path *at)
{
    const char *text = json_source_text(value);
    if (text == NULL || json_enum_value(type, text) >= 0) return;
    g_autofree char *lower = g_ascii_strdown(text, -1);
    struct nearest nearest = {.word = lower};
    for (unsigned i = 0; i < type->n_values; i++)
        nearest_consider(&nearest, json_enum_name(type, type->values[i].value));
    const struct foreign_field *term = foreign_field_find(type->short_name, text);
    const char *meant = term != NULL ? term->ours : nearest.known;
    if (meant == NULL || json_enum_value(type, meant) < 0)
        return; /* the decoder lists the values */
    REFUSE(reader, at, "unknown value '%.64s'; did you mean '%s'?", text, meant);
    convert_text(value);
    string_set(&value->valuestring, meant);
}

/* Only the command line resolves a reference, and takes `args` out. */
static void convert_image(struct reader *reader, cJSON *image, const struct json_path *at)
{
    static const struct reader_shape shape = {{&brood__image__descriptor}, {"args"}};
    if (cJSON_IsString(image)) {
        json_set_type(image, cJSON_Object);
        cJSON_AddStringToObject(image, "reference", image->valuestring);
    }
    convert_object(reader, &shape, image, at);
}

/* Converts a singular field, or one item of a list or map. */
static void convert_value(struct reader *reader, const ProtobufCFieldDescriptor *field,
                          cJSON *value, const struct json_path *at)
{
    if (field->type == PROTOBUF_C_TYPE_ENUM) {
        correct_enum(reader, field->descriptor, value, at);
    } else if (field->type == PROTOBUF_C_TYPE_STRING && strcmp(field->name, "port") != 0) {
        if (!convert_text(value) || strstr(field->name, "signal") == NULL) return;
        g_autofree char *signal = g_strconcat("SIG", value->valuestring, NULL);
        if (signal_from_name(signal) != 0) string_set(&value->valuestring, signal);
    } else if (field->descriptor == &brood__secret__descriptor) {
        /* `true` is more likely an attempt to keep the stored value than a password. */
        cJSON *text = json_member(value, "value") ?: value;
        if (cJSON_IsNumber(text)) convert_text(text);
    } else if (field->descriptor == &brood__schedule__descriptor && cJSON_IsString(value)) {
        json_set_type(value, cJSON_Object);
        cJSON_AddStringToObject(value, "cron", value->valuestring);
    } else if (field->descriptor == &brood__image__descriptor) {
        convert_image(reader, value, at);
    } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        convert_object(reader, &(struct reader_shape){.messages = {field->descriptor}}, value, at);
    }
}

/* Converts `secrets: [NAME]` to {NAME: {}}. The errors quote nothing, because a value may have been
 * written in place of a name. */
static bool convert_secret_names(struct reader *reader, cJSON *list, const struct json_path *at)
{
    JSON_EACH (item, list) {
        if (cJSON_IsInvalid(item)) return false; /* it has been reported */
        if (!cJSON_IsString(item) || strchr(item->valuestring, '=') != NULL)
            return REFUSE(reader, at,
                          "a list can contain only names; for values, write {NAME: VALUE}");
    }
    JSON_EACH (item, list) {
        string_set(&item->string, item->valuestring);
        json_set_type(item, cJSON_Object);
    }
    json_set_type(list, cJSON_Object);
    return true;
}

/* Kubernetes and others refer to a secret with an object in place of a variable's value. */
static bool check_variables(struct reader *reader, const cJSON *env, const struct json_path *at)
{
    JSON_EACH (item, env) {
        if (!cJSON_IsObject(item)) continue;
        struct json_path step = json_path_key(at, item->string);
        return REFUSE(reader, &step,
                      "must be a string, not an object; for a secret, write 'secrets: [%.64s]'",
                      item->string);
    }
    return true;
}

/* `key` is the field's name, with or without its unit. Returns false if `value` is unusable. */
static bool convert_field(struct reader *reader, const ProtobufCFieldDescriptor *field,
                          const char *key, cJSON *value, const struct json_path *at)
{
    if (cJSON_IsNull(value) || cJSON_IsInvalid(value)) return true;
    if (strcmp(key, field->name) != 0) return convert_unit(reader, field->name, value, at);
    if (cJSON_IsString(value) && key[reader_stem_size(key)] != '\0')
        return REFUSE(reader, at, "must be an integer, not a string; use '%.*s' with a unit",
                      (int)reader_stem_size(key), key);
    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        convert_value(reader, field, value, at);
        return true;
    }
    if (field->descriptor == &brood__secret_entry__descriptor && cJSON_IsArray(value))
        return convert_secret_names(reader, value, at);
    bool is_map = json_field_is_map(field);
    if (is_map && !cJSON_IsObject(value))
        return REFUSE(reader, at, "must be an object, not %s: write {NAME: VALUE}",
                      json_kind(value));
    if (strcmp(key, "env") == 0 && !check_variables(reader, value, at)) return false;
    if (is_map) field = &((const ProtobufCMessageDescriptor *)field->descriptor)->fields[1];
    size_t index = 0;
    JSON_EACH (item, is_map || cJSON_IsArray(value) ? value : NULL) {
        struct json_path step = json_path_index(at, index++);
        convert_value(reader, field, item, &step);
    }
    return true;
}

/* Converts one of the fields in reader_shape.others. */
static void convert_other(struct reader *reader, const char *key, cJSON *value,
                          const struct json_path *at)
{
    if (strcmp(key, "application") == 0) convert_text(value);
    if (strcmp(key, "update") == 0)
        convert_value(reader, find_field(&reader_manifest, key), value, at);
    const struct reader_shape *shape = NULL;
    if (strcmp(key, "children") == 0) shape = &reader_entry;
    else if (strcmp(key, "manifests") == 0) shape = &reader_manifest;
    if (shape == NULL || !cJSON_IsArray(value)) return;
    size_t index = 0;
    JSON_EACH (item, value) {
        struct json_path step = json_path_index(at, index++);
        convert_object(reader, shape, item, &step);
    }
}

/* Returns false if `item` has been reported, and cannot stay in `object`. */
static bool convert_member(struct reader *reader, const struct reader_shape *shape,
                           const cJSON *object, cJSON *item, const struct json_path *at)
{
    const char *key = item->string;
    g_autofree char *meant = NULL;
    const ProtobufCFieldDescriptor *field = find_field(shape, key);
    if (field == NULL && !g_strv_contains(shape->others, key)) {
        key = meant = refuse_field(reader, shape, item, at);
        if (meant == NULL || !is_known(shape, meant)) return false;
        field = find_field(shape, key);
    }
    if (field == NULL) convert_other(reader, key, item, at);
    else if (!convert_field(reader, field, key, item, at)) json_set_type(item, cJSON_Invalid);
    const char *name = field != NULL ? field->name : key;
    if (strcmp(name, item->string) == 0) return true;
    if (meant != NULL && (json_member(object, name) ?: json_member(object, meant)) != NULL)
        return false;
    if (json_member(object, name) != NULL)
        return REFUSE(reader, at, "'%s' and '%s' cannot be used together", key, name);
    string_set(&item->string, name);
    return true;
}

void reader_drop_extensions(cJSON *object)
{
    for (cJSON *item = cJSON_IsObject(object) ? object->child : NULL, *next; item; item = next) {
        next = item->next;
        if (g_str_has_prefix(item->string, "x-"))
            cJSON_Delete(cJSON_DetachItemViaPointer(object, item));
    }
}

static void convert_object(struct reader *reader, const struct reader_shape *shape, cJSON *object,
                           const struct json_path *at)
{
    if (!cJSON_IsObject(object)) return;
    reader_drop_extensions(object);
    for (cJSON *item = object->child, *next;
         item != NULL && reader->diagnostics->len < DIAGNOSTICS_MAX; item = next) {
        struct json_path step = json_path_key(at, item->string);
        next = item->next;
        if (!convert_member(reader, shape, object, item, &step))
            cJSON_Delete(cJSON_DetachItemViaPointer(object, item));
    }
}

void reader_convert(cJSON *tree, const struct reader_shape *shape, GArray *diagnostics)
{
    struct json_path root = json_path_start("");
    convert_object(&(struct reader){.tree = tree, .diagnostics = diagnostics}, shape, tree, &root);
}
