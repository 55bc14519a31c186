#include "lib/model/manifest/manifest_vars.h"
#include "lib/base/compare.h"
#include "lib/base/error.h"
#include "lib/model/json/json_path.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/json/yaml.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_reader.h"
#include "lib/model/nearest.h"
#include "lib/model/spec/expansion.h"
#include <string.h>

/* Each declaration and each reference searches the list of variables. */
#define VARS_MAX 250
#define REFERENCES_MAX 100000
#define NAME_LETTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_"

/* ---------------------------------------------------------------- names and values */

/* Returns NULL if `value` is not a scalar. */
static cJSON *default_of(const cJSON *value)
{
    if (value == NULL || cJSON_IsNull(value)) return cJSON_CreateNull();
    return json_source_text(value) != NULL ? cJSON_CreateString(value->valuestring) : NULL;
}

static bool declare_one(cJSON *vars, const char *name, const cJSON *value,
                        const struct json_path *at, struct fault *fault)
{
    if (name == NULL || *name == '\0')
        return json_path_refuse(at, fault, "a variable name must be a non-empty string");
    if (name[strspn(name, NAME_LETTERS)] != '\0')
        return json_path_refuse(at, fault,
                                "a variable name must contain only letters, digits and '_'");
    if (g_str_has_prefix(name, "BROOD_"))
        return json_path_refuse(at, fault, "a variable name must not begin with BROOD_");
    g_autoptr(cJSON) initial = default_of(value);
    const cJSON *known = json_member(vars, name);
    if (initial == NULL)
        return json_path_refuse(at, fault, "the default value of '%s' must be a string", name);
    if (known == NULL && cJSON_GetArraySize(vars) == VARS_MAX)
        return json_path_refuse(at, fault, "more than %d variables are declared", VARS_MAX);
    if (known == NULL) return cJSON_AddItemToObject(vars, name, g_steal_pointer(&initial));
    if (!cJSON_Compare(known, initial, true))
        return json_path_refuse(at, fault, "'%s' is declared elsewhere with a different default",
                                name);
    return true;
}

static bool declare_all(cJSON *vars, cJSON *object, const struct json_path *parent,
                        struct fault *fault)
{
    cJSON *declared = json_member(object, "vars");
    struct json_path at = json_path_key(parent, "vars");
    bool has_defaults = cJSON_IsObject(declared);
    if (declared != NULL && !has_defaults && !cJSON_IsArray(declared))
        return json_path_refuse(
            &at, fault, "'vars' must be a list of names, or a map of names to default values");
    JSON_EACH (item, declared) {
        const char *name = has_defaults ? item->string : cJSON_GetStringValue(item);
        if (!declare_one(vars, name, has_defaults ? item : NULL, &at, fault)) return false;
    }
    cJSON_Delete(cJSON_DetachItemViaPointer(object, declared));
    return true;
}

bool manifest_vars_declare(cJSON *vars, cJSON *manifest, struct fault *fault)
{
    struct json_path root = json_path_start(""), children = json_path_start("/children");
    size_t position = 0;
    JSON_EACH (child, json_member(manifest, "children")) {
        struct json_path at = json_path_index(&children, position++);
        if (!declare_all(vars, child, &at, fault)) return false;
    }
    return declare_all(vars, manifest, &root, fault);
}

/* "; did you mean 'release'?", or "". For g_free. */
static char *suggestion(const cJSON *vars, const char *name)
{
    struct nearest nearest = {.word = name};
    JSON_EACH (known, vars)
        nearest_consider(&nearest, known->string);
    return nearest.known == NULL ? g_strdup("")
                                 : g_strdup_printf("; did you mean '%s'?", nearest.known);
}

static bool set_one(cJSON *vars, const char *name, const char *value, struct fault *fault)
{
    if (json_member(vars, name) == NULL) {
        g_autofree char *hint = suggestion(vars, name);
        return fault_set(fault, FAULT_INVALID, "", "no manifest declares '%s' under 'vars'%s", name,
                         hint);
    }
    /* --var release=$UNSET must not count as a value. */
    if (*value == '\0' && json_string(vars, name) == NULL) return true;
    return cJSON_ReplaceItemInObjectCaseSensitive(vars, name, cJSON_CreateString(value));
}

bool manifest_vars_load(cJSON *vars, const char *text, size_t size, GError **error)
{
    g_autoptr(cJSON) documents = yaml_parse_source(text, size, 1, error);
    if (documents == NULL) {
        g_prefix_error(error, "expected YAML, with lines such as 'NAME: VALUE': ");
        return false;
    }
    const cJSON *map = documents->child;
    if (map != NULL && (!cJSON_IsObject(map) || map->next != NULL))
        return error_set(error, ERROR_INVALID,
                         "expected one map, with lines such as 'NAME: VALUE'");
    JSON_EACH (item, map) {
        struct fault fault;
        if (json_source_text(item) == NULL)
            return error_set(error, ERROR_INVALID, "line %d: the value of '%s' must be a string",
                             json_line(item), item->string);
        if (!set_one(vars, item->string, item->valuestring, &fault))
            return error_set(error, ERROR_INVALID, "line %d: %s", json_line(item), fault.detail);
    }
    return true;
}

