#include "lib/model/spec/expansion.h"
#include "lib/base/each.h"
#include "lib/model/file_name.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/field_rules.h"
#include "lib/model/spec/parameters.h"
#include <glib.h>
#include <string.h>

/* A field that is not listed refuses variables. */
static const struct {
    const ProtobufCMessageDescriptor *type;
    const char *field;
    enum expansion expansion;
} fields[] = {
    {&brood__hook__descriptor, "command", EXPANDS_HOOK},
    {&brood__child_spec__descriptor, "command", EXPANDS_ALL},
    {&brood__child_spec__descriptor, "env", EXPANDS_ALL},
    {&brood__child_spec__descriptor, "cwd", EXPANDS_ALL},
    {&brood__ready__descriptor, "command", EXPANDS_CHECK},
    {&brood__health__descriptor, "command", EXPANDS_CHECK},
    {&brood__busy_check__descriptor, "command", EXPANDS_CHECK},
    /* Root opens these paths. Unlike a worker's key, a file name cannot lead out of a directory. */
    {&brood__directory__descriptor, "path", EXPANDS_NAMES},
    {&brood__child_spec__descriptor, "env_files", EXPANDS_NAMES},
    {&brood__process__descriptor, "pid_file", EXPANDS_NAMES},
    {&brood__sandbox__descriptor, "read_only", EXPANDS_NAMES},
    {&brood__sandbox__descriptor, "writable", EXPANDS_NAMES},
    {&brood__child_spec__descriptor, "meta", EXPANDS_FREE_TEXT},
    {&brood__child_spec__descriptor, "secrets", EXPANDS_FREE_TEXT},
    {&brood__reload__descriptor, "config_version", EXPANDS_FREE_TEXT},
    {&brood__artifact__descriptor, "blob",
     EXPANDS_ALL}, /* artifacts_check allows only a parameter */
    {&brood__artifact__descriptor, "text", EXPANDS_FOREIGN}, /* children share the file */
};

enum expansion expansion_of(const ProtobufCMessageDescriptor *type, const char *field)
{
    for (size_t i = 0; i < G_N_ELEMENTS(fields); i++)
        if (fields[i].type == type && strcmp(fields[i].field, field) == 0)
            return fields[i].expansion;
    return EXPANDS_NOTHING;
}

size_t expansion_reference_size(const char *text)
{
    /* g_str_has_prefix may measure the whole text. */
    if (strncmp(text, "${BROOD_", 8) != 0 && strncmp(text, "${MAINPID}", 10) != 0) return 0;
    size_t end = 2 + strspn(text + 2, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "_");
    return text[end] == '}' ? end + 1 : 0;
}

size_t expansion_port_size(const char *text)
{
    if (strncmp(text, "${PORT}", 7) == 0) return 7;
    if (strncmp(text, "$PORT", 5) != 0) return 0;
    return g_ascii_isalnum(text[5]) || text[5] == '_' ? 0 : 5;
}

/* In a script, $PORT may be a variable of its own, and its interpreter sees the environment. */
static bool may_be_script(const char *text)
{
    return strpbrk(text, " \t\n") != NULL;
}

typedef bool string_visitor(char **text, enum expansion expansion, const struct json_path *at,
                            void *data);

/* Visits all strings of a message except free text, until `visit` returns false. */
static bool visit_strings(const ProtobufCMessage *message, const struct json_path *parent,
                          string_visitor *visit, void *data)
{
    bool good = true;
    for (unsigned i = 0; good && i < message->descriptor->n_fields; i++) {
        struct field_values values = field_values_of(message, i);
        const ProtobufCFieldDescriptor *field = values.field;
        bool is_string = field->type == PROTOBUF_C_TYPE_STRING;
        if (values.count == 0 || (!is_string && field->type != PROTOBUF_C_TYPE_MESSAGE)) continue;
        enum expansion expansion = expansion_of(message->descriptor, field->name);
        struct json_path whole = json_path_key(parent, field->name);
        for (size_t j = 0; good && expansion != EXPANDS_FREE_TEXT && j < values.count; j++) {
            struct json_path at =
                field->label == PROTOBUF_C_LABEL_REPEATED ? json_path_index(&whole, j) : whole;
            if (is_string) {
                good = visit((char **)values.array + j, expansion, &at, data);
            } else if (field->descriptor == &brood__string_entry__descriptor) {
                Brood__StringEntry *entry = (void *)field_message_at(&values, j);
                at = json_path_key(&whole, entry->key);
                good = visit(&entry->key, EXPANDS_NOTHING, &at, data);
                if (good) good = visit(&entry->value, expansion, &at, data);
            } else if (!json_field_is_map(field)) {
                good = visit_strings(field_message_at(&values, j), &at, visit, data);
            }
        }
    }
    return good;
}

