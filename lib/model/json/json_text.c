#include "lib/model/json/json_text.h"
#include "lib/model/limits.h"
#include <string.h>

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* `at` is at a quote; returns what follows the string. */
static size_t skip_string(struct json_text whole, size_t at)
{
    for (at += 1; at < whole.size && whole.text[at] != '"'; at++)
        if (whole.text[at] == '\\') at++;
    return MIN(at + 1, whole.size);
}

static size_t skip_blanks(struct json_text whole, size_t at)
{
    while (at < whole.size && is_blank(whole.text[at]))
        at++;
    return at;
}

/* `at` is at the first byte of a value; returns what follows it. */
static size_t skip_value(struct json_text whole, size_t at)
{
    unsigned depth = 0;
    while (at < whole.size) {
        char c = whole.text[at];
        if (c == '"') {
            at = skip_string(whole, at);
        } else if (c == '{' || c == '[') {
            depth++;
            at++;
        } else if (c == '}' || c == ']') {
            if (depth == 0) return at;
            depth--;
            at++;
        } else if (depth == 0 && (c == ',' || is_blank(c))) {
            return at;
        } else {
            at++;
            continue; /* inside of a number or a word, or between the parts of a deeper value */
        }
        if (depth == 0) return at;
    }
    return at;
}

char *json_text_compact(const char *text, size_t size, size_t *compact_size)
{
    struct json_text whole = {text, size};
    char *compact = g_malloc(size + 1);
    size_t length = 0;
    for (size_t at = 0; at < size;) {
        size_t end = at + 1;
        if (text[at] == '"') {
            end = skip_string(whole, at);
        } else if (is_blank(text[at])) {
            at = end;
            continue;
        }
        memcpy(compact + length, text + at, end - at);
        length += end - at;
        at = end;
    }
    compact[length] = '\0';
    *compact_size = length;
    return compact;
}

bool json_text_member(struct json_text object, const char *key, struct json_text *value)
{
    size_t key_size = strlen(key);
    size_t at = skip_blanks(object, 0);
    if (at == object.size || object.text[at] != '{') return false;
    at++;
    while (at < object.size) {
        at = skip_blanks(object, at);
        if (at >= object.size || object.text[at] != '"') return false;
        size_t key_end = skip_string(object, at);
        bool found =
            key_end - at == key_size + 2 && memcmp(object.text + at + 1, key, key_size) == 0;
        at = skip_blanks(object, key_end);
        at = skip_blanks(object, at + 1); /* the colon */
        size_t end = skip_value(object, at);
        if (found) {
            *value = (struct json_text){object.text + at, end - at};
            return end > at;
        }
        at = skip_blanks(object, end) + 1; /* the comma, or the end */
    }
    return false;
}

bool json_text_plain_string(struct json_text value, struct json_text *string)
{
    if (value.size < 2 || value.text[0] != '"' || value.text[value.size - 1] != '"') return false;
    if (memchr(value.text, '\\', value.size) != NULL) return false;
    *string = (struct json_text){value.text + 1, value.size - 2};
    return true;
}

static void new_line(GString *out, size_t depth)
{
    g_string_append_c(out, '\n');
    for (size_t i = 0; i < MIN(depth, LIMIT_JSON_DEPTH); i++) /* or the size would be quadratic */
        g_string_append(out, "  ");
}

void json_text_indent_part(GString *out, const char *text, size_t size, size_t *depth)
{
    bool quoted = false;

    for (size_t i = 0; i < size; i++) {
        char c = text[i];
        if (quoted) {
            g_string_append_c(out, c);
            if (c == '\\' && i + 1 < size) g_string_append_c(out, text[++i]);
            else if (c == '"') quoted = false;
        } else if ((c == '{' || c == '[') && i + 1 < size &&
                   (text[i + 1] == '}' || text[i + 1] == ']')) {
            g_string_append_c(out, c);
            g_string_append_c(out, text[++i]);
        } else if (c == '{' || c == '[') {
            g_string_append_c(out, c);
            *depth += 1;
            new_line(out, *depth);
        } else if (c == '}' || c == ']') {
            if (*depth > 0) *depth -= 1;
            new_line(out, *depth);
            g_string_append_c(out, c);
        } else {
            g_string_append_c(out, c);
            quoted = c == '"';
            if (c == ',') new_line(out, *depth);
            if (c == ':') g_string_append_c(out, ' ');
        }
    }
}

char *json_text_indent(const char *text, size_t size, size_t *indented_size)
{
    GString *out = g_string_sized_new(size * 2);
    size_t depth = 0;
    json_text_indent_part(out, text, size, &depth);
    g_string_append_c(out, '\n');
    *indented_size = out->len;
    return g_string_free(out, FALSE);
}
