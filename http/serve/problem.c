#include "http/serve/problem.h"
#include "model/brood.pb-c.h"
#include "model/json/json.h"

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

char *problem_render(const struct fault *fault, const char *request_id, const char *member,
                     const char *value, size_t *size)
{
    g_assert(fault->code > FAULT_NONE && fault->code < FAULT_CODES);
    g_autofree char *type = g_strconcat("urn:brood:problem:", fault_code_name(fault->code), NULL);
    Brood__Problem problem = BROOD__PROBLEM__INIT;
    problem.type = type;
    problem.title = (char *)titles[fault->code];
    problem.status = fault_http_status(fault->code);
    problem.detail = (char *)fault->detail;
    problem.code = (char *)fault_code_name(fault->code);
    problem.field = (char *)fault->field;
    problem.retryable = fault->retryable || fault_retryable(fault->code);
    problem.request_id = (char *)request_id;
    g_autofree char *text = json_encode_text(&problem.base, size);
    if (member == NULL || value == NULL) return g_steal_pointer(&text);

    text[*size - 1] = ','; /* in place of the closing brace */
    char *extended = g_strdup_printf("%s\"%s\":%s}", text, member, value);
    *size = strlen(extended);
    return extended;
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
