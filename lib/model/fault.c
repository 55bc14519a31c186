/* fault.c — the codes of the API's problem documents, and filling in a fault. */
#include "lib/model/fault.h"
#include <glib.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct code_facts {
    const char *name;
    unsigned http_status;
    bool retryable;
    const char *title;
};

static const struct code_facts codes[FAULT_CODES] = {
    [FAULT_INVALID] = {"invalid", 400, false, "The request is invalid"},
    [FAULT_UNAUTHORIZED] = {"unauthorized", 401, false, "Authentication required"},
    [FAULT_FORBIDDEN] = {"forbidden", 403, false, "Permission denied"},
    [FAULT_NOT_FOUND] = {"not_found", 404, false, "Not found"},
    [FAULT_NOT_ALLOWED] = {"not_allowed", 405, false, "Method not allowed"},
    [FAULT_EXISTS] = {"exists", 409, false, "The name already exists"},
    [FAULT_CONFLICT] = {"conflict", 409, false, "The request conflicts with the current state"},
    [FAULT_LIMIT] = {"limit", 409, false, "Limit exceeded"},
    [FAULT_AHEAD] = {"ahead", 409, false, "The index is higher than the current index"},
    [FAULT_GONE] = {"gone", 410, false, "No longer available"},
    [FAULT_PRECONDITION] = {"precondition", 412, false, "Precondition failed"},
    [FAULT_TOO_LARGE] = {"too_large", 413, false, "The request is too large"},
    [FAULT_UNSUPPORTED] = {"unsupported", 415, false, "The content type is not supported"},
    [FAULT_WRONG_CLUSTER] = {"wrong_cluster", 421, false, "The server belongs to another cluster"},
    [FAULT_REJECTED] = {"rejected", 422, false, "The child has replied with an error"},
    [FAULT_THROTTLED] = {"throttled", 429, true, "Too many requests"},
    [FAULT_OVERLOADED] = {"overloaded", 429, true, "The client exceeds its share of the server"},
    [FAULT_INTERNAL] = {"internal", 500, false, "Internal server error"},
    [FAULT_NO_LEADER] = {"no_leader", 503, true, "The cluster has no leader"},
    [FAULT_UNAVAILABLE] = {"unavailable", 503, true, "Temporarily unavailable"},
    [FAULT_UNKNOWN_OUTCOME] = {"unknown_outcome", 504, true, "The outcome is unknown"},
    [FAULT_TIMEOUT] = {"timeout", 504, true, "Timed out"},
};

/* Truncated text may end within a character, and a quoted name may contain any bytes. The result
 * must be valid UTF-8, because it goes into a JSON document. */
static void make_utf8(char *text)
{
    const char *end;
    while (!g_utf8_validate(text, -1, &end)) {
        char *bad = text + (end - text);
        if (g_utf8_get_char_validated(bad, -1) == (gunichar)-2) *bad = '\0';
        else *bad = '?';
        text = bad;
    }
}

bool fault_set(struct fault *fault, enum fault_code code, const char *field, const char *format,
               ...)
{
    g_assert(code < FAULT_CODES && field != NULL);
    if (fault == NULL) return false;
    va_list arguments;
    va_start(arguments, format);
    /* `field` or an argument may be the fault's own text: format before it is overwritten. */
    char detail[sizeof fault->detail];
    vsnprintf(detail, sizeof detail, format, arguments);
    va_end(arguments);
    char pointer[sizeof fault->field];
    g_strlcpy(pointer, field, sizeof pointer);
    make_utf8(detail);
    make_utf8(pointer);
    fault->code = code;
    fault->retryable = false;
    memcpy(fault->detail, detail, sizeof detail);
    memcpy(fault->field, pointer, sizeof pointer);
    return false;
}

static const struct code_facts *facts(enum fault_code code)
{
    g_assert(code > FAULT_NONE && code < FAULT_CODES);
    return &codes[code];
}

const char *fault_code_name(enum fault_code code)
{
    return facts(code)->name;
}

const char *fault_title(enum fault_code code)
{
    return facts(code)->title;
}

unsigned fault_http_status(enum fault_code code)
{
    return facts(code)->http_status;
}

bool fault_retryable(enum fault_code code)
{
    return facts(code)->retryable;
}