/* ---------------------------------------------------------------- validation */

struct checking {
    const Brood__ChildSpec *spec;
    bool has_key;
    struct fault *fault;
};

static bool is_defined(const struct checking *checking, const char *name, enum expansion expansion)
{
    const Brood__ChildSpec *spec = checking->spec;
    bool all = expansion != EXPANDS_NAMES;
    const struct {
        const char *const names[10];
        bool are_defined;
    } groups[] = {
        {{"BROOD_NAME"}, true},
        {{"BROOD_SERVICE", "BROOD_REPLICA"}, spec->service != NULL},
        {{"BROOD_NODE", "BROOD_ADDRESS", "BROOD_APPLICATION", "BROOD_DATA_DIR", "BROOD_FENCE",
          "BROOD_EPOCH", "BROOD_INCARNATION", "BROOD_RELEASE", "BROOD_GIT_SHA"},
         all},
        {{"BROOD_KEY"}, all && checking->has_key},
        {{"BROOD_URL"}, all && spec->expose != NULL},
        {{"BROOD_DUE_AT"}, all && spec->schedule != NULL},
        {{"BROOD_ARTIFACTS"}, all && spec->n_artifacts > 0},
        {{"BROOD_ADDR_FILE", "BROOD_CACERT", "BROOD_TOKEN_FILE"}, all && spec->api != NULL},
        {{"BROOD_HANDOFF"}, all && spec->channel},
        {{"BROOD_CHANNEL_FD", "BROOD_CHANNEL_SOCKET"}, expansion == EXPANDS_ALL && spec->channel},
        {{"MAINPID", "BROOD_LATE_CLEANUP"}, expansion == EXPANDS_HOOK},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(groups); i++)
        if (g_strv_contains(groups[i].names, name)) return groups[i].are_defined;
    for (size_t i = 0; all && i < spec->n_ports; i++) {
        g_autofree char *variable = expansion_port_name(spec->ports[i]->key);
        if (strcmp(variable, name) == 0) return true;
    }
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters) {
        g_autofree char *variable = parameter_variable(declared);
        if (strcmp(variable, name) == 0) return all;
    }
    return false;
}

static bool may_have_port(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__StringEntry, variable, spec, env)
        if (strcmp(variable->key, "PORT") == 0) return true;
    return spec->expose != NULL || spec->n_env_files > 0 ||
           (spec->process != NULL && spec->process->expand_variables);
}

/* Whether the program would get a literal "$PORT" in place of a number. */
static bool lacks_port(const Brood__ChildSpec *spec, const char *text)
{
    if (may_be_script(text)) return false;
    for (const char *at = text; (at = strchr(at, '$')) != NULL; at++)
        if (expansion_port_size(at) > 0) return !may_have_port(spec);
    return false;
}

static bool check_string(char **text, enum expansion expansion, const struct json_path *at,
                         void *data)
{
    const struct checking *checking = data;
    bool expands_port =
        expansion == EXPANDS_ALL || expansion == EXPANDS_CHECK || expansion == EXPANDS_HOOK;
    if (expands_port && lacks_port(checking->spec, *text))
        return json_path_refuse(at, checking->fault,
                                "undefined variable $PORT: add 'expose: true', or use "
                                "${BROOD_PORT_LABEL} for an entry of 'ports'");
    for (const char *open = *text; (open = strstr(open, "${")) != NULL; open += 2) {
        if (expansion == EXPANDS_NOTHING)
            return json_path_refuse(at, checking->fault, "this field does not expand variables");
        if (expansion != EXPANDS_NAMES && expansion_reference_size(open) == 0) continue;
        if (expansion == EXPANDS_FOREIGN)
            return json_path_refuse(at, checking->fault,
                                    "brood does not expand its variables in a file; pass the value "
                                    "in 'command' or 'env', or omit the braces in a script");
        g_autofree char *name = g_strndup(open + 2, strcspn(open + 2, "}"));
        if (expansion_reference_size(open) > 0 && is_defined(checking, name, expansion)) continue;
        return json_path_refuse(at, checking->fault, "undefined variable ${%.64s}: %s", name,
                                expansion == EXPANDS_NAMES
                                    ? "this path can use BROOD_NAME, and in a service also "
                                      "BROOD_SERVICE and BROOD_REPLICA"
                                    : "brood does not set it for this field of this child");
    }
    return true;
}

