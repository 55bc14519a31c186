/* json_path.c — JSON Pointers (RFC 6901) for faults. */
#include "model/json_path.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct pointer {
    char *text;
    size_t used, size;
};

static void put_char(struct pointer *pointer, char c)
{
    if (pointer->used + 1 < pointer->size) pointer->text[pointer->used++] = c;
}

static void put_text(struct pointer *pointer, const char *text)
{
    for (; *text != '\0'; text++)
        put_char(pointer, *text);
}

static void put_key(struct pointer *pointer, const char *key)
{
    for (; *key != '\0'; key++) {
        switch (*key) {
        case '~': put_text(pointer, "~0"); break;
        case '/': put_text(pointer, "~1"); break;
        default: put_char(pointer, *key); break;
        }
    }
}

static void put_path(struct pointer *pointer, const struct json_path *path)
{
    if (path->parent == NULL) {
        put_text(pointer, path->key != NULL ? path->key : "");
        return;
    }
    put_path(pointer, path->parent);
    put_char(pointer, '/');
    if (path->key != NULL) {
        put_key(pointer, path->key);
    } else {
        char digits[24];
        snprintf(digits, sizeof digits, "%zu", path->index);
        put_text(pointer, digits);
    }
}

void json_path_format(const struct json_path *path, char *text, size_t size)
{
    struct pointer pointer = {.text = text, .size = size};
    put_path(&pointer, path);
    text[pointer.used] = '\0';
}

static bool refuse(const struct json_path *path, struct fault *fault, const char *format,
                   va_list arguments)
{
    if (fault == NULL) return false;
    char field[sizeof fault->field];
    char detail[sizeof fault->detail];
    json_path_format(path, field, sizeof field);
    vsnprintf(detail, sizeof detail, format, arguments);
    return fault_set(fault, FAULT_INVALID, field, "%s", detail);
}

bool json_path_refuse(const struct json_path *path, struct fault *fault, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    refuse(path, fault, format, arguments);
    va_end(arguments);
    return false;
}

bool json_path_refuse_key(const struct json_path *path, const char *key, struct fault *fault,
                          const char *format, ...)
{
    struct json_path member = json_path_key(path, key);
    va_list arguments;
    va_start(arguments, format);
    refuse(&member, fault, format, arguments);
    va_end(arguments);
    return false;
}