bool manifest_vars_set(cJSON *vars, char *const *assignments, struct fault *fault)
{
    for (; assignments != NULL && *assignments != NULL; assignments++) {
        g_autofree char *name = g_strndup(*assignments, strcspn(*assignments, "="));
        const char *equals = *assignments + strlen(name);
        if (*equals != '=') return fault_set(fault, FAULT_INVALID, "", "--var requires NAME=VALUE");
        if (!set_one(vars, name, equals + 1, fault)) return false;
    }
    JSON_EACH (variable, vars) {
        if (!cJSON_IsNull(variable)) continue;
        return fault_set(fault, FAULT_INVALID, "",
                         "the variable '%s' has no value; set it with --var %s=VALUE",
                         variable->string, variable->string);
    }
    return true;
}

/* ---------------------------------------------------------------- what the agent fills in */

/* The innermost message of a spec around `value`, given that of its parent. NULL outside a spec and
 * in free text. Elsewhere, brood's own variables are left for expansion_check and the agent. */
static const ProtobufCMessageDescriptor *scope_of(const cJSON *value,
                                                  const ProtobufCMessageDescriptor *outer)
{
    if (outer == NULL) {
        bool is_spec = (json_member(value, "command") ?: json_member(value, "name")) != NULL;
        return is_spec ? &brood__child_spec__descriptor : NULL;
    }
    if (value->string == NULL) return outer;
    if (expansion_of(outer, value->string) == EXPANDS_FREE_TEXT) return NULL;
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(outer, value->string);
    return field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : outer;
}

/* ---------------------------------------------------------------- filling in */

struct filling {
    const cJSON *vars, *manifest;
    GArray *diagnostics;
    size_t added_bytes, references;
    struct fault *fault;
};

/* The manifest has not been validated yet, so this also accepts the singular. */
static bool names_secrets(const struct json_path *at)
{
    return at != NULL && at->key != NULL && g_str_has_prefix(at->key, "secret");
}

static const char *advice_for_undefined(const char *name)
{
    if (g_str_has_prefix(name, "BROOD_"))
        return "brood does not set it for this field; write $${ for a literal ${";
    if (strstr(name, ":-") != NULL)
        return "write ${NAME} and declare its default as 'vars: {NAME: DEFAULT}', or "
               "write $${ instead of ${ to leave it for a shell to expand";
    return "declare it under 'vars', or write $${ instead of ${ to leave it for a shell to expand";
}

static bool refuse_unfilled(const struct filling *filling, const char *name,
                            const struct json_path *at)
{
    /* In a secret, the name may be part of a password. */
    if (names_secrets(at) || names_secrets(at->parent)) name = "...";
    g_autofree char *hint = suggestion(filling->vars, name);
    return json_path_refuse(at, filling->fault, "undefined variable ${%.64s}: %s%s", name,
                            advice_for_undefined(name), hint);
}

/* Whether the agent fills in the reference at `open`. A manifest may declare a PORT of its own. */
static bool is_for_agent(const struct filling *filling, const char *open)
{
    if (expansion_port_size(open) > 0) return json_member(filling->vars, "PORT") == NULL;
    return expansion_reference_size(open) > 0;
}

static bool fill_string(struct filling *filling, cJSON *string, bool in_spec,
                        const struct json_path *at)
{
    g_autoptr(GString) filled = g_string_new(NULL);
    const char *rest = string->valuestring;
    for (const char *open; (open = strstr(rest, "${")) != NULL;) {
        bool escaped = open > rest && open[-1] == '$';
        g_string_append_len(filled, rest, open - rest - escaped);
        rest = open + 2;
        if (escaped || (in_spec && is_for_agent(filling, open))) {
            g_string_append(filled, "${");
            continue;
        }
        g_autofree char *name = g_strndup(rest, strchr(rest, '}') != NULL ? strcspn(rest, "}") : 0);
        const char *value = json_string(filling->vars, name);
        if (value == NULL) return refuse_unfilled(filling, name, at);
        if (++filling->references > REFERENCES_MAX)
            return json_path_refuse(at, filling->fault, "more than %d references to variables",
                                    REFERENCES_MAX);
        filling->added_bytes += strlen(value);
        if (filling->added_bytes > LIMIT_MANIFEST_BYTES)
            return json_path_refuse(at, filling->fault,
                                    "the manifest is too large after variable substitution");
        g_string_append(filled, value);
        rest += strlen(name) + 1;
    }
    g_string_append(filled, rest);
    cJSON_SetValuestring(string, filled->str);
    return true;
}

