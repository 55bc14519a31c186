#include "lib/model/spec/spec_helpers.h"
#include "lib/model/limits.h"
#include "lib/model/spec/signals.h"
#include <glib.h>
#include <string.h>

bool has_control_character(const char *text)
{
    for (; *text != '\0'; text++)
        if (g_ascii_iscntrl(*text)) return true;
    return false;
}

bool check_range(int64_t value, int64_t min, int64_t max, const char *key,
                 const struct json_path *at, struct fault *fault)
{
    if (value >= min && value <= max) return true;
    return json_path_refuse_key(at, key, fault,
                                "%s is %" G_GINT64_FORMAT ", but must be between %" G_GINT64_FORMAT
                                " and %" G_GINT64_FORMAT,
                                key, value, min, max);
}

bool check_time(int64_t value, int64_t min, const char *key, const struct json_path *at,
                struct fault *fault)
{
    if (value >= min && value <= TIME_MAX_MS) return true;
    return json_path_refuse_key(at, key, fault,
                                "%s is %" G_GINT64_FORMAT ", but must be between %" G_GINT64_FORMAT
                                " and %" G_GINT64_FORMAT " (30 days)",
                                key, value, min, TIME_MAX_MS);
}

bool check_share(double value, double min, double max, const char *key, const struct json_path *at,
                 struct fault *fault)
{
    if (value >= min && value <= max) return true; /* false for NaN */
    return json_path_refuse_key(at, key, fault, "%s is %g, but must be between %g and %g", key,
                                value, min, max);
}

bool check_count(size_t count, size_t max, const char *what, const char *key,
                 const struct json_path *at, struct fault *fault)
{
    if (count <= max) return true;
    return json_path_refuse_key(at, key, fault, "too many %s: %zu exceeds the limit of %zu", what,
                                count, max);
}

bool check_size(const char *text, size_t max, const char *key, const struct json_path *at,
                struct fault *fault)
{
    size_t size = strlen(text);
    if (size <= max) return true;
    return json_path_refuse_key(
        at, key, fault, "'%s' has %zu bytes, which exceeds the limit of %zu", key, size, max);
}

bool check_signal(const char *name, const struct json_path *at, struct fault *fault)
{
    if (signal_from_name(name) != 0) return true;
    return json_path_refuse(
        at, fault, "invalid signal '%.64s': use a name such as SIGTERM or SIGRTMIN+1", name);
}

bool check_arguments(char *const *command, size_t count, const struct json_path *at,
                     struct fault *fault)
{
    if (count == 0 || command[0][0] == '\0') {
        return json_path_refuse_key(at, "command", fault,
                                    "'command' is required: the program and its arguments");
    }
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += strlen(command[i]) + 1;
    if (count <= LIMIT_EXEC_STRINGS && size <= LIMIT_EXEC_BYTES) return true;
    return json_path_refuse_key(
        at, "command", fault,
        "the command has %zu arguments and %zu bytes; the limits are %d arguments and %u bytes",
        count, size, LIMIT_EXEC_STRINGS, LIMIT_EXEC_BYTES);
}
