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
    if (size <= LIMIT_EXEC_BYTES) return true;
    return json_path_refuse_key(
        at, "command", fault,
        "the command has %zu arguments and %zu bytes; the limits are %d arguments and %u bytes",
        count, size, LIMIT_EXEC_STRINGS, LIMIT_EXEC_BYTES);
}
