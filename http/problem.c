#include "http/problem.h"

#include <glib.h>
#include <stdbool.h>
#include <string.h>

static const char *const titles[FAULT_CODES] = {
    [FAULT_INVALID] = "The request is invalid",
    [FAULT_UNAUTHORIZED] = "Who is asking is unknown",
    [FAULT_FORBIDDEN] = "The request is not permitted",
    [FAULT_NOT_FOUND] = "Not found",
    [FAULT_NOT_ALLOWED] = "The method is not allowed here",
    [FAULT_EXISTS] = "The name is taken",
    [FAULT_CONFLICT] = "The request does not fit the present state",
    [FAULT_LIMIT] = "A limit is reached",
    [FAULT_AHEAD] = "The index is above the present one",
    [FAULT_GONE] = "No longer kept",
    [FAULT_PRECONDITION] = "The precondition does not hold",
    [FAULT_TOO_LARGE] = "The request is too large",
    [FAULT_UNSUPPORTED] = "The content type is not supported",
    [FAULT_THROTTLED] = "Too many requests",
    [FAULT_INTERNAL] = "The server failed",
    [FAULT_NO_LEADER] = "The cluster has no leader at the moment",
    [FAULT_UNAVAILABLE] = "The server cannot do this at the moment",
    [FAULT_UNKNOWN_OUTCOME] = "The outcome is unknown",
    [FAULT_TIMEOUT] = "The time limit has passed",
};

void json_append_string(GString *out, const char *text)
{
    g_string_append_c(out, '"');
    for (const char *c = text; *c != '\0'; c++) {
        switch (*c) {
        case '"': g_string_append(out, "\\\""); break;
        case '\\': g_string_append(out, "\\\\"); break;
        case '\n': g_string_append(out, "\\n"); break;
        case '\r': g_string_append(out, "\\r"); break;
        case '\t': g_string_append(out, "\\t"); break;
        default:
            if ((unsigned char)*c < 0x20) g_string_append_printf(out, "\\u%04x", (unsigned)*c);
            else g_string_append_c(out, *c);
        }
    }
    g_string_append_c(out, '"');
}

static void append_member(GString *out, const char *name, const char *text)
{
    g_string_append_printf(out, "\"%s\":", name);
    json_append_string(out, text);
    g_string_append_c(out, ',');
}

char *problem_render(const struct fault *fault, const char *request_id, const char *member,
                     const char *value, size_t *size)
{
    GString *out = g_string_sized_new(512);
    const char *code = fault_code_name(fault->code);
    /* Texts are cut to their buffers' size, maybe within a character. */
    g_autofree char *detail = g_utf8_make_valid(fault->detail, -1);
    g_autofree char *field = g_utf8_make_valid(fault->field, -1);

    g_string_append_printf(out, "{\"type\":\"urn:brood:problem:%s\",", code);
    append_member(out, "title", titles[fault->code]);
    g_string_append_printf(out, "\"status\":%u,", fault_http_status(fault->code));
    append_member(out, "detail", detail);
    append_member(out, "code", code);
    append_member(out, "field", field);
    g_string_append_printf(out, "\"retryable\":%s,",
                           fault->retryable || fault_retryable(fault->code) ? "true" : "false");
    append_member(out, "request_id", request_id);
    if (member != NULL && value != NULL) g_string_append_printf(out, "\"%s\":%s,", member, value);
    out->str[out->len - 1] = '}';
    *size = out->len;
    return g_string_free(out, FALSE);
}

static void new_line(GString *out, size_t depth)
{
    g_string_append_c(out, '\n');
    for (size_t i = 0; i < depth; i++)
        g_string_append(out, "  ");
}

char *json_lay_out(const char *text, size_t size, size_t *laid_out_size)
{
    GString *out = g_string_sized_new(size * 2);
    size_t depth = 0;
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
            new_line(out, ++depth);
        } else if (c == '}' || c == ']') {
            new_line(out, depth > 0 ? --depth : 0);
            g_string_append_c(out, c);
        } else {
            g_string_append_c(out, c);
            quoted = c == '"';
            if (c == ',') new_line(out, depth);
            if (c == ':') g_string_append_c(out, ' ');
        }
    }
    g_string_append_c(out, '\n');
    *laid_out_size = out->len;
    return g_string_free(out, FALSE);
}
