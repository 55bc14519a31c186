#include "cli/image/image_defaults.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/model/limits.h"
#include "lib/model/schema/spec.pb-c.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/signals.h"
#include <signal.h>
#include <string.h>

#define ARTIFACTS "${BROOD_ARTIFACTS}"
#define VOLUMES_MAX 64

static bool is_set(const cJSON *object, const char *key)
{
    const cJSON *value = json_member(object, key);
    return value != NULL && !cJSON_IsNull(value);
}

static cJSON *object_at(cJSON *child, const char *key)
{
    if (is_set(child, key)) return json_member(child, key);
    return json_put(child, key, cJSON_CreateObject());
}

/* ---------------------------------------------------------------- the process */

static void append_words(cJSON *command, const cJSON *words)
{
    JSON_EACH (word, words)
        cJSON_AddItemToArray(command, cJSON_CreateString(json_source_text(word) ?: ""));
}

static bool set_command(cJSON *child, const cJSON *config, GError **error)
{
    cJSON *image = json_member(child, "image");
    if (is_set(child, "command")) return true;
    cJSON *command = json_put(child, "command", cJSON_CreateArray());
    append_words(command, json_member(config, "Entrypoint"));
    /* Builders store [""] for an entry point that was reset. */
    if (cJSON_GetArraySize(command) == 1 && *command->child->valuestring == '\0')
        cJSON_DeleteItemFromArray(command, 0);
    append_words(command,
                 is_set(image, "args") ? json_member(image, "args") : json_member(config, "Cmd"));
    if (command->child != NULL) return true;
    return error_set(error, ERROR_INVALID,
                     "it has neither an entry point nor a command; set 'command'");
}

/* The image's own command may rely on starting in the root. */
static void set_directory(cJSON *child, const cJSON *config)
{
    const char *directory = json_string_or_empty(config, "WorkingDir");
    if (is_set(child, "cwd") || (*directory == '\0' && is_set(child, "command"))) return;
    g_autofree char *path = g_canonicalize_filename(directory, "/");
    json_put(child, "cwd", cJSON_CreateString(path));
}

static int signal_of(const char *text)
{
    guint64 number;
    if (g_ascii_string_to_unsigned(text, 10, 1, (guint64)SIGRTMAX, &number, NULL))
        return (int)number;
    g_autofree char *upper = g_ascii_strup(text, -1);
    const char *bare = g_str_has_prefix(upper, "SIG") ? upper + strlen("SIG") : upper;
    if (strcmp(bare, "RTMAX") == 0) return SIGRTMAX;
    if (g_str_has_prefix(bare, "RTMAX-") &&
        g_ascii_string_to_unsigned(bare + strlen("RTMAX-"), 10, 0, 30, &number, NULL))
        return SIGRTMAX - (int)number;
    g_autofree char *name = g_strconcat("SIG", bare, NULL);
    return signal_from_name(name);
}

static bool set_stop_signal(cJSON *child, const cJSON *config, GError **error)
{
    const char *text = json_string_or_empty(config, "StopSignal");
    if (is_set(child, "stop_signal") || *text == '\0') return true;
    const char *name = signal_to_name(signal_of(text));
    if (name == NULL)
        return error_set(error, ERROR_INVALID,
                         "its stop signal '%.32s' is unknown; set 'stop_signal'", text);
    json_put(child, "stop_signal", cJSON_CreateString(name));
    return true;
}

/* ---------------------------------------------------------------- variables and ports */

static bool is_exposed(const cJSON *child)
{
    return is_set(child, "expose") && !cJSON_IsFalse(json_member(child, "expose"));
}

/* Returns an object for cJSON_Delete. Of two values for one name, the later one counts. */
static cJSON *variables_of(const cJSON *config)
{
    cJSON *variables = cJSON_CreateObject();
    JSON_EACH (item, json_member(config, "Env")) {
        const char *text = cJSON_GetStringValue(item) ?: "", *equals = strchr(text, '=');
        if (equals == NULL || equals == text) continue;
        g_autofree char *name = g_strndup(text, (size_t)(equals - text));
        json_put(variables, name, cJSON_CreateString(equals + 1));
    }
    return variables;
}

/* The node does this only to its own PATH. */
static void prefer_artifacts(const cJSON *child, cJSON *variables)
{
    const char *path = json_string(variables, "PATH");
    if (path == NULL || !g_str_has_prefix(json_string_or_empty(child, "cwd"), ARTIFACTS)) return;
    g_autofree char *longer = g_strconcat(ARTIFACTS "/bin:", path, NULL);
    json_put(variables, "PATH", cJSON_CreateString(longer));
}

static void set_variables(cJSON *child, const cJSON *variables)
{
    JSON_EACH (variable, variables) {
        const char *name = variable->string;
        if (g_str_has_prefix(name, "BROOD_")) continue;
        if (strcmp(name, "PORT") == 0 && is_exposed(child)) continue; /* the node sets it */
        if (json_member(json_member(child, "secrets"), name) != NULL) continue;
        if (json_member(json_member(child, "env"), name) != NULL) continue;
        json_put(object_at(child, "env"), name, cJSON_Duplicate(variable, false));
    }
}

