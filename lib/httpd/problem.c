#include "lib/httpd/problem.h"

#include <glib.h>

static const char *const titles[FAULT_CODES] = {
    [FAULT_INVALID] = "The request is invalid",
    [FAULT_UNAUTHORIZED] = "Authentication required",
    [FAULT_FORBIDDEN] = "Permission denied",
    [FAULT_NOT_FOUND] = "Not found",
    [FAULT_NOT_ALLOWED] = "Method not allowed",
    [FAULT_EXISTS] = "The name already exists",
    [FAULT_CONFLICT] = "The request conflicts with the current state",
    [FAULT_LIMIT] = "Limit exceeded",
    [FAULT_AHEAD] = "The index is higher than the current index",
    [FAULT_GONE] = "No longer available",
    [FAULT_PRECONDITION] = "Precondition failed",
    [FAULT_TOO_LARGE] = "The request is too large",
    [FAULT_UNSUPPORTED] = "The content type is not supported",
    [FAULT_WRONG_CLUSTER] = "The server belongs to another cluster",
    [FAULT_THROTTLED] = "Too many requests",
    [FAULT_INTERNAL] = "Internal server error",
    [FAULT_NO_LEADER] = "The cluster has no leader",
    [FAULT_UNAVAILABLE] = "Temporarily unavailable",
    [FAULT_UNKNOWN_OUTCOME] = "The outcome is unknown",
    [FAULT_TIMEOUT] = "Timed out",
};

Brood__Problem problem_from_fault(const struct fault *fault)
{
    g_assert(fault->code > FAULT_NONE && fault->code < FAULT_CODES);
    g_autofree char *type = g_strconcat("urn:brood:problem:", fault_code_name(fault->code), NULL);
    Brood__Problem problem = BROOD__PROBLEM__INIT;
    problem.type = (char *)g_intern_string(type);
    problem.title = (char *)titles[fault->code];
    problem.status = fault_http_status(fault->code);
    problem.detail = (char *)fault->detail;
    problem.code = (char *)fault_code_name(fault->code);
    problem.field = (char *)fault->field;
    problem.retryable = fault->retryable || fault_retryable(fault->code);
    problem.request_id = (char *)"";
    return problem;
}
