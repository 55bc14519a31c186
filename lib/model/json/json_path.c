/* json_path.c — JSON Pointers (RFC 6901) for faults. */
#include "lib/model/json/json_path.h"
#include <glib.h>
#include <stdarg.h>
#include <stdio.h>

static void put_path(GString *pointer, const struct json_path *path)
{
    if (path->parent == NULL) {
        g_string_append(pointer, path->key != NULL ? path->key : "");
        return;
    }
    put_path(pointer, path->parent);
    g_string_append_c(pointer, '/');
    if (path->key == NULL) g_string_append_printf(pointer, "%zu", path->index);
    for (const char *at = path->key; at != NULL && *at != '\0'; at++)
        if (*at == '~') g_string_append(pointer, "~0");
        else if (*at == '/') g_string_append(pointer, "~1");
        else g_string_append_c(pointer, *at);
}

void json_path_format(const struct json_path *path, char *text, size_t size)
{
    g_assert(size > 0);
    g_autoptr(GString) pointer = g_string_new(NULL);
    put_path(pointer, path);
    g_strlcpy(text, pointer->str, size);
}

bool json_path_refuse(const struct json_path *path, struct fault *fault, const char *format, ...)
{
    if (fault == NULL) return false;
    char field[sizeof fault->field];
    char detail[sizeof fault->detail];
    json_path_format(path, field, sizeof field);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(detail, sizeof detail, format, arguments);
    va_end(arguments);
    return fault_set(fault, FAULT_INVALID, field, "%s", detail);
}