/* 0 unless the text is "NUMBER" or "NUMBER/tcp". */
static unsigned tcp_port_of(const char *text)
{
    g_autofree char *digits =
        g_strndup(text, strlen(text) - (g_str_has_suffix(text, "/tcp") ? strlen("/tcp") : 0));
    guint64 port = 0;
    g_ascii_string_to_unsigned(digits, 10, 1, G_MAXUINT16, &port, NULL);
    return (unsigned)port;
}

static void set_port(cJSON *child, const cJSON *config, const cJSON *variables)
{
    if (!is_exposed(child) || cJSON_GetArraySize(json_member(child, "ports")) > 0) return;
    unsigned port = 0, count = 0;
    JSON_EACH (exposed, json_member(config, "ExposedPorts")) {
        unsigned number = tcp_port_of(exposed->string ?: "");
        if (number == 0 || number == port) continue;
        port = number;
        count++;
    }
    if (count != 1) port = tcp_port_of(json_string_or_empty(variables, "PORT"));
    if (port != 0) json_put(object_at(child, "ports"), "http", cJSON_CreateNumber(port));
}

/* ---------------------------------------------------------------- volumes */

/* The paths of the volumes, apart from those that every child can write to. */
static GPtrArray *volumes_of(const cJSON *config)
{
    static const char *const writable[] = {"/tmp", "/var/tmp", "/run", "/var/run", NULL};
    GPtrArray *volumes = g_ptr_array_new_with_free_func(g_free);
    JSON_EACH (volume, json_member(config, "Volumes")) {
        g_autofree char *path = g_canonicalize_filename(volume->string ?: "", "/");
        if (!g_strv_contains(writable, path) && volumes->len < VOLUMES_MAX)
            g_ptr_array_add(volumes, g_steal_pointer(&path));
    }
    return volumes;
}

static bool is_filled(const cJSON *description, const char *volume)
{
    JSON_EACH (path, json_member(description, "filled_volumes"))
        if (g_strcmp0(path->valuestring, volume) == 0) return true;
    return false;
}

/* Whether the working directory or a word of the command lies in the volume. */
static bool runs_from(const cJSON *child, const char *volume)
{
    if (sandbox_path_is_within(json_string_or_empty(child, "cwd"), volume)) return true;
    const cJSON *command = json_member(child, "command");
    const char *program = cJSON_GetStringValue(cJSON_GetArrayItem(command, 0) ?: command);
    if (program != NULL && sandbox_path_is_within(program, volume)) return true;
    /* An interpreter's script. A later word is more likely to name the program's data. */
    const char *script = cJSON_GetStringValue(cJSON_GetArrayItem(command, 1));
    return script != NULL && sandbox_path_is_within(script, volume) && strcmp(script, volume) != 0;
}

static bool is_job(const cJSON *child)
{
    return is_set(child, "schedule") || json_is(child, "restart", "temporary");
}

/* Binds the child to its data, as a `state` directory does. Keys are saved by default. */
static void keep_files(cJSON *child)
{
    if (is_set(child, "files") || json_is(child, "count", "on_demand")) return;
    JSON_EACH (directory, json_member(child, "directories"))
        if (json_is(directory, "type", "state")) return;
    json_put(child, "files", cJSON_CreateString("local"));
}

static void set_data_path(cJSON *child, const cJSON *description, GPtrArray *warnings)
{
    cJSON *image = json_member(child, "image");
    g_autoptr(GPtrArray) volumes = volumes_of(json_member(description, "config"));
    bool is_explicit = is_set(image, "data_path"), has_volume = false;
    const char *only = volumes->len == 1 && !is_explicit ? volumes->pdata[0] : NULL;
    if (only != NULL && !(is_filled(description, only) && runs_from(child, only)))
        json_put(image, "data_path", cJSON_CreateString(only));
    const char *data = json_string_or(image, "data_path", brood__image__data_path__default_value);
    EACH_POINTER (const char, path, volumes) {
        bool is_kept = sandbox_path_is_within(path, data);
        has_volume = has_volume || is_kept;
        if (!is_kept)
            g_ptr_array_add(warnings,
                            g_strdup_printf("the image's volume %s is not kept, and is "
                                            "read-only by default; 'image.data_path' is %s",
                                            path, data));
        else if (!is_explicit && is_filled(description, path))
            g_ptr_array_add(
                warnings,
                g_strdup_printf("the data directory begins empty, and hides the image's "
                                "files in %s; set 'image.data_path' to confirm or change its place",
                                path));
    }
    /* A job often uses the image of a database only for its client. */
    if (is_explicit || (has_volume && !is_job(child))) keep_files(child);
}

bool image_defaults_apply(cJSON *child, const cJSON *description, GPtrArray *warnings,
                          GError **error)
{
    const cJSON *config = json_member(description, "config");
    if (cJSON_GetArraySize(json_member(config, "Env")) > LIMIT_EXEC_STRINGS)
        return error_set(error, ERROR_TOO_LARGE, "it has more than %d variables",
                         LIMIT_EXEC_STRINGS);
    cJSON *image = json_member(child, "image");
    set_directory(child, config);
    if (!set_command(child, config, error)) return false;
    cJSON_DeleteItemFromObjectCaseSensitive(image, "args");
    g_autoptr(cJSON) variables = variables_of(config);
    prefer_artifacts(child, variables);
    set_variables(child, variables);
    set_port(child, config, variables);
    set_data_path(child, description, warnings);
    return set_stop_signal(child, config, error);
}