static void unquote(cJSON *string)
{
    g_autoptr(cJSON) parsed = cJSON_ParseWithOpts(string->valuestring, NULL, true);
    if (!cJSON_IsNumber(parsed) && !cJSON_IsBool(parsed)) return;
    json_set_type(string, parsed->type);
    string->valuedouble = parsed->valuedouble;
}

/* Renames a member without moving it. */
static void set_key(cJSON *member, const char *key)
{
    if (!(member->type & cJSON_StringIsConst)) cJSON_free(member->string);
    member->type &= ~cJSON_StringIsConst;
    size_t size = strlen(key) + 1;
    member->string = cJSON_malloc(size);
    memcpy(member->string, key, size);
}

static bool key_has_reference(const cJSON *member)
{
    return member->string != NULL && strstr(member->string, "${") != NULL;
}

/* `taken` borrows the final keys of the other members. */
static bool fill_key(struct filling *filling, cJSON *member, GTree *taken,
                     const struct json_path *parent)
{
    struct json_path at = json_path_key(parent, member->string);
    g_autoptr(cJSON) key = cJSON_CreateString(member->string);
    if (!fill_string(filling, key, false, &at)) return false;
    if (g_tree_lookup(taken, key->valuestring) != NULL)
        return json_path_refuse(&at, filling->fault,
                                "duplicate key '%.64s' after variable substitution",
                                key->valuestring);
    set_key(member, key->valuestring);
    g_tree_insert(taken, member->string, member);
    return true;
}

static void fill_keys(struct filling *filling, cJSON *object, const struct json_path *at)
{
    bool has_references = false;
    JSON_EACH (member, object)
        has_references |= key_has_reference(member);
    if (!has_references) return;
    g_autoptr(GTree) taken = g_tree_new_with_data(compare_keys, NULL);
    JSON_EACH (member, object)
        if (!key_has_reference(member)) g_tree_insert(taken, member->string, member);
    JSON_EACH (member, object) {
        if (filling->diagnostics->len == DIAGNOSTICS_MAX) return;
        if (!key_has_reference(member)) continue;
        if (fill_key(filling, member, taken, at)) continue;
        diagnostics_add(filling->diagnostics, filling->manifest, filling->fault);
        json_set_type(member, cJSON_Invalid);
    }
}

/* `in_secrets`: the values and the sources of secrets are always text. */
static void fill_value(struct filling *filling, cJSON *value, bool in_secrets,
                       const ProtobufCMessageDescriptor *scope, const struct json_path *at)
{
    if (filling->diagnostics->len == DIAGNOSTICS_MAX) return;
    /* An extension of a manifest or entry is filled in where an alias uses it. */
    if (at->parent == NULL || at->key == NULL) reader_drop_extensions(value);
    if (cJSON_IsObject(value)) fill_keys(filling, value, at);
    scope = scope_of(value, scope);
    if (cJSON_IsString(value) && strstr(value->valuestring, "${") != NULL) {
        if (!fill_string(filling, value, scope != NULL, at)) {
            diagnostics_add(filling->diagnostics, filling->manifest, filling->fault);
            json_set_type(value, cJSON_Invalid);
        } else if (!in_secrets) {
            unquote(value);
        }
    }
    size_t position = 0;
    JSON_EACH (item, value) {
        struct json_path inner =
            cJSON_IsObject(value) ? json_path_key(at, item->string) : json_path_index(at, position);
        fill_value(filling, item, in_secrets || g_strcmp0(at->key, "secrets") == 0, scope, &inner);
        position++;
    }
}

void manifest_vars_fill(const cJSON *vars, cJSON *manifest, GArray *diagnostics)
{
    struct fault fault;
    struct filling filling = {
        .vars = vars, .manifest = manifest, .diagnostics = diagnostics, .fault = &fault};
    struct json_path root = json_path_start("");
    fill_value(&filling, manifest, false, NULL, &root);
}

static void escape_value(cJSON *value, const ProtobufCMessageDescriptor *scope)
{
    scope = scope_of(value, scope);
    for (cJSON *item = value->child; item != NULL; item = item->next)
        escape_value(item, scope);
    if (key_has_reference(value)) {
        g_autoptr(GString) key = g_string_new(value->string);
        g_string_replace(key, "${", "$${", 0);
        set_key(value, key->str);
    }
    if (!cJSON_IsString(value)) return;
    g_autoptr(GString) escaped = g_string_new(NULL);
    const char *rest = value->valuestring;
    for (const char *open; (open = strstr(rest, "${")) != NULL; rest = open + 2) {
        bool stays = scope != NULL && expansion_reference_size(open) > 0 &&
                     (open == rest || open[-1] != '$');
        g_string_append_len(escaped, rest, open - rest);
        g_string_append(escaped, stays ? "${" : "$${");
    }
    g_string_append(escaped, rest);
    cJSON_SetValuestring(value, escaped->str);
}

void manifest_vars_escape(cJSON *document)
{
    escape_value(document, NULL);
}