bool expansion_check(const Brood__ChildSpec *spec, bool has_key, const struct json_path *at,
                     struct fault *fault)
{
    return visit_strings(&spec->base, at, check_string, &(struct checking){spec, has_key, fault});
}

static bool lacks_key(char **text, enum expansion expansion, const struct json_path *at, void *data)
{
    (void)expansion;
    (void)at;
    (void)data;
    return strstr(*text, "${BROOD_KEY}") == NULL;
}

bool expansion_uses_key(const Brood__ChildSpec *spec)
{
    struct json_path root = json_path_start("");
    return !visit_strings(&spec->base, &root, lacks_key, NULL);
}

/* ---------------------------------------------------------------- expanding */

char *expansion_port_name(const char *label)
{
    g_autofree char *name = g_strconcat("BROOD_PORT_", label, NULL);
    return g_ascii_strup(g_strdelimit(name, "-", '_'), -1);
}

/* Specs put the name into paths, which a worker's key must not be able to choose. */
static void append_value(GString *result, const char *variable)
{
    const char *value = strchr(variable, '=') + 1;
    if (g_str_has_prefix(variable, "BROOD_NAME="))
        g_string_append_printf(result, "%s", file_name_of(value).text);
    else g_string_append(result, value);
}

char *expansion_apply(const char *text, char *const *variables, size_t count)
{
    GString *result = g_string_new(NULL);
    const char *port = NULL;
    for (size_t i = 0; i < count; i++)
        if (strncmp(variables[i], "PORT=", 5) == 0) port = variables[i] + 5;
    bool needs_braces = may_be_script(text);
    while (*text != '\0') {
        size_t size = port != NULL ? expansion_port_size(text) : 0;
        if (size > 0 && (!needs_braces || text[1] == '{')) {
            g_string_append(result, port);
            text += size;
            continue;
        }
        size = expansion_reference_size(text);
        if (size == 0) {
            g_string_append_c(result, *text++);
            continue;
        }
        size_t length = size - strlen("${}");
        for (size_t i = 0; i < count; i++)
            if (strncmp(variables[i], text + 2, length) == 0 && variables[i][length] == '=')
                append_value(result, variables[i]);
        text += size;
    }
    return g_string_free(result, FALSE);
}

char **expansion_names(const Brood__ChildSpec *spec, const char *node)
{
    char **names = g_new0(char *, 4);
    names[0] = g_strconcat("BROOD_NAME=", spec->name, NULL);
    if (spec->service == NULL) return names;
    /* A replica's file name is SERVICE-REPLICA, and that of its surge replica has a suffix too. */
    struct file_name file = file_name_of(spec->name);
    const char *rest = file.text + MIN(strlen(spec->service) + 1, strlen(file.text));
    size_t size = strlen(rest);
    if (is_surge_name(spec->name) && size >= strlen(SURGE_SUFFIX) && g_strcmp0(rest, node) != 0)
        size -= strlen(SURGE_SUFFIX);
    names[1] = g_strconcat("BROOD_SERVICE=", spec->service, NULL);
    names[2] = g_strdup_printf("BROOD_REPLICA=%.*s", (int)size, rest);
    return names;
}

static bool apply_names(char **text, enum expansion expansion, const struct json_path *at,
                        void *names)
{
    (void)at;
    if (expansion != EXPANDS_NAMES) return true;
    g_autofree char *original = *text;
    *text = expansion_apply(original, names, g_strv_length(names));
    return true;
}

void expansion_apply_names(Brood__ChildSpec *spec, const char *node)
{
    g_auto(GStrv) names = expansion_names(spec, node);
    struct json_path root = json_path_start("");
    visit_strings(&spec->base, &root, apply_names, names);
}
